import { encode } from 'cborg';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { cborOfJson } from '../../src/rdb/cbor.ts';
import { readDumpPayload } from '../../src/rdb/dump-payload.ts';
import { buildDumpPayload } from '../../src/rdb/writing/payload-builder.ts';
import { RdbBuilder } from '../../src/rdb/writing/rdb-builder.ts';
import { canonicalJson, elementOfDocument, mayChangeAsText } from '../../src/rdb/rdb-json.ts';

const fromHex = (hex) => Buffer.from(hex.replaceAll(' ', ''), 'hex');
const read = (encoding, bytes) => readFields(encoding, new RdbBuilder().byte(5).string(bytes).view);

function readFields(encoding, fields) {
  const payload = new RdbBuilder()
    .bytes(fromHex('078145e25238df912c'))
    .byte(encoding)
    .bytes(fields)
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
])('the CBOR %s is %s', (hex, text) => expect(read(4, fromHex(hex))).toBe(text));

test('the CBOR of any value gives that value', async () => {
  await fc.assert(
    fc.property(fc.json({ maxDepth: 2 }), (text) => {
      expect(JSON.parse(read(4, encode(JSON.parse(text))))).toEqual(JSON.parse(text));
    }),
  );
});

test('any other bytes give JSON or a format error', async () => {
  await fc.assert(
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

test.each([
  ['0201', 'null'],
  ['024040 0202 0210 050131 0210 050130', '[true,false]'],
  ['0220 0201 024080 0502c3a9 0208 0281ffffffffffffffff', '{"é":-1}'],
  ['024040 0203 0204 04000000000000f03f 0202 050122 0220 0200', '[1.0,"\\"",{}]'],
])('the tree %s of RedisJSON 1 is %s', (hex, text) => expect(readFields(0, fromHex(hex))).toBe(text));

test.each(['0203', '0220 0201 0201', '024040 0205 0201', '0201 0201', '0202 0501e9', '024040 0201'.repeat(200)])(
  'invalid tree %# is a format error',
  (hex) => expect(() => readFields(0, fromHex(hex))).toThrow(expect.objectContaining({ code: 'NODE_BAD_RDB' })),
);

test.each([
  ['{"b":1.0,"2":18446744073709551615}', 'a2 6162 fb3ff0000000000000 6132 1bffffffffffffffff'],
  ['[-9223372036854775808,null,24,256,65536,[]]', '86 3b7fffffffffffffff f6 1818 190100 1a00010000 80'],
  ['[1.0,-0.0]', 'd856 50 000000000000f03f 0000000000000080'],
])('%s is written as the CBOR %s', (text, hex) => expect(cborOfJson(Buffer.from(text))).toEqual(fromHex(hex)));

test('any document comes back from its CBOR with the same text', async () => {
  await fc.assert(
    fc.property(fc.json({ maxDepth: 3, stringUnit: 'grapheme' }), (json) => {
      const text = canonicalJson(Buffer.from(json));
      expect(read(4, cborOfJson(text))).toBe(String(text));
    }),
  );
});

test.each(['18446744073709551616', '12345678901234567.89', '0.10000000000000001', '-1e-400', '9007199254740993.0'])(
  'the number %s is reported as rounded',
  (number) => expect(elementOfDocument(Buffer.from(`[1.50,${number}]`)).roundedNumber).toBe(number),
);

test.each(['1.10', '1E+2', '-0', '0.0e5', '100000000000000000000', '18446744073709551615', '-0.000001250'])(
  'the number %s keeps its value',
  (number) => expect(elementOfDocument(Buffer.from(number))).not.toHaveProperty('roundedNumber'),
);

test('only a long double, or one with a large exponent, may change when Redis parses it', () => {
  const texts = ['925689.8304663297', '1.5e300', '[19.99,1e20,18446744073709551615,"925689.8304663297"]'];
  expect(texts.map((text) => mayChangeAsText(Buffer.from(text)))).toEqual([true, true, false]);
});
