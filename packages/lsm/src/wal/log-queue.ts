/**
 * Group commit over the logs of an engine: one write at the end of each turn, at most one sync in flight, and what
 * arrives while it runs shares the next. A log is sealed before the next begins and synced before the next is, so that
 * nothing in log n + 1 is acknowledged as durable before all of log n is. A sealed log is synced only when a writer
 * needs that. If its flush comes first, it is removed without ever having to reach the disk.
 *
 *   sealed, oldest first ──► current
 *   [n-1] [n]                [n+1]      syncs go from left to right
 */
import type { Buffer } from 'node:buffer';
import { strict as assert } from 'node:assert';
import type { LsmError } from '../errors.ts';
import { logFileName } from '../file-system/file-names.ts';
import type { Done, File, FileSystem } from '../file-system/file-system.ts';
import type { FileRemover } from '../file-system/file-remover.ts';
import type { Health } from '../health.ts';
import type { Durability } from '../options.ts';
import { called, problemOf } from '../promises.ts';
import type { TimerHandle, Timers } from '../runtime/timers.ts';
import type { LogState } from '../version/version-edit.ts';
import type { WriteStall } from '../writes/write-stall.ts';
import { RECORD_CLEAN_SHUTDOWN, RECORD_MARKER, RECORD_SEAL } from './log-format.ts';
import type { LogRecord } from './log-reader.ts';
import { GROUP_BYTES_MAX, GroupBuffer, LogWriter } from './log-writer.ts';

/** If no record follows a sync, a marker records the sync within this time. */
export const MARKER_DELAY_MS = 40;
/**
 * Writers that write again as soon as they are answered are served within the same turn, because a turn of the event
 * loop costs more than a write. The loop turns after this many bytes of the log.
 */
const TURN_BYTES = 8 * 1024;
/** Each sealed log keeps its file open. Beyond this many, the oldest is synced and closed even if no writer needs that. */
export const SEALED_LOGS_MAX = 4;
/** A sync is expected to be quick if the last one took less than this, and if it covers no more than this. */
export const QUICK_SYNC = { ms: 1, bytes: 64 * 1024 } as const;

export interface LogQueueDependencies {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly timers: Timers;
  readonly health: Health;
  readonly stall: WriteStall;
  readonly remover: FileRemover;
  /** How long a write of durability `interval` waits for its sync. */
  readonly syncIntervalMs: number;
}

interface SealedLog {
  readonly writer: LogWriter;
  /** Writers that wait for its sync. */
  readonly waiting: Done[];
}

interface PreparedLog {
  readonly number: number;
  readonly file: File;
  isDurable: boolean;
}

/** What the engine needs of its logs. */
export type Logs = Omit<LogQueue, 'carry'>;

export class LogQueue {
  readonly #dependencies: LogQueueDependencies;
  readonly #group = new GroupBuffer();
  #current: LogWriter;
  #sealed: SealedLog[] = [];
  /** Sealed, synced and closed logs whose entries are not yet in tables. */
  #closed: LogState[] = [];
  /** An empty file for the next log. One that is never used means nothing to an open. */
  #prepared: PreparedLog | undefined;
  /** Number of the log during which this was last tried. */
  #preparedAfter = 0;
  #obsoleteBelow = 0;
  /** Writers that wait for the write of the group. */
  #waitingForWrite: Done[] = [];
  /** Writers that wait for the next sync of the current log. */
  #waitingForSync: Done[] = [];
  /** Writers that the sync in flight will answer. */
  #waitingForFlight: Done[] = [];
  #syncInFlight = false;
  #lastSyncMs = Number.POSITIVE_INFINITY;
  #turnScheduled = false;
  /** Writers were answered, and their promise reactions are still running. */
  #isAnswering = false;
  #markerTimer: TimerHandle | undefined;
  #intervalTimer: TimerHandle | undefined;
  /** The clean-shutdown record is framed: nothing may follow it. */
  #isFinished = false;
  #nextSequence = 1;
  #syncs = 0;
  #writes = 0;
  #bytesWritten = 0;
  #bytesWrittenBeforeTurn = 0;

  /** Creates the first log; its name is durable on return. */
  constructor(dependencies: LogQueueDependencies, logNumber: number) {
    this.#dependencies = dependencies;
    try {
      this.create(logNumber);
      this.#current = this.#start(logNumber, undefined);
    } catch (error) {
      this.#prepared?.file.close();
      throw error;
    }
  }

  get currentNumber(): number {
    return this.#current.logNumber;
  }

  get statistics(): { readonly syncs: number; readonly writes: number; readonly bytesWritten: number } {
    return { syncs: this.#syncs, writes: this.#writes, bytesWritten: this.#bytesWritten };
  }

  /** Frames a batch; nothing is called back before the turn ends, save by a `memory` write. Throws what the disk throws. */
  append(payload: Buffer, firstSequence: number, count: number): void {
    const writtenBefore = this.#current.written;
    this.#current.appendBatch(payload, firstSequence, count);
    this.#nextSequence = firstSequence + count;
    this.#countWrite(writtenBefore);
    if (this.#current.groupLength > GROUP_BYTES_MAX) this.#writeGroup();
    this.#scheduleTurn();
  }

  /**
   * Copies replayed batches into the first log, and syncs it. No marker follows: until the MANIFEST lists this log, a record
   * of its sync would vouch for the old logs too (log-history.ts).
   *
   * `replay` runs during the sync. If it refuses the batches, the log is removed. Rejects with the error of `replay` or
   * of the disk.
   */
  async carry(batches: readonly LogRecord[], replay: () => Promise<void>): Promise<void> {
    const writer = this.#current;
    for (const { payload, firstSequence, count } of batches) {
      writer.appendBatch(payload, firstSequence, count);
      this.#nextSequence = firstSequence + count;
      if (writer.groupLength > GROUP_BYTES_MAX) writer.writeGroup();
    }
    writer.writeGroup();
    const [unsynced, refusal] = await Promise.all([
      problemOf(() => called((done) => writer.sync(done))),
      problemOf(replay),
    ]);
    if (refusal !== undefined)
      this.#dependencies.remover.removeNow(logFileName(writer.logNumber), () => writer.close());
    if ((refusal ?? unsynced) !== undefined) throw refusal ?? unsynced;
  }

  /** Calls `done` once all that was appended is as durable as asked. */
  wait(durability: Durability, done: Done): void {
    const { failure } = this.#dependencies.health;
    // The writers that waited at the failure have been told. No later write would call this one back.
    if (failure !== undefined) return this.#dependencies.timers.defer(() => done(failure));
    const isDurable = this.#sealed.length === 0 && this.#current.durable === this.#current.end;
    if (durability === 'memory' || isDurable) return this.#dependencies.stall.answer([done]);
    if (durability === 'sync') this.#waitingForSync.push(done);
    else if (this.#waitingForWrite.push(done) === 1 && this.#isAnswering) this.#writeInThisTurn();
    if (durability === 'interval') this.#armInterval();
    this.#scheduleTurn();
  }

  /**
   * Makes the file of the next log ahead of its time: its name must be durable before anything in it is, and `rotate` keeps
   * everybody waiting for that. When it fails, `rotate` will meet the same, and say so.
   */
  prepare(newNumber: () => number): void {
    const { fileSystem, directory, health } = this.#dependencies;
    if (this.#preparedAfter === this.currentNumber || health.refusal !== undefined) return;
    this.#preparedAfter = this.currentNumber;
    // A `create` that could not sync the directory leaves its file.
    if (this.#prepared !== undefined) return;
    const number = newNumber();
    try {
      const file = fileSystem.open(`${directory}/${logFileName(number)}`, 'create');
      const prepared: PreparedLog = { number, file, isDurable: false };
      this.#prepared = prepared;
      fileSystem.syncDirectoryAsync(directory, (error) => {
        prepared.isDurable = error === undefined;
      });
    } catch {
      // `create` tries again what is missing.
    }
  }

  /** The number that the next log must have, if its file is there. */
  get preparedNumber(): number | undefined {
    return this.#prepared?.number;
  }

  /** Seals the current log and starts the next. Throws what the disk throws. */
  rotate(logNumber: number): void {
    const old = this.#current;
    this.create(logNumber);
    old.appendMark(RECORD_SEAL, this.#nextSequence);
    this.#writeGroup();
    this.#current = this.#start(logNumber, old);
    this.#sealed.push({ writer: old, waiting: this.#waitingForSync });
    this.#waitingForSync = [];
    this.#scheduleTurn();
  }

  /** Writes the clean-shutdown record and calls `done` when it is on disk. */
  finish(done: Done): void {
    if (this.#dependencies.health.failure !== undefined) return this.wait('sync', done);
    try {
      this.#current.appendMark(RECORD_CLEAN_SHUTDOWN, this.#nextSequence);
      this.#isFinished = true;
    } catch (error) {
      done(this.#fail(error, 'the write of the log failed'));
      return;
    }
    this.wait('sync', done);
  }

  /** Logs from `logNumberMin` on with what is known to be durable of them, for the MANIFEST. */
  liveLogs(logNumberMin: number): LogState[] {
    const open = [...this.#sealed.map((log) => log.writer), this.#current];
    const states = open.map((log) => ({ number: log.logNumber, durableLength: log.durable }));
    return [...this.#closed, ...states].filter((log) => log.number >= logNumberMin);
  }

  /** Removes logs whose entries are in durable tables, as soon as they are not in use. */
  removeBelow(logNumber: number): void {
    this.#obsoleteBelow = logNumber;
    this.#removeObsolete();
  }

  /** Gives all waiting writers the error. Called through `Health.fail` by whatever part fails. */
  abandon(error: LsmError): void {
    const waiting = [
      this.#waitingForWrite,
      this.#waitingForFlight,
      ...this.#sealed.map((log) => log.waiting),
      this.#waitingForSync,
    ];
    this.#waitingForWrite = [];
    this.#waitingForFlight = [];
    this.#waitingForSync = [];
    this.#sealed = this.#sealed.map(({ writer }) => ({ writer, waiting: [] }));
    // Deferred, because the writer that met the failure is still inside its call.
    this.#dependencies.timers.defer(() => {
      for (const writers of waiting) for (const done of writers) done(error);
    });
  }

  close(): void {
    for (const timer of [this.#markerTimer, this.#intervalTimer])
      if (timer !== undefined) this.#dependencies.timers.clearTimer(timer);
    for (const { writer } of this.#sealed) writer.close();
    this.#sealed = [];
    this.#current.close();
    const prepared = this.#prepared;
    this.#prepared = undefined;
    if (prepared !== undefined)
      this.#dependencies.remover.remove(logFileName(prepared.number), () => prepared.file.close());
  }

  /** Makes the file of the next log, unless it is there. Its name is durable on return. Throws what the disk throws: then nothing was written yet. */
  create(logNumber: number): void {
    const { fileSystem, directory } = this.#dependencies;
    const prepared = (this.#prepared ??= {
      number: logNumber,
      file: fileSystem.open(`${directory}/${logFileName(logNumber)}`, 'create'),
      isDurable: false,
    });
    assert.ok(prepared.number === logNumber, 'the next log is the one that was prepared');
    if (!prepared.isDurable) fileSystem.syncDirectory(directory);
    prepared.isDurable = true;
  }

  #start(logNumber: number, previous: LogWriter | undefined): LogWriter {
    const { file } = this.#prepared as PreparedLog;
    const header = {
      logNumber,
      previousLogNumber: previous?.logNumber ?? 0,
      previousFinalLength: previous?.end ?? 0,
      previousDurableLength: previous?.durable ?? 0,
    };
    const writer = new LogWriter(file, header, this.#group);
    this.#prepared = undefined;
    return writer;
  }

  #scheduleTurn(): void {
    if (this.#turnScheduled) return;
    this.#turnScheduled = true;
    this.#dependencies.timers.defer(() => {
      this.#turnScheduled = false;
      this.#bytesWrittenBeforeTurn = this.#bytesWritten;
      this.#endTurn();
    });
  }

  /** While a sync runs, a group that only waits for the next sync is left to grow. */
  #endTurn(): void {
    if (this.#dependencies.health.failure !== undefined) return;
    if (this.#syncInFlight && this.#waitingForWrite.length === 0) return;
    try {
      this.#writeGroup();
    } catch (error) {
      this.#fail(error, 'the write of the log failed');
      return;
    }
    if (this.#waitingForWrite.length === 0) return this.#startSync();
    // The sync first: those who are answered may append more, which this sync must not answer for.
    this.#startSync();
    this.#answerWritten();
  }

  #writeGroup(): void {
    const writtenBefore = this.#current.written;
    // Records framed during a sync do not mention it. Without this, damage there would be judged by an older sync.
    if (this.#current.groupLength > 0 && this.#current.durableUntold && !this.#isFinished) {
      this.#current.appendMark(RECORD_MARKER, this.#nextSequence);
    }
    this.#current.writeGroup();
    this.#countWrite(writtenBefore);
  }

  #countWrite(writtenBefore: number): void {
    if (this.#current.written === writtenBefore) return;
    this.#writes++;
    this.#bytesWritten += this.#current.written - writtenBefore;
  }

  #answerWritten(): void {
    if (this.#waitingForWrite.length === 0) return;
    const waiting = this.#waitingForWrite;
    this.#waitingForWrite = [];
    const { stall, timers } = this.#dependencies;
    if (!this.#isAnswering && timers.afterMicrotasks !== undefined) {
      this.#isAnswering = true;
      timers.afterMicrotasks(() => void (this.#isAnswering = false));
    }
    stall.answer(waiting);
  }

  /** The other writers that were answered together run first, so they join the group. */
  #writeInThisTurn(): void {
    if (this.#bytesWritten - this.#bytesWrittenBeforeTurn < TURN_BYTES)
      this.#dependencies.timers.microtask?.(this.#writeAgain);
  }

  readonly #writeAgain = (): void => {
    // An empty batch waits without appending. It must not keep the loop from turning.
    if (this.#waitingForWrite.length > 0 && this.#current.groupLength > 0) this.#endTurn();
  };

  #startSync(): void {
    if (this.#syncInFlight || this.#dependencies.health.failure !== undefined) return;
    const isAwaited = this.#waitingForSync.length > 0 || this.#sealed.some(({ waiting }) => waiting.length > 0);
    if (!isAwaited && this.#sealed.length <= SEALED_LOGS_MAX) return;
    const oldest = this.#sealed[0];
    this.#syncInFlight = true;
    this.#syncs++;
    if (oldest !== undefined) {
      oldest.writer.sync((error) => this.#endSync(error, oldest));
      return;
    }
    assert.equal(this.#current.groupLength, 0, 'a sync must cover all that its writers framed');
    this.#waitingForFlight = this.#waitingForSync;
    this.#waitingForSync = [];
    const { timers } = this.#dependencies;
    const startedMs = timers.monotonicMs();
    const done: Done = (error) => {
      this.#lastSyncMs = timers.monotonicMs() - startedMs;
      this.#endSync(error, undefined);
    };
    if (this.#maySyncNow()) this.#current.syncNow(done);
    else this.#current.sync(done);
  }

  /**
   * The trip through the thread pool takes about half as long as a quick sync. A lone writer is spared it, unless the
   * thread has anything else to serve, because any sync may turn out to be slow.
   */
  #maySyncNow(): boolean {
    if (this.#waitingForFlight.length > 1 || this.#waitingForWrite.length > 0) return false;
    const isQuick =
      this.#lastSyncMs < QUICK_SYNC.ms && this.#current.written - this.#current.durable <= QUICK_SYNC.bytes;
    return isQuick && this.#dependencies.timers.mayBlock?.() === true;
  }

  #endSync(error: Error | undefined, sealed: SealedLog | undefined): void {
    this.#syncInFlight = false;
    if (this.#dependencies.health.failure !== undefined) return;
    if (error !== undefined && error !== null) {
      this.#fail(error, 'the sync of the log failed');
      return;
    }
    try {
      if (sealed !== undefined) this.#retire(sealed.writer);
    } catch (thrown) {
      this.#fail(thrown, 'the log could not be closed');
      return;
    }
    this.#removeObsolete();
    const waiting = sealed?.waiting ?? this.#waitingForFlight;
    if (sealed === undefined) this.#waitingForFlight = [];
    this.#armMarker();
    if (waiting.length > 0) this.#dependencies.stall.answer(waiting);
    // Deferred, so that writes from the rest of the turn share the next sync.
    this.#scheduleTurn();
  }

  #retire(writer: LogWriter): void {
    writer.close();
    this.#sealed.shift();
    this.#closed.push({ number: writer.logNumber, durableLength: writer.durable });
  }

  #removeObsolete(): void {
    // The sync in flight may be that of the oldest sealed log. Its end comes back here.
    while (!this.#syncInFlight && this.#isUnneeded(this.#sealed[0])) {
      const { writer } = this.#sealed.shift() as SealedLog;
      this.#dependencies.remover.remove(logFileName(writer.logNumber), () => writer.close());
    }
    for (const { number } of this.#closed) {
      if (number < this.#obsoleteBelow) this.#dependencies.remover.remove(logFileName(number));
    }
    this.#closed = this.#closed.filter((log) => log.number >= this.#obsoleteBelow);
  }

  /** Whether the log's entries are in tables, and no writer waits for its sync. */
  #isUnneeded(log: SealedLog | undefined): boolean {
    return log !== undefined && log.writer.logNumber < this.#obsoleteBelow && log.waiting.length === 0;
  }

  /** One timer for all writes of durability `interval`: its sync covers those that came since. */
  #armInterval(): void {
    if (this.#intervalTimer !== undefined) return;
    this.#intervalTimer = this.#dependencies.timers.setTimer(this.#dependencies.syncIntervalMs, () => {
      this.#intervalTimer = undefined;
      if (this.#dependencies.health.refusal === undefined) this.wait('sync', () => {});
    });
  }

  /** One timer for many syncs: it never fires later than MARKER_DELAY_MS after the last of them. */
  #armMarker(): void {
    if (this.#markerTimer !== undefined) return;
    this.#markerTimer = this.#dependencies.timers.setTimer(MARKER_DELAY_MS, () => {
      this.#markerTimer = undefined;
      this.#writeMarker();
    });
  }

  #writeMarker(): void {
    if (this.#dependencies.health.refusal !== undefined || !this.#current.durableUntold) return;
    this.#current.appendMark(RECORD_MARKER, this.#nextSequence);
    this.#endTurn();
  }

  #fail(cause: unknown, what: string): LsmError {
    return this.#dependencies.health.fail(cause, what);
  }
}

/** The logs of an engine that only reads: nothing is ever written to them, so nothing is asked of them but to end. */
export const NO_LOGS: Logs = {
  currentNumber: 0,
  statistics: { syncs: 0, writes: 0, bytesWritten: 0 },
  append: refuse,
  wait: refuse,
  rotate: refuse,
  prepare: refuse,
  create: refuse,
  preparedNumber: undefined,
  liveLogs: refuse,
  removeBelow: refuse,
  abandon: () => {},
  finish: (done) => done(),
  close: () => {},
};

function refuse(): never {
  throw new Error('an engine that only reads has no logs');
}
