import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { unlessRefused } from '../../src/errors.ts';
import { Meter } from '../../src/json/limits.ts';
import { formatNumber, readNumber } from '../../src/json/numbers.ts';
import { parseJson } from '../../src/json/parser.ts';

const canonical = (text) => String(parseJson(Buffer.from(text), new Meter()).text);

test.each([
  ['[9223372036854775807,-9223372036854775808,18446744073709551615,1.0,1,-0.0]'],
  ['{"b":1,"2":2,"__proto__":{"x":1},"1":3,"":4}'],
  [
    '[1.50, 1E3, -0, 0.000001, 0.00001, 1e16, 18446744073709551616]',
    '[1.5,1000.0,-0.0,1e-6,0.00001,1e16,1.8446744073709552e19]',
  ],
  [' { "a" : 1, "b" : {"c":1,"c":[]}, "\\u0061" : 3 }\n', '{"a":3,"b":{"c":[]}}'],
  ['"\\u00e9\\/\\ud83d\\ude00\\u000A\\u0001"', '"é/😀\\n\\u0001"'],
])('%s is stored without loss', (text, expected = text) => expect(canonical(text)).toBe(expected));

test.each([
  ['hello', 'line 1 column 1; a JSON string needs double quotes'],
  ['{\n "a": 1,\n}', 'key must be a string at line 3 column 1'],
  ['"\\ud800"', 'invalid escape'],
  ['1e999', 'out of range'],
  [Buffer.from([0x22, 0xff, 0x22]), 'UTF-8'],
  ['['.repeat(1e5), '127 levels'],
])('invalid text %# is refused with its cause', (text, cause) => expect(() => canonical(text)).toThrow(cause));

test('any value keeps its meaning, and canonical text stays as it is', async () => {
  await fc.assert(
    fc.property(fc.jsonValue({ stringUnit: 'binary' }), fc.nat(3), (value, indent) => {
      const text = canonical(JSON.stringify(value, null, indent));
      expect(JSON.stringify(JSON.parse(text))).toBe(JSON.stringify(value));
      expect(canonical(text)).toBe(text);
    }),
  );
});

test('it accepts what JSON.parse does', async () => {
  const token = fc.constantFrom(...'[ ] { } , : " \\ "a" "a": {"a": 0 1 - . e1, true nul \t \n'.split(' '));
  const accepts = (text) => {
    try {
      return JSON.parse(text) !== undefined;
    } catch {
      return false;
    }
  };
  await fc.assert(
    fc.property(
      fc.string({ unit: token, maxLength: 6 }),
      (text) => accepts(text) === (unlessRefused(() => canonical(text)) !== undefined),
    ),
    { numRuns: 5000 },
  );
});

test('the shortcut for numbers gives what their conversion does', async () => {
  const number = fc.stringMatching(/^-?(0|[1-9][019]{0,20})(\.[0019]{1,12})?$/);
  await fc.assert(
    fc.property(number, (text) => canonical(text) === formatNumber(readNumber(text))),
    { numRuns: 2000 },
  );
});
