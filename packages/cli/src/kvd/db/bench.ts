/** `kvd db bench DIR`: fills a new directory, reads it at random and in order, and tells throughput and latencies. */
import { Buffer } from 'node:buffer';
import { Engine, type EngineOptions, inspect } from '@kvd/node/engine';
import { EXIT_CODES } from '../../exit-codes.ts';
import { Latencies, type LatencySummary } from '../../kvctl/bench/latencies.ts';
import { NO_PROGRESS, type Progress, startProgress } from '../../kvctl/bench/progress.ts';
import { numberFlag } from '../../kvctl/context.ts';
import { formatTable } from '../../output.ts';
import { formatSize } from '../../size.ts';
import { assertVacant, type DatabaseContext, guarded } from './database.ts';

type Durability = NonNullable<EngineOptions['durability']>;

interface BenchOptions {
  readonly entries: number;
  readonly valueBytes: number;
  /** Writes under way at a time. */
  readonly writers: number;
  readonly durability: Durability;
}

interface Measured {
  readonly workload: string;
  readonly operations: number;
  readonly seconds: number;
  readonly perSecond: number;
  readonly latencyMs: LatencySummary;
}

const VALUE_BYTES_MAX = 64 * 1024 * 1024;
/** Operations between two turns of the event loop and two looks at the bar. */
const OPERATIONS_PER_TURN = 1000;

export async function runBench(context: DatabaseContext): Promise<number> {
  const { directory, flags, print, terminal, json, isWatched } = context;
  const options: BenchOptions = {
    entries: numberFlag(flags, 'entries', 100_000, 1e9),
    valueBytes: numberFlag(flags, 'value-bytes', 100, VALUE_BYTES_MAX),
    writers: numberFlag(flags, 'writers', 1, 10_000),
    durability: (flags['durability'] ?? 'sync') as Durability,
  };
  assertVacant(directory, 'bench');
  const { results, sizeBytes } = await guarded(directory, () => measureAll(directory, options, isWatched));
  print({ directory, ...options, sizeBytes, results }, () => lines(options, results));
  if (!json) terminal.err(`kvd: ${directory} holds ${formatSize(sizeBytes)} now; nothing removes it`);
  return EXIT_CODES.ok;
}

async function measureAll(directory: string, options: BenchOptions, isWatched: boolean) {
  const engine = await Engine.open(directory, { durability: options.durability });
  const results: Measured[] = [];
  try {
    const watch = (name: string) => (isWatched ? startProgress(options.entries, name) : NO_PROGRESS);
    results.push(await fill(engine, options, watch('written')));
    await engine.settled();
    results.push(await readRandom(engine, options, watch('read')), await readInOrder(engine, watch('read')));
  } finally {
    await engine.close();
  }
  const { tables, logs } = await inspect(directory);
  return { results, sizeBytes: [...tables, ...logs].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0) };
}

/** Each key once, in no order: the numbers below `entries` in steps that share no divisor with it. */
function* keyNumbers(entries: number, offset: number): Generator<number> {
  let step = Math.floor(entries * 0.618) || 1;
  while (greatestDivisor(step, entries) !== 1) step++;
  for (let i = 0, at = offset % entries; i < entries; i++, at = (at + step) % entries) yield at;
}

function greatestDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestDivisor(b, a % b);
}

function keyOf(number: number): Buffer {
  return Buffer.from(`key${String(number).padStart(12, '0')}`);
}

/** Half of it compresses well, half does not. */
function valueFor(number: number, bytes: number): Buffer {
  const value = Buffer.alloc(bytes, 'v');
  let state = number + 1;
  for (let at = 0; at + 4 <= bytes / 2; at += 4) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    value.writeUInt32LE(state, at);
  }
  return value;
}

async function fill(engine: Engine, options: BenchOptions, progress: Progress): Promise<Measured> {
  const { entries, valueBytes, writers } = options;
  const numbers = keyNumbers(entries, 0);
  const meter = new Meter('fillrandom', progress);
  const writer = async () => {
    for (const number of numbers) {
      const value = valueFor(number, valueBytes);
      const start = performance.now();
      await engine.put(keyOf(number), value);
      meter.add(start);
    }
  };
  await Promise.all(Array.from({ length: writers }, writer));
  return meter.result();
}

async function readRandom(engine: Engine, { entries }: BenchOptions, progress: Progress): Promise<Measured> {
  const meter = new Meter('readrandom', progress);
  for (const number of keyNumbers(entries, 12_345)) {
    const key = keyOf(number);
    const start = performance.now();
    if (engine.getSync(key) === undefined) throw new Error(`${key} was written and is not there`);
    if (meter.add(start) % OPERATIONS_PER_TURN === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  return meter.result();
}

async function readInOrder(engine: Engine, progress: Progress): Promise<Measured> {
  const meter = new Meter('readseq', progress);
  using cursor = engine.cursor();
  for (let start = performance.now(); cursor.next(); start = performance.now()) {
    cursor.value;
    if (meter.add(start) % OPERATIONS_PER_TURN === 0) await new Promise((resolve) => setImmediate(resolve));
  }
  return meter.result();
}

class Meter {
  readonly #workload: string;
  readonly #progress: Progress;
  readonly #latencies = new Latencies();
  readonly #startMs = performance.now();
  #operations = 0;

  constructor(workload: string, progress: Progress) {
    this.#workload = workload;
    this.#progress = progress;
  }

  /** Records one operation that began at `startMs`. Returns the number of operations so far. */
  add(startMs: number): number {
    this.#latencies.record(performance.now() - startMs);
    if (++this.#operations % OPERATIONS_PER_TURN === 0) this.#progress.update(this.#operations, this.#perSecond());
    return this.#operations;
  }

  result(): Measured {
    this.#progress.stop();
    const seconds = Math.round(performance.now() - this.#startMs) / 1000;
    const latencyMs = this.#latencies.summary();
    const perSecond = Math.round(this.#perSecond());
    return { workload: this.#workload, operations: this.#operations, seconds, perSecond, latencyMs };
  }

  #perSecond(): number {
    return (this.#operations * 1000) / Math.max(0.001, performance.now() - this.#startMs);
  }
}

function lines(
  { entries, valueBytes, writers, durability }: BenchOptions,
  results: readonly Measured[],
): readonly string[] {
  const ms = (value: number) => value.toFixed(3);
  const rows = results.map(({ workload, seconds, perSecond, latencyMs: { p50, p95, p99, p999, max } }) => [
    ...[workload, seconds.toFixed(2), String(perSecond)],
    ...[p50, p95, p99, p999, max].map(ms),
  ]);
  return [
    `${entries} entries of ${valueBytes} bytes, ${writers} ${writers === 1 ? 'writer' : 'writers'}, durability ${durability}; latencies in ms`,
    ...formatTable([['WORKLOAD', 'SECONDS', 'PER SECOND', 'P50', 'P95', 'P99', 'P99.9', 'MAX'], ...rows]),
  ];
}
