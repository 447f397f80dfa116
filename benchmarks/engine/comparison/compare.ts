/** Runs the selected jobs. Each run is a fresh process, and the engines take turns so that drift affects them alike. */
import type { ChildProcess } from 'node:child_process';
import { closeSync, constants, cpSync, fsyncSync, mkdirSync, openSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { withDirectory } from '../../shared/places.ts';
import { run, sourceArguments } from '../../shared/processes.ts';
import { rotated } from '../../shared/results.ts';
import { type Subject, SUBJECTS } from './engines.ts';
import { VALUE_BYTES } from '../../shared/entries.ts';
import { METRICS, type Settings } from './options.ts';
import { installPeers } from './peers.ts';
import type { Outcome, Task } from './task.ts';
import { takeTurns } from './turns.ts';
import { type Workload, WORKLOADS } from './workloads.ts';

/** One job on one engine at one size. It has either runs or an error. */
export interface Series {
  readonly entries: number;
  readonly job: string;
  readonly subject: string;
  readonly valueBytes: number;
  readonly runs: Outcome[];
  error?: string;
}

export interface Comparison {
  readonly subjects: readonly string[];
  readonly skipped: readonly string[];
  readonly series: readonly Series[];
}

export interface Reporter {
  readonly note: (line: string) => void;
  /** Reports that a step starts, after `done` of `steps`. */
  readonly step: (doing: string, done: number, steps: number) => void;
}

type OnSpawn = (child: ChildProcess) => void;
type Job = Pick<Workload, 'name' | 'database' | 'valueBytes' | 'options' | 'isFill'>;

interface Step {
  readonly job: Job;
  readonly subject: Subject;
  readonly series: Series;
}

const JOBS: readonly Job[] = [...WORKLOADS, { name: 'reopen', database: 'copy' }];
/** Only for a process that hangs: loading ten million entries into a B-tree takes many minutes. */
const TIMEOUT_MS = 3_600_000;

export function compareEngines(settings: Settings, reporter: Reporter): Promise<Comparison> {
  return withDirectory(async (root) => {
    const { subjects, skipped } = await findSubjects(root, settings, reporter);
    const series = await runJobs(root, subjects, settings, reporter);
    return { subjects: subjects.map(({ name }) => name), skipped, series };
  });
}

/** `root` is a directory for the compile cache. */
export async function runJobs(
  root: string,
  subjects: readonly Subject[],
  settings: Settings,
  reporter: Pick<Reporter, 'step'>,
): Promise<Series[]> {
  const plans = settings.sizes.map((entries) => planSteps(entries, subjects, settings));
  const steps = plans.flat(2);
  let done = 0;
  for (const plan of plans) {
    await withDirectory(async (databases) => {
      const perform = (step: Step, onSpawn?: OnSpawn): Promise<void> => {
        const { job, subject, entries } = step.series;
        reporter.step(`${job} on ${subject}, ${entries} entries`, done++, steps.length);
        return runStep(step, plan.flat(), { root, databases }, settings, onSpawn);
      };
      for (const round of plan) {
        if (settings.isInterleaved) await takeTurns(round.map((step) => (onSpawn) => perform(step, onSpawn)));
        else for (const step of round) await perform(step);
      }
    });
  }
  return [...new Set(steps.map(({ series }) => series))];
}

/** Leaves out the peers that cannot be installed or have no binary for this system. */
async function findSubjects(root: string, settings: Settings, reporter: Reporter) {
  const wanted = SUBJECTS.filter(({ name }) => settings.subjects.includes(name));
  const installProblem = wanted.some(({ name }) => name !== 'kvd') ? installPeers(reporter.note) : undefined;
  const probe = (packageName: string): Promise<string | undefined> =>
    withDirectory((directory) =>
      runTask({ job: 'probe', packageName, directory, entries: 0, valueBytes: 0, seconds: 0 }, root, false),
    ).then(
      () => undefined,
      (error: Error) => error.message.split('\n')[0],
    );
  const subjects: Subject[] = [];
  const skipped: string[] = [];
  for (const subject of wanted) {
    const problem = subject.name === 'kvd' ? undefined : (installProblem ?? (await probe(subject.packageName)));
    if (problem === undefined) subjects.push(subject);
    else skipped.push(`Skipped ${subject.name}: ${problem}`);
  }
  for (const line of skipped) reporter.note(line);
  return { subjects, skipped };
}

/** The loads that the selected jobs need, followed by the runs of each job. Each list has one step per engine. */
function planSteps(entries: number, subjects: readonly Subject[], settings: Settings): (readonly Step[])[] {
  const wanted = METRICS.filter(({ name }) => settings.workloads.includes(name)).map(({ job }) => job);
  const jobs = JOBS.filter(({ name }) => wanted.includes(name));
  const loaded = new Set(wanted.includes('load') ? [VALUE_BYTES] : []);
  for (const { database, valueBytes = VALUE_BYTES } of jobs) if (database !== 'empty') loaded.add(valueBytes);
  const stepsOf = (job: Job, runs: number): (readonly Step[])[] => {
    const { name, valueBytes = VALUE_BYTES, options } = job;
    const round = subjects
      .filter(({ hasBlockCache }) => hasBlockCache || options?.blockCacheSizeBytes === undefined)
      .map(
        (subject): Step => ({
          job,
          subject,
          series: { entries, job: name, subject: subject.name, valueBytes, runs: [] },
        }),
      );
    return Array.from({ length: runs }, (_, i) => rotated(round, i));
  };
  return [
    ...[...loaded].flatMap((valueBytes) => stepsOf({ name: 'load', database: 'loaded', valueBytes }, 1)),
    ...jobs.flatMap((job) => stepsOf(job, settings.runs)),
  ];
}

async function runStep(
  { job, subject, series }: Step,
  plan: readonly Step[],
  { root, databases }: { readonly root: string; readonly databases: string },
  settings: Settings,
  onSpawn: OnSpawn | undefined,
): Promise<void> {
  if (series.error !== undefined) return;
  const { entries, valueBytes } = series;
  const { packageName } = subject;
  const loaded = join(databases, `${subject.name}-${valueBytes}`);
  const seconds = job.isFill && subject.isLsm ? settings.fillSeconds : settings.seconds;
  const isProfiled = settings.isProfiled && subject.name === 'kvd' && job.name !== 'load';
  const runIn = (directory: string): Promise<Outcome> =>
    runTask({ job: job.name, packageName, directory, entries, valueBytes, seconds }, root, isProfiled, onSpawn);
  const load = plan.find(
    (other) => other.job.name === 'load' && other.subject === subject && other.series.valueBytes === valueBytes,
  );
  try {
    if (job.database !== 'empty' && load?.series.error !== undefined) throw new Error('the load failed');
    if (job.name === 'load') mkdirSync(loaded);
    const outcome = await (job.database === 'loaded'
      ? runIn(loaded)
      : withDirectory((directory) => {
          if (job.database === 'copy') cpSync(loaded, directory, { recursive: true, mode: constants.COPYFILE_FICLONE });
          syncFiles(directory);
          return runIn(directory);
        }));
    if (job.name === 'load') syncFiles(loaded);
    series.runs.push(outcome);
  } catch (error) {
    series.error = (error as Error).message;
    series.runs.length = 0;
  }
}

/** Otherwise the kernel would write these files back during a later measurement. */
function syncFiles(directory: string): void {
  for (const entry of readdirSync(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const descriptor = openSync(join(entry.parentPath, entry.name), 'r+');
    fsyncSync(descriptor);
    closeSync(descriptor);
  }
}

async function runTask(task: Task, root: string, isProfiled: boolean, onSpawn?: OnSpawn): Promise<Outcome> {
  const argument = JSON.stringify({ ...task, isTakingTurns: onSpawn !== undefined } satisfies Task);
  const args = [...sourceArguments(join(import.meta.dirname, 'task.ts'), isProfiled), argument];
  // The cache saves hundreds of processes from stripping the same types.
  const environment = { NODE_COMPILE_CACHE: join(root, 'compile-cache') };
  return JSON.parse(await run(process.execPath, args, { timeoutMs: TIMEOUT_MS, environment, onSpawn })) as Outcome;
}

export function errorsOf({ series }: Pick<Comparison, 'series'>): string[] {
  return series.flatMap(({ job, subject, entries, error }) =>
    error === undefined ? [] : [`${job} failed on ${subject} with ${entries} entries: ${error}`],
  );
}
