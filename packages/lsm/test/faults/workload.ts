/**
 * What a process does to its engine, drawn from a seed, and what must be found of it afterwards: the states that the batches
 * made, one after the other, and which of them were acknowledged as how durable.
 */
import type { Engine } from '../../src/engine.ts';
import { LsmError } from '../../src/errors.ts';
import type { Durability } from '../../src/options.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { WriteBatch } from '../../src/writes/write-batch.ts';
import { TableBuilder } from '../../src/sstable/table-builder.ts';
import { drawnOptions, EXPIRED, isExpired, SYNC_INTERVAL_MS } from './drawn-options.ts';
import { SimulatedProcess } from './process.ts';

const KEYS = 24;
const MERGED_KEYS = 2;
const LENGTHS = [0, 4, 4, 40, 40, 300, 300, 900];
const DURABILITIES: readonly Durability[] = ['memory', 'os', 'interval', 'sync', 'sync'];

type State = ReadonlyMap<string, string>;

/** Counts of what is certain at one moment: states by how many batches made them. */
export interface Certain {
  /** Begun: no later state can be found. */
  readonly begun: number;
  readonly os: number;
  readonly sync: number;
  /** The one before what the last sync of the log covered: what is left when damage takes the last synced group. */
  readonly syncBefore: number;
  readonly lastSequence: number;
}

export class Workload {
  readonly #random: SeededRandom;
  readonly #process: SimulatedProcess;
  readonly #steps: number;
  #engine: Engine | undefined;
  #state: State = new Map();
  /** Digest of the state after so many batches. */
  readonly digests: string[] = [digestOf(new Map())];
  #os = 0;
  #sync = 0;
  #syncBefore = 0;
  /** The last batch of durability `interval`. */
  #interval = 0;
  /** Syncs of the log when the last of them was acknowledged. */
  #syncs = 0;
  #lastSequence = 0;
  #value = 0;
  #files = 0;
  /** States that were made, by batches or by ingested tables. */
  get batches(): number {
    return this.digests.length - 1;
  }
  readonly #onError: ((error: LsmError) => void) | undefined;

  /**
   * `onError`: the disk is not sound. The workload goes on after what the engine refuses, opening it again when it has failed,
   * and reads all there is after each step; an error that is none of the engine's is rejected with all the same.
   */
  constructor(seed: number, process: SimulatedProcess, steps: number, onError?: (error: LsmError) => void) {
    this.#random = new SeededRandom(seed ^ 0x5eed);
    this.#process = process;
    this.#steps = steps;
    this.#onError = onError;
  }

  certain(): Certain {
    const lastSequence = this.#engine?.stats().lastSequence ?? this.#lastSequence;
    const syncBefore = this.#syncBefore;
    return { begun: this.digests.length - 1, os: this.#os, sync: this.#sync, syncBefore, lastSequence };
  }

  /** The last engine was closed: all there is was told to the MANIFEST. */
  get isClosed(): boolean {
    return this.#engine === undefined;
  }

  /** Errors are those of the engine: with a sound disk there are none. */
  async run(): Promise<void> {
    await this.#tolerating(() => this.#open());
    for (let step = 0; step < this.#steps; step++) {
      if (this.#engine === undefined || this.#engine.state === 'failed') await this.#openAgain();
      if (this.#engine === undefined) continue;
      await this.#tolerating(() => this.#step());
      if (this.#onError !== undefined && this.#engine !== undefined) await this.#tolerating(() => this.#read());
    }
    if (this.#engine !== undefined && this.#chance(0.7)) await this.#tolerating(() => this.#close());
  }

  async #tolerating(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      if (this.#onError === undefined || !(error instanceof LsmError)) throw error;
      if (error.code === 'LSM_DURABILITY_LOST' && this.#engine?.state === 'open')
        throw new WrongAnswer('durability was lost, and the engine still takes writes');
      this.#onError(error);
    }
  }

  async #openAgain(): Promise<void> {
    const engine = this.#engine;
    this.#engine = undefined;
    if (engine !== undefined) {
      this.#lastSequence = engine.stats().lastSequence;
      await this.#tolerating(() => this.#process.drive(engine.close()));
    }
    await this.#tolerating(async () => {
      await this.#open();
      this.#rebase();
    });
  }

  /** The engine was opened after it had failed: what it holds is one of the states that are possible, and counts from now on. */
  #rebase(): void {
    const found = stateOf(this.#live);
    const digest = digestOf(found);
    if (!this.digests.slice(this.#sync).includes(digest))
      throw new WrongAnswer('after a failure, what is found never was');
    this.#state = found;
    this.digests.splice(0, this.digests.length, digest);
    this.#os = 0;
    this.#sync = 0;
    this.#syncBefore = 0;
    this.#interval = 0;
  }

  /** What cannot be read is an error; what can is what was written. */
  async #read(): Promise<void> {
    const values = await this.#process.drive(this.#live.getMany(ALL_KEYS.map((key) => Buffer.from(key))));
    const isNewest = this.#live.state !== 'failed';
    const digest = digestOf(stateOf(this.#live));
    const possible = isNewest ? this.digests.slice(-1) : this.digests.slice(this.#os);
    if (!possible.includes(digest)) throw new WrongAnswer('a walk shows what is not there');
    if (!isNewest) return;
    for (const [at, key] of ALL_KEYS.entries()) {
      if (answerOf(key, values[at]) !== this.#state.get(key)) throw new WrongAnswer(`getMany answers ${key} wrongly`);
      if (answerFor(this.#live, key) !== this.#state.get(key)) throw new WrongAnswer(`get answers ${key} wrongly`);
    }
  }

  async #step(): Promise<void> {
    const dice = this.#below(100);
    if (dice < 58) return this.#commit(true);
    if (dice < 75) return this.#burst();
    if (dice < 82) return this.#process.drive(this.#live.flush());
    if (dice < 86) return this.#process.drive(this.#live.settled());
    if (dice < 90) return this.#process.drive(this.#live.compactRange());
    if (dice < 94) return this.#ingest();
    if (dice < 96) return this.#checkpoint();
    if (dice < 98) return this.#pause();
    await this.#close();
    return this.#open();
  }

  get #live(): Engine {
    return this.#engine as Engine;
  }

  async #open(): Promise<void> {
    this.#engine = await this.#process.open(drawnOptions(this.#random.uint32()));
  }

  async #close(): Promise<void> {
    const engine = this.#live;
    this.#lastSequence = engine.stats().lastSequence;
    const newest = this.digests.length - 1;
    const hadFailed = engine.state === 'failed';
    this.#engine = undefined;
    await this.#process.drive(engine.close());
    if (hadFailed) return;
    this.#os = newest;
    this.#sync = newest;
    this.#syncBefore = newest;
  }

  /** A table from outside is durable when it is in, and so is all that was written before it. */
  async #ingest(): Promise<void> {
    const before = this.#state;
    const next = new Map(before);
    const path = this.#buildTable(next);
    this.#state = next;
    this.digests.push(digestOf(next));
    try {
      await this.#process.drive(this.#live.ingest([path]));
    } catch (error) {
      // Also one on a full disk: it has refused.
      if (this.#live.state !== 'failed') this.#takeBack(before);
      throw error;
    }
    const newest = this.digests.length - 1;
    this.#os = newest;
    this.#sync = newest;
    this.#syncBefore = newest;
  }

  #buildTable(next: Map<string, string>): string {
    const path = `/ingested-${this.#files++}.sst`;
    const codec = (['none', 'snappy', 'zstd'] as const)[this.#below(3)] ?? 'none';
    const builder = new TableBuilder(path, { codec }, { fileSystem: this.#process.disk, random: this.#random });
    const keys = new Set(Array.from({ length: 1 + this.#below(6) }, () => this.#key()));
    for (const key of [...keys].sort()) {
      if (this.#chance(0.2)) {
        builder.delete(Buffer.from(key));
        next.delete(key);
      } else builder.put(Buffer.from(key), this.#newValue(key, next));
    }
    builder.finish();
    return path;
  }

  /** A copy that is there after a power failure, with all that was written before it. */
  async #checkpoint(): Promise<void> {
    const directory = `/checkpoint-${this.#files++}`;
    await this.#process.drive(this.#live.checkpoint(directory));
    const next = new SimulatedProcess(1, this.#process.disk);
    next.disk.crash({ mode: 'drop-all', random: () => 0 });
    const copy = await next.open(drawnOptions(0), directory);
    if (digestOf(stateOf(copy)) !== this.digests.at(-1)) throw new WrongAnswer('a checkpoint is not what was there');
    await next.drive(copy.close());
  }

  /** Several at once share writes and syncs of the log. */
  async #burst(): Promise<void> {
    const all: Promise<void>[] = [];
    for (let count = 2 + this.#below(6); count > 0; count--) all.push(this.#commit(false));
    // One may be refused while others wait for their sync.
    const answers = await this.#process.drive(Promise.allSettled(all));
    for (const answer of answers) if (answer.status === 'rejected') throw answer.reason;
  }

  async #commit(wait: boolean): Promise<void> {
    const durability = DURABILITIES[this.#below(DURABILITIES.length)] as Durability;
    const { batch, next } = this.#draw();
    const before = this.#state;
    const wasRefusing = this.#live.state !== 'open';
    this.#state = next;
    this.digests.push(digestOf(next));
    const index = this.digests.length - 1;
    const answered = new Promise<void>((resolve, reject) => {
      this.#live.commit(batch, durability, (error) => {
        if (error === undefined) this.#acknowledged(index, durability);
        else if (isRefusal(error, wasRefusing)) {
          if (index !== this.digests.length - 1) return reject(new WrongAnswer('a refusal came late'));
          this.#takeBack(before);
        }
        if (error === undefined || isBusy(error)) resolve();
        else reject(error);
      });
    });
    if (wait) await this.#process.drive(answered);
    else await answered;
  }

  #acknowledged(index: number, durability: Durability): void {
    if (durability !== 'memory') this.#os = Math.max(this.#os, index);
    if (durability === 'interval') this.#interval = Math.max(this.#interval, index);
    if (durability === 'sync') this.#synced(index);
  }

  /** Time passes, and what was written with durability `interval` comes to the disk. */
  async #pause(): Promise<void> {
    const { timers } = this.#process;
    const newest = this.#interval;
    await this.#process.drive(new Promise<void>((resolve) => timers.setTimer(SYNC_INTERVAL_MS * 2, resolve)));
    if (this.#live.state === 'open') this.#synced(newest);
  }

  #synced(index: number): void {
    const { syncs } = this.#live.stats().log;
    if (syncs !== this.#syncs) this.#syncBefore = this.#sync;
    this.#syncs = syncs;
    this.#sync = Math.max(this.#sync, index);
  }

  /** Nothing happened: there is no such state. */
  #takeBack(before: State): void {
    this.#state = before;
    this.digests.pop();
  }

  #draw(): { batch: WriteBatch; next: State } {
    const batch = new WriteBatch();
    const next = new Map(this.#state);
    for (let count = 1 + this.#below(4); count > 0; count--) {
      const dice = this.#below(20);
      if (dice < 12) this.#put(batch, next);
      else if (dice < 15) this.#delete(batch, next);
      else if (dice < 18) this.#merge(batch, next);
      else this.#deleteRange(batch, next);
    }
    return { batch, next };
  }

  #put(batch: WriteBatch, next: Map<string, string>): void {
    const key = this.#key();
    batch.put(Buffer.from(key), this.#newValue(key, next));
  }

  /** Never the same twice. */
  #newValue(key: string, next: Map<string, string>): Buffer {
    const text = `${this.#chance(0.1) ? EXPIRED : ''}value ${this.#value++} `;
    const value = Buffer.alloc(LENGTHS[this.#below(LENGTHS.length)] as number, text);
    if (isExpired(key, value.toString('latin1'))) next.delete(key);
    else next.set(key, value.toString('latin1'));
    return value;
  }

  #delete(batch: WriteBatch, next: Map<string, string>): void {
    const key = this.#chance(0.8) ? this.#key() : mergedKey(this.#below(MERGED_KEYS));
    batch.delete(Buffer.from(key));
    next.delete(key);
  }

  #merge(batch: WriteBatch, next: Map<string, string>): void {
    const key = mergedKey(this.#below(MERGED_KEYS));
    const operand = Buffer.alloc(4);
    operand.writeUInt32LE(1 + this.#below(1000));
    batch.merge(Buffer.from(key), operand);
    const sum = Buffer.from(next.get(key) ?? '\0\0\0\0', 'latin1');
    sum.writeUInt32LE((sum.readUInt32LE(0) + operand.readUInt32LE(0)) >>> 0);
    next.set(key, sum.toString('latin1'));
  }

  #deleteRange(batch: WriteBatch, next: Map<string, string>): void {
    const [from, to] = [this.#key(), this.#key()].sort() as [string, string];
    batch.deleteRange(Buffer.from(from), Buffer.from(to));
    for (const key of [...next.keys()]) if (key >= from && key < to) next.delete(key);
  }

  #key(): string {
    return keyName(this.#below(KEYS));
  }

  #below(limit: number): number {
    return this.#random.uint32() % limit;
  }

  #chance(share: number): boolean {
    return this.#random.uint32() / 2 ** 32 < share;
  }
}

function keyName(number: number): string {
  return `k${String(number).padStart(2, '0')}`;
}

function mergedKey(number: number): string {
  return `m${number}`;
}

function isBusy(error: Error): boolean {
  return (error as LsmError).code === 'LSM_BUSY';
}

/** LSM_IO: the process may open no more files. */
const REFUSALS = ['LSM_BUSY', 'LSM_NO_SPACE', 'LSM_CLOSED', 'LSM_COMPACTION', 'LSM_IO'];

/** Certainly nothing happened. */
function isRefusal(error: Error, wasRefusing: boolean): boolean {
  return wasRefusing || REFUSALS.includes((error as LsmError).code);
}

/** The engine shows what was never written, or not what was. */
class WrongAnswer extends Error {}

/** Every key that a workload may write, and some that none does. */
export const ALL_KEYS: readonly string[] = [
  ...Array.from({ length: KEYS }, (_, i) => keyName(i)),
  ...Array.from({ length: MERGED_KEYS }, (_, i) => mergedKey(i)),
  'a',
  'k00x',
  'z',
];

export function digestOf(state: State): string {
  return [...state]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => `${key}=${value.length}:${value.slice(0, 12)}`)
    .join('|');
}

/** What the engine holds, by a walk over all of it. */
export function stateOf(engine: Engine): Map<string, string> {
  using cursor = engine.cursor();
  const state = new Map<string, string>();
  while (cursor.next()) {
    const [key, value] = [cursor.key.toString('latin1'), cursor.value.toString('latin1')];
    if (!isExpired(key, value)) state.set(key, value);
  }
  return state;
}

/** What it answers when it is asked for one key. */
export function answerFor(engine: Engine, key: string): string | undefined {
  return answerOf(key, engine.getSync(Buffer.from(key)));
}

function answerOf(key: string, bytes: Buffer | undefined): string | undefined {
  const value = bytes?.toString('latin1');
  return value === undefined || isExpired(key, value) ? undefined : value;
}
