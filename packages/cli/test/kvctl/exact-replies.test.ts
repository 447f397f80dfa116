import { expect, test } from 'vitest';
import { shown } from '../../src/byte-text.ts';
import { replyText } from '../../src/kvctl/commands/explain.ts';
import { runGet } from '../../src/kvctl/commands/get.ts';
import { ReplyDecoder } from '../../src/kvctl/reply-decoder.ts';
import { Fingerprint } from '../../src/kvctl/transfer/fingerprint.ts';

function decoded(latin1: string): unknown {
  const replies: unknown[] = [];
  new ReplyDecoder((reply) => replies.push(reply)).write(Buffer.from(latin1, 'latin1'));
  return replies[0];
}

const BINARY_HASH = '%2\r\n$1\r\n\xff\r\n$1\r\n\x00\r\n$1\r\n\xfe\r\n$1\r\n\xfd\r\n';

test('explain shows an integer beyond 2^53, and binary fields, as they are', () => {
  expect(replyText(decoded(':9007199254740993\r\n'), shown)).toBe('9007199254740993');
  expect(replyText(decoded(BINARY_HASH), shown)).toBe('{\\xff: \\x00, \\xfe: \\xfd}');
});

test('get keeps every byte of the fields and values of a hash', async () => {
  const replies = { GET: new Error('WRONGTYPE'), TYPE: 'hash', HGETALL: decoded(BINARY_HASH) };
  const output: string[] = [];
  const [connection, terminal] = [{ command: async (name) => replies[name] }, { out: (line) => output.push(line) }];
  for (const json of [true, false]) await runGet({ connection, terminal, json }, 'k', {});
  expect(JSON.parse(output[0]).value).toEqual([
    [{ valueBase64: '/w==' }, '\0'],
    [{ valueBase64: '/g==' }, { valueBase64: '/Q==' }],
  ]);
  expect(output.slice(1)).toEqual(['\\xff  \\x00', '\\xfe  \\xfd']);
});

test("a comparison ignores the count that Redis caches in a HyperLogLog, but not the sketch's registers", () => {
  const sumOf = (latin1: string) =>
    new Fingerprint({ type: 'string' }, 0).add([{ name: Buffer.alloc(0), value: Buffer.from(latin1, 'latin1') }]).sum;
  const [uncounted, counted] = ['\0\0\0\0\0\0\0\x80', '\x03\0\0\0\0\0\0\0'];
  expect(sumOf(`HYLL\x01\0\0\0${uncounted}\x7f\xff`)).toBe(sumOf(`HYLL\x01\0\0\0${counted}\x7f\xff`));
  expect(sumOf(`HYLL\x01\0\0\0${counted}\x7f\xfe`)).not.toBe(sumOf(`HYLL\x01\0\0\0${counted}\x7f\xff`));
  expect(sumOf(`HYLL is ${uncounted}..`)).not.toBe(sumOf(`HYLL is ${counted}..`));
});
