/**
 * A working BullMQ queue and a stream consumer move from each server to three nodes, by the steps of
 * docs/manual/migrating.md.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { DevCluster, PATIENT } from '../support/dev-cluster.ts';
import { connectTo, range, SERVER_PROGRAMS, startRedis } from '../support/migration.ts';
import { fromSources, Program } from '../support/program.ts';

const cluster = await DevCluster.start(3, PATIENT);
afterAll(() => cluster.stop());

/** Returns the function that stops it. */
function repeat(step) {
  let isRunning = true;
  const running = (async () => {
    while (isRunning) await step();
  })();
  return () => {
    isRunning = false;
    return running;
  };
}

async function startProducer(port, ledger) {
  const [queue, channel] = [new Queue('moving', { connection: { host: '127.0.0.1', port } }), await connectTo(port)];
  const stop = repeat(async () => {
    const number = ledger.submitted++;
    await queue.add(
      'record',
      { number },
      { priority: number % 3, delay: number % 5 === 0 ? 1500 : 0, removeOnComplete: 20 },
    );
    await channel.send(['XADD', 'events', 'MAXLEN', '~', '100000', '*', 'number', `${number}`]);
    await sleep(30);
  });
  return () => stop().then(() => Promise.all([queue.close(), channel.close()]));
}

/** The stream's consumer also rereads its pending entries. It leaves pending what `accepts` refuses. */
async function startConsumers(port, ledger, accepts) {
  const worker = new Worker('moving', async ({ data }) => void ledger.jobs.push(data.number), {
    connection: { host: '127.0.0.1', port },
  });
  worker.on('error', (error) => ledger.errors.push(error.message));
  const channel = await connectTo(port);
  const stop = repeat(async () => {
    for (const from of ['>', '0']) {
      const reply = await channel.send(`XREADGROUP GROUP workers one BLOCK 100 STREAMS events ${from}`.split(' '));
      for (const [id, [, number]] of reply?.[0][1] ?? []) {
        if (!accepts(Number(number))) continue;
        ledger.events.push(Number(number));
        await channel.send(['XACK', 'events', 'workers', id]);
      }
    }
  });
  return () => stop().then(() => Promise.all([worker.close(), channel.close()]));
}

test.each(SERVER_PROGRAMS.filter(({ isInstalled }) => isInstalled))('from $program', async ({ program }) => {
  const kvd = await connectTo(cluster.port);
  onTestFinished(() => kvd.close());
  await expect.poll(() => kvd.sendAll([['FLUSHALL'], ['KVD.DATABASE', 'SET', '0', 'SPREAD']])).toEqual(['OK', 'OK']);
  const redis = await startRedis(['--repl-diskless-sync-delay', '0'], program);
  await redis.say('XGROUP CREATE events workers 0 MKSTREAM');
  const ledger = { submitted: 0, jobs: [], events: [], errors: [] };
  const submits = (count) => expect.poll(() => ledger.submitted).toBeGreaterThan(ledger.submitted + count);
  const stopOldProducer = await startProducer(redis.port, ledger);
  const stopOldConsumers = await startConsumers(redis.port, ledger, (number) => number % 7 !== 0);
  await submits(10);

  const args = ['-p', `${cluster.port}`, 'import', '--from', redis.url, '--follow', '--single-slot'];
  const following = new Program([...fromSources.kvctl, ...args]);
  onTestFinished(() => void following.child.kill('SIGKILL'));
  await following.line('lag ');
  await stopOldConsumers();
  await submits(10);
  await stopOldProducer();
  following.child.kill('SIGINT');
  expect((await following.ended).code, following.lines.join('\n')).toBe(0);

  const stopProducer = await startProducer(cluster.port + 1, ledger);
  onTestFinished(await startConsumers(cluster.port + 2, ledger, () => true));
  await submits(20);
  await stopProducer();
  for (const done of [ledger.jobs, ledger.events])
    await expect.poll(() => done.toSorted((a, b) => a - b)).toEqual(range(ledger.submitted));
  expect(ledger.errors).toEqual([]);
});
