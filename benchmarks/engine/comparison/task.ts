/** One task on one engine, in a fresh process. It takes the task as JSON in its argument and prints one line of JSON. */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as turn } from 'node:timers/promises';
import { PauseMeter } from '../../shared/pause-meter.ts';
import { KVD, type Open, type Pair, type Store, SUBJECTS } from './engines.ts';
import { idsOf, KEY_BYTES, KeySequence, shuffledIds, VALUE_BYTES, Values } from '../../shared/entries.ts';
import { TaskClock } from './turns.ts';
import { BATCH_ENTRIES, batches, entriesOf, type Script, type Workload, WORKLOADS } from './workloads.ts';

export interface Task {
  /** A workload's name, or `load`, `reopen`, `crash`, or `probe`, which only opens the engine. */
  readonly job: string;
  /** That of a subject, or the URL of another checkout's engine. */
  readonly packageName: string;
  readonly directory: string;
  /** The size as given by --entries. */
  readonly entries: number;
  readonly valueBytes: number;
  readonly seconds: number;
  readonly isTakingTurns?: boolean;
}

export interface Outcome {
  readonly perSecond: number;
  readonly pauseMaxMs?: number;
  readonly writeAmplification?: number;
  readonly sizeMiB?: number;
  readonly memoryMaxMiB?: number;
  readonly memoryGrowthMiB?: number;
  readonly reopenMs?: number;
}

const OPERATIONS_MAX = 1_000_000;
/** A loop of synchronous calls lets the event loop turn this often, as a server must. Addons free their memory then. */
const TURN_INTERVAL_MS = 1;
const STEPS_PER_CLOCK_READ = 16;
const CRASH_BATCHES_MAX = 50;
const KEPT_ENTRIES = 10;

const ownTask = JSON.parse(process.argv[2] ?? '') as Task;
const clock = new TaskClock(ownTask.isTakingTurns ?? false);

interface Bounds {
  readonly from: number;
  readonly steps: number;
  readonly seconds: number;
}

/** Runs steps until one of the bounds is reached, and returns how many have run. */
async function drive({ step }: Script, workload: Workload, { from, steps, seconds }: Bounds): Promise<number> {
  const stride = workload.entriesPerStep === undefined ? STEPS_PER_CLOCK_READ : 1;
  const clients = workload.options?.durableWriters ?? 1;
  // Concurrent writers wait for the disk anyway. One that also waited for a turn would miss its group commit.
  const isYielding = clients === 1;
  let turnedAt = clock.now();
  const deadline = turnedAt + seconds * 1000;
  let [next, end] = [from, from + steps];
  const client = async (): Promise<void> => {
    while (next < end) {
      const index = next++;
      const completion = step(index);
      if (completion instanceof Promise) await completion;
      if (index % stride !== 0) continue;
      const now = clock.now();
      clock.passTurnIfOver(now);
      if (now >= deadline) end = next;
      else if (now - turnedAt >= TURN_INTERVAL_MS && isYielding) {
        await turn();
        turnedAt = clock.now();
      }
    }
  };
  await Promise.all(Array.from({ length: clients }, client));
  return next - from;
}

async function measure(open: Open, task: Task, workload: Workload): Promise<Outcome> {
  const { entriesPerStep = 1, hasWarmUp, isFill } = workload;
  const steps = Math.floor((isFill ? task.entries : Math.min(task.entries, OPERATIONS_MAX)) / entriesPerStep);
  const unopenedKiB = processCounter('status', 'VmRSS');
  const store = await open(task.directory, workload.options ?? {});
  const openedKiB = processCounter('status', 'VmRSS');
  const [values, entries] = [new Values(task.valueBytes), entriesOf(task.entries, task.valueBytes)];
  const script = workload.prepare({ store, values, entries, steps: hasWarmUp ? 2 * steps : steps });
  const scriptKiB = processCounter('status', 'VmRSS') - openedKiB;
  clock.waitForTurn();
  const from = hasWarmUp ? await drive(script, workload, { from: 0, steps, seconds: task.seconds / 2 }) : 0;
  const pauses = new PauseMeter(clock.now);
  const start = clock.now();
  const done = await drive(script, workload, { from, steps, seconds: task.seconds });
  const perSecond = (done * entriesPerStep) / ((clock.now() - start) / 1000);
  const pauseMaxMs = pauses.stop();
  const memoryGrowthMiB = (processCounter('status', 'VmHWM') - unopenedKiB - scriptKiB) / 1024;
  script.verify?.(from + done);
  // Any other directory is about to be deleted, and closing may flush or sync for seconds.
  if (workload.database === 'loaded') await store.close();
  return { perSecond, pauseMaxMs, memoryGrowthMiB };
}

/** Writes every entry once, in random order, and leaves the database settled. */
async function load(open: Open, { directory, valueBytes, entries: size }: Task): Promise<Outcome> {
  const entries = entriesOf(size, valueBytes);
  const [ids, values] = [shuffledIds(entries, entries, 1), new Values(valueBytes)];
  clock.waitForTurn();
  const [writtenBefore, start] = [processCounter('io', 'wchar'), performance.now()];
  const store = await open(directory, {});
  const batchEntries = entriesOf(BATCH_ENTRIES, valueBytes);
  for (let first = 0; first < entries; first += batchEntries) {
    // The keys are generated per batch, so that they do not count as the engine's memory.
    const batch = ids.subarray(first, first + batchEntries);
    const keys = new KeySequence(batch);
    await store.putAll(Array.from(batch, (id, i): Pair => [keys.at(i), values.of(id)]));
    await turn();
  }
  await store.settle();
  await store.close();
  const memoryMaxMiB = processCounter('status', 'VmHWM') / 1024;
  // Some engines flush when they close or recover, which can make another compaction due.
  const reopened = await open(directory, {});
  await reopened.settle();
  await checkKeptBytes(reopened, values);
  await reopened.close();
  return {
    perSecond: entries / ((performance.now() - start) / 1000),
    writeAmplification: (processCounter('io', 'wchar') - writtenBefore) / (entries * (KEY_BYTES + valueBytes)),
    sizeMiB: directorySizeBytes(directory) / 2 ** 20,
    memoryMaxMiB,
  };
}

/** Fails if an engine returns views of a buffer that a later call reuses, which would be an unfair advantage. */
async function checkKeptBytes(store: Store, values: Values): Promise<void> {
  const keys = new KeySequence(idsOf(KEPT_ENTRIES, (i) => i));
  const scanned: Pair[] = [];
  await store.scan(keys.at(0), KEPT_ENTRIES, (key, value) => scanned.push([key, value]));
  for (const [id, value] of Array.from({ length: KEPT_ENTRIES }, (_, i) => store.getSync(keys.at(i))).entries()) {
    values.checkEveryByte(value, id);
    values.checkEveryByte(scanned[id]?.[1], id);
    if (!keys.at(id).equals((scanned[id] as Pair)[0])) throw new Error(`the key of entry ${id} changed after a scan`);
  }
}

/** A field of a file in /proc/self, or NaN on a system without it. */
function processCounter(file: string, field: string): number {
  const path = `/proc/self/${file}`;
  return existsSync(path)
    ? Number(new RegExp(`^${field}:\\s*(\\d+)`, 'm').exec(readFileSync(path, 'latin1'))?.[1])
    : Number.NaN;
}

/** Allocated blocks, because a file can be sparse. */
function directorySizeBytes(directory: string): number {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  return names.reduce((sum, name) => sum + statSync(join(directory, name)).blocks * 512, 0);
}

function overwritesBeforeCrash(store: Store, { entries }: Task): Required<Script> & { readonly steps: number } {
  const steps = Math.min(CRASH_BATCHES_MAX, Math.floor(entries / BATCH_ENTRIES));
  return { ...batches({ store, values: new Values(VALUE_BYTES), entries, steps }, 1), steps };
}

async function crash(open: Open, task: Task): Promise<never> {
  const { step, steps } = overwritesBeforeCrash(await open(task.directory, {}), task);
  for (let i = 0; i < steps; i++) await step(i);
  process.kill(process.pid, 'SIGKILL');
  throw new Error('the process survived SIGKILL');
}

async function reopen(open: Open, task: Task): Promise<Outcome> {
  const args = ['--conditions=source', import.meta.filename, JSON.stringify({ ...task, job: 'crash' })];
  const writer = spawnSync(process.execPath, args, { encoding: 'utf8' });
  if (writer.signal !== 'SIGKILL') throw new Error(`the writer failed before it was killed: ${writer.stderr}`);
  const key = KeySequence.drawn(1, task.entries).at(0);
  clock.waitForTurn();
  const start = performance.now();
  const store = await open(task.directory, {});
  if (store.getSync(key) === undefined) throw new Error(`key ${key} is missing after the crash`);
  const reopenMs = performance.now() - start;
  const { verify, steps } = overwritesBeforeCrash(store, task);
  verify(steps);
  return { perSecond: 1000 / reopenMs, reopenMs };
}

async function runTask(task: Task): Promise<Outcome> {
  const subject = SUBJECTS.find(({ packageName }) => packageName === task.packageName) ?? KVD;
  const open = await subject.load(task.packageName);
  if (task.job === 'load') return load(open, task);
  if (task.job === 'crash') return crash(open, task);
  if (task.job === 'reopen') return reopen(open, task);
  if (task.job === 'probe') return open(task.directory, {}).then(() => ({ perSecond: 0 }));
  const workload = WORKLOADS.find(({ name }) => name === task.job);
  if (workload === undefined) throw new Error(`there is no workload ${task.job}`);
  return measure(open, task, workload);
}

try {
  console.log(JSON.stringify(await runTask(ownTask)));
  process.exit(0);
} catch (error) {
  console.error((error as Error).message);
  process.exit(1);
}
