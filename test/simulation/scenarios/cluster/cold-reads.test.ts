import { expect, test } from 'vitest';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

const READ_MS = 400;
const ENGINE = { memtableSizeBytes: 32 * 1024, blockCacheSizeBytes: 32 * 1024, blockSizeBytes: 512 };

test.each([
  [0, ['STRLEN', 'key5'], 1000],
  [0, ['SET', 'key5', 'new'], 3],
  [1, ['SET', 'key5', 'new'], 3],
])('in database %i, %j waits for the disk while another client is served', async (database, command, length) => {
  const scenario = await DatabaseScenario.start({ coldReads: true, engine: ENGINE });
  const { machines } = scenario.cluster;
  const send = async (...commands: string[][]): Promise<unknown> =>
    (await scenario.client(machines[0], (link) => link.send([['SELECT', `${database}`], ...commands]))).at(-1);
  await scenario.finish(send(...Array.from({ length: 100 }, (_, i) => ['SET', `key${i}`, `${i}`.padEnd(1000, 'v')])));
  // A new leader has no records in its own cache.
  if (database === 1) await scenario.restart(scenario.voters[0]);
  await scenario.settle();
  await scenario.finish(send(['SET', 'hot', 'v']));

  for (const { disk } of machines) disk.readMs = READ_MS;
  const replies: unknown[] = [];
  const cold = send(command, ['STRLEN', 'key5']).then((reply) => replies.push(reply));
  await scenario.wait(20);
  replies.push(await scenario.finish(send(['STRLEN', 'hot'])));
  await scenario.finish(cold);
  expect(replies).toEqual([1, length]);
});
