/**
 * A shard's part in the transactions that others coordinate.
 *
 *   lock ─► prepare ─► commit or abort
 *
 * Until it is prepared, an attempt exists only in this leader's memory, and may be dropped at any time. Afterwards its
 * writes are in the log, each later leader locks their keys again, and only the coordinator's shard can end it.
 */
import { Buffer } from 'node:buffer';
import { NOTHING } from '@kvd/redis';
import { fields } from '@kvd/replication/internal';
import type { Job } from '../../database/executor/long-work.ts';
import { SMALL_REQUEST_BYTES } from '../../resources/memory-account.ts';
import { memoryPlan } from '../../resources/memory-plan.ts';
import { BUFFER } from '../../resources/packed-list.ts';
import { noSpace } from '../commands/leader-commands.ts';
import { TICK_MS } from '../context.ts';
import { SHARD_CLOCK } from '../history/log-messages.ts';
import { under } from '../leader/receipts.ts';
import type { Task } from '../leader/sessions.ts';
import { markerOf } from '../log/cut.ts';
import { keyAddress } from '../pages/addresses.ts';
import { type Binary, binaryOf, binaryOfNumber, numberAt } from '../pages/binary.ts';
import { STEP_BYTES } from '../pages/page-effects.ts';
import { CHANGED, type Result } from '../protocol.ts';
import { listKeys } from './key-list.ts';
import { type Blocker, Holder, Locks } from './locks.ts';
import { memoryOfFound, readAll } from './reads.ts';
import { DONE, refusal, type Shard } from './shard.ts';
import {
  ATTEMPT_ID,
  type AttemptId,
  type CutStep,
  GRANT,
  LEASED,
  type ListStep,
  type LockStep,
  leaseMs,
  locksWholeShard,
  type PrepareStep,
  WHOLE_RETRY_MS,
} from './steps.ts';
import { applyWrites, WRITES, type Writes } from './writes.ts';

/** On disk, in pieces under the serial and their offset. */
const PREPARED_FAMILY = 'p';
const PREPARED = fields.structure({ id: ATTEMPT_ID, writes: BUFFER });
const INQUIRY_MS = 1000;
const WHOLE_WANTED_MS = 3 * WHOLE_RETRY_MS.max;

/** Where the result of a lock step goes. */
export interface Asker {
  /** Whether it is in this process, so that a grant needs no encoding. */
  readonly isLocal: boolean;
  answer(result: Result): void;
}

class Part extends Holder {
  prepared: { readonly writes: Buffer; readonly addresses: readonly Binary[] } | undefined = undefined;
  /** When it got its latest lock. Nothing that it has locked has changed since. */
  lockedAtMs = 0;
  silentMs = 0;
  isInquiring = false;
  /** Its lock step that waits. */
  asker: Asker | undefined = undefined;
}

export class Participant {
  readonly locks: Locks<Part>;
  readonly #shard: Shard;
  #wholeWantedMs = 0;

  /** Throws what the engine does. */
  constructor(shard: Shard) {
    this.#shard = shard;
    this.locks = new Locks(shard.context);
    const stored = Map.groupBy(under(shard.partition, PREPARED_FAMILY), ([address]) => numberAt(address, 1));
    for (const pieces of stored.values()) this.#restore(pieces);
  }

  lock(asker: Asker, step: LockStep): void {
    const { context, runner, large } = this.#shard;
    const part = this.locks.holders.get(step.id.serial) ?? (step.isFirst ? new Part(step) : undefined);
    if (part === undefined) return asker.answer(CHANGED);
    part.asker = asker;
    this.locks.holders.set(step.id.serial, part);
    const keys: Binary[] = [];
    for (const read of step.reads) if ('key' in read) keys.push(binaryOf(read.key));
    for (const { key } of step.watched) keys.push(binaryOf(key));
    const [isWhole, sinceMs] = [locksWholeShard(step), runner.nowMs];
    const attempt = (): void => {
      if (part.asker !== asker) return;
      const { held } = runner;
      if (held !== undefined && (isWhole || keys.some((key) => held.has(key)))) return wait(held, false);
      const { blocker, victims } = this.locks.claim(part, keys, isWhole);
      if (blocker !== undefined) return wait(blocker, this.#endsSoon(blocker));
      for (const victim of victims) this.#release(victim);
      if (part.whole === 'wanted' && !runner.removeExpired()) return large.push(attempt);
      if (part.whole !== 'held' && (isWhole || keys.length > 0)) part.lockedAtMs = runner.nowMs;
      this.locks.grant(part, keys);
      if (!part.isShared) this.#invalidateReads(step, isWhole);
      if (isWhole && this.isWholeWanted) this.#wholeWantedMs = WHOLE_WANTED_MS;
      context.keepAlive();
      large.start(this.#read(part, step, runner.nowMs - sinceMs));
    };
    const wait = ({ doubt, waiting }: Blocker, endsSoon: boolean): void => {
      if (doubt !== undefined) this.#answer(part, refusal(doubt));
      else if (!isWhole || endsSoon) waiting.push(attempt);
      else this.#turnAway(part);
    };
    attempt();
  }

  /** While true, no long transaction begins. A series of them could keep a lock on all shards out for ever. */
  get isWholeWanted(): boolean {
    return this.#wholeWantedMs > 0;
  }

  #invalidateReads({ reads, watched }: LockStep, isWhole: boolean): void {
    const { versions } = this.#shard.context;
    if (isWhole) versions?.changeAll();
    else for (const read of [...reads, ...watched]) if ('key' in read) versions?.change(keyAddress(0, read.key));
  }

  #endsSoon({ prepared, id }: Part): boolean {
    return prepared !== undefined && this.#shard.steps.isServing(id.shard);
  }

  /** An attempt that waited here would hold all other shards meanwhile. So it gives them up, and comes back later. */
  #turnAway(part: Part): void {
    this.#shard.context.runtime.probe?.('whole-lock-turned-away');
    if (this.#shard.runner.held !== undefined || this.isWholeWanted) this.#wholeWantedMs = WHOLE_WANTED_MS;
    this.#release(part);
  }

  /** The result counts once the open batch is confirmed. */
  prepare({ id, nowMs, addsData, writes }: PrepareStep): Result {
    const { runner, store } = this.#shard;
    const part = this.locks.holders.get(id.serial);
    if (part === undefined) return CHANGED;
    if (part.prepared !== undefined) return DONE;
    runner.adoptTime(nowMs);
    if (part.whole === 'held') this.#wholeWantedMs = 0;
    if (writes === undefined) {
      this.#release(part);
      return DONE;
    }
    if (addsData && !runner.hasSpaceFor(2 * writes.length)) return refusal(noSpace(this.#shard.context.runtime));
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
    const { runner, large, hold } = this.#shard;
    const part = this.locks.holders.get(step.id.serial);
    if (part?.whole !== 'held') return hold(task, [CHANGED]);
    runner.adoptTime(step.nowMs);
    this.#wholeWantedMs = 0;
    large.start(listKeys(this.#shard, task, step));
    this.#release(part);
  }

  /** The lock lasts until the marker is committed, so that no later write shares its batch. */
  cut(task: Task, { id, cut }: CutStep): void {
    const { store, hold } = this.#shard;
    const part = this.locks.holders.get(id.serial);
    if (part?.whole !== 'held') return hold(task, [CHANGED]);
    this.#wholeWantedMs = 0;
    part.silentMs = -Infinity;
    store(markerOf(cut));
    hold(task, [DONE], () => this.#release(part));
  }

  /** It may be repeated. Throws what the engine does. */
  end(id: AttemptId, fate: 'commit' | 'abort'): void {
    const part = this.locks.holders.get(id.serial);
    if (part === undefined) return;
    if (part.whole === 'held' && fate === 'commit') this.#wholeWantedMs = 0;
    if (part.prepared !== undefined && fate === 'commit') this.apply(id, fields.decode(WRITES, part.prepared.writes));
    this.#release(part);
  }

  /** The keys must be locked. Throws what the engine does. */
  apply({ shard }: AttemptId, writes: Writes): void {
    const { context, runner } = this.#shard;
    const store = runner.beginLocked(writes.nowMs);
    store.budget.lift();
    // Tracking clients hear of a flush once, from its coordinator.
    if (writes.flushTag !== undefined && shard !== context.shard) store.keys.expiries = undefined;
    applyWrites(store.keys, writes);
    runner.commit(store, writes);
  }

  tick(): void {
    const { context, steps } = this.#shard;
    this.#wholeWantedMs -= TICK_MS;
    for (const part of this.locks.holders.values()) {
      const { shard, term } = part.id;
      part.silentMs += TICK_MS;
      // Those that want the whole shard must stop waiting for it.
      if (part.prepared !== undefined && !this.#endsSoon(part) && this.locks.isWholeClaimed)
        for (const resume of part.waiting.splice(0)) steps.later(resume);
      const hasNewLeader = term !== LEASED && (context.forwarderOf(shard).last?.announcement.term ?? 0) > term;
      if (!hasNewLeader && part.silentMs < (term === LEASED ? leaseMs(part.id) : INQUIRY_MS)) continue;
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

  /** The locks keep the data as it is between the steps. */
  *#read(part: Part, step: LockStep, waitedMs: number): Job {
    const [{ runner }, { asker, lockedAtMs }] = [this.#shard, part];
    try {
      const hasWatchedChanged = step.watched.some((each) => runner.hasChanged(each, 'locked'));
      const reading = readAll(this.#shard, runner.viewAt(Math.max(step.nowMs, lockedAtMs)), step);
      let next = reading.next();
      for (; !next.done; next = reading.next()) {
        yield next.value;
        if (part.asker !== asker) return;
      }
      const grant = { nowMs: lockedAtMs, waitedMs, hasWatchedChanged, found: next.value };
      const { clock: stamp, state } = runner.history;
      const { version } = state.settings;
      const clock = version === 0 ? [] : [fields.encode(SHARD_CLOCK, { version, stamp })];
      if (asker?.isLocal)
        return this.#answer(part, { status: 'ok', replies: version === 0 ? clock : [NOTHING, ...clock], grant });
      const sizeHint = grant.found.reduce((sum, each) => sum + 8 + memoryOfFound(each), 64);
      this.#answer(part, { status: 'ok', replies: [fields.encode(GRANT, grant, sizeHint), ...clock] });
    } catch (error) {
      this.#answer(part, runner.aborted(error));
    }
  }

  #answer(part: Part, result: Result): void {
    part.asker?.answer(result);
    part.asker = undefined;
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
