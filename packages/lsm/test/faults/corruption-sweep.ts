/**
 * Goal: no byte of any file can change without an error that says so, or the same answers as before. Method: small
 * directories with every kind of file and block; each mutation is applied to a copy of the disk, which is then opened,
 * walked both ways and asked for every key. Allowed: the open refuses with the right code; a read refuses with
 * LSM_CORRUPTION and the others answer as before; or nothing differs.
 *
 * Nothing later bears witness of what a killed engine wrote last. So damage to a log of a directory that was not closed may
 * cost the writes since the sync before the last, and a log that lost its end, witnesses and all, what stood there. It is told
 * of as tail doubt, and what is left is a state after some prefix of the batches. A directory that was closed loses nothing.
 */
import { strict as assert } from 'node:assert';
import { LsmError } from '../../src/errors.ts';
import type { MemoryFileSystem } from '../../src/testing/memory-file-system.ts';
import type { EngineOptions } from '../../src/options.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { WriteBatch } from '../../src/writes/write-batch.ts';
import { drawnOptions } from './drawn-options.ts';
import { DIRECTORY, SimulatedProcess } from './process.ts';
import { ALL_KEYS, digestOf, stateOf, answerFor, Workload } from './workload.ts';

export interface SweepCounts {
  directories: number;
  mutations: number;
  /** Refused with the right code, by code. */
  readonly refused: Record<string, number>;
  harmless: number;
  /** The end of a killed engine's log, told of as tail doubt. */
  tailLost: number;
  readonly byFile: Record<string, number>;
  readonly byMutation: Record<string, number>;
}

export class SweepViolation extends Error {}

/** What an engine may say of a directory that was changed under it. */
const EXPECTED_CODES = new Set(['LSM_CORRUPTION', 'LSM_INCOMPATIBLE_FORMAT', 'LSM_IO', 'LSM_OPTIONS']);
/** A length that was made up must not become a buffer. */
const ALLOCATION_MAX_BYTES = 64 * 1024 * 1024;
const PAGE = 4096;

interface Mutation {
  readonly name: string;
  /** More than one record of a log may go, and with them the witnesses of those that go. */
  readonly isBroad?: boolean;
  /** Of the file's bytes; undefined removes the file. */
  readonly apply: (bytes: Buffer) => Buffer | undefined;
}

interface Subject {
  readonly disk: MemoryFileSystem;
  readonly options: EngineOptions;
  readonly keys: readonly string[];
  /** Of the states after all batches, newest first. */
  readonly digests: readonly string[];
  /** How many of them damage to one record of a log may bring back, and damage to many. Closed: the newest alone. */
  readonly allowed: { readonly narrow: number; readonly broad: number };
  readonly story: string;
}

export class CorruptionSweep {
  readonly counts: SweepCounts = {
    directories: 0,
    mutations: 0,
    refused: {},
    harmless: 0,
    tailLost: 0,
    byFile: {},
    byMutation: {},
  };
  /** Of the bytes of each file, one in so many. */
  readonly #stride: number;
  readonly #allBits: boolean;

  constructor({ stride = 1, allBits = false }: { readonly stride?: number; readonly allBits?: boolean } = {}) {
    this.#stride = stride;
    this.#allBits = allBits;
  }

  /** The directory that a workload leaves. */
  async sweep(seed: number): Promise<SweepViolation[]> {
    return this.#sweep(await makeSubject(seed), seed);
  }

  /** One with a large table, of all kinds of blocks, two levels of index among them. */
  async sweepLargeTable(seed: number): Promise<SweepViolation[]> {
    return this.#sweep(await makeLargeTable(seed), seed);
  }

  async #sweep(subject: Subject, seed: number): Promise<SweepViolation[]> {
    const violations: SweepViolation[] = [];
    this.counts.directories++;
    const names = subject.disk
      .readdir(DIRECTORY)
      .filter((name) => subject.disk.size(`${DIRECTORY}/${name}`) !== undefined);
    for (const name of names) {
      const bytes = readFile(subject.disk, name);
      const others = names.filter((other) => other !== name).map((other) => readFile(subject.disk, other));
      for (const mutation of this.#mutationsOf(bytes, others, seed)) {
        await this.#try(subject, name, bytes, mutation).catch((violation: SweepViolation) =>
          violations.push(violation),
        );
      }
    }
    await this.#extraFiles(subject).catch((violation: SweepViolation) => violations.push(violation));
    return violations;
  }

  /** Each byte: all that can be done to it, or a bit and one thing more, in turn. */
  *#mutationsOf(bytes: Buffer, others: readonly Buffer[], seed: number): Generator<Mutation> {
    const random = new SeededRandom(seed);
    for (let at = seed % this.#stride; at < bytes.length; at += this.#stride) {
      const bits = this.#allBits ? [0, 1, 2, 3, 4, 5, 6, 7] : [random.uint32() % 8];
      for (const bit of bits) yield changed(`bit ${bit} of byte ${at}`, 'bit', at, (byte) => byte ^ (1 << bit));
      const others: readonly Mutation[] = [
        changed(`byte ${at} zero`, 'zero', at, () => 0),
        changed(`byte ${at} 0xFF`, 'ones', at, () => 0xff),
        { name: `cut to ${at} bytes|truncated`, isBroad: true, apply: (whole) => whole.subarray(0, at) },
      ];
      if (this.#allBits) yield* others;
      else yield others[(at + seed) % others.length] as Mutation;
    }
    yield { name: 'gone|deleted', apply: () => undefined };
    yield { name: 'a byte more|grown', apply: (whole) => Buffer.concat([whole, Buffer.from([random.uint32()])]) };
    yield { name: 'zeros behind|grown', apply: (whole) => Buffer.concat([whole, Buffer.alloc(700)]) };
    for (const [number, other] of others.entries()) {
      const isBroad = true;
      yield { name: `replaced by file ${number}|swapped file`, isBroad, apply: () => other };
      const splice = (whole: Buffer) => spliced(whole, other, random);
      yield { name: `a part of file ${number} in it|foreign block`, isBroad, apply: splice };
    }
    yield* pageMutations(bytes);
  }

  async #try(subject: Subject, name: string, bytes: Buffer, mutation: Mutation): Promise<void> {
    const { name: what, apply, isBroad = false } = mutation;
    const [text, kind = ''] = what.split('|');
    const after = apply(Buffer.from(bytes));
    if (after?.equals(bytes)) return;
    const disk = subject.disk.fork({ deferAsync: () => {} });
    replaceFile(disk, name, after);
    this.#count(name, kind);
    const states = name.endsWith('.log') ? subject.allowed[isBroad ? 'broad' : 'narrow'] : 1;
    await this.#judge(disk, subject, `${subject.story}, ${name}: ${text}`, states);
  }

  async #extraFiles(subject: Subject): Promise<void> {
    for (const name of ['999999.sst', '999998.log', '999996.blob', 'MANIFEST-999997', 'CURRENT.tmp', 'notes.txt']) {
      const disk = subject.disk.fork({ deferAsync: () => {} });
      replaceFile(disk, name, Buffer.from('nothing of the engine'));
      this.#count(name, 'extra file');
      await this.#judge(disk, subject, `${subject.story}, extra file ${name}`, 1);
    }
  }

  #count(name: string, kind: string): void {
    this.counts.mutations++;
    const type = name.startsWith('MANIFEST') ? 'MANIFEST' : name.replace(/^\d+/, '*');
    this.counts.byFile[type] = (this.counts.byFile[type] ?? 0) + 1;
    this.counts.byMutation[kind] = (this.counts.byMutation[kind] ?? 0) + 1;
  }

  async #judge(disk: MemoryFileSystem, subject: Subject, story: string, states: number): Promise<void> {
    const process = new SimulatedProcess(7, disk);
    const watch = new AllocationWatch();
    watch.start();
    const code = await this.#answers(process, subject, story, states).finally(() => watch.stop());
    if (watch.largest > ALLOCATION_MAX_BYTES)
      throw new SweepViolation(`${story}: asked for a buffer of ${watch.largest} bytes`);
    if (code !== undefined) this.counts.refused[code] = (this.counts.refused[code] ?? 0) + 1;
  }

  /** The code with which something was refused; undefined when all was answered. */
  async #answers(
    process: SimulatedProcess,
    subject: Subject,
    story: string,
    states: number,
  ): Promise<string | undefined> {
    try {
      const engine = await process.open(subject.options);
      const state = stateOf(engine);
      const at = subject.digests.indexOf(digestOf(state));
      if (at === -1) throw new SweepViolation(`${story}: a walk shows what never was`);
      if (at >= states) throw new SweepViolation(`${story}: ${at} batches are gone; ${states - 1} may be`);
      for (const key of subject.keys) {
        if (answerFor(engine, key) !== state.get(key)) {
          throw new SweepViolation(`${story}: get answers ${key} wrongly`);
        }
      }
      if (at === 0) this.counts.harmless++;
      else if (engine.recovery.tailDoubt) this.counts.tailLost++;
      else throw new SweepViolation(`${story}: ${at} batches are gone without a word`);
      return undefined;
    } catch (error) {
      if (!(error instanceof LsmError)) throw error instanceof SweepViolation ? error : unexpected(story, error);
      if (!EXPECTED_CODES.has(error.code)) throw unexpected(story, error);
      return error.code;
    }
  }
}

/** The largest buffer that was asked for, whether or not it was then given. */
class AllocationWatch {
  readonly #names = ['alloc', 'allocUnsafe', 'allocUnsafeSlow'] as const;
  readonly #before = this.#names.map((name) => Buffer[name]);
  largest = 0;

  start(): void {
    for (const [at, name] of this.#names.entries()) {
      const allocate = this.#before[at] as (size: number, ...more: unknown[]) => Buffer;
      const watched = (size: number, ...more: unknown[]): Buffer => {
        this.largest = Math.max(this.largest, size);
        return allocate.call(Buffer, size, ...more);
      };
      Object.assign(Buffer, { [name]: watched });
    }
  }

  stop(): void {
    for (const [at, name] of this.#names.entries()) Object.assign(Buffer, { [name]: this.#before[at] });
  }
}

function unexpected(story: string, cause: unknown): SweepViolation {
  return new SweepViolation(`${story}: ${(cause as Error).name}: ${(cause as Error).message}`, { cause });
}

/** A directory that was killed, or closed, after a workload. Several tables, a log, perhaps several. */
async function makeSubject(seed: number): Promise<Subject> {
  const process = new SimulatedProcess(seed);
  const workload = new Workload(seed, process, 14);
  await workload.run();
  const certain = workload.certain();
  process.disk.crash({ mode: 'keep-all', random: () => 0 });
  // What is on the disk counts as written long ago: only the mutation is new.
  const disk = process.disk.fork({ deferAsync: () => {} });
  settle(disk);
  const options = drawnOptions(seed);
  // What was in memory alone is gone already.
  const newest = digestOf(stateOf(await new SimulatedProcess(7, disk).open(options)));
  const digests = workload.digests.slice(0, workload.digests.lastIndexOf(newest) + 1).reverse();
  const allowed = workload.isClosed
    ? { narrow: 1, broad: 1 }
    : { narrow: digests.length - certain.syncBefore, broad: digests.length };
  return {
    disk,
    options,
    keys: ALL_KEYS,
    digests,
    allowed,
    story: `seed ${seed}${workload.isClosed ? ', closed' : ', killed'}`,
  };
}

const CODECS = ['none', 'snappy', 'zstd'] as const;
const ENTRIES = 1000;
const FOOTER_BYTES = 80;
const INDEX_LEVELS_AT = 44;

async function makeLargeTable(seed: number): Promise<Subject> {
  const process = new SimulatedProcess(seed);
  const codec = CODECS[seed % CODECS.length] as (typeof CODECS)[number];
  const options: EngineOptions = { codec, blockSizeBytes: 64, mergeOperatorName: 'uint32-add' };
  const engine = await process.open(options);
  const nameOf = (number: number): string => `an entry of some length/${String(number).padStart(8, '0')}`;
  const batch = new WriteBatch();
  for (let number = 0; number < ENTRIES; number++) {
    const key = Buffer.from(nameOf(number));
    if (number % 50 === 0) batch.merge(key, Buffer.from([number % 256, 1, 0, 0]));
    else if (number % 31 === 0) batch.deleteRange(key, Buffer.from(nameOf(number + 3)));
    else batch.put(key, Buffer.alloc(40, `${number % 7} `));
  }
  await process.drive(engine.write(batch, { durability: 'sync' }));
  await process.drive(engine.flush());
  const digests = [digestOf(stateOf(engine))];
  await process.drive(engine.close());
  settle(process.disk);
  const table = readFile(process.disk, process.disk.readdir(DIRECTORY).find((name) => name.endsWith('.sst')) as string);
  assert.equal(table[table.length - FOOTER_BYTES + INDEX_LEVELS_AT], 2, 'the table has two levels of index');
  const keys = Array.from({ length: 60 }, (_, i) => nameOf(i * 27));
  const story = `seed ${seed}, a large table, ${codec}`;
  return { disk: process.disk, options, keys, digests, allowed: { narrow: 1, broad: 1 }, story };
}

function settle(disk: MemoryFileSystem): void {
  for (const name of disk.readdir(DIRECTORY)) {
    if (disk.size(`${DIRECTORY}/${name}`) === undefined) continue;
    const file = disk.open(`${DIRECTORY}/${name}`, 'read-write');
    file.syncNow();
    file.close();
  }
  disk.syncDirectory(DIRECTORY);
}

function changed(text: string, kind: string, at: number, change: (byte: number) => number): Mutation {
  return {
    name: `${text}|${kind}`,
    apply: (bytes) => {
      bytes[at] = change(bytes[at] as number) & 0xff;
      return bytes;
    },
  };
}

function spliced(whole: Buffer, other: Buffer, random: SeededRandom): Buffer {
  if (whole.length === 0 || other.length === 0) return whole;
  const length = Math.max(1, Math.min(whole.length, other.length, 64));
  const from = random.uint32() % (other.length - length + 1);
  const to = random.uint32() % (whole.length - length + 1);
  other.copy(whole, to, from, from + length);
  return whole;
}

/** Above so many pages only neighbours, and the first with each, change places. */
const PAIRED_PAGES_MAX = 6;

/** Pages of the disk that came to lie where others were. */
function* pageMutations(bytes: Buffer): Generator<Mutation> {
  const pages = Math.floor(bytes.length / PAGE);
  for (let first = 0; first < pages; first++) {
    for (let second = first + 1; second < pages; second++) {
      if (pages > PAIRED_PAGES_MAX && first > 0 && second > first + 1) break;
      const [a, b] = [first * PAGE, second * PAGE];
      yield {
        name: `pages ${first} and ${second} swapped|swapped pages`,
        isBroad: true,
        apply: (whole) => {
          const page = Buffer.from(whole.subarray(a, a + PAGE));
          whole.copy(whole, a, b, b + PAGE);
          page.copy(whole, b);
          return whole;
        },
      };
      yield {
        name: `page ${first} also at ${second}|doubled page`,
        isBroad: true,
        apply: (whole) => {
          whole.copy(whole, b, a, a + PAGE);
          return whole;
        },
      };
    }
  }
}

function readFile(disk: MemoryFileSystem, name: string): Buffer {
  const file = disk.open(`${DIRECTORY}/${name}`, 'read');
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  file.close();
  return bytes;
}

function replaceFile(disk: MemoryFileSystem, name: string, bytes: Buffer | undefined): void {
  const path = `${DIRECTORY}/${name}`;
  if (disk.size(path) !== undefined) disk.unlink(path);
  if (bytes !== undefined) {
    const file = disk.open(path, 'create');
    file.write(bytes, 0);
    file.syncNow();
    file.close();
  }
  disk.syncDirectory(DIRECTORY);
}
