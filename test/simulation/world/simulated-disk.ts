/**
 * The disk of one machine: the engine's own memory disk, whose syncs take virtual time, and which fails, slows down and loses
 * power as the fault plan says. A disk outlives the processes that use it; each process sees it through a door of its own, which
 * shuts when the process dies.
 */
import type { FileSystem } from '@kvd/lsm';
import { type CrashReport, MemoryFileSystem } from '@kvd/lsm/testing';
import type { FileCall } from '../../../packages/lsm/src/testing/memory-file.ts';
import type { HostProcess } from './host-process.ts';
import { RandomStream } from './random.ts';
import { EVENT, type Scheduler } from './scheduler.ts';
import { digestOf } from './trace-hash.ts';

export type CrashMode = 'keep-all' | 'drop-all' | 'random';

/** `full`: nothing more can be written. `reads`: of tables. `tables`, `logs`: writes of these fail. */
export type Failing = 'full' | 'reads' | 'tables' | 'logs';

/** All files of a disk, as the page cache has them at one moment. */
export type DiskImage = ReadonlyMap<string, Buffer>;

const ENGINE_DIRECTORY = '/data/engine';
const CONSISTENT_DIRECTORY = '/data/consistent';
const SIZE_BYTES = 100e6;

export class SimulatedDisk {
  readonly node: number;
  /** So many times slower than it should be. */
  slowness = 1;
  /** The mean duration of an asynchronous read. */
  readMs = 0.05;
  /** The share of tries to read that would wait for the disk. */
  missChance = 0;
  /** The share of syncs that take 10 to 200 ms longer, as on a healthy disk. */
  stallChance = 0.001;
  /** Syncs that failed so far. */
  failedSyncs = 0;
  /** Of the machine, as it runs now: what a dead or paused one waits for does not come. */
  process: HostProcess | undefined;
  readonly #failing = new Set<Failing>();
  readonly #rotten = new Set<string>();
  #stalledUntilMs = 0;
  readonly #scheduler: Scheduler;
  readonly #random: RandomStream;
  #memory: MemoryFileSystem;
  #onSync: ((call: FileCall) => void) | undefined;

  constructor(node: number, scheduler: Scheduler, random: RandomStream) {
    this.node = node;
    this.#scheduler = scheduler;
    this.#random = random;
    this.#memory = this.#format();
  }

  /** Of the process that runs now. */
  get openFiles(): number {
    return this.#memory.openFiles;
  }

  /** The files as a process sees them, as long as it lives. */
  fileSystemOf(process: { readonly alive: boolean }): FileSystem {
    return new Proxy(this.#memory, {
      get: (memory, name) => {
        const member = memory[name as keyof MemoryFileSystem] as unknown;
        if (typeof member !== 'function') return member;
        return (...args: unknown[]) => {
          if (!process.alive) throw Object.assign(new Error('the process is dead'), { code: 'EIO' });
          return member.apply(memory, args);
        };
      },
    });
  }

  /** Power loss, or (`keep-all`) only the end of the process. */
  crash(mode: CrashMode): CrashReport {
    this.#onSync = undefined;
    return this.#memory.crash({ mode, random: () => this.#random.fraction() });
  }

  /** The next disk in the machine: an empty one, or one with these files. */
  replace(image?: DiskImage): void {
    this.#onSync = undefined;
    this.#rotten.clear();
    const reportsSpace = this.#memory.diskSpace !== undefined;
    this.#memory = this.#format();
    if (reportsSpace) this.setFreeShare(1);
    for (const [path, bytes] of image ?? []) this.#restore(path, bytes);
  }

  /** What a backup that is taken now would hold. */
  image(): DiskImage {
    const files = new Map<string, Buffer>();
    for (const directory of [ENGINE_DIRECTORY, CONSISTENT_DIRECTORY])
      this.#memory.withoutFaults(() => this.#collect(directory, files));
    return files;
  }

  /** Of a consistent database. */
  get hasReplica(): boolean {
    return [...this.image().keys()].some((path) => path.startsWith(CONSISTENT_DIRECTORY) && path.endsWith('.log'));
  }

  #collect(directory: string, into: Map<string, Buffer>): void {
    if (!this.#has(directory)) return;
    for (const name of this.#memory.readdir(directory)) {
      const path = `${directory}/${name}`;
      const size = this.#memory.size(path);
      if (size === undefined) this.#collect(path, into);
      else if (name !== 'LOCK') into.set(path, this.#contents(path, size));
    }
  }

  #has(directory: string): boolean {
    try {
      this.#memory.readdir(directory);
      return true;
    } catch {
      return false;
    }
  }

  #contents(path: string, size: number): Buffer {
    const bytes = Buffer.alloc(size);
    const file = this.#memory.open(path, 'read');
    file.read(bytes, 0);
    file.close();
    return bytes;
  }

  #restore(path: string, bytes: Buffer): void {
    const directory = path.slice(0, path.lastIndexOf('/'));
    this.#memory.mkdir(directory);
    const file = this.#memory.open(path, 'create');
    file.write(bytes, 0);
    file.syncNow();
    file.close();
    this.#memory.syncDirectory(directory);
  }

  /** Bits turn over at so many places of tables or logs; answers in how many files there was anything to hit. */
  rot(spots: number, chance: number, extension: '.sst' | '.log' = '.sst'): number {
    const random = new RandomStream(chance, this.node, spots);
    const files = [...this.image()].filter(
      ([path, { length }]) =>
        (extension === '.log' ? path.endsWith('.log') : isDataFile(path)) && !path.includes('trash') && length > 0,
    );
    if (files.length === 0) return 0;
    this.#memory.withoutFaults(() => {
      for (let i = 0; i < spots; i++) this.#turnBit(random.pick(files)[0], random);
    });
    return files.length;
  }

  /** A file in which bits have turned over is still there: nobody notices before the next start, or before that block is read. */
  get isRotten(): boolean {
    return [...this.#rotten].some((path) => this.#memory.size(path) !== undefined);
  }

  #turnBit(path: string, random: RandomStream): void {
    this.#rotten.add(path);
    const file = this.#memory.open(path, 'read-write');
    const at = random.below(Math.max(1, file.size()));
    const byte = Buffer.alloc(1);
    file.read(byte, at);
    byte[0] = (byte[0] as number) ^ (1 << random.below(8));
    file.write(byte, at);
    file.syncNow();
    file.close();
  }

  /** Nothing that is asked from now on is answered before the time is over. */
  stall(durationMs: number): void {
    this.#stalledUntilMs = Math.max(this.#stalledUntilMs, this.#scheduler.nowMs + durationMs);
  }

  setFailing(how: Failing, isOn: boolean): void {
    if (isOn) this.#failing.add(how);
    else this.#failing.delete(how);
    this.#memory.onCall = this.#failing.size === 0 ? undefined : (call) => this.#failureOf(call);
  }

  /** From now on the disk reports this share as free. Writes do not change it. */
  setFreeShare(share: number): void {
    this.#memory.diskSpace = { totalBytes: SIZE_BYTES, freeBytes: share * SIZE_BYTES };
  }

  /** From now on the files use up the reported space, and writes fail when none is left. `heal` ends that. */
  setCapacity(totalBytes: number, foreignBytes = 0): void {
    const freeBytes = (): number => Math.max(0, totalBytes - foreignBytes - this.usedBytes);
    this.#memory.diskSpace = {
      totalBytes,
      get freeBytes(): number {
        return freeBytes();
      },
    };
    // Adding up the files is slow, so it is done only when a write may not fit.
    let leftBytes = 0;
    this.#memory.onCall = (call) => {
      if (call.operation !== 'write') return this.#failureOf(call);
      const bytes = call.bytes ?? 0;
      leftBytes = (bytes > leftBytes ? freeBytes() : leftBytes) - bytes;
      return leftBytes < 0 ? diskError('ENOSPC', call.path) : this.#failureOf(call);
    };
  }

  get usedBytes(): number {
    const sizeOf = (path: string): number =>
      this.#memory.size(path) ?? this.#memory.readdir(path).reduce((sum, name) => sum + sizeOf(`${path}/${name}`), 0);
    let bytes = 0;
    this.#memory.withoutFaults(() => {
      bytes = sizeOf('/data');
    });
    return bytes;
  }

  /** It works again; what it has lost stays lost. */
  heal(): void {
    this.slowness = 1;
    this.#stalledUntilMs = 0;
    this.#failing.clear();
    if (this.#memory.diskSpace !== undefined) this.setFreeShare(1);
    this.#memory.onCall = undefined;
  }

  #failureOf({ operation, path, bytes }: FileCall): Error | undefined {
    const failing = this.#failing;
    const isWrite = operation === 'write' && (bytes ?? 1) > 0;
    if (failing.has('full') && (isWrite || operation === 'mkdir' || operation === 'link'))
      return diskError('ENOSPC', path);
    if (failing.has('reads') && operation === 'read' && isDataFile(path)) return diskError('EIO', path);
    if (failing.has('tables') && isWrite && isDataFile(path)) return diskError('EIO', path);
    if (failing.has('logs') && isWrite && path.endsWith('.log')) return diskError('EIO', path);
    return undefined;
  }

  /** The next sync of a log fails; what it was to write is gone at once, or when the power goes. */
  failNextSync(dropPages: boolean): void {
    this.#memory.failNextSync('.log', { dropPages });
    this.failedSyncs++;
  }

  /** Calls back `delayMs` after the next sync of a log has begun: there are unsynced bytes, as long as it takes. */
  duringNextSync(callback: () => void, delayMs = 0.01): void {
    this.#onSync = (call) => {
      if (!call.path.endsWith('.log')) return;
      this.#onSync = undefined;
      this.#scheduler.after(delayMs, { node: this.node, kind: EVENT.fault }, callback);
    };
  }

  #format(): MemoryFileSystem {
    const memory = new MemoryFileSystem({
      deferAsync: (completion, call) => {
        if (call.operation === 'sync') this.#onSync?.(call);
        const label = { node: this.node, kind: EVENT.diskDone, digest: digestOf(call.path) };
        this.#scheduler.after(this.#latencyMs(call), label, () => {
          if (this.process === undefined) completion();
          else this.process.enter(completion);
        });
      },
    });
    memory.wouldWait = () => this.missChance > 0 && this.#random.fraction() < this.missChance;
    return memory;
  }

  #latencyMs(call: FileCall): number {
    const meanMs = call.operation === 'sync' ? 0.4 : call.operation === 'read' ? this.readMs : 0.05;
    const stallMs = this.#random.chance(this.stallChance) ? this.#random.between(10, 200) : 0;
    const waitMs = Math.max(0, this.#stalledUntilMs - this.#scheduler.nowMs);
    return (0.05 + this.#random.exponential(meanMs)) * this.slowness + stallMs + waitMs;
  }
}

function diskError(code: string, path: string): Error {
  return Object.assign(new Error(`${code}: ${path}`), { code });
}

function isDataFile(path: string): boolean {
  return path.endsWith('.sst') || path.endsWith('.blob');
}
