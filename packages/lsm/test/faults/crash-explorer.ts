/**
 * Goal: no moment is a bad one to lose power, or the process. Method: a workload runs once; before each call to the disk, and
 * after the last, the disk is copied, and each copy loses power in several ways. Each image is opened: it must be the state
 * after some prefix of the batches which holds all that was acknowledged as that durable, answer gets as it answers a walk,
 * issue no sequence number again, hold no file that nothing needs, and take writes that survive the next crash. Of some
 * images the open itself is crashed, at a call drawn from the seed, and that of some of these again.
 */
import type { Engine } from '../../src/engine.ts';
import type { EngineOptions } from '../../src/options.ts';
import type { CrashOptions, MemoryFileSystem } from '../../src/testing/memory-file-system.ts';
import { isOwnFile } from '../../src/recovery/own-files.ts';
import { LOG_HEADER_BYTES } from '../../src/wal/log-format.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { WriteBatch } from '../../src/writes/write-batch.ts';
import { drawnOptions } from './drawn-options.ts';
import { DIRECTORY, SimulatedProcess } from './process.ts';
import { ALL_KEYS, type Certain, digestOf, stateOf, answerFor, Workload } from './workload.ts';

export interface CrashCounts {
  workloads: number;
  points: number;
  /** Points at which all was synced: there is one image of them. */
  pointsAtRest: number;
  images: number;
  /** Checkpoints that were found in images. */
  checkpoints: number;
  /** Images of an open that was crashed, and of the open after that. */
  depth2: number;
  depth3: number;
  batches: number;
}

export interface CrashSettings {
  /** Steps of each workload. */
  readonly steps: number;
  /** Images at each point, besides "all unsynced is lost" and "only the process died". */
  readonly randomImages: number;
  /** One image in so many is crashed again in its open. */
  readonly crashOpenOneIn: number;
}

export const CI_SETTINGS: CrashSettings = { steps: 10, randomImages: 4, crashOpenOneIn: 7 };
export const DEEP_SETTINGS: CrashSettings = { steps: 30, randomImages: 16, crashOpenOneIn: 5 };

/** What an image must show, and how it came about, for the message. */
interface Expected {
  readonly digests: readonly string[];
  readonly certain: Certain;
  readonly story: string;
}

/** Of the images, one in so many has its checkpoints opened. */
const CHECKPOINTS_ONE_IN = 8;
const EMPTY = Buffer.alloc(0);

export class CrashViolation extends Error {}

export class CrashExplorer {
  readonly counts: CrashCounts = {
    workloads: 0,
    points: 0,
    pointsAtRest: 0,
    images: 0,
    checkpoints: 0,
    depth2: 0,
    depth3: 0,
    batches: 0,
  };
  readonly #settings: CrashSettings;

  constructor(settings: CrashSettings = CI_SETTINGS) {
    this.#settings = settings;
  }

  /** All images of one workload. `onlyPoint`: just those of that call. Rejects with CrashViolation. */
  async explore(seed: number, onlyPoint?: number): Promise<void> {
    const process = new SimulatedProcess(seed);
    const workload = new Workload(seed, process, this.#settings.steps);
    const points: { disk: MemoryFileSystem; certain: Certain }[] = [];
    const point = (): void => {
      const disk = process.disk.fork({ deferAsync: () => {} });
      points.push({ disk, certain: workload.certain() });
    };
    process.disk.onCall = () => void point();
    await workload.run();
    process.disk.onCall = undefined;
    point();
    this.counts.workloads++;
    this.counts.batches += workload.batches;
    for (const [number, { disk, certain }] of points.entries()) {
      if (onlyPoint !== undefined && onlyPoint !== number) continue;
      this.counts.points++;
      await this.#explorePoint(disk, { digests: workload.digests, certain, story: `seed ${seed}, point ${number}` });
    }
  }

  async #explorePoint(disk: MemoryFileSystem, expected: Expected): Promise<void> {
    await this.#image(disk, 'keep-all', 2, expected);
    if (isAtRest(disk)) {
      this.counts.pointsAtRest++;
      return;
    }
    await this.#image(disk, 'drop-all', 1, expected);
    for (let i = 0; i < this.#settings.randomImages; i++) await this.#image(disk, 'random', 3 + i, expected);
  }

  async #image(disk: MemoryFileSystem, mode: CrashOptions['mode'], number: number, expected: Expected): Promise<void> {
    this.counts.images++;
    const seed = hash(`${expected.story} ${number}`);
    const process = new SimulatedProcess(seed, disk);
    crash(process.disk, mode, seed);
    const story = `${expected.story}, image ${number} (${mode})`;
    if (seed % this.#settings.crashOpenOneIn === 0)
      await this.#crashOpen(process, mode, seed, { ...expected, story }, 2);
    else await this.#check(process, mode, seed, { ...expected, story });
  }

  /** Opens the image, copying the disk at one of the calls, and crashes the copy. */
  async #crashOpen(
    process: SimulatedProcess,
    mode: CrashOptions['mode'],
    seed: number,
    expected: Expected,
    depth: 2 | 3,
  ): Promise<void> {
    const at = (seed >>> 8) % 24;
    let calls = 0;
    let copy: MemoryFileSystem | undefined;
    process.disk.onCall = () => {
      if (calls++ === at) copy = process.disk.fork({ deferAsync: () => {} });
      return undefined;
    };
    await this.#check(process, mode, seed, expected);
    process.disk.onCall = undefined;
    if (copy === undefined) return;
    const again = new SimulatedProcess(seed + 1, copy);
    const secondMode = mode === 'drop-all' ? 'drop-all' : (seed >>> 16) % 4 === 0 ? 'keep-all' : 'random';
    crash(again.disk, mode === 'keep-all' ? 'keep-all' : secondMode, seed + 1);
    const story = `${expected.story}, its open crashed at call ${at}`;
    if (depth === 2) this.counts.depth2++;
    else this.counts.depth3++;
    this.counts.images++;
    const deeper = depth === 2 && (seed >>> 4) % 4 === 0;
    if (deeper) await this.#crashOpen(again, mode, hash(story), { ...expected, story }, 3);
    else await this.#check(again, mode, seed + 1, { ...expected, story });
  }

  async #check(process: SimulatedProcess, mode: CrashOptions['mode'], seed: number, expected: Expected): Promise<void> {
    const options = drawnOptions(seed);
    if (seed % CHECKPOINTS_ONE_IN === 0) await this.#checkCheckpoints(process.disk, expected);
    let engine: Engine;
    const before = namesOf(process.disk);
    try {
      engine = await process.open(options);
    } catch (error) {
      throw new CrashViolation(`${expected.story}: the open failed: ${(error as Error).message}`, { cause: error });
    }
    const state = stateOf(engine);
    this.#checkState(state, mode, expected);
    this.#checkGets(engine, state, expected);
    if (engine.stats().lastSequence < expected.certain.lastSequence) {
      throw new CrashViolation(`${expected.story}: sequence numbers are issued again`);
    }
    checkFiles(process, engine, expected);
    checkNumbers(before, namesOf(process.disk), expected);
    await this.#writeOn(process, engine, state, options, expected);
  }

  /** One that has its CURRENT is whole, whatever has become of the engine that it was made of. */
  async #checkCheckpoints(disk: MemoryFileSystem, { digests, story }: Expected): Promise<void> {
    for (const name of disk.readdir('/').filter((entry) => entry.startsWith('checkpoint-'))) {
      if (disk.size(`/${name}/CURRENT`) === undefined) continue;
      const copy = new SimulatedProcess(1, disk);
      const engine = await copy.open(drawnOptions(0), `/${name}`).catch((cause: Error) => {
        throw new CrashViolation(`${story}: ${name} cannot be opened: ${cause.message}`, { cause });
      });
      if (!digests.includes(digestOf(stateOf(engine))))
        throw new CrashViolation(`${story}: ${name} holds what never was`);
      this.counts.checkpoints++;
    }
  }

  #checkState(state: Map<string, string>, mode: CrashOptions['mode'], { digests, certain, story }: Expected): void {
    const atLeast = mode === 'keep-all' ? certain.os : certain.sync;
    const found = digestOf(state);
    for (let i = certain.begun; i >= atLeast; i--) if (digests[i] === found) return;
    const elsewhere = digests.lastIndexOf(found);
    const what = elsewhere === -1 ? 'is no state that ever was' : `is that after batch ${elsewhere}`;
    throw new CrashViolation(`${story}: what is found ${what}; acknowledged ${atLeast}, begun ${certain.begun}`);
  }

  #checkGets(engine: Engine, state: Map<string, string>, { story }: Expected): void {
    for (const key of ALL_KEYS) {
      const value = answerFor(engine, key);
      if (value !== state.get(key)) throw new CrashViolation(`${story}: get and walk differ at ${key}`);
    }
  }

  /** A synced write after the crash is there after the next one, with all that was found. */
  async #writeOn(
    process: SimulatedProcess,
    engine: Engine,
    state: Map<string, string>,
    options: EngineOptions,
    { story }: Expected,
  ): Promise<void> {
    await process.drive(
      engine.write(new WriteBatch().put(Buffer.from('more'), Buffer.from('!')), { durability: 'sync' }),
    );
    const next = new SimulatedProcess(1, process.disk);
    crash(next.disk, 'drop-all', 1);
    const after = await next.open(options);
    const found = stateOf(after);
    if (digestOf(found) !== digestOf(new Map(state).set('more', '!'))) {
      throw new CrashViolation(
        `${story}: a synced write after it, or what was found before, is lost in the next crash`,
      );
    }
    await next.drive(after.close());
  }
}

/** Tables in force, and no others; one MANIFEST, apart from those that a crash has left without their magic. */
function checkFiles(process: SimulatedProcess, engine: Engine, { story }: Expected): void {
  const names = process.disk.readdir(DIRECTORY);
  const tables = engine.stats().levels.reduce((sum, level) => sum + level.tables, 0);
  const found = names.filter((name) => /table|\.sst$/.test(name)).length;
  if (found !== tables)
    throw new CrashViolation(`${story}: ${found} table files, ${tables} in force: ${names.join(' ')}`);
  if (names.filter((name) => name.endsWith('.blob')).length !== engine.stats().blobs.files)
    throw new CrashViolation(`${story}: not all blob files are in force: ${names.join(' ')}`);
  const manifests = names.filter(
    (name) => name.startsWith('MANIFEST') && isOwnFile(process.disk, DIRECTORY, name),
  ).length;
  if (manifests !== 1) throw new CrashViolation(`${story}: ${manifests} MANIFEST files: ${names.join(' ')}`);
}

/** A number that a file has had is no other file's. */
function checkNumbers(before: readonly string[], after: readonly string[], { story }: Expected): void {
  const largest = Math.max(0, ...before.map(numberOf));
  const reused = after.find((name) => !before.includes(name) && numberOf(name) > 0 && numberOf(name) <= largest);
  if (reused !== undefined) throw new CrashViolation(`${story}: ${reused} is new, and ${largest} had been given`);
}

function namesOf(disk: MemoryFileSystem): string[] {
  try {
    return disk.readdir(DIRECTORY);
  } catch {
    return [];
  }
}

function numberOf(name: string): number {
  return Number(/\d+/.exec(name)?.[0] ?? 0);
}

/** Nothing that a power failure could take. */
function isAtRest(disk: MemoryFileSystem): boolean {
  const { unsyncedBytes, droppedNames } = disk
    .fork({ deferAsync: () => {} })
    .crash({ mode: 'drop-all', random: () => 0 });
  return unsyncedBytes === 0 && droppedNames === 0;
}

/** Where a file grew and its bytes were lost: zeros, anything, or what a log held that was there before. */
function crash(disk: MemoryFileSystem, mode: CrashOptions['mode'], seed: number): void {
  const random = new SeededRandom(seed);
  const uniform = (): number => random.uint32() / 2 ** 32;
  const records = mode === 'random' ? oldRecords(disk) : EMPTY;
  const stale = (hole: Buffer): void => {
    const dice = uniform();
    if (dice < 0.33) for (let i = 0; i < hole.length; i++) hole[i] = random.uint32();
    else if (dice < 0.66) records.copy(hole);
  };
  disk.crash({ mode, random: uniform, stale });
}

/** Whole records of the first log that is there: what blocks hold that another file had. */
function oldRecords(disk: MemoryFileSystem): Buffer {
  const log = namesOf(disk).find((name) => name.endsWith('.log'));
  if (log === undefined) return EMPTY;
  const file = disk.open(`${DIRECTORY}/${log}`, 'read');
  const bytes = Buffer.alloc(Math.max(0, file.size() - LOG_HEADER_BYTES));
  file.read(bytes, LOG_HEADER_BYTES);
  file.close();
  return bytes;
}

function hash(text: string): number {
  let value = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) value = Math.imul(value ^ text.charCodeAt(i), 0x01000193);
  return new SeededRandom(value >>> 0).uint32();
}
