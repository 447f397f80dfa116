/**
 * Shows records to a coordinator: from the store, or from hints if this node is a fallback. A batch is answered only if
 * all of it is treated alike and its records are small.
 *
 * The reads of a batch wait for the disk together, and each keeps the record that it has found. If the replica's standing
 * changes during a wait, the fetch begins again.
 */
import { strict as assert } from 'node:assert';
import { Buffer } from 'node:buffer';
import { type IndependentReads, NOT_LOADED, SHARED_TRY } from '@kvd/lsm/internal';
import { databaseOfAddress, type FetchMessage, type FetchReplyMessage, slotOfAddress } from '@kvd/replication';
import { MIXED, OMITTED_BYTES_MIN, outlineIn, unlessHeld } from '@kvd/replication/internal';
import type { ReplicaDependencies } from './dependencies.ts';
import type { LongWrites } from './long-writes/long-writes.ts';
import { type AddressProblem, addressProblem } from './records/known-address.ts';
import { recentBytes } from './records/old-values.ts';
import type { RecordStore } from './records/record-store.ts';
import { isKeepAliveDue, refusedFetch } from './replica-contract.ts';

const NOTHING = Buffer.alloc(0);
const BATCH_REPLY_BYTES_MAX = 256 * 1024;
const TOO_LARGE = new Error('the records are too large for one reply');
const STANDING_CHANGED = new Error('the standing of the replica has changed');

/** What this node is to the slot of an address, or why it refuses to show the record. */
type Standing =
  | 'owner'
  | 'unverified-owner'
  | 'holder'
  | 'unverified-holder'
  | 'fallback'
  | Exclude<AddressProblem, ''>
  | 'epoch'
  | 'filling';

type Shown = Pick<FetchReplyMessage, 'role' | 'doubt'>;

/** A holder is a future or a previous owner. It answers like any fallback, with what it has. */
const SHOWN_AS: Readonly<Partial<Record<Standing, Shown>>> = {
  owner: { role: 'owner', doubt: false },
  'unverified-owner': { role: 'owner', doubt: true },
  holder: { role: 'fallback', doubt: false },
  'unverified-holder': { role: 'fallback', doubt: true },
  fallback: { role: 'fallback', doubt: false },
};

export type Fetched = Omit<FetchReplyMessage, 'kind' | 'stream'>;

export interface FetchParts {
  readonly deps: ReplicaDependencies;
  readonly store: RecordStore;
  readonly longWrites: LongWrites;
}

export type FetchRequest = Pick<FetchMessage, 'addresses' | 'isBatch' | 'held' | 'takesOutlines'> & {
  /** The epoch of the coordinator's ring. */
  readonly header: Pick<FetchMessage['header'], 'ringEpoch'>;
};

export interface FetchEvents<Request extends FetchRequest> {
  /** `fetched` is undefined if the fetch must begin again. */
  answer(fetch: RecordFetch<Request>, fetched: Fetched | undefined): void;
  /** See `IndependentReads`. */
  isGivenUp(fetch: RecordFetch<Request>, waited: readonly number[]): boolean;
}

export class RecordFetch<Request extends FetchRequest> implements IndependentReads {
  readonly count: number = 0;
  /** The caller sets it once the reads have begun to wait. */
  hasWaited = false;
  /** The coordinator. */
  readonly from: string;
  readonly #parts: FetchParts;
  readonly request: Request;
  readonly #events: FetchEvents<Request>;
  readonly #standing: Standing | typeof MIXED;
  readonly #shown: Shown | undefined;
  readonly #records: (Uint8Array | undefined)[];
  #bytes = 0;

  constructor(parts: FetchParts, request: Request, from: string, events: FetchEvents<Request>) {
    const { addresses, isBatch } = request;
    this.#parts = parts;
    this.request = request;
    this.from = from;
    this.#events = events;
    parts.store.counters.fetches++;
    const standing = addresses[0] === undefined ? 'owner' : this.#standingOf(addresses[0]);
    let isMixed = false;
    for (let i = 1; i < addresses.length && !isMixed; i++)
      isMixed = this.#standingOf(addresses[i] as Uint8Array) !== standing;
    if (!isMixed && (standing === 'corrupt' || standing === 'generation')) parts.store.countRefusal(standing);
    this.#standing = isMixed ? (isBatch ? MIXED : 'corrupt') : standing;
    this.#shown = isMixed ? undefined : SHOWN_AS[standing];
    if (this.#shown !== undefined) this.count = addresses.length;
    this.#records = new Array<Uint8Array | undefined>(this.count);
  }

  read(at: number): boolean {
    const { store, deps, longWrites } = this.#parts;
    const { addresses, isBatch, held: headers, takesOutlines } = this.request;
    const address = addresses[at] as Uint8Array;
    const standing = this.#standing;
    if (this.hasWaited && (this.#standingOf(address) !== standing || longWrites.holds(slotOfAddress(address))))
      throw STANDING_CHANGED;
    const header = headers?.[at];
    const mayOmit = standing === 'owner' && (takesOutlines || header !== undefined);
    const held = mayOmit ? this.#shortest(address, header) : store.held(address, standing !== 'fallback', SHARED_TRY);
    if (held === NOT_LOADED) return false;
    if (isKeepAliveDue(at + 1, held ?? NOTHING)) deps.scheduler.keepAlive();
    const record = this.#shown?.doubt ? recentBytes(held, store.doubtedBefore(slotOfAddress(address))) : held;
    this.#records[at] = record && header ? unlessHeld(record, header) : record;
    this.#bytes += held?.length ?? 0;
    if (isBatch && this.#bytes > BATCH_REPLY_BYTES_MAX) throw TOO_LARGE;
    return true;
  }

  isGivenUp(waited: readonly number[]): boolean {
    return this.#events.isGivenUp(this, waited);
  }

  done(error?: unknown): void {
    const [shown, { store, deps }] = [this.#shown, this.#parts];
    if (shown === undefined) return this.#events.answer(this, refusedFetch(this.#standing));
    if (error === STANDING_CHANGED) return this.#events.answer(this, undefined);
    if (error !== undefined) {
      if (error !== TOO_LARGE) store.counters.refused++;
      return this.#events.answer(this, refusedFetch(this.request.isBatch ? MIXED : 'corrupt'));
    }
    if (this.#standing === 'fallback' && this.#bytes > 0) deps.probe('read-from-hints');
    this.#events.answer(this, {
      status: 'ok',
      reason: '',
      role: shown.role,
      doubt: shown.doubt,
      records: this.#records,
    });
  }

  /** The record's outline, unless the coordinator has another header and so needs the value. */
  #shortest(address: Uint8Array, header: Uint8Array | undefined): Buffer | undefined {
    const { store } = this.#parts;
    const held = store.held(address, true, undefined, 'outline');
    if (held === undefined) return undefined;
    if (header !== undefined) return unlessHeld(held, header) === held ? store.held(address, true) : held;
    // An earlier release has stored this value without a head. Equal records must give equal answers.
    return (held.length > OMITTED_BYTES_MIN ? outlineIn(held) : undefined) ?? held;
  }

  #standingOf(address: Uint8Array): Standing {
    const { copies, placement, generations, awaitsLateWrites } = this.#parts.deps;
    const problem = addressProblem(address, generations);
    if (problem !== '') return problem;
    const slot = slotOfAddress(address);
    if (awaitsLateWrites(databaseOfAddress(address), slot)) return 'generation';
    if (placement.isOutdated(slot, this.request.header.ringEpoch)) return 'epoch';
    if (placement.owns(slot)) {
      if (copies.areInSync(slot)) return 'owner';
      return copies.answer(slot) ? 'unverified-owner' : 'filling';
    }
    if (!placement.holds(slot)) return 'fallback';
    return copies.areInSync(slot) ? 'holder' : 'unverified-holder';
  }
}

/** Runs the fetch in one synchronous section, which waits for the disk if it must. */
export function readAtOnce(fetch: IndependentReads): void {
  try {
    for (let at = 0; at < fetch.count; at++) assert.ok(fetch.read(at));
  } catch (error) {
    return fetch.done(error);
  }
  fetch.done();
}
