/**
 * A shard's part in the transactions that others coordinate.
 *
 *   lock ─► prepare ─► commit or abort
 *
 * Until it is prepared, an attempt exists only in this leader's memory, and may be dropped at any time. Afterwards its
 * writes are in the log, each later leader locks their keys again, and only the coordinator's shard can end it.
 */
import { Buffer } from 'node:buffer';
import { fields } from '@kvd/replication/internal';
import { SMALL_REQUEST_BYTES } from '../../resources/memory-account.ts';
import { BUFFER } from '../../requests/packed-list.ts';
import { DISK_FULL, TICK_MS } from '../context.ts';
import { under } from '../leader/receipts.ts';
import type { Task } from '../leader/sessions.ts';
import { type Binary, binaryOf, binaryOfNumber, numberAt } from '../pages/binary.ts';
import { STEP_BYTES } from '../pages/effects.ts';
import { CHANGED, type Result } from '../protocol.ts';
import { listKeys } from './key-list.ts';
import { Holder, Locks } from './locks.ts';
import { memoryOfFound, readAll } from './reads.ts';
import { DONE, refusal, type Shard } from './shard.ts';
import {
  ATTEMPT_ID,
  type AttemptId,
  GRANT,
  LEASE_MS,
  LEASED,
  type ListStep,
  type LockStep,
  type PrepareStep,
} from './steps.ts';
import { applyWrites, WRITES, type Writes } from './writes.ts';
import { memoryPlan } from '../../resources/memory-plan.ts';

/** On disk, in pieces under the serial and their offset. */
const PREPARED_FAMILY = 'p';
const PREPARED = fields.structure({ id: ATTEMPT_ID, writes: BUFFER });
const INQUIRY_MS = 1000;

class Part extends Holder {
  prepared: { readonly writes: Buffer; readonly addresses: readonly Binary[] } | undefined = undefined;
  /** When it got its latest lock. Nothing that it has locked has changed since. */
  lockedAtMs = 0;
  silentMs = 0;
  isInquiring = false;
  /** Its lock step that waits. */
  task: Task | undefined = undefined;
}

export class Participant {
  readonly locks: Locks<Part>;
  readonly #shard: Shard;

  /** Throws what the engine does. */
  constructor(shard: Shard) {
    this.#shard = shard;
    this.locks = new Locks(shard.context);
    const stored = Map.groupBy(under(shard.partition, PREPARED_FAMILY), ([address]) => numberAt(address, 1));
    for (const pieces of stored.values()) this.#restore(pieces);
  }

  lock(task: Task, step: LockStep): void {
    const { context, executor, answer } = this.#shard;
    const part = this.locks.holders.get(step.id.serial) ?? (step.isFirst ? new Part(step) : undefined);
    if (part === undefined) return answer(task, CHANGED);
    part.task = task;
    this.locks.holders.set(step.id.serial, part);
    const keys = step.reads.flatMap((read) => (read.kind === 'key' ? binaryOf(read.key) : []));
    for (const { key } of step.watched) keys.push(binaryOf(key));
    const isWhole = step.reads.some(({ kind }) => kind === 'count' || kind === 'scan');
    const sinceMs = executor.nowMs;
    const attempt = (): void => {
      if (part.task !== task) return;
      const { held } = executor;
      if (held !== undefined && (isWhole || keys.some((key) => held.has(key)))) return void held.waiting.push(attempt);
      const { blocker, victims } = this.locks.claim(part, keys, isWhole);
      if (blocker?.doubt !== undefined) return this.#answer(part, refusal(blocker.doubt));
      if (blocker !== undefined) return void blocker.waiting.push(attempt);
      for (const victim of victims) this.#release(victim);
      if (part.whole === 'wanted' && !executor.removeExpired()) return this.#shard.large.push(attempt);
      if (part.whole !== 'held' && (isWhole || keys.length > 0)) part.lockedAtMs = executor.nowMs;
      this.locks.grant(part, keys);
      context.keepAlive();
      this.#answer(part, this.#read(part, step, executor.nowMs - sinceMs));
    };
    attempt();
  }

  /** The result counts once the open batch is confirmed. */
  prepare({ id, nowMs, addsData, writes }: PrepareStep): Result {
    const { executor, store } = this.#shard;
    const part = this.locks.holders.get(id.serial);
    if (part === undefined) return CHANGED;
    if (part.prepared !== undefined) return DONE;
    executor.adoptTime(nowMs);
    if (writes === undefined) {
      this.#release(part);
      return DONE;
    }
    if (addsData && !executor.hasSpaceFor(2 * writes.length)) return refusal(DISK_FULL);
    // To wait for memory with locks could be a deadlock.
    if (writes.length > SMALL_REQUEST_BYTES && this.#holdsTooMuch) return CHANGED;
    const [value, addresses] = [fields.encode(PREPARED, { id, writes }, writes.length + 32), [] as Binary[]];
    for (let at = 0; at < value.length; at += STEP_BYTES) {
      const address = PREPARED_FAMILY + binaryOfNumber(id.serial) + binaryOfNumber(at);
      store([address, value.subarray(at, at + STEP_BYTES)]);
      addresses.push(address);
    }
    this.#setPrepared(part, { writes: value.subarray(-writes.length), addresses });
    return DONE;
  }

  list(task: Task, step: ListStep): void {
    const { executor, large, hold } = this.#shard;
    const part = this.locks.holders.get(step.id.serial);
    if (part?.whole !== 'held') return hold(task, [CHANGED]);
    executor.adoptTime(step.nowMs);
    large.start(listKeys(this.#shard, task, step));
    this.#release(part);
  }

  /** It may be repeated. Throws what the engine does. */
  end(id: AttemptId, fate: 'commit' | 'abort'): void {
    const part = this.locks.holders.get(id.serial);
    if (part === undefined) return;
    if (part.prepared !== undefined && fate === 'commit') this.apply(id, fields.decode(WRITES, part.prepared.writes));
    this.#release(part);
  }

  /** The keys must be locked. Throws what the engine does. */
  apply({ shard }: AttemptId, writes: Writes): void {
    const { context, executor } = this.#shard;
    const store = executor.beginLocked(writes.nowMs);
    store.budget.lift();
    // Tracking clients hear of a flush once, from its coordinator.
    if (writes.flushTag !== undefined && shard !== context.shard) store.keys.expiries = undefined;
    applyWrites(store.keys, writes);
    executor.commit(store, writes);
  }

  tick(): void {
    const { context, steps } = this.#shard;
    for (const part of this.locks.holders.values()) {
      const { shard, term } = part.id;
      part.silentMs += TICK_MS;
      const hasNewLeader = term !== LEASED && (context.forwarderOf(shard).last?.announcement.term ?? 0) > term;
      if (!hasNewLeader && part.silentMs < (term === LEASED ? LEASE_MS : INQUIRY_MS)) continue;
      const isOrphan = term === LEASED || hasNewLeader || !steps.isServing(shard);
      if (isOrphan && part.prepared === undefined) this.#release(part);
      else if (!part.isInquiring) this.#inquire(part);
    }
  }

  stop(): void {
    for (const { prepared } of this.locks.holders.values()) this.#count(-(prepared?.writes.length ?? 0));
  }

  get #holdsTooMuch(): boolean {
    const { context } = this.#shard;
    return context.totals.preparedBytes > memoryPlan(context.config).acrossShardsBytes;
  }

  #restore(pieces: readonly (readonly [Binary, Buffer])[]): void {
    const { id, writes } = fields.decode(PREPARED, Buffer.concat(pieces.map(([, piece]) => piece)));
    const { keys, flushTag } = fields.decode(WRITES, writes);
    const [part, names] = [new Part({ id, priority: 0, isShared: false }), keys.map(({ key }) => binaryOf(key))];
    this.locks.holders.set(id.serial, part);
    this.locks.claim(part, names, flushTag !== undefined);
    this.locks.grant(part, names);
    this.#setPrepared(part, { writes, addresses: pieces.map(([address]) => address) });
    part.silentMs = INQUIRY_MS;
  }

  #setPrepared(part: Part, prepared: NonNullable<Part['prepared']>): void {
    [part.prepared, part.preparedAs] = [prepared, ++this.locks.prepares];
    this.#count(prepared.writes.length);
  }

  #count(bytes: number): void {
    this.#shard.context.totals.preparedBytes += bytes;
    this.#shard.context.memory.add('buffered', bytes);
  }

  #read({ lockedAtMs }: Part, step: LockStep, waitedMs: number): Result {
    const { executor } = this.#shard;
    try {
      const hasWatchedChanged = step.watched.some((each) => executor.hasChanged(each, 'locked'));
      const found = readAll(executor.viewAt(Math.max(step.nowMs, lockedAtMs)), step);
      const sizeHint = found.reduce((sum, each) => sum + memoryOfFound(each), 64);
      return {
        status: 'ok',
        replies: [fields.encode(GRANT, { nowMs: lockedAtMs, waitedMs, hasWatchedChanged, found }, sizeHint)],
      };
    } catch (error) {
      return executor.aborted(error);
    }
  }

  #answer(part: Part, result: Result): void {
    if (part.task?.state === 'queued') this.#shard.answer(part.task, result);
    part.task = undefined;
  }

  #inquire(part: Part): void {
    const [{ context, steps }, { id }] = [this.#shard, part];
    part.isInquiring = true;
    steps.send(id.shard, { kind: 'inquire', id }, ({ status, replies }) => {
      const fate = String(replies.at(0));
      [part.isInquiring, part.doubt] = [false, undefined];
      if (fate === 'commit' || fate === 'abort') return this.end(id, fate);
      if (status === 'ok') return void (part.silentMs = 0);
      if (part.prepared === undefined) return this.#release(part);
      part.doubt = `CLUSTERDOWN kvd: transaction ${id.serial.toString(16)} has locked keys in shard ${context.shard} of consistent database ${context.database}, and waits for shard ${id.shard}, which does not answer`;
      for (const resume of part.waiting.splice(0)) steps.later(resume);
    });
  }

  #release(part: Part): void {
    const { steps, store } = this.#shard;
    if (!this.locks.remove(part)) return;
    this.#answer(part, CHANGED);
    for (const resume of part.waiting.splice(0)) steps.later(resume);
    if (part.prepared === undefined) return;
    for (const address of part.prepared.addresses) store([address, undefined]);
    this.#count(-part.prepared.writes.length);
  }
}
