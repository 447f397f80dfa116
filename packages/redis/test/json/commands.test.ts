import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { documentOf } from './documents.ts';

test.each([
  ['{"a":1}', 'SET $.b 2 NX', 'OK', '{"a":1,"b":2}'],
  ['{"a":1}', 'SET $.b 2 XX', null],
  ['{"a":1}', 'SET $ 2 NX', null],
  ['{"a":1}', 'SET $.b.c 2', null],
  ['{"a":1}', 'SET $..b 2', 'ERR wrong static path'],
  ['[1]', 'SET $[1] 2', 'ERR array index out of range'],
  ['{"a":1}', 'GET .a $.b', '{".a":[1],"$.b":[]}'],
  ['{"a":[1,{}],"b":",:"}', 'GET INDENT > NEWLINE | SPACE _', '{|>"a":_[|>>1,|>>{}|>],|>"b":_",:"|}'],
  ['{"a":1}', 'DEL $.a', 1, null],
  ['[[1],{},2.5,0,"s"]', 'CLEAR $.*', 2, '[[],{},0,0,"s"]'],
  ['[9007199254740992,1.0,"s"]', 'NUMINCRBY $.* 1', '[9007199254740993,2.0,null]', '[9007199254740993,2.0,"s"]'],
  ['[1,9223372036854775807]', 'NUMINCRBY $.* 1', 'ERR numeric overflow'],
  ['18446744073709551614', 'NUMINCRBY . 1', '18446744073709551615', '18446744073709551615'],
  ['3', 'NUMMULTBY . 0.5', '1.5', '1.5'],
  ['1e308', 'NUMMULTBY . 2', 'ERR result is not a number'],
  ['3', 'NUMPOWBY . 999999999999', 'ERR numeric overflow'],
  ['[true,1]', 'TOGGLE $.*', [0, null], '[false,1]'],
  ['"é"', 'STRAPPEND "\\n"', 3, '"é\\n"'],
  ['[1,1.0,{"a":1,"b":2}]', 'ARRINDEX . 1.0', 1],
  ['[1,1.0,{"a":1,"b":2}]', 'ARRINDEX $ {"b":2,"a":1} 1', [2]],
  ['[1]', 'ARRINSERT $ 2 0', 'ERR index out of bounds'],
  ['[[]]', 'ARRAPPEND $[0,0] 1 2', [2, 4], '[[1,2,1,2]]'],
  ['[[1,2,3],[4]]', 'ARRPOP $[0,1,0,1]', ['3', '4', '2', null], '[[1],[]]'],
  ['[[[1,2]]]', 'ARRPOP $..*', ['[1]', '2', null, null], '[[]]'],
  ['[[[1,2,3]]]', 'ARRPOP $..[0,0]', ['[1]', null, '3', '2', null, null], '[[]]'],
  ['[[[1]]]', 'ARRINSERT $..[0,0] 0 7', [2, 3, 2, 3, null, null], '[[7,7,[7,7,1]]]'],
  ['[[1,2,3,4]]', 'ARRTRIM $[0,0] 1 -1', [3, 2], '[[3,4]]'],
  ['{"a":{"a":{"n":1}}}', 'NUMINCRBY $..a..n 2', '[3,5]', '{"a":{"a":{"n":5}}}'],
  ['[9223372036854775806]', 'NUMINCRBY $[0,0] 1', 'ERR numeric overflow'],
  ['[true]', 'TOGGLE $[0,-1]', [0, 1], '[true]'],
  ['["a"]', 'STRAPPEND $[0,0] "b"', [2, 3], '["abb"]'],
  ['[1,2]', 'DEL $[0,0]', 1, '[2]'],
  ['[1,2]', 'CLEAR $[0,0]', 1, '[0,2]'],
  ['[1,2]', 'SET $[0,0] 3', 'OK', '[3,2]'],
  ['[{"a":1}]', 'MERGE $[0,0] {"a":null,"b":2}', 'OK', '[{"b":2}]'],
  ['[1,1.0,"",null,true,[],{}]', 'TYPE $.*', ['integer', 'number', 'string', 'null', 'boolean', 'array', 'object']],
  ['{"a":[1,1.5,true]}', 'RESP', ['{', 'a', ['[', 1n, 1.5, 'true']]],
])('on %s, %s', (text, command, reply, after = text) => {
  const run = documentOf(text);
  expect([run(...command.split(' ')), run('GET')]).toEqual([reply, after]);
});

test('RESP3 has other replies for types and numbers', () => {
  const run = documentOf('[1,0.5,""]', { protocol: 3 });
  expect([run('TYPE'), run('TYPE', '$'), run('NUMINCRBY', '$.*', 1), run('NUMINCRBY', '[2]', 1)]).toEqual([
    ['array'],
    [['array']],
    [2n, 1.5, null],
    [null],
  ]);
});

const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(1, null, '],"\\{'),
    fc.array(tie('value'), { maxLength: 4 }),
    fc.dictionary(fc.constantFrom('a', 'b', 'c'), tie('value'), { maxKeys: 3 }),
  ),
}));
const isObject = (each) => typeof each === 'object' && each !== null && !Array.isArray(each);
/** Applies the change to every value below the root, the deepest first. Undefined deletes the value. */
const rewritten = (root, change) =>
  JSON.stringify(
    JSON.parse(JSON.stringify(root), (name, each) => {
      const dense = Array.isArray(each) ? each.filter(() => true) : each;
      return name === '' ? dense : change(dense, name);
    }),
  );
const onArrays = (change) => (each) => (Array.isArray(each) ? change(each) : each);

test.each([
  ['DEL $..["a",0,1,3]', (each, name) => ('a013'.includes(name) ? undefined : each)],
  ['SET $..["b",1] [] XX', (each, name) => ('b1'.includes(name) ? [] : each)],
  ['ARRAPPEND $..* 7 8', onArrays((array) => [...array, 7, 8])],
  ['ARRINSERT $..* 0 7', onArrays((array) => [7, ...array])],
  ['ARRPOP $..* 1', onArrays((array) => array.toSpliced(Math.min(1, array.length - 1), 1))],
  ['ARRTRIM $..* 1 2', onArrays((array) => array.slice(1, 3))],
  ['ARRINSERT $..[*,0] 0 7', (each, name) => onArrays((array) => [7, ...(name === '0' ? [7] : []), ...array])(each)],
  ['ARRPOP $..[*,0] 0', (each, name) => onArrays((array) => array.slice(name === '0' ? 2 : 1))(each)],
  ['ARRTRIM $..[*,1] 1 9', (each, name) => onArrays((array) => array.slice(name === '1' ? 2 : 1))(each)],
])('%s changes nested matches as it would in a tree', async (command, change) => {
  await fc.assert(
    fc.property(value, (root) => {
      const run = documentOf(JSON.stringify({ root }));
      run(...command.split(' '));
      expect(run('GET')).toBe(rewritten({ root }, change));
    }),
    { numRuns: 300 },
  );
});

function merged(target, patch) {
  if (!isObject(patch)) return patch;
  const base = isObject(target) ? target : {};
  return {
    ...base,
    ...Object.fromEntries(Object.entries(patch).map(([name, each]) => [name, merged(base[name], each) ?? undefined])),
  };
}

test('MERGE follows RFC 7396, and leaves valid text where its matches overlap', async () => {
  await fc.assert(
    fc.property(value, value, (target, patch) => {
      const [run, overlapping] = [documentOf(JSON.stringify(target)), documentOf(JSON.stringify([target]))];
      run('MERGE', '$', JSON.stringify(patch));
      expect(run('GET')).toBe(JSON.stringify(merged(target, patch)));
      expect(overlapping('MERGE', '$..*', JSON.stringify(patch))).toBe('OK');
      expect(JSON.stringify(JSON.parse(overlapping('GET')))).toBe(overlapping('GET'));
    }),
    { numRuns: 1500 },
  );
});
