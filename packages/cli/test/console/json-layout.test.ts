import { expect, test } from 'vitest';
import { indentedJson } from '../../src/console/json-layout.ts';

test('only the white space of JSON changes', () => {
  expect(indentedJson(Buffer.from('{"2":12345678901234567890,\r\n "1":[1.0,"a, \\"{b}"],"1":{}}'))).toBe(
    '{\n  "2": 12345678901234567890,\n  "1": [\n    1.0,\n    "a, \\"{b}"\n  ],\n  "1": {}\n}',
  );
  for (const text of ['{a}', '12', '["\xff"]']) expect(indentedJson(Buffer.from(text, 'latin1'))).toBeUndefined();
});
