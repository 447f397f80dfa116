import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { documentOf } from './documents.ts';

const SHOP =
  '{"limit":5,"first-name":"x","2":0,"a.b":1,"é":2,"items":[{"id":1,"n":"Ab","t":[1,2]},{"id":5.0,"n":"cd"},{"id":9007199254740993,"n":null}]}';

test.each([
  ['$.first-name', '["x"]'],
  ['$.2', '[0]'],
  ['$.é', '[2]'],
  [`$['a.b', "limit"]`, '[1,5]'],
  ['items[0].n', '"Ab"'],
  ['["items"][-2].id', '5.0'],
  ['.nothing', 'ERR Path does not exist'],
  ['$.items.[1,0].n', '["cd","Ab"]'],
  ['$.items[::2].n', '["Ab",null]'],
  ['$.items[-2:-1].*', '[5.0,"cd"]'],
  ['$..t[*]', '[1,2]'],
  ['$.items[?(@.id == $.limit)].n', '["cd"]'],
  ['$.items[?@.id > 9007199254740992].n', '[null]'],
  ['$.items[?(@.t || @.n >= "c" && @.id != 1)].id', '[1,5.0]'],
  ['$.items[?(!@.t && @.n != null)].n', '["cd"]'],
  ['$.items[?(@.t[*] == 2)].id', '[1]'],
  ['$.items[?(@.n =~ "(?i)^a\\\\w$")].id', '[1]'],
  ['$.items[?(@.n =~ "(")].id', '[]'],
  ['$.constructor', '[]'],
  ['$.items[?(process.exit())]', 'ERR invalid JSON path: at position 11, expected `@`, `$` or a value'],
])('%s gives %s', (path, expected) => expect(documentOf(SHOP)('GET', path)).toBe(expected));

test('any name can be written and read in brackets', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: fc.constantFrom(...'a"\'\\.[]*\né😀 ') }), (name) => {
      const [run, path] = [documentOf('{}'), `$["${name.replace(/["\\]/g, '\\$&')}"]`];
      expect([run('SET', path, 1), run('GET', path), run('OBJKEYS')]).toEqual(['OK', '[1]', [name]]);
    }),
  );
});

test('any path gives matches or an error', async () => {
  const [run, token] = [
    documentOf(SHOP),
    fc.constantFrom(...". .. [ ] [? ( ) * @ $ items 0 -1 : , \" 'n' == =~ && ! \\".split(' ')),
  ];
  await fc.assert(
    fc.property(fc.string({ unit: token, maxLength: 8 }), (path) =>
      /^(?:\[.*\]$|ERR invalid JSON path)/.test(run('GET', `$.${path}`)),
    ),
    { numRuns: 3000 },
  );
});

const nested = (depth) => '['.repeat(depth) + ']'.repeat(depth);
const zeros = (count) => `[${Array(count).fill(0)}]`;

test.each([
  [127, (n) => documentOf('0')('SET', '$', nested(n))],
  [127, (n) => documentOf('{"a":[]}')('ARRAPPEND', '$.a', nested(n - 2))],
  [127, (n) => documentOf('{"a":{}}')('SET', '$.a.b', nested(n - 2))],
  [127, (n) => documentOf('{"a":{}}')('MERGE', '$.a', nested(n - 1))],
  [256, (n) => documentOf('{}')('GET', `$${'.a'.repeat(n)}`)],
  [256, (n) => documentOf(nested(127))('GET', `$${'[?@'.repeat(n)}${']'.repeat(n)}`)],
  [65_536, (n) => documentOf('{}')('GET', '$.'.padEnd(n, 'a'))],
  [1024, (n) => documentOf('["a"]')('GET', `$[?@=~"${'a'.repeat(n)}"]`)],
  [250_000, (n) => documentOf(zeros(n))('CLEAR', '$[*]')],
  [100, (n) => documentOf('[""]', { valueBytesMax: 100 })('STRAPPEND', '$[0]', `"${'a'.repeat(n - 4)}"`)],
])('limit %# is %i', (limit, run) => {
  expect(String(run(limit))).not.toMatch(/^ERR/);
  expect(run(limit + 1)).toMatch(new RegExp(`^ERR.* ${limit} `));
});

test('a pattern does not backtrack, and a path with too much work is refused', () => {
  expect(documentOf(`["${'a'.repeat(5000)}!"]`)('GET', '$[?@=~"^(a+)+$"]')).toBe('[]');
  expect(documentOf(`["${'a'.repeat(1e5)}"]`)('GET', '$[?@=~"(a?){900}b"]')).toMatch(/too much work/);
  expect(documentOf(nested(100))('GET', `$${'..*'.repeat(20)}.x`)).toMatch(/too much work/);
});

test.each(['"caf\\u00e9"', '"a\\nb\\t"', '"a\\/b"', '"\\ud83d\\ude00"', '"a\\\\nb"'])(
  'the escapes in %s mean what they mean in JSON',
  (literal) => {
    const run = documentOf(JSON.stringify({ [JSON.parse(literal)]: 1, list: [JSON.parse(literal)] }));
    expect(run('GET', `$[${literal}]`)).toBe('[1]');
    expect(JSON.parse(run('GET', `$.list[?(@==${literal})]`))).toEqual([JSON.parse(literal)]);
  },
);

test('a pattern keeps its own escapes', () => {
  const run = documentOf('["a café","acafé"]');
  expect(run('GET', '$[?(@=~"\\bcaf\\u00e9")]')).toBe('["a café"]');
});

test('a path that is not valid Unicode names no other member', () => {
  const run = documentOf('{"\ufffd":1}');
  expect(run('SET', '$["\\ud83d"]', 2)).toMatch(/^ERR invalid JSON path: .*surrogate/);
  expect(run('GET', Buffer.from('$["\xe9"]', 'latin1'))).toMatch(/^ERR invalid JSON path: .*UTF-8/);
});
