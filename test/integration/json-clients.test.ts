/** The JSON interfaces of node-redis and redis-py, unchanged. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { createClient } from 'redis';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { python } from './support/python.ts';
import { startSingleNode } from './support/single-node.ts';

const PROGRAM = `import json, redis, sys
j = redis.Redis(port=int(sys.argv[1]), db=int(sys.argv[2]), decode_responses=True).json()
print(json.dumps([j.set('p', '.', {'n': 2**63 - 2, 'f': 1.0, 's': 'a', 't': True, 'l': []}), j.numincrby('p', '.n', 1),
  j.strappend('p', 'b', '.s'), j.strlen('p', '$.s'), j.toggle('p', '.t'), j.arrappend('p', '.l', 1, 2), j.arrinsert('p', '.l', 0, 0),
  j.arrindex('p', '.l', 1), j.arrpop('p', '.l'), j.arrtrim('p', '.l', 0, 0), j.arrlen('p', '.l'), j.resp('p', '.l'), j.type('p'),
  j.clear('p', '.l'), j.delete('p', '$.n'), j.objkeys('p'), j.objlen('p'), j.mget(['p', 'q'], '.f'), j.debug('MEMORY', 'p', '.s'),
  j.pipeline().set('p', '$.s', 'c').get('p').execute()]))`;

let node: Awaited<ReturnType<typeof startSingleNode>>;
beforeAll(async () => void (node = await startSingleNode({ consistentDatabases: '1' })));
afterAll(() => node.stop());

describe.each([0, 1])('database %i', (database) => {
  test.each([2, 3])('node-redis with RESP%i', async (RESP) => {
    const client = await createClient({ url: `redis://127.0.0.1:${node.port}/${database}`, RESP }).connect();
    onTestFinished(() => client.destroy());
    const { json } = client;
    const steps = [
      [json.mSet(['a', 'b'].map((key) => ({ key, path: '$', value: { n: 1, s: key, t: true, l: [] } }))), 'OK'],
      [json.set('a', '$.n', 5, { condition: 'NX' }), null],
      [json.numIncrBy('a', '$.n', 1), [2]],
      [json.numMultBy('a', '$.n', 1.25), [2.5]],
      [json.strAppend('a', 'x', { path: '$.s' }), [2]],
      [json.strLen('a', { path: '$.s' }), [2]],
      [json.toggle('a', '$.t'), [0]],
      [json.arrAppend('a', '$.l', 1, { x: 2 }), [2]],
      [json.arrInsert('a', '$.l', 0, 0), [3]],
      [json.arrIndex('a', '$.l', 1), [1]],
      [json.arrPop('a', { path: '$.l' }), [{ x: 2 }]],
      [json.arrTrim('a', '$.l', 0, 0), [1]],
      [json.arrLen('a', { path: '$.l' }), [1]],
      [json.merge('a', '$', { t: null }), 'OK'],
      [json.objKeys('a'), ['n', 's', 'l']],
      [json.objLen('a'), 3],
      [json.type('a', { path: '$.n' }), ['number']],
      [json.clear('a', { path: '$.l' }), 1],
      [json.mGet(['a', 'none', 'b'], '$.s'), [['ax'], null, ['b']]],
      [json.get('a'), { n: 2.5, s: 'ax', l: [] }],
      [json.debugMemory('a', { path: '.s' }), 4],
      [json.forget('a'), 1],
    ];
    expect(await Promise.all(steps.map(([reply]) => reply))).toEqual(steps.map(([, expected]) => expected));
  });

  test.runIf(python)('redis-py', async () => {
    const { stdout } = await promisify(execFile)(python, ['-c', PROGRAM, `${node.port}`, `${database}`]);
    expect(stdout.trim()).toBe(
      '[true, 9223372036854775807, 2, [2], false, 2, 3, 1, 2, 1, 1, ["[", 0], "object", 1, 1, ["f", "s", "t", "l"], 4, [1.0, null], 4, [true, {"f": 1.0, "s": "c", "t": false, "l": []}]]',
    );
  });
});
