import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { encodeReply, LongReply, RespWriter } from '../../src/resp/encoder.ts';
import { bulksOf, failure, mapOf, OK, type RespValue, setOf, verbatim, weightOf } from '../../src/resp/value.ts';

/** As redis-server 7.0.15 writes them. */
const GOLDEN: readonly (readonly [string, RespValue, string, string])[] = [
  ['a status', OK, '+OK\r\n', '+OK\r\n'],
  ['an error', failure('ERR a\r\nb'), '-ERR a  b\r\n', '-ERR a  b\r\n'],
  ['a small integer', 7, ':7\r\n', ':7\r\n'],
  ['a negative integer', -10, ':-10\r\n', ':-10\r\n'],
  ['a large integer', 9_007_199_254_740_991, ':9007199254740991\r\n', ':9007199254740991\r\n'],
  ['text', 'é', '$2\r\n\xc3\xa9\r\n', '$2\r\n\xc3\xa9\r\n'],
  ['bytes', Buffer.from([0, 255]), '$2\r\n\x00\xff\r\n', '$2\r\n\x00\xff\r\n'],
  ['null', null, '$-1\r\n', '_\r\n'],
  ['a null array', { kind: 'null-array' }, '*-1\r\n', '_\r\n'],
  ['an array', [1, null, []], '*3\r\n:1\r\n$-1\r\n*0\r\n', '*3\r\n:1\r\n_\r\n*0\r\n'],
  ['a map', mapOf([['a', 1]]), '*2\r\n$1\r\na\r\n:1\r\n', '%1\r\n$1\r\na\r\n:1\r\n'],
  ['a set', setOf(['a']), '*1\r\n$1\r\na\r\n', '~1\r\n$1\r\na\r\n'],
  ['a push', { kind: 'push', items: ['a'] }, '*1\r\n$1\r\na\r\n', '>1\r\n$1\r\na\r\n'],
  ['a double', { kind: 'double', value: 1.5 }, '$3\r\n1.5\r\n', ',1.5\r\n'],
  ['infinity', { kind: 'double', value: -Infinity }, '$4\r\n-inf\r\n', ',-inf\r\n'],
  ['text for people', verbatim('hi'), '$2\r\nhi\r\n', '=6\r\ntxt:hi\r\n'],
];

describe('replies in bytes', () => {
  test.each(GOLDEN)('%s', (_, value, resp2, resp3) => {
    expect(encodeReply(value, 2).toString('latin1')).toBe(resp2);
    expect(encodeReply(value, 3).toString('latin1')).toBe(resp3);
  });

  test('many replies in one writer are the replies one after the other, and stay as they were handed out', async () => {
    const value = fc.oneof(
      fc.integer(),
      fc.string({ unit: fc.constantFrom('a', '\0', '\r', '\n', 'é', '鍵', '🔑'), maxLength: 300 }),
      fc
        .tuple(fc.nat(70_000), fc.uint8Array({ minLength: 1 }))
        .map(([length, pattern]) => Buffer.alloc(length, pattern)),
    );
    await fc.assert(
      fc.property(fc.array(fc.tuple(value, fc.boolean()), { maxLength: 30 }), (replies) => {
        const writer = new RespWriter();
        const taken: Buffer[] = [];
        for (const [reply, isTaken] of replies) {
          writer.write(reply, 2);
          if (isTaken) taken.push(writer.take());
        }
        taken.push(writer.take());
        expect(Buffer.concat(taken).equals(Buffer.concat(replies.map(([reply]) => encodeReply(reply, 2))))).toBe(true);
      }),
      { numRuns: 50 },
    );
  });

  test('nothing written is nothing taken', () => {
    expect(new RespWriter().take()).toHaveLength(0);
  });

  test('the weight of a reply is near the bytes it takes', () => {
    for (const [, value] of GOLDEN) expect(weightOf(value)).toBeGreaterThanOrEqual(encodeReply(value, 3).length - 16);
    expect(weightOf([Buffer.alloc(5000), 'x'.repeat(1000)])).toBeGreaterThan(6000);
  });
});

test('a long reply that is written in parts is the same bytes', () => {
  const keys = Array.from({ length: 1000 }, (_, i) => (i % 7 === 0 ? null : `key:${i}`));
  const value = ['17', keys, [], [[1, [2]], null]];
  for (const protocol of [2, 3] as const) {
    const writer = new RespWriter();
    const reply = new LongReply(value, protocol);
    const parts: Buffer[] = [];
    for (let isDone = false; !isDone;) {
      isDone = reply.writeOn(writer, () => true);
      parts.push(writer.take());
    }
    expect(parts.length).toBeGreaterThan(10);
    expect(Buffer.concat(parts).toString()).toBe(encodeReply(value, protocol).toString());
  }
});

test('released memory is reused, unless something was written after it', () => {
  const writer = new RespWriter();
  const take = (value) => {
    writer.write(value, 2);
    return writer.take();
  };
  const [early, kept, last] = [take(1), take(2), take(3)];
  writer.release(last);
  writer.release(early);
  expect(take(4444).byteOffset).toBe(last.byteOffset);
  expect(String(kept)).toBe(':2\r\n');
});

test('small encoded replies that are kept hold little memory', () => {
  const replies = Array.from({ length: 1000 }, (_, i) => encodeReply(i, 2));
  const chunks = [...new Set(replies.map(({ buffer }) => buffer))];
  expect(chunks.reduce((sum, { byteLength }) => sum + byteLength, 0)).toBeLessThan(256 * 1024);
  expect(replies.map(String)).toEqual(replies.map((_, i) => `:${i}\r\n`));
});

test('strings of one character for each byte are encoded like their buffers, also across chunks', async () => {
  const length = fc.constantFrom(0, 1, 9, 10, 32, 33, 1000, 70_000);
  const bytes = fc.tuple(length, fc.nat(255)).map(([count, byte]) => Buffer.alloc(count, byte));
  await fc.assert(
    fc.property(fc.array(bytes), fc.constantFrom(2, 3), (items, protocol) => {
      const strings = items.map((item) => item.toString('latin1'));
      expect(encodeReply(bulksOf('set', strings), protocol).equals(encodeReply(setOf(items), protocol))).toBe(true);
    }),
  );
});
