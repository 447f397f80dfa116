/** The flags of `npm run bench -- engine`, and the rows of its table. */
import { parseArgs } from 'node:util';
import { SUBJECTS } from './engines.ts';
import type { Outcome } from './task.ts';
import { WORKLOADS } from './workloads.ts';

/** A row of the table: one figure of one job. */
export interface Metric {
  readonly name: string;
  readonly about: string;
  readonly job: string;
  readonly figure: keyof Outcome;
  readonly unit: string;
}

export const RATE_UNIT = 'ops/s';

export const METRICS: readonly Metric[] = [
  ...WORKLOADS.map(({ name, about }): Metric => ({ name, about, job: name, figure: 'perSecond', unit: RATE_UNIT })),
  {
    ...{ name: 'write-amplification', job: 'load', figure: 'writeAmplification', unit: '×' },
    about: 'bytes written (wchar of /proc/self/io) ÷ user bytes, for the load until settled',
  },
  { name: 'size', about: 'size on disk after the load, settled', job: 'load', figure: 'sizeMiB', unit: 'MiB' },
  {
    name: 'memory',
    about: 'peak resident memory of the load, with mapped files',
    job: 'load',
    figure: 'memoryMaxMiB',
    unit: 'MiB',
  },
  {
    ...{ name: 'memory-growth', job: 'ycsb-a', figure: 'memoryGrowthMiB', unit: 'MiB' },
    about: 'resident memory that opening and ycsb-a add to the process, at the peak',
  },
  {
    name: 'pause',
    about: 'longest event-loop pause of fillrandom',
    job: 'fillrandom',
    figure: 'pauseMaxMs',
    unit: 'ms',
  },
  {
    name: 'reopen',
    about: 'open and one get, after 50000 overwrites and kill -9',
    job: 'reopen',
    figure: 'reopenMs',
    unit: 'ms',
  },
];

export interface Settings {
  /** Numbers of entries, ascending. */
  readonly sizes: readonly number[];
  readonly runs: number;
  readonly seconds: number;
  readonly fillSeconds: number;
  readonly workloads: readonly string[];
  readonly subjects: readonly string[];
  readonly isProfiled: boolean;
  /** The engines take turns within each run, instead of one run after the other. */
  readonly isInterleaved?: boolean;
}

export const DEFAULTS = { entries: '1M', runs: 3, seconds: 3, fillSeconds: 10 } as const;
const [ENTRIES_MIN, ENTRIES_MAX] = [1000, 100_000_000];

export const HELP = `npm run bench -- engine [flags]

Compares @kvd/lsm with LevelDB, LMDB, RocksDB and SQLite, which it installs into benchmarks/engine/peers.

  --entries LIST    entries in the database, such as 20000, 1M or 1M,10M (default ${DEFAULTS.entries});
                    a list also prints kvd's rate at each larger size ÷ that at the smallest
  --runs N          runs of each workload and engine; the median counts (default ${DEFAULTS.runs})
  --seconds N       time limit of a workload (default ${DEFAULTS.seconds})
  --fill-seconds N  time limit of fillrandom and fillbatch on the LSM engines (default ${DEFAULTS.fillSeconds})
  --workload LIST   only these workloads; ycsb selects all six
  --subject LIST    only these of ${SUBJECTS.map(({ name }) => name).join(', ')}
  --json FILE       also write medians and runs as JSON; with -, print them instead of the table
  --plot FILE       draw the results at the smallest size as SVG
  --cpu-prof        write CPU profiles of kvd to benchmarks/.profiles (slower; never quote such a run)

Workloads, with one client that awaits each call unless stated otherwise:
${METRICS.map(({ name, about }) => `  ${name.padEnd(21)}${about}`).join('\n')}

Method:
  Keys have 16 bytes. Values have 100 bytes and are half compressible. Both are generated before
  the clock starts. YCSB draws keys from a scrambled zipfian distribution (0.99). Every read is
  checked, and a wrong answer is an error.

  Each engine loads one database per size once, in random order and in batches of 1000. So
  write-amplification, size and memory come from one run. The databases of 1 KB and 10 KB values
  hold the same number of value bytes. Each run is a fresh process: fills start empty, reads use
  the loaded database, and the rest use a copy of it. The engines take turns in rotating order.

  A workload ends after --entries operations (at most 1M) or at its time limit, and the rate so
  far counts. fillrandom and fillbatch may write all entries, and the LSM engines get
  --fill-seconds for them, so that their rates include compaction. Reads and YCSB first warm up,
  untimed, for half of --seconds, with the same limit on operations.

  Every engine has its default settings and returns bytes that the caller may keep. kvd has
  durability os, and sync for durable writes. lmdb has noSync
  and uses putSync, except for durable writes. rocksdb-js uses synchronous puts and gets, and syncs
  its log after a durable put. better-sqlite3 has WAL, WITHOUT ROWID and one transaction per put,
  with synchronous=FULL only for durable writes.`;

export interface Invocation {
  readonly settings: Settings;
  readonly json: string | undefined;
  readonly plot: string | undefined;
}

/** Returns `undefined` for --help. Throws an error that names the flag if a value is invalid. */
export function parseInvocation(args: readonly string[]): Invocation | undefined {
  const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
  const { values } = parseArgs({
    args: [...args],
    options: {
      ...{ entries: text, runs: text, seconds: text, 'fill-seconds': text, workload: text, subject: text },
      ...{ json: text, plot: text, 'cpu-prof': flag, help: flag },
    },
  });
  if (values.help) return undefined;
  const number = (name: 'runs' | 'seconds' | 'fill-seconds', otherwise: number): number => {
    const value = Number(values[name] ?? otherwise);
    if (value > 0 && (name === 'runs' ? Number.isInteger(value) : Number.isFinite(value))) return value;
    throw new Error(`--${name} takes a positive ${name === 'runs' ? 'integer' : 'number'}, not '${values[name]}'`);
  };
  const settings: Settings = {
    sizes: [...new Set((values.entries ?? DEFAULTS.entries).split(',').map(parseSize))].sort((a, b) => a - b),
    runs: number('runs', DEFAULTS.runs),
    seconds: number('seconds', DEFAULTS.seconds),
    fillSeconds: number('fill-seconds', DEFAULTS.fillSeconds),
    workloads: select('workload', METRICS, values.workload),
    subjects: select('subject', SUBJECTS, values.subject),
    isProfiled: values['cpu-prof'] ?? false,
  };
  return { settings, json: values.json, plot: values.plot };
}

function parseSize(text: string): number {
  const [, digits, suffix] = /^(\d+(?:\.\d+)?)([km]?)$/.exec(text.trim().toLowerCase()) ?? [];
  const size = Math.round(Number(digits) * (suffix === 'm' ? 1e6 : suffix === 'k' ? 1e3 : 1));
  if (size >= ENTRIES_MIN && size <= ENTRIES_MAX) return size;
  throw new Error(`--entries takes numbers from 1k to 100M, such as 20000 or 1M,10M, not '${text}'`);
}

/** Each item of the list is a whole name or, if there is no such name, the start of some names. */
export function select(
  flag: string,
  choices: readonly { readonly name: string }[],
  list: string | undefined,
): string[] {
  const names = choices.map(({ name }) => name);
  if (list === undefined) return names;
  const chosen = list.split(',').flatMap((text) => {
    const item = text.trim();
    const found = names.includes(item) ? [item] : names.filter((name) => item !== '' && name.startsWith(item));
    if (found.length === 0) throw new Error(`--${flag} takes some of ${names.join(', ')}, not '${item}'`);
    return found;
  });
  return names.filter((name) => chosen.includes(name));
}
