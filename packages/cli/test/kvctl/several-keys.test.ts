/** `get` and `del` on several keys, and `del` on a pattern. */
import { expect, test } from 'vitest';
import type { Flags } from '../../src/command-line.ts';
import { runGet } from '../../src/kvctl/commands/get.ts';
import { runDel } from '../../src/kvctl/commands/put.ts';
import { connect } from '../../src/kvctl/connection.ts';
import { FakeTerminal } from '../fake-terminal.ts';
import { bulk, resp3, startRespServer } from './resp-server.ts';

/** `answer` is what the user types at a question. Without it, nobody is at the terminal. */
async function run(
  command: typeof runGet,
  keys: string[],
  flags: Flags,
  answers: Record<string, string>,
  answer?: string,
) {
  const server = await startRespServer(answers);
  const questions: string[] = [];
  const ask = async (question: string) => {
    questions.push(question);
    return answer;
  };
  const terminal = Object.assign(new FakeTerminal(), { ask });
  const target = { host: '127.0.0.1', port: server.port, timeoutMs: 5000 };
  const connection = await connect(target);
  const result = await command({ connection, target, terminal, json: false }, keys, flags).catch(String);
  connection.close();
  await server.stop();
  return { result, output: terminal.output, questions, deletes: server.asked.filter((line) => line.startsWith('DEL')) };
}

test('get prints a line for each key, with the quorum, and goes on after a missing one', async () => {
  const answers = {
    'KVD.WITH R 3 GET a': bulk('1\n2'),
    'KVD.WITH R 3 GET b': '_\r\n',
    'KVD.WITH R 3 GET c': bulk('3'),
  };
  expect(await run(runGet, ['a', 'b', 'c'], { r: '3' }, answers)).toMatchObject({
    result: 3,
    output: ['a\t1\\x0a2', 'c\t3'],
  });
  expect((await run(runGet, ['a', 'b'], { raw: true }, {})).result).toContain('--raw prints only the bytes');
});

test('del counts the keys that it has deleted', async () => {
  expect(await run(runDel, ['a', 'b', 'a'], {}, { 'DEL a b': ':1\r\n' })).toMatchObject({
    result: 3,
    output: ['deleted 1 of 2 keys'],
  });
  expect((await run(runDel, ['a', 'b'], { context: 'c' }, {})).result).toContain('needs exactly one');
  expect((await run(runDel, ['a'], { match: '*' }, {})).result).toContain('either keys or --match');
});

test('del --match deletes only after a confirmation, and includes values behind a delete', async () => {
  const answers = {
    'SCAN 0 COUNT 500 MATCH u:*': resp3(['0', ['u:1', 'u:2']]),
    'SCAN 0 COUNT 500 MATCH u:* TYPE siblings': resp3(['0', ['u:2', 'u:3']]),
    'DEL u:1 u:2 u:3': ':2\r\n',
    PING: '+PONG\r\n',
    'KVD.MEMBERS': bulk('[]'),
  };
  const match = { match: 'u:*' };
  const done = { result: 0, output: ['deleted 3 keys'], deletes: ['DEL u:1 u:2 u:3'] };
  expect(await run(runDel, [], match, answers)).toMatchObject({
    result: expect.stringContaining('--yes'),
    deletes: [],
  });
  expect(await run(runDel, [], match, answers, '')).toMatchObject({
    result: expect.stringContaining('nothing'),
    deletes: [],
  });
  expect(await run(runDel, [], match, answers, 'y')).toMatchObject({
    ...done,
    questions: ["delete 3 keys of database 0 matching 'u:*'? [y/N] "],
  });
  expect(await run(runDel, [], { ...match, yes: true }, answers)).toMatchObject({ ...done, questions: [] });
});
