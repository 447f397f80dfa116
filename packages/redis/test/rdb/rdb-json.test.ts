import { encode } from 'cborg';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { readDumpPayload } from '../../src/rdb/dump-payload.ts';
import { buildDumpPayload } from '../../src/rdb/payload-builder.ts';
import { RdbBuilder } from '../../src/rdb/rdb-builder.ts';

function read(encoding, bytes) {
  const payload = new RdbBuilder()
    .bytes(Buffer.from('078145e25238df912c', 'hex'))
    .byte(encoding)
    .byte(5)
    .string(bytes)
    .bytes(Buffer.alloc(11));
  const value = readDumpPayload(payload.view, 10_000);
  return value.what ?? String([...value.elements()][0].value);
}

test('a document is dumped as text, and an unknown encoding is reported', () => {
  const payload = buildDumpPayload('json', [{ value: Buffer.from('[]') }]);
  expect(payload.subarray(0, -8).toString('hex')).toBe('078145e25238df912c0305025b5d000900');
  expect([read(3, Buffer.from('[ 1.0 ]')), read(9, Buffer.of(0))]).toEqual([
    '[1.0]',
    'a value of the module ReJSON-RL',
  ]);
});

test.each([
  ['a2 6162 f93c00 6132 1bffffffffffffffff', '{"b":1.0,"2":18446744073709551615}'],
  ['82 3b7fffffffffffffff f6', '[-9223372036854775808,null]'],
  ['d848 42 01ff', '[1,-1]'],
  ['d845 42 0001', '[256]'],
  ['d854 48 cd34 00c0 0100 0080', '[0.3,-2.0,6e-8,-0.0]'],
  ['da00010000 42 4940', '[3.14]'],
  ['d855 44 9a99993e', '[0.3]'],
  ['d856 48 000000000000f03f', '[1.0]'],
])('the CBOR %s is %s', (hex, text) => expect(read(4, Buffer.from(hex.replaceAll(' ', ''), 'hex'))).toBe(text));

test('the CBOR of any value gives that value', () => {
  fc.assert(
    fc.property(fc.json({ maxDepth: 2 }), (text) => {
      expect(JSON.parse(read(4, encode(JSON.parse(text))))).toEqual(JSON.parse(text));
    }),
  );
});

test('any other bytes give JSON or a format error', () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 6 }), fc.constantFrom(3, 4), (bytes, encoding) => {
      try {
        JSON.parse(read(encoding, bytes));
      } catch (error) {
        expect(error.code).toBe('NODE_BAD_RDB');
      }
    }),
    { numRuns: 2000 },
  );
});
