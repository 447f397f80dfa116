import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { threadId } from 'node:worker_threads';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { Job, JobResult } from '../../src/compaction/job.ts';
import { Engine } from '../../src/engine.ts';
import { NodeFileSystem } from '../../src/file-system/node-file-system.ts';
import { WorkerRunner } from '../../src/task-runner/worker-runner.ts';
import { compactJob, flushJob, inputTable, outputEntries } from '../compaction/job-fixtures.ts';
import { entry } from '../sstable/table-fixtures.ts';

const fileSystem = new NodeFileSystem();
let directory: string;
let runner: WorkerRunner;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'kvd-worker-'));
  runner = new WorkerRunner();
});

afterEach(async () => {
  await runner.close();
  rmSync(directory, { recursive: true });
});

function runOn(target: WorkerRunner, job: Job): Promise<JobResult> {
  return new Promise((resolve, reject) => {
    target.run(job, (error, result) => (error === undefined ? resolve(result!) : reject(error)));
  });
}

/** By thread of this process. */
function niceOfThreads(): ReadonlyMap<string, number> {
  const niceOf = (thread: string): number => {
    const stat = readFileSync(`/proc/self/task/${thread}/stat`, 'latin1');
    // The name may have spaces in it.
    return Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[16]);
  };
  return new Map(readdirSync('/proc/self/task').map((thread) => [thread, niceOf(thread)]));
}

const entries = Array.from({ length: 500 }, (_, i) => entry(`key-${String(i).padStart(4, '0')}`, i + 1, `value ${i}`));

describe('the worker runner', () => {
  test('flushes and compacts on another thread, always the same one', async () => {
    const flushed = await runOn(runner, flushJob(entries, { directory }));
    expect(flushed.threadId).not.toBe(threadId);
    expect(flushed.threadId).toBeGreaterThan(0);
    const { fileNumber, sizeBytes, salt } = flushed.tables[0]!;
    expect(outputEntries(fileSystem, flushed.tables[0]!, directory)).toEqual(entries);
    const outputs = [{ fileNumber: 500, salt: [3, 4] as const }];
    const output = { codec: 'none', blockSizeBytes: 4096, bloomBitsPerKey: 10, tableSizeBytes: 1 << 20 } as const;
    const compacted = await runOn(
      runner,
      compactJob([[{ fileNumber, sizeBytes, salt, globalSequence: 0 }]], { directory, outputs, output }),
    );
    expect(compacted.threadId).toBe(flushed.threadId);
    expect(compacted.tables.map(({ entries }) => entries)).toEqual([500]);
  });

  test.runIf(process.platform === 'linux')('leaves the processor to whoever waits for an answer', async () => {
    const before = niceOfThreads();
    await runOn(runner, flushJob(entries, { directory }));
    const added = [...niceOfThreads()].filter(([thread]) => !before.has(thread)).map(([, nice]) => nice);
    expect(added).toContain(10);
    expect(niceOfThreads().get(String(process.pid))).toBe(before.get(String(process.pid)));
  });

  test('flushes between two slices of a compaction', async () => {
    const many = Array.from({ length: 60_000 }, (_, i) => entry(`key-${String(i).padStart(5, '0')}`, i + 1, 'value'));
    const input = inputTable(fileSystem, 1, many, directory);
    const answered: string[] = [];
    const output = { codec: 'none', blockSizeBytes: 4096, bloomBitsPerKey: 10, tableSizeBytes: 1 << 24 } as const;
    await Promise.all([
      runOn(runner, compactJob([[input]], { directory, output })).then(() => answered.push('compaction')),
      runOn(runner, flushJob(entries, { directory, outputs: [{ fileNumber: 500, salt: [3, 4] }] })).then(() =>
        answered.push('flush'),
      ),
    ]);
    expect(answered).toEqual(['flush', 'compaction']);
  });

  test('ends a compaction whose engine closes, with its files, and no flush', async () => {
    const many = Array.from({ length: 60_000 }, (_, i) => entry(`key-${String(i).padStart(5, '0')}`, i + 1, 'value'));
    const input = inputTable(fileSystem, 1, many, directory);
    const before = readdirSync(directory);
    const slow = { codec: 'none', blockSizeBytes: 4096, bloomBitsPerKey: 10, tableSizeBytes: 1 << 16 } as const;
    const compaction = runOn(runner, compactJob([[input]], { directory, output: slow }));
    const ended = expect(compaction).rejects.toMatchObject({ code: 'LSM_CLOSED' });
    const flushed = runOn(runner, flushJob(entries, { directory, outputs: [{ fileNumber: 500, salt: [3, 4] }] }));
    runner.cancel('elsewhere');
    await flushed;
    runner.cancel(directory);
    await ended;
    expect(readdirSync(directory).sort()).toEqual([...before, '000500.sst'].sort());
  });

  test('gives errors back as what they were', async () => {
    const input = inputTable(fileSystem, 1, entries.slice(0, 10), directory);
    const failed = runOn(runner, compactJob([[{ ...input, salt: [6, 6] }]], { directory }));
    await expect(failed).rejects.toMatchObject({
      name: 'LsmError',
      code: 'LSM_CORRUPTION',
      kind: 'salt',
      file: join(directory, '000001.sst'),
    });
  });

  test('fails the jobs of a worker that dies, and starts another for the next', async () => {
    const dying = new WorkerRunner({ workerUrl: new URL('./dying-worker.mjs', import.meta.url) });
    const jobs = [1, 2].map((id) => runOn(dying, flushJob([], { directory, id })));
    const outcomes = await Promise.allSettled(jobs);
    expect(outcomes).toMatchObject([
      { status: 'rejected', reason: { code: 'LSM_COMPACTION', message: expect.stringContaining('exit code 7') } },
      { status: 'rejected', reason: { code: 'LSM_COMPACTION' } },
    ]);
    await expect(runOn(dying, flushJob([], { directory, id: 3 }))).rejects.toMatchObject({
      code: 'LSM_COMPACTION',
      message: expect.stringContaining('a bug in the worker'),
    });
    await dying.close();
  });

  test('that can start no thread for a moment fails the job, and its engine flushes later (the engine failed for good)', async () => {
    const workerUrl = new URL('../../src/task-runner/lsm-worker.ts', import.meta.url);
    const { pathname } = workerUrl;
    const tasks = new WorkerRunner({ workerUrl });
    const engine = await Engine.open(directory, {}, { tasks });
    await engine.put(Buffer.from('a'), Buffer.from('1'));
    // `new Worker` throws for this path, as it does where the system refuses another thread.
    workerUrl.pathname = `${pathname}%2F`;
    const errors: unknown[] = [];
    engine.events.subscribe((event) => {
      if (event.type !== 'error') return;
      errors.push(event.error);
      workerUrl.pathname = pathname;
    });
    await engine.flush();
    expect(errors).toMatchObject([{ code: 'LSM_COMPACTION' }]);
    expect(engine.state).toBe('open');
    await engine.close();
    await tasks.close();
  });

  test('once closed answers every job with LSM_CLOSED', async () => {
    const running = runOn(runner, flushJob(entries, { directory }));
    const outcome = expect(running).rejects.toMatchObject({ code: 'LSM_CLOSED' });
    await runner.close();
    await outcome;
    await expect(runOn(runner, flushJob(entries, { directory }))).rejects.toMatchObject({ code: 'LSM_CLOSED' });
  });
});
