/**
 * What a decider keeps on disk, and the step that turns a logged decision into records. On disk:
 * docs/internals/formats.md "Decisions".
 *
 *   `decisions/chain/` slot u16                          → the head and the gap
 *   `decisions/logged/` slot u16, serial u32, partners   → a decision that is not in the records
 *   `decisions/unenrolled`                               → the runs of slots in which this node may not vote
 */
import { Buffer } from 'node:buffer';
import { type Durability, WriteBatch } from '@kvd/lsm';
import { expectBytes } from '@kvd/lsm/internal';
import {
  databaseOfAddress,
  decodeBundle,
  FAMILY,
  generationOfAddress,
  localKey,
  prefixEnd,
  type ReplicaItem,
} from '@kvd/replication';
import { decisions, writeUint32 } from '@kvd/replication/internal';
import { SLOT_COUNT } from '@kvd/ring';
import { UNENROLLED_KEY } from '../../../cluster/replicas/replica-states.ts';
import type { Job } from '../../../database/executor/long-work.ts';
import { isRequestAddress } from '../../../key-formats/request-keys.ts';
import type { ReplicaDependencies } from '../dependencies.ts';
import type { LongWrites } from '../long-writes/long-writes.ts';
import { logBundle } from '../long-writes/unapplied-bundles.ts';
import { addressProblem } from '../records/known-address.ts';
import type { RecordStore } from '../records/record-store.ts';
import type { ReplicaMerge } from '../replica-merge.ts';
import type { OpenIntents } from './open-intents.ts';

const CHAINS = localKey(FAMILY.nodeState, Buffer.from('decisions/chain/'));
const LOGGED = localKey(FAMILY.nodeState, Buffer.from('decisions/logged/'));
const RETRY_MS = 1000;

type Entry = decisions.LoggedDecision;

export interface DecisionStoreParts {
  readonly store: RecordStore;
  readonly merges: ReplicaMerge;
  readonly longWrites: LongWrites;
  readonly intents: OpenIntents;
}

export class DecisionStore implements decisions.DeciderDisk {
  /** By slot, why this node is not enrolled, or 0. The reason is not stored, so a start assumes the worse one. */
  readonly unenrolled = new Uint8Array(SLOT_COUNT);
  /** Called when records of a committed decision could not be stored. */
  onIncomplete: (slot: number) => void = () => {};
  /** Called a while after the table of unenrolled slots could not be stored. */
  onUnsaved: () => void = () => {};
  /** Why `log` has last returned false. */
  lastRefusal: Error | undefined = undefined;
  readonly #deps: ReplicaDependencies;
  readonly #parts: DecisionStoreParts;
  /** The entries on disk, with their keys. */
  readonly #logged = new Map<Entry, Buffer>();
  /** By slot, the number of entries and the next serial. Serials begin anew when there is none, so that keys are reused. */
  readonly #counts = new Uint32Array(SLOT_COUNT);
  readonly #serials = new Uint32Array(SLOT_COUNT);
  readonly #batch = new WriteBatch();

  constructor(dependencies: ReplicaDependencies, parts: DecisionStoreParts) {
    this.#deps = dependencies;
    this.#parts = parts;
  }

  isEnrolled(slot: number): boolean {
    return this.unenrolled[slot] === 0;
  }

  /**
   * Reads the chains, and returns the logged decisions in their order. In a new or an old directory, the votes of the
   * missing copies are lost: those slots are returned, and their logged decisions removed. Throws what the engine throws.
   */
  load(chains: decisions.Chains): { readonly logged: readonly Entry[]; readonly lost: readonly number[] } {
    const { engine, copies } = this.#deps;
    const runs = engine.getSync(UNENROLLED_KEY);
    const isLost = (slot: number): boolean => runs === undefined && copies.isMissing(slot);
    for (let at = 0; runs !== undefined && at < runs.length; at += 4)
      this.unenrolled.fill(decisions.UNENROLLED.lostVotes, runs.readUInt16BE(at), runs.readUInt16BE(at + 2) + 1);
    for (const [key, value] of this.#all(CHAINS))
      Object.assign(chains.of(key.readUInt16BE(CHAINS.length)), decisions.decodeChain(value));
    const outdated = new WriteBatch().useReserve();
    for (const [key, encoded] of this.#all(LOGGED)) {
      const [slot, names] = [key.readUInt16BE(LOGGED.length), key.toString('latin1', LOGGED.length + 6)];
      if (isLost(slot)) {
        outdated.delete(key);
        continue;
      }
      const partners = names === '' ? undefined : names.split(',');
      this.#serials[slot] = key.readUInt32BE(LOGGED.length + 2);
      this.#noteLogged({ slot, decision: decisions.decodeDecision(encoded), encoded, partners }, key);
    }
    if (outdated.count > 0) engine.commit(outdated, 'os', () => {});
    return { logged: [...this.#logged.keys()], lost: [...this.unenrolled.keys().filter(isLost)] };
  }

  #all(prefix: Buffer): readonly (readonly [Buffer, Buffer])[] {
    using cursor = this.#deps.engine.cursor({ gte: prefix, lt: prefixEnd(prefix) });
    return cursor.nextMany(Number.MAX_SAFE_INTEGER);
  }

  /** Writes everything again, because what is stored may be lost. */
  saveAll(chains: decisions.Chains, batch: WriteBatch): void {
    this.putUnenrolled(batch);
    for (const chain of chains.all())
      if (chain.number > 0) batch.put(chainKey(chain.slot), decisions.encodeChain(chain));
    for (const [{ encoded }, key] of this.#logged) batch.put(key, encoded);
  }

  putUnenrolled(batch: WriteBatch, table: Uint8Array = this.unenrolled): WriteBatch {
    const runs = decisions.runsOf(table.some(Boolean) ? table.keys().filter((slot) => table[slot] !== 0) : []);
    const bytes = Buffer.alloc(4 * runs.length);
    for (const [i, { from, to }] of runs.entries()) bytes.writeUInt16BE(to, bytes.writeUInt16BE(from, 4 * i));
    return batch.put(UNENROLLED_KEY, bytes);
  }

  saveUnenrolled(table: Uint8Array, durable: () => void): void {
    this.#commitOrRetry(this.putUnenrolled(new WriteBatch(), table), durable, () => this.onUnsaved());
  }

  log(entry: Entry, durability: Durability, durable: () => void): boolean {
    const { dots, engine } = this.#deps;
    const { slot, partners, encoded, decision } = entry;
    const key = loggedKey(slot, this.#serials[slot] as number, partners);
    const batch = this.#batch.clear().waitForRoom();
    expectBytes(batch, encoded.length);
    batch.put(key, encoded);
    // The intent's dots may be the first of a new tenure.
    if (partners !== undefined) dots.saveAgain(slot, batch);
    if (decision.isRemoval) batch.countAsDeletes();
    let isRefused = false;
    let hasReturned = false;
    this.#noteLogged(entry, key);
    engine.commit(batch, durability, (error) => {
      if (error === undefined) durable();
      else if (!hasReturned) [isRefused, this.lastRefusal] = [true, error];
    });
    hasReturned = true;
    batch.clear();
    if (!isRefused) return true;
    this.#noteRemoved(entry);
    dots.unsaved(slot);
    return false;
  }

  discard(entry: Entry, state: decisions.ChainState, durable: () => void): void {
    const batch = new WriteBatch();
    this.#conclude(batch, entry, state);
    const discarded = (): void => {
      this.#noteRemoved(entry);
      durable();
    };
    this.#commitOrRetry(batch, discarded, () => this.discard(entry, state, durable));
  }

  save(slot: number, state: decisions.ChainState): void {
    this.#deps.engine.commit(
      new WriteBatch().useReserve().put(chainKey(slot), decisions.encodeChain(state)),
      'os',
      () => {},
    );
  }

  apply(entry: Entry, state: decisions.ChainState, visible: () => void): void {
    const { longWrites, store } = this.#parts;
    const { slot } = entry;
    if (!longWrites.isIdle && longWrites.holds(slot))
      return longWrites.wait(slot, () => this.apply(entry, state, visible));
    const batch = this.#batch.clear();
    try {
      const items = this.#putUnlessLong(batch, entry);
      if (items !== undefined) return longWrites.start(slot, this.#applyLong(entry, items, state, visible));
    } catch {
      batch.clear();
      store.undo(slot);
      this.onIncomplete(slot);
    }
    this.#conclude(batch, entry, state);
    if (this.#commitNow(batch, entry)) return visible();
    store.undo(slot);
    this.#later(() => this.apply(entry, state, visible));
  }

  /** Puts the decision's records into the batch, or returns them if they must be stored in steps. */
  #putUnlessLong(batch: WriteBatch, entry: Entry): readonly ReplicaItem[] | undefined {
    const { keeper, longWriteSizes } = this.#deps;
    const { intents, longWrites, merges } = this.#parts;
    const { slot, decision, partners } = entry;
    const own = partners && intents.changesIn(slot);
    const all = own?.items ?? (decision.bundle.length === 0 ? [] : decodeBundle(decision.bundle).items);
    const items = this.#wantedOf(entry, all);
    if (items.length === 0) return undefined;
    if (items.length > longWriteSizes.longItems && longWrites.mayLog(decision.bundle.length)) return items;
    expectBytes(batch, decision.bundle.length);
    const putAll = (): void => {
      // If nothing has changed in the slot since the commands ran, each new record is its own merge with the stored one.
      if (own?.version !== keeper.versionOf(slot) || items !== all)
        for (const item of items) merges.mergeDecided(batch, item);
      else for (const { address, held, record, known } of own.items) keeper.put(batch, address, held, record, known);
    };
    if (items.length > 1) keeper.together(batch, putAll);
    else putAll();
    return undefined;
  }

  /**
   * Returns the records to store. Only request keys and late writes outlive a flush. Throws if the other
   * records belong to a generation that this node has not heard of. They all have the same one.
   */
  #wantedOf({ slot, decision }: Entry, items: readonly ReplicaItem[]): readonly ReplicaItem[] {
    const [{ generations, placement, stable }, first] = [this.#deps, items[0]];
    // All owners have the records of a decision from before the stable time, or later deletes whose tombstones may be gone.
    if (first === undefined || !placement.holds(slot) || decision.head.time < stable()) return [];
    const { address } = first;
    if (addressProblem(address, generations) === '') return items;
    if (generationOfAddress(address) >= generations.generationOf(databaseOfAddress(address)))
      throw new Error('the decision is of an unknown generation');
    const data = items.filter((item) => !isRequestAddress(item.address));
    this.#deps.keepIfLate(data, decision.head.time);
    return items.filter((item) => isRequestAddress(item.address));
  }

  *#applyLong(entry: Entry, items: readonly ReplicaItem[], state: decisions.ChainState, visible: () => void): Job {
    const { longWrites, merges } = this.#parts;
    const [{ address }, batch] = [items[0] as ReplicaItem, new WriteBatch()];
    logBundle(this.#deps.databases, batch, { address, record: entry.decision.bundle });
    this.#conclude(batch, entry, state);
    if (!this.#commitNow(batch, entry)) return this.#later(() => this.apply(entry, state, visible));
    const put = (into: WriteBatch, item: ReplicaItem): void => merges.mergeDecided(into, item);
    yield* longWrites.apply({ address, items, put }, 'memory', () => this.#deps.scheduler.later(visible));
  }

  #conclude(batch: WriteBatch, entry: Entry, state: decisions.ChainState): void {
    const key = this.#logged.get(entry);
    if (key !== undefined) batch.delete(key);
    batch.useReserve().put(chainKey(entry.slot), decisions.encodeChain(state));
  }

  /** Returns false if the engine refuses the batch that removes the entry. */
  #commitNow(batch: WriteBatch, entry: Entry): boolean {
    let isRefused = false;
    this.#deps.engine.commit(batch, 'os', (error) => void (isRefused = error !== undefined));
    batch.clear();
    if (!isRefused) this.#noteRemoved(entry);
    return !isRefused;
  }

  #commitOrRetry(batch: WriteBatch, durable: () => void, again: () => void): void {
    this.#deps.engine.commit(batch.useReserve(), 'sync', (error) =>
      error === undefined ? durable() : this.#later(again),
    );
  }

  /** A full disk may have space again. */
  #later(again: () => void): void {
    const { engine, timers } = this.#deps;
    if (engine.state !== 'closed' && engine.state !== 'failed') timers.set(RETRY_MS, again);
  }

  #noteLogged(entry: Entry, key: Buffer): void {
    this.#logged.set(entry, key);
    this.#counts[entry.slot] = (this.#counts[entry.slot] as number) + 1;
    this.#serials[entry.slot] = (this.#serials[entry.slot] as number) + 1;
  }

  #noteRemoved(entry: Entry): void {
    const { slot } = entry;
    if (this.#logged.delete(entry) && (this.#counts[slot] = (this.#counts[slot] as number) - 1) === 0)
      this.#serials[slot] = 0;
  }
}

function chainKey(slot: number): Buffer {
  return keyOf(CHAINS, slot, 0);
}

function loggedKey(slot: number, serial: number, partners: readonly string[] | undefined): Buffer {
  const names = partners?.join(',') ?? '';
  const key = keyOf(LOGGED, slot, 4 + names.length);
  const at = writeUint32(key, LOGGED.length + 2, serial);
  for (let i = 0; i < names.length; i++) key[at + i] = names.charCodeAt(i);
  return key;
}

function keyOf(prefix: Buffer, slot: number, moreBytes: number): Buffer {
  const key = Buffer.allocUnsafe(prefix.length + 2 + moreBytes);
  key.set(prefix);
  key[prefix.length] = slot >>> 8;
  key[prefix.length + 1] = slot;
  return key;
}
