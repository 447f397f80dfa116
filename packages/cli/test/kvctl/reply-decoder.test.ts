import { expect, test } from 'vitest';
import { ErrorReply, ReplyDecoder } from '../../src/kvctl/reply-decoder.ts';

const REPLIES: readonly (readonly [resp: string, value: unknown])[] = [
  ['+OK\r\n', 'OK'],
  ['-ERR größer\r\n', new ErrorReply('ERR größer')],
  ['!5\r\nERR a\r\n', new ErrorReply('ERR a')],
  [':-12\r\n', -12],
  ['*4\r\n,1.5e3\r\n,inf\r\n,-inf\r\n,nan\r\n', [1500, Infinity, -Infinity, Number.NaN]],
  ['(18446744073709551616\r\n', 2n ** 64n],
  ['~2\r\n#t\r\n#f\r\n', [true, false]],
  ['*3\r\n_\r\n$-1\r\n*-1\r\n', [null, null, null]],
  ['$4\r\na\r\nb\r\n', Buffer.from('a\r\nb')],
  ['$0\r\n\r\n', Buffer.alloc(0)],
  ['=6\r\ntxt:hi\r\n', 'hi'],
  ['%2\r\n$1\r\na\r\n*0\r\n+b\r\n%0\r\n', { a: [], b: {} }],
  ['%1\r\n$9\r\n__proto__\r\n:1\r\n', JSON.parse('{"__proto__":1}')],
  ['*2\r\n*1\r\n*1\r\n:1\r\n-ERR inner\r\n', [[[1]], new ErrorReply('ERR inner')]],
  ['>2\r\n+message\r\n*1\r\n:1\r\n+after a push\r\n', 'after a push'],
  ['*1\r\n|1\r\n+ttl\r\n:3\r\n+after an attribute\r\n', ['after an attribute']],
];

function decode(bytes: Buffer, chunkBytes: number): readonly unknown[] {
  const replies: unknown[] = [];
  const decoder = new ReplyDecoder((reply) => replies.push(reply));
  for (let at = 0; at < bytes.length; at += chunkBytes) decoder.write(bytes.subarray(at, at + chunkBytes));
  return replies;
}

test.each(REPLIES)('%j is decoded as soon as its last byte arrives', (resp, value) => {
  expect(decode(Buffer.from(resp), 1)).toEqual([value]);
  expect(decode(Buffer.from(resp).subarray(0, -1), 1)).toEqual([]);
});

test('the replies do not depend on how the bytes are cut', () => {
  const bytes = Buffer.from(REPLIES.map(([resp]) => resp).join(''));
  for (let chunkBytes = 1; chunkBytes <= bytes.length; chunkBytes++) {
    expect(decode(bytes, chunkBytes)).toEqual(REPLIES.map(([, value]) => value));
  }
});

test('a large string arrives whole from many chunks', () => {
  const value = Buffer.alloc(2 ** 25, 'a\r\n');
  const [reply] = decode(Buffer.concat([Buffer.from(`$${value.length}\r\n`), value, Buffer.from('\r\n')]), 1024);
  expect(value.equals(reply as Buffer)).toBe(true);
});

test.each(['H', '\x15\x03', '$x\r\n', '$\r\n', '*-2\r\n', '(1.5\r\n'])('%j is refused', (text) => {
  expect(() => decode(Buffer.from(text), 1)).toThrow(SyntaxError);
});
