/** Job queues. The worker always uses another node than the producer. */
import assert from 'node:assert/strict';
import { FlowProducer, type Job, Queue, QueueEvents, Worker } from 'bullmq';
import { type Application, npmName, type Programs, PYTHON } from './application.ts';

export const pythonModule = (name: string, debian: string) => ({ debian, probe: [PYTHON, '-c', `import ${name}`] });

/** A queue whose jobs write their numbers into the ledger of `Programs`. */
export interface LedgerQueue extends Pick<Application, 'needs'> {
  readonly name: string;
  startWorker(programs: Programs, url: string, name: string): Promise<void>;
  /** Submits the jobs 0 to `count` - 1. */
  submit(programs: Programs, url: string, count: number): Promise<unknown>;
}

export const BULLMQ: LedgerQueue = {
  name: 'BullMQ',
  startWorker: (programs, url) => programs.start([process.execPath, 'bullmq-jobs.ts', 'worker'], url, 'ready.'),
  submit: (programs, url, count) => programs.run([process.execPath, 'bullmq-jobs.ts', `${count}`], url),
};

export const CELERY: LedgerQueue = {
  name: 'Celery',
  needs: pythonModule('celery', 'python3-celery'),
  startWorker: (programs, url, name) =>
    programs.start([PYTHON, ...`-m celery -A celery_jobs worker -c 2 -n ${name}`.split(' ')], url, 'ready.'),
  submit: (programs, url, count) => programs.run([PYTHON, 'celery_jobs.py', `${count}`], url),
};

export const SIDEKIQ: LedgerQueue = {
  name: 'Sidekiq',
  needs: { debian: 'ruby-sidekiq', probe: ['ruby', '-e', 'require "sidekiq"'] },
  startWorker: (programs, url) =>
    programs.start('sidekiq -r ./sidekiq_jobs.rb -q urgent -q default -c 3 -v'.split(' '), url, 'Booting Sidekiq'),
  submit: (programs, url, count) => programs.run(['ruby', 'sidekiq_jobs.rb', `${count}`], url),
};

async function expectEachOnce(programs: Programs, count: number): Promise<void> {
  await programs.until(`${count} jobs have run`, () => programs.finished.length >= count);
  assert.deepEqual(
    programs.finished.toSorted((a, b) => a - b),
    Array.from({ length: count }, (_, number) => number),
  );
}

async function bullmqFeatures(url: string, otherUrl: string): Promise<void> {
  const connection = { url };
  const [queue, events, flows] = [
    new Queue('features', { connection }),
    new QueueEvents('features', { connection, lastEventId: '0' }),
    new FlowProducer({ connection }),
  ];
  const order: string[] = [];
  const work = async (job: Job) => {
    order.push(job.name);
    if (job.name === 'flaky' && job.attemptsMade === 0) throw new Error('the first attempt fails');
    return job.name === 'parent' ? Object.values(await job.getChildrenValues()).sort() : job.data;
  };
  const added = [
    await queue.add('low', 1, { priority: 9 }),
    await queue.add('high', 2, { priority: 1 }),
    await queue.add('delayed', { at: 1766750000000.5 }, { delay: 300 }),
    await queue.add('flaky', 4, { attempts: 2, backoff: { type: 'fixed', delay: 50 } }),
  ];
  const worker = new Worker('features', work, { connection: { url: otherUrl } });
  try {
    const results = await Promise.all(added.map((job) => job.waitUntilFinished(events)));
    assert.deepEqual(results, [1, 2, { at: 1766750000000.5 }, 4]);
    assert.ok(order.indexOf('high') < order.indexOf('low'));
    const children = ['x', 'y'].map((data) => ({ name: 'child', queueName: 'features', data }));
    const { job } = await flows.add({ name: 'parent', queueName: 'features', children });
    assert.deepEqual(await job.waitUntilFinished(events), ['x', 'y']);
    assert.deepEqual(await queue.getJobCounts('completed', 'failed'), { completed: 7, failed: 0 });
    await queue.obliterate();
  } finally {
    await Promise.all([worker, queue, events, flows].map((each) => each.close()));
  }
}

export const jobQueues: readonly Application[] = [
  {
    name: 'Sidekiq 6.4',
    does: 'Jobs on two queues, a bulk push and a scheduled job',
    database: 1,
    needs: SIDEKIQ.needs,
    run: async ({ url, otherUrl }, programs) => {
      await SIDEKIQ.startWorker(programs, otherUrl, 'worker');
      await programs.run(['ruby', 'sidekiq_jobs.rb'], url);
      await expectEachOnce(programs, 20);
      assert.doesNotMatch(programs.output, /ERROR|WARN/);
    },
  },
  {
    name: 'Celery 5.2',
    does: 'Broker and result backend: results, a countdown, priorities, a chord and `control.ping`',
    database: 2,
    needs: pythonModule('celery', 'python3-celery'),
    run: async ({ url, otherUrl }, programs) => {
      await CELERY.startWorker(programs, otherUrl, 'worker');
      await programs.run([PYTHON, 'celery_jobs.py', 'features'], url);
      await CELERY.submit(programs, url, 50);
      await expectEachOnce(programs, 50);
    },
  },
  {
    name: 'RQ 1.13',
    does: 'Results, a job that depends on another, a retry and the registry of failed jobs',
    database: 3,
    needs: pythonModule('rq', 'python3-rq'),
    run: async ({ url, otherUrl }, programs) => {
      await programs.start(['rq', 'worker', '--url', otherUrl], otherUrl, 'Listening on');
      await programs.run([PYTHON, 'rq_jobs.py'], url);
    },
  },
  {
    name: npmName('bullmq').replace('bullmq', 'BullMQ'),
    does: 'Priorities, a delay, a retry, a flow, `QueueEvents` and `obliterate`',
    database: 4,
    run: async ({ url, otherUrl }, programs) => {
      await bullmqFeatures(url, otherUrl);
      await BULLMQ.startWorker(programs, otherUrl, 'worker');
      await BULLMQ.submit(programs, url, 200);
      await expectEachOnce(programs, 200);
    },
  },
];
