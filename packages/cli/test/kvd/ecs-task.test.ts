import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { runProgram } from '../../src/command-line.ts';
import { defaultMemoryBytes, limitForDefault } from '../../src/kvd/default-memory.ts';
import { ecsTaskLimitBytes } from '../../src/kvd/ecs-task.ts';
import { createKvdProgram } from '../../src/kvd/program.ts';
import { FakeTerminal } from '../fake-terminal.ts';

const MIB = 2 ** 20;
type Answer = (response: ServerResponse) => unknown;

const task =
  (Limits?: object): Answer =>
  (response) =>
    response.end(JSON.stringify({ TaskARN: 'arn', Limits }));
const status =
  (code: number): Answer =>
  (response) =>
    response.writeHead(code).end();

/** The environment of a container whose endpoint gives these answers in turn, and then repeats the last. */
async function container(...answers: Answer[]): Promise<NodeJS.ProcessEnv> {
  const server = createServer((request, response) => {
    const answer = answers.length > 1 ? answers.shift() : answers[0];
    (request.url === '/v4/id/task' ? answer : status(404))?.(response);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { ECS_CONTAINER_METADATA_URI_V4: `http://127.0.0.1:${(server.address() as AddressInfo).port}/v4/id` };
}

test("the default budget follows the task's limit, also if the first request fails", async () => {
  const limit = await ecsTaskLimitBytes(await container(status(429), task({ CPU: 0.5, Memory: 1000 })));
  expect(defaultMemoryBytes(2, limitForDefault(limit))).toBe(400 * MIB);
});

test('there is no limit outside ECS, or in a task that has none', async () => {
  expect(await ecsTaskLimitBytes({})).toBe(Infinity);
  for (const limits of [undefined, { CPU: 1 }, { Memory: 0 }])
    expect(await ecsTaskLimitBytes(await container(task(limits)))).toBe(Infinity);
});

test.each<[string, Answer, string]>([
  ['silence', () => {}, 'no answer within 150 ms'],
  ['half an answer', (response) => response.write('{'), 'no answer within 150 ms'],
  ['other JSON', (response) => response.end('{}'), 'not the metadata of a task'],
  ['a limit that is no number', task({ Memory: '1 GB' }), 'not the metadata of a task'],
])('%s is not taken for a task without a limit', async (_, answer, cause) => {
  const limit = await ecsTaskLimitBytes(await container(answer), 150);
  expect(() => limitForDefault(limit)).toThrow(cause);
});

test('kvd start says why it cannot choose a budget, and what to do', async () => {
  const terminal = new FakeTerminal();
  const program = createKvdProgram(terminal, await container(status(500)));
  expect(await runProgram(program, ['start', '--id', 'a', '--data', 'unused'], terminal)).toBe(1);
  expect(terminal.errors.join('\n')).toMatch(/ECS task's memory limit .*HTTP status 500.* set max-memory-bytes/);
});
