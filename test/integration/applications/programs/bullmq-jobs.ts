/** `bullmq-jobs.ts worker` runs jobs until it is killed; `bullmq-jobs.ts COUNT` submits them. */
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { Queue, Worker } from 'bullmq';

const { REDIS_URL, LEDGER, JOB_INTERVAL_MS } = process.env;
const urls = REDIS_URL.split(';').map((url) => new URL(url));
const sentinels = urls.map(({ hostname, port }) => ({ host: hostname, port: Number(port) }));
const db = Number(urls[0].pathname.slice(1));
const connection = urls[0].protocol === 'sentinel:' ? { sentinels, name: `db${db}`, db } : { url: REDIS_URL };
const AT_ONCE = 16;

/** A job counts as submitted only when the call has succeeded. Its id makes a second call harmless. */
async function submit(queue, number) {
  for (let tries = 0; ; tries++) {
    try {
      return await queue.add('record', { number }, { jobId: `job-${number}`, removeOnComplete: true });
    } catch (error) {
      if (tries === 100) throw error;
      console.log('submit again:', error.message);
      await sleep(100);
    }
  }
}

if (process.argv[2] === 'worker') {
  const options = { connection, concurrency: AT_ONCE, lockDuration: 10_000, stalledInterval: 2000 };
  const worker = new Worker('ledger', async ({ data }) => appendFileSync(LEDGER, `${data.number}\n`), options);
  worker.on('error', (error) => console.log('worker:', error.message));
  await worker.waitUntilReady();
  console.log('ready.');
} else {
  const queue = new Queue('ledger', { connection });
  let next = 0;
  const submitAll = async () => {
    while (next < Number(process.argv[2])) {
      await submit(queue, next++);
      if (JOB_INTERVAL_MS) await sleep(AT_ONCE * Number(JOB_INTERVAL_MS));
    }
  };
  await Promise.all(Array.from({ length: AT_ONCE }, submitAll));
  await queue.close();
}
