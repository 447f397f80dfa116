/**
 * Dots and hybrid times for the writes that this node coordinates.
 *
 * - A counter is given out only from a block that was leased durably (CounterLease); so is hybrid time.
 * - A tenure found in the directory is not used before `vouched`: the directory may be an old copy that lacks later
 *   dots of that tenure. A slot that is written before then gets a new tenure.
 * - An actor is a tenure of one slot (TenureTable). A change of tenure goes into the batch of what it comes with: the first
 *   dot of a new one, the merge or the drop that ended one. If that write is lost in a crash, so is the tenure, and the doubt
 *   about the log's tail begins a new era, so that it is never used again.
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import { ColdRead, type ReadMode } from '@kvd/lsm/internal';
import {
  type Actor,
  CounterLease,
  decodeLease,
  type DottedRecord,
  encodeLease,
  FAMILY,
  HYBRID_STEPS_PER_MS,
  HybridClock,
  type HybridTime,
  hybridTimeOf,
  localKey,
  memberNumberOf,
  slotStateKey,
  type Stamp,
  type TenureReason,
  TenureTable,
  type VersionVector,
  wallMsOf,
} from '@kvd/replication';
import { type ChangedRun, SLOT_COUNT } from '@kvd/ring';
import type { Clock, Random, Secrets } from '../../runtime/runtime.ts';

const LEASE_KEY = localKey(FAMILY.nodeState, Buffer.from('lease'));

/** The clock may move between asking whether a dot may be issued and issuing it. */
const MARGIN = 1000 * HYBRID_STEPS_PER_MS;

export interface DotIssuerDependencies {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly secrets: Secrets;
  readonly memberNumber: number;
  readonly era: number;
  /** Whether the member writes the slot's records without asking any node here. If absent, no member does. */
  readonly isElsewhere?: (memberNumber: number) => boolean;
  /** The stable time. Older writes may be forgotten, so no write gets an earlier time. */
  readonly stable?: () => HybridTime;
  /** @default that of CounterLease */
  readonly leaseCounters?: number;
  /** Marks why a tenure had to be minted. */
  readonly probe?: ((name: string) => void) | undefined;
}

/** A write needs more dots than are leased. It can be run again from the start after `leaseMore`. */
export class LeaseUsedUp extends Error {}

export class DotIssuer {
  /** Starts above every time that was given out before the restart. */
  readonly hybrid: HybridClock;
  readonly memberNumber: number;
  readonly #deps: DotIssuerDependencies;
  readonly #entropy: Random;
  readonly #tenures: TenureTable;
  /** By slot: whether its tenure has been read from the engine. */
  readonly #loaded = new Uint8Array(SLOT_COUNT);
  readonly #lease: CounterLease;
  /** Slots whose tenure may have changed in a batch that was not taken. */
  readonly #unsaved = new Set<number>();
  /** Slots whose tenure was minted since the start; undefined once the stored tenures may be used too. */
  #minted: Set<number> | undefined = new Set();
  /** By slot with an open intent, the first counter that the intent may have. */
  readonly #reserved = new Map<number, number>();
  #extending = false;
  #waiting: ((error?: Error) => void)[] = [];

  constructor(dependencies: DotIssuerDependencies) {
    const { engine, secrets, memberNumber, era, leaseCounters, stable } = dependencies;
    this.#deps = dependencies;
    this.memberNumber = memberNumber;
    this.#entropy = wordsFrom(secrets);
    this.#tenures = new TenureTable({ memberNumber, era });
    const stored = engine.getSync(LEASE_KEY);
    const options = leaseCounters === undefined ? {} : { blockCounters: leaseCounters };
    this.#lease = new CounterLease(stored === undefined ? undefined : decodeLease(stored), options);
    this.hybrid = new HybridClock(this.#lease.hybridFloor, stable === undefined ? {} : { stable });
  }

  /** Calls back at once when a dot may be issued, or after the lease is extended; with an error when it cannot be. */
  whenReady(callback: (error?: Error) => void): void {
    const wallMs = this.#deps.clock.wallMs();
    const now = this.hybrid.now(wallMs);
    const wallTime = hybridTimeOf(wallMs);
    const isDue = this.#lease.isDue(wallTime);
    const isCovered = this.#lease.covers(now + MARGIN);
    // Queue the callback first: the extension may fail synchronously, and then it answers the queued callbacks.
    if (!isCovered) this.#waiting.push(callback);
    if (isDue || !isCovered) this.#extend(now, wallTime);
    if (isCovered) callback();
  }

  /** Takes `count` consecutive hybrid times with one reading of the clock, and returns the first. */
  takeTimes(count = 1): HybridTime {
    const first = this.hybrid.now(this.#deps.clock.wallMs());
    if (count > 1) this.hybrid.observe(first + count - 1, wallMsOf(first));
    return first;
  }

  /** Takes a new lease, because the stored one may be lost. */
  renewLease(done: (error?: Error) => void): void {
    this.#waiting.push(done);
    const wallMs = this.#deps.clock.wallMs();
    this.#extend(this.hybrid.now(wallMs), hybridTimeOf(wallMs));
  }

  /** For a write that has used up the lease: the next is larger. A few attempts are enough for any number of dots. */
  leaseMore(done: (error?: Error) => void): void {
    this.#lease.grow();
    this.renewLease(done);
  }

  /**
   * Called once every member that could know that this directory is an old copy has been heard, and none says so. A
   * node without other members is vouched for at once.
   */
  vouched(): void {
    this.#minted = undefined;
  }

  /**
   * Issues the slot's next dot, with a time later than `after`. `after` moves only this write's time, not the clock.
   * Call it only inside the callback of `whenReady`. A new tenure goes into the batch.
   */
  issue(slot: number, batch: WriteBatch, after = 0): Stamp {
    this.load(slot);
    const now = this.hybrid.now(this.#deps.clock.wallMs());
    const counter = this.#lease.next(now);
    if (counter === undefined) throw new LeaseUsedUp('a dot was asked for without a lease');
    if (this.#minted?.has(slot) === false) this.retire(slot, 'new-directory', batch);
    // The new dot would claim to have seen those of the intent, and a merge would drop them.
    if (this.#reserved.size > 0 && this.#reserved.delete(slot)) this.retire(slot, 'drop', batch);
    const actor = this.#tenures.current(slot) ?? this.#mint(slot, batch);
    this.saveAgain(slot, batch);
    return { dot: { actor, counter }, hybridTime: Math.max(now, after + 1) };
  }

  get nextCounter(): number {
    return this.#lease.issuedUpTo + 1;
  }

  /** Until `release`, the slot's dots from this counter on are in an intent, and not in the records. */
  reserve(slot: number, fromCounter: number): void {
    this.#reserved.set(slot, fromCounter);
  }

  release(slot: number): void {
    this.#reserved.delete(slot);
  }

  /** Whether the vector has a dot of the slot's open intent. Such a dot is not lost, although the records lack it. */
  #hasReserved(slot: number, vector: VersionVector): boolean {
    const [fromCounter, actor] = [
      this.#reserved.size > 0 ? this.#reserved.get(slot) : undefined,
      this.#tenures.current(slot),
    ];
    return fromCounter !== undefined && actor !== undefined && vector.get(actor) >= fromCounter;
  }

  /** The batch in which the slot's tenure may have changed was not taken: the state goes into the slot's next one. */
  unsaved(slot: number): void {
    if (this.#loaded[slot] === 1) this.#unsaved.add(slot);
  }

  /** Puts the slot's tenure into the batch, if it is unsaved. */
  saveAgain(slot: number, batch: WriteBatch): void {
    if (this.#unsaved.size > 0 && this.#unsaved.has(slot)) this.#save(slot, batch);
  }

  /**
   * Ends the slot's tenure, in the batch, whatever is stored: the stored state may be lost, and an older one may
   * reappear. The slot has no tenure until its next dot.
   */
  forget(slot: number, batch: WriteBatch): void {
    try {
      this.load(slot);
    } catch {
      // The stored tenure is part of the lost data.
    }
    this.#tenures.retire(slot, 'drop');
    this.#save(slot, batch);
  }

  /** Ends the slot's tenure: this node may no longer hold all that it issued in it. Goes into the batch. */
  retire(slot: number, reason: TenureReason, batch: WriteBatch): void {
    this.load(slot);
    if (this.#tenures.current(slot) === undefined) return this.saveAgain(slot, batch);
    this.#tenures.retire(slot, reason);
    this.#save(slot, batch);
  }

  /**
   * Ends, in the batch, the tenures of slots that this node starts or stops holding. Its writes to those slots are kept
   * in another place from now on: in hints instead of records, or the reverse.
   */
  prepare(runs: readonly ChangedRun[], self: string, batch: WriteBatch): () => void {
    const ended: number[] = [];
    for (const { from, to, before, after } of runs) {
      const [was, is] = [before, after].map(({ row, move }) => row.includes(self) || move?.row.includes(self) === true);
      if (was !== is) for (let slot = from; slot <= to; slot++) ended.push(slot);
    }
    for (const slot of ended) this.retire(slot, 'drop', batch);
    return () => {
      for (const slot of ended) this.unsaved(slot);
    };
  }

  /** Checks an incoming state, before the merge, for this node's own writes that it has lost. True if there are any. */
  observe(slot: number, incoming: VersionVector, held: VersionVector | undefined, batch: WriteBatch): boolean {
    this.load(slot);
    const evidence = {
      incoming,
      held: this.#hasReserved(slot, incoming) ? incoming : held,
      issuedUpTo: this.#lease.issuedUpTo,
    };
    if (this.#tenures.observe(slot, evidence) === undefined) {
      this.saveAgain(slot, batch);
      return false;
    }
    this.#save(slot, batch);
    return true;
  }

  /** The latest time of the record's values that other nodes of this data centre have coordinated; 0: there are none. */
  latestOfOthers({ values }: DottedRecord): HybridTime {
    let latest = 0;
    for (const { dot, hybridTime } of values) {
      if (hybridTime > latest && this.isNeighbour(memberNumberOf(dot.actor))) latest = hybridTime;
    }
    return latest;
  }

  /** Whether the member is another node of this data centre. */
  isNeighbour(memberNumber: number): boolean {
    return memberNumber !== this.memberNumber && this.#deps.isElsewhere?.(memberNumber) !== true;
  }

  /** Whether any actor of the context is, or was, this node. */
  isNamedIn(context: VersionVector): boolean {
    for (let i = 0; i < context.size; i++) if (memberNumberOf(context.actorAt(i)) === this.memberNumber) return true;
    return false;
  }

  /**
   * Checks a client's context. If it has an issued dot of the current tenure that is not held here, that write was
   * lost, and the tenure ends (basho/riak_kv#1643). Unlike `observe`, this retires no other actor: clients are trusted
   * less.
   */
  observeClient(slot: number, seen: VersionVector, held: VersionVector | undefined, batch: WriteBatch): void {
    this.load(slot);
    const actor = this.#tenures.current(slot);
    if (actor === undefined || this.#hasReserved(slot, seen)) return;
    const counter = seen.get(actor);
    if (counter <= (held?.get(actor) ?? 0) || counter > this.#lease.issuedUpTo) return;
    this.retire(slot, 'missing-locally', batch);
  }

  #mint(slot: number, batch: WriteBatch): Actor {
    this.#deps.probe?.(`tenure-${this.#tenures.dueBecause(slot)}`);
    const actor = this.#tenures.mint(slot, this.#entropy);
    this.#minted?.add(slot);
    this.#save(slot, batch);
    return actor;
  }

  #save(slot: number, batch: WriteBatch): void {
    this.#unsaved.delete(slot);
    batch.put(tenureKey(slot), this.#tenures.encode(slot));
  }

  /** The engine's key that `load` would read. */
  keysToLoad(slot: number): readonly Buffer[] {
    return this.#loaded[slot] === 1 ? [] : [tenureKey(slot)];
  }

  /**
   * Reads the slot's tenure, unless it is known. An unreadable tenure fails the current operation. The next operation
   * mints a new tenure, which is always safe.
   */
  load(slot: number, mode?: ReadMode): void {
    if (this.#loaded[slot] === 1) return;
    this.#loaded[slot] = 1;
    try {
      const stored = this.#deps.engine.getSync(tenureKey(slot), mode);
      if (stored !== undefined) this.#tenures.loadEncoded(slot, stored);
    } catch (error) {
      if (error instanceof ColdRead) this.#loaded[slot] = 0;
      throw error;
    }
  }

  #extend(now: number, wallTime: number): void {
    if (this.#extending) return;
    this.#extending = true;
    const extension = this.#lease.extension(now, wallTime);
    this.#deps.engine.commit(new WriteBatch().useReserve().put(LEASE_KEY, encodeLease(extension)), 'sync', (error) => {
      this.#extending = false;
      if (error === undefined) this.#lease.extended(extension);
      const waiting = this.#waiting;
      this.#waiting = [];
      for (const callback of waiting) {
        if (error === undefined) this.whenReady(callback);
        else callback(error);
      }
    });
  }
}

function tenureKey(slot: number): Buffer {
  return slotStateKey(slot, 'tenure');
}

function wordsFrom(secrets: Secrets): Random {
  const word = Buffer.alloc(4);
  return {
    uint32() {
      secrets.fill(word);
      return word.readUInt32BE(0);
    },
  };
}
