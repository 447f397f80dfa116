/**
 * Sees every record that any node stores, in records and hints, at the moment when it is committed, and when it became durable.
 * It listens between the node and its engine, which are left as they are. The invariants that hold at every moment are checked
 * here:
 *
 *   I2   a dot never stands for two values
 *   I3   what is stored was written, under that key
 *   I4   a value gives way only to a write that has seen it
 *   I13  what a replica holds of a record never goes back (a hint or a repair is merged, never put over it)
 *   I25  in held-table.ts
 *   I27  SET NX writes over no value that its coordinator holds
 *   P    what was durable is there again after every restart on the same disk
 */
import { decodeBundle } from '@kvd/replication';
import { decisions } from '@kvd/replication/internal';
import { Engine, type FileSystem, LsmError, type WriteBatch } from '@kvd/lsm';
import {
  addressOfStorageKey,
  decodeRecord,
  decodeRecordContext,
  type DottedRecord,
  type DottedValue,
  endOf,
  FAMILY,
  formatDot,
  isElement,
  keyAddressOf,
  LOCAL_SLOT,
  parseHintKey,
  storageKey,
  VersionVector,
  wallMsOf,
  winner,
} from '@kvd/replication';
import { BatchReader } from '../../../packages/lsm/src/writes/write-batch.ts';
import { removedIn } from '../../../packages/node/src/always-writable/replica/collections/visibility.ts';
import { decodeDelta, eachId } from '../../../packages/replication/src/crdt/delta.ts';
import { latestMsOf } from '../models/forgotten.ts';
import { HeldTable } from './held-table.ts';
import { Holdings, joinInto } from './holdings.ts';
import { type History, isSame, type ValueBirth, type WriteRecord } from '../models/history.ts';
import { examined } from './examined.ts';
import { InvariantViolation } from '../invariant.ts';
import { isCollection, nameOfAddress, placeOf } from '../models/key-names.ts';
import { hasLost } from '../models/last-write-wins.ts';
import { mark, type Probes } from './probes.ts';
import { KIND_MERGE } from '../../../packages/lsm/src/encoding/internal-key.ts';
import { headIn, isHeadPatch } from '../../../packages/lsm/src/encoding/head-patch.ts';

/** Entry kinds of the engine (docs/internals/formats.md). */
const KIND_DELETE = 0;
const KIND_PUT = 1;
const KIND_RANGE_DELETE = 3;
const FAMILY_AT = 8;
const HINT_ID_BYTES = 8;
/** A jump of the time by more than this destroys nothing for ten minutes. */
const JUMP_MS_MAX = 60_000;

/** Of a delta: the first counter of its run, and the requests that it remembers. */
function runOf({ bytes, dot }: DottedValue): { readonly start: number; readonly ids: readonly string[] } {
  const ids: string[] = [];
  if (bytes === undefined) return { start: dot.counter, ids };
  const { start, recent, repeated } = decodeDelta(bytes);
  for (const groups of [recent, repeated]) eachId(groups, (id) => ids.push(id.toString('latin1')));
  return { start, ids };
}

export interface FoundRecord {
  readonly address: Buffer;
  readonly key: string;
  readonly bytes: Buffer;
  readonly storageKey: Buffer;
}

/** A state that is being stored. */
interface Stored {
  readonly key: string;
  readonly generation: number;
  readonly record: DottedRecord;
}

export class StoreTap {
  readonly holdings: Holdings[];
  readonly probes: Probes = new Map();
  readonly #history: History;
  readonly #nowMs: () => number;
  readonly #dots = new Map<string, string>();
  /** The latest generation in which each dot was stored. */
  readonly #generations = new Map<string, number>();
  readonly #deadlineDots = new Map<string, number>();
  readonly #expected = new WeakMap<FileSystem, { readonly node: number; readonly opened: (engine: Engine) => void }>();
  readonly #reader = new BatchReader();
  /** By node and key, what was deleted of its collection. */
  readonly #removed = new Map<string, VersionVector>();
  /** Writes whose values were seen for the first time in the state that is being looked at. */
  #born: { readonly write: WriteRecord; readonly birth: ValueBirth }[] = [];
  /** All that the latest commit has shown for the first time, by key. */
  #bornTogether = new Map<string, Set<ValueBirth>>();
  #order = 0;
  /** The latest time by which any node has written: its clock may have been set ahead, and what is old goes by that. */
  #shownMs = 0;
  /** The first violation seen inside a commit; also thrown there, but a node may catch what it calls. */
  violation: InvariantViolation | undefined;

  /** `nowMs`: since 1970. */
  constructor(history: History, nodes: number, nowMs: () => number) {
    this.#history = history;
    this.#nowMs = nowMs;
    this.holdings = Array.from({ length: nodes }, (_, node) => new Holdings(node));
  }

  /** The engine that is opened over this file system belongs to the node. */
  expect(fileSystem: FileSystem, node: number, opened: (engine: Engine) => void): void {
    this.#expected.set(fileSystem, { node, opened });
  }

  /** Unsynced states may be gone. */
  crashed(node: number): void {
    const holdings = this.holdings[node] as Holdings;
    holdings.pending = [];
    holdings.engine = undefined;
    holdings.table.crashed();
  }

  /** The disk is gone. */
  diskLost(node: number): void {
    this.holdings[node] = new Holdings(node);
  }

  /** Some of it can no longer be read, and nobody knows what. */
  damaged(node: number): void {
    const holdings = this.holdings[node] as Holdings;
    holdings.isCorrupt = true;
    holdings.durableRecords.clear();
    holdings.durableLogged.clear();
    holdings.durableHints.clear();
  }

  /** The copies are whole again, and synced: what the engine shows is on the disk. */
  mended(node: number, engine: Engine): void {
    const holdings = this.holdings[node] as Holdings;
    if (holdings.isCorrupt) this.#kept(engine, holdings);
    holdings.isCorrupt = false;
  }

  opened(fileSystem: FileSystem | undefined, engine: Engine): void {
    const expected = fileSystem === undefined ? undefined : this.#expected.get(fileSystem);
    if (expected === undefined) return;
    const holdings = this.holdings[expected.node] as Holdings;
    // Opened again in the same process, after a write to the log has failed: what was not synced by then may be gone.
    if (holdings.engine !== undefined) this.crashed(expected.node);
    engines.set(engine, { tap: this, holdings });
    holdings.engine = engine;
    this.#guard(() => {
      holdings.table.opened(engine, holdings.isCorrupt);
      if (!holdings.isCorrupt) this.#checkRecovered(engine, holdings);
    });
    // On a full disk the logs are only read: some of it may be in the memory of the machine alone until there is room.
    if (holdings.isCorrupt) this.#keptIfRead(engine, holdings);
    else if (engine.state !== 'full') this.#kept(engine, holdings);
    else engine.events.subscribe(({ type }) => type === 'resumption' && this.#keptIfRead(engine, holdings));
    engine.events.subscribe(({ type }) => type === 'ingestion' && this.#ingested(engine, holdings));
    expected.opened(engine);
  }

  /** Ingested records pass no commit. All that the engine shows now is durable with the latest one. */
  #ingested(engine: Engine, holdings: Holdings): void {
    try {
      for (const { address, bytes } of records(engine)) {
        const [at, context] = [latin1(address), this.#contextOf(address, bytes)];
        if (isCollection(nameOfAddress(address)) && !isElement(address))
          this.#removed.set(`${holdings.node} ${at}`, removedIn(decodeRecord(bytes)));
        holdings.pending.push({ order: this.#order, address: at, context, hint: undefined });
      }
    } catch (error) {
      if (!(error instanceof LsmError)) throw error;
    }
  }

  /** Of a disk that gives errors, or has rotted, less is known. */
  #keptIfRead(engine: Engine, holdings: Holdings): void {
    try {
      this.#kept(engine, holdings);
    } catch (error) {
      if (!(error instanceof LsmError)) throw error;
    }
  }

  /** All that the engine shows is on the disk. */
  #kept(engine: Engine, holdings: Holdings): void {
    holdings.table.kept();
    for (const { address, bytes } of records(engine))
      joinInto(holdings.durableRecords, latin1(address), this.#contextOf(address, bytes));
    holdings.durableHints.clear();
    if (hints(engine).length > 0) mark(this.probes, 'hints-found-at-start');
    for (const { address, bytes, storageKey: hint } of hints(engine)) {
      if (bytes.length > 0) holdings.keepHint(latin1(address), latin1(hint), decodeRecordContext(bytes));
    }
  }

  /** Called before a commit; returns its place in the order of commits. */
  committing(engine: Engine, holdings: Holdings, batch: WriteBatch): number {
    const order = ++this.#order;
    this.#bornTogether = new Map();
    this.#history.forgotten.committing();
    this.#guard(() => this.#observe(engine, holdings, batch, order));
    return order;
  }

  /** The latest commit was refused, certainly: nothing of it has happened. */
  refused(): void {
    this.#history.forgotten.refused();
    for (const [key, births] of this.#bornTogether) this.#history.forget(key, births);
  }

  /** The latest generation of the database that any machine, but for that one, knows of. */
  generationOf(database: number, butFor = -1): number {
    const others = this.holdings.filter(({ node }) => node !== butFor);
    return Math.max(0, ...others.map(({ table }) => table.known.generationOf(database)));
  }

  /** Machines whose disk holds all that the context covers of that record, or more. */
  durableHolders(address: Uint8Array, context: VersionVector): number[] {
    const at = latin1(address);
    return this.holdings.filter((holdings) => holdings.holds(at, context)).map(({ node }) => node);
  }

  /**
   * Machines with a damaged disk that still show all that the context covers of that record, and write none of it at the moment. It was
   * on their disks before the damage. Whether it still is, only its next reading from the disk tells.
   */
  damagedHolders(address: Uint8Array, context: VersionVector): number[] {
    const at = latin1(address);
    const shows = ({ isCorrupt, engine, pending }: Holdings): boolean => {
      if (!isCorrupt || engine === undefined || pending.some((entry) => entry.address === at)) return false;
      try {
        return this.#heldOf(engine, address)?.includes(context) === true;
      } catch (error) {
        if (error instanceof LsmError) return true;
        throw error;
      }
    };
    return this.holdings.filter(shows).map(({ node }) => node);
  }

  #observe(engine: Engine, holdings: Holdings, batch: WriteBatch, order: number): void {
    const reader = this.#reader.reset(batch.payload());
    const dropped: string[][] = [];
    while (reader.next()) {
      if (reader.kind === KIND_RANGE_DELETE)
        dropped.push(
          [reader.key, reader.value].map(({ start, length }) => latin1(reader.source.subarray(start, start + length))),
        );
      const key = reader.source.subarray(reader.key.start, reader.key.start + reader.key.length);
      const value = reader.source.subarray(reader.value.start, reader.value.start + reader.value.length);
      if (reader.kind === KIND_MERGE && isHeadPatch(value))
        this.#record(engine, holdings, addressOfStorageKey(key, FAMILY.records), patched(engine, key, value), order);
      if (reader.kind !== KIND_PUT && reader.kind !== KIND_DELETE) continue;
      if (key.readUInt16BE(0) === LOCAL_SLOT) {
        if (reader.kind === KIND_PUT && HeldTable.isAt(key)) holdings.table.committing(value, order);
        if (reader.kind === KIND_PUT && key.includes('decisions/logged/')) this.#logged(holdings, value, order);
        continue;
      }
      const family = key[FAMILY_AT];
      if (reader.kind === KIND_DELETE) {
        if (family === FAMILY.hints) holdings.dropHint(latin1(parseHintKey(key).address), latin1(key));
        else if (family === FAMILY.records) this.#forget(engine, holdings, key);
        continue;
      }
      if (family === FAMILY.records)
        this.#record(engine, holdings, addressOfStorageKey(key, FAMILY.records), value, order);
      else if (family === FAMILY.hints && value.length > HINT_ID_BYTES) {
        this.#state(holdings, parseHintKey(key).address, value.subarray(HINT_ID_BYTES), { order, hint: latin1(key) });
      }
    }
    if (dropped.length > 0) holdings.dropRecords((address) => areAllRecordsIn(dropped, address));
  }

  #logged(holdings: Holdings, encoded: Buffer, order: number): void {
    const { bundle } = decisions.decodeDecision(encoded);
    for (const { address, record } of bundle.length === 0 ? [] : decodeBundle(bundle).items) {
      const context = this.#contextOf(address, record);
      holdings.pending.push({ order, address: latin1(address), context, hint: undefined, isLogged: true });
    }
  }

  /** It was over for so long, and is not in what is written now: the node has taken it for dropped. */
  #isForgotten(before: DottedRecord, after: DottedRecord): boolean {
    return !after.context.includes(before.context) && this.#history.forgotten.mayBe(before, latestMsOf(after));
  }

  /** A single record is only dropped once it is over, and nobody has to know of it. */
  #forget(engine: Engine, holdings: Holdings, key: Buffer): void {
    const held = engine.getSync(key);
    if (held === undefined) return;
    const address = latin1(addressOfStorageKey(key, FAMILY.records));
    const isOver = endOf(decodeRecord(held)) !== undefined;
    mark(this.probes, isOver ? 'record-forgotten' : 'left-over-dropped');
    if (isOver) this.#history.forgotten.drop(address, held);
    holdings.dropRecords((each) => each === address);
  }

  #record(engine: Engine, holdings: Holdings, address: Buffer, bytes: Buffer, order: number): void {
    const held = engine.getSync(storageKey(address, FAMILY.records));
    const { forgotten } = this.#history;
    const latestMs = latestMsOf(decodeRecord(bytes));
    if (latestMs - this.#nowMs() <= JUMP_MS_MAX) this.#shownMs = Math.max(this.#shownMs, latestMs);
    if (isCollection(nameOfAddress(address)) && !isElement(address)) {
      this.#removed.set(`${holdings.node} ${latin1(address)}`, removedIn(decodeRecord(bytes)));
    }
    const before = held === undefined ? undefined : forgotten.completed(latin1(address), decodeRecord(held));
    const isLeftOut = before !== undefined && this.#wasRemoved(holdings, address, before, decodeRecord(bytes));
    const isForgotten = before !== undefined && this.#isForgotten(before, decodeRecord(bytes));
    if (isForgotten) this.#history.forgotten.pass(latin1(address), before);
    const isCleaned = held !== undefined && this.#dropsDeleted(address, decodeRecord(held), decodeRecord(bytes));
    if (isLeftOut || isForgotten || isCleaned) {
      holdings.dropRecords((each) => each === latin1(address));
      this.#state(holdings, address, bytes, { order, hint: undefined });
      return;
    }
    if (before !== undefined) this.#leaveOut(latin1(address), before, decodeRecord(bytes));
    const after = this.#state(holdings, address, bytes, { order, hint: undefined });
    if (before === undefined) return;
    const key = nameOfAddress(address);
    this.#checkCondition(holdings.node, key, before, after);
    examined('I13 overwritten records');
    if (!after.context.includes(before.context)) {
      const message = `n${holdings.node} held ${before.context} and stores ${after.context} over it`;
      throw new InvariantViolation('I13 nothing goes back', message, key);
    }
    for (const lost of before.values) {
      const { dot } = lost;
      examined('I4 overwritten values');
      if (after.values.some((value) => isSame(value.dot, dot)) || this.#history.wasSuperseded(key, dot)) continue;
      if (hasLost(key, lost, after) || this.#history.forgotten.wasOver(dot)) continue;
      const message = `n${holdings.node} gives up ${formatDot(dot)} for ${after.context}, and no write has seen it`;
      throw new InvariantViolation('I4 no acknowledged write lost', message, key);
    }
  }

  /** A restored node gives up values that the others have deleted, and keeps the newer values of the record. */
  #dropsDeleted(address: Buffer, before: DottedRecord, after: DottedRecord): boolean {
    const { forgotten } = this.#history;
    const places = isElement(address) ? [address, keyAddressOf(address)] : [address];
    const dropped = before.values.filter(({ dot }) => !after.context.covers(dot));
    return dropped.length > 0 && dropped.every(({ dot }) => places.some((at) => forgotten.wasEnded(latin1(at), dot)));
  }

  /** Of a part: what it held and lacks now was deleted with its collection, as the record of the key says. */
  #wasRemoved({ node }: Holdings, address: Buffer, before: DottedRecord, after: DottedRecord): boolean {
    if (!isElement(address) || after.context.includes(before.context)) return false;
    const removed = this.#removed.get(`${node} ${latin1(keyAddressOf(address))}`) ?? VersionVector.EMPTY;
    return removed.includes(before.context.without(after.context));
  }

  /** What else is missing in the context is found below. */
  #leaveOut(address: string, before: DottedRecord, after: DottedRecord): void {
    const { forgotten } = this.#history;
    if (forgotten.completed(address, after).context.includes(before.context)) return;
    if (forgotten.leaveOut(address, before, after, Math.max(this.#nowMs(), this.#shownMs)))
      mark(this.probes, 'former-actors-left-out');
  }

  /** Of what is written with this commit, by a coordinator that has learned nothing else from others meanwhile. */
  #checkCondition(node: number, key: string, before: DottedRecord, after: DottedRecord): void {
    for (const { write, birth } of this.#born) {
      if (write.condition !== 'absent' || !before.context.with(birth.dot).equals(after.context)) continue;
      examined('I27 applied conditions');
      const present = winner(before, wallMsOf(birth.hybridTime));
      if (present === undefined) continue;
      // A decision may follow a delete that this node has not stored: an earlier one, or one in the same decision.
      const isMissedDelete = ({ type, result, context }: WriteRecord): boolean =>
        type === 'delete' && result !== 'failed' && (context === undefined || !before.context.includes(context));
      if (write.decides && this.#history.writesOf(key).some(isMissedDelete)) continue;
      const message = `n${node} has run write ${write.number}, a SET NX, though it held ${formatDot(present.dot)}`;
      throw new InvariantViolation('I27 conditions', message, key);
    }
  }

  #state(
    holdings: Holdings,
    address: Buffer,
    bytes: Buffer,
    { order, hint }: { readonly order: number; readonly hint: string | undefined },
  ): DottedRecord {
    const record = this.#history.forgotten.completed(latin1(address), decodeRecord(bytes));
    const key = nameOfAddress(address);
    const { generation } = placeOf(address);
    this.#born = [];
    if (record.values.length >= 3 && record.values.every(({ delta }) => !delta)) mark(this.probes, 'three-siblings');
    this.#history.forgotten.see(latin1(address), bytes);
    for (const value of record.values) this.#value(holdings.node, { key, generation, record }, value);
    holdings.pending.push({ order, address: latin1(address), context: record.context, hint });
    return record;
  }

  #value(node: number, { key, generation, record }: Stored, value: DottedValue): void {
    const writes = this.#history.writesIn(key, value, `n${node}`);
    const dot = formatDot(value.dot);
    const what = value.tombstone ? 'tombstone' : `${value.delta ? 'delta ' : ''}${value.checksum}/${value.lengthBytes}`;
    const meaning = `${key} ${value.hybridTime} ${what}`;
    this.#deadlines(node, { key, generation, record }, value);
    const before = this.#generations.get(dot);
    if (before === undefined || before < generation) this.#generations.set(dot, generation);
    if (before !== undefined && before < generation) this.#history.noteCopied(key, generation);
    const known = this.#dots.get(dot);
    if (known !== undefined) examined('I2 dots of values');
    if (known === undefined) {
      this.#dots.set(dot, meaning);
      const { hybridTime } = value;
      const { begun } = this.#history;
      const birth: ValueBirth = { dot: value.dot, context: record.context, hybridTime, generation, begun };
      this.#bornTogether.set(key, (this.#bornTogether.get(key) ?? new Set()).add(birth));
      if (value.tombstone) this.#history.noteTombstone(key, birth);
      else if (value.delta) this.#history.noteDelta(key, birth, runOf(value));
      else this.#history.noteValue(writes, birth);
      const [write] = writes;
      if (write !== undefined) this.#born.push({ write, birth });
    } else if (known !== meaning) {
      throw new InvariantViolation('I2 dot uniqueness', `${dot} is "${known}" and, at n${node}, "${meaning}"`, key);
    }
  }

  /** Deadlines have dots of their own; one may be of several values, and an addition takes over that of what it adds to. */
  #deadlines(node: number, { key, generation, record }: Stored, value: DottedValue): void {
    for (const { dot, atMs } of value.deadlines) {
      const name = `${key} ${formatDot(dot)}`;
      const known = this.#deadlineDots.get(name);
      if (known !== undefined) examined('I2 dots of deadlines');
      if (known === undefined) this.#deadlineDots.set(name, atMs);
      else if (known !== atMs) {
        const message = `${formatDot(dot)} is a deadline at ${known} and, at n${node}, at ${atMs}`;
        throw new InvariantViolation('I2 dot uniqueness', message, key);
      }
      if (!isSame(dot, value.dot)) {
        this.#history.noteDeadline(key, { dot, atMs, context: record.context, generation }, formatDot(value.dot));
      }
    }
  }

  #checkRecovered(engine: Engine, { node, durableRecords, table }: Holdings): void {
    for (const [address, context] of durableRecords) {
      const bytes = Buffer.from(address, 'latin1');
      const { database, generation } = placeOf(bytes);
      if (generation < table.durable.generationOf(database)) continue;
      const held = this.#heldOf(engine, bytes) ?? VersionVector.EMPTY;
      examined('P records after a restart');
      if (held.includes(context)) continue;
      const message = `n${node} had ${context} on its disk, and has ${held} after its restart`;
      throw new InvariantViolation('P durable prefix', message, nameOfAddress(bytes));
    }
  }

  #heldOf(engine: Engine, address: Uint8Array): VersionVector | undefined {
    const bytes = engine.getSync(storageKey(address, FAMILY.records));
    return bytes === undefined ? undefined : this.#contextOf(address, bytes);
  }

  #contextOf(address: Uint8Array, bytes: Uint8Array): VersionVector {
    return this.#history.forgotten.complete(latin1(address), decodeRecordContext(bytes));
  }

  #guard(check: () => void): void {
    try {
      check();
    } catch (error) {
      if (error instanceof InvariantViolation) this.violation ??= error;
      throw error;
    }
  }
}

const engines = new WeakMap<Engine, { readonly tap: StoreTap; readonly holdings: Holdings }>();
let current: StoreTap | undefined;

/** Puts the tap between all nodes and engines of this process; returns what takes it away. */
export function installTap(tap: StoreTap): () => void {
  current = tap;
  return () => {
    current = undefined;
  };
}

const realOpen = Engine.open;
const realCommit = Engine.prototype.commit;

Engine.open = async function open(path, options, dependencies) {
  const engine = await realOpen.call(Engine, path, options, dependencies);
  if (!path.includes('/consistent/')) current?.opened(dependencies?.fileSystem, engine);
  return engine;
};

Engine.prototype.commit = function commit(this: Engine, batch, durability, done) {
  const known = engines.get(this);
  // A node that begins again has another engine: the one before refuses everything.
  const isNow = known !== undefined && known.tap === current && known.holdings.engine === this;
  if (!isNow) return realCommit.call(this, batch, durability, done);
  const { tap, holdings } = known;
  const order = tap.committing(this, holdings, batch);
  let isWithin = true;
  realCommit.call(this, batch, durability, (error) => {
    if (isWithin && isRefusal(error)) tap.refused();
    if (error) holdings.refuse(order);
    else if (durability === 'sync') holdings.settle(order);
    done(error);
  });
  isWithin = false;
};

/** What is refused is refused at once; later errors leave open what has happened. */
function isRefusal(error: Error | undefined): boolean {
  return ['LSM_BUSY', 'LSM_NO_SPACE', 'LSM_CLOSED'].includes((error as { code?: string } | undefined)?.code ?? '');
}

/** All records of an engine, in key order. */
export function records(engine: Engine): FoundRecord[] {
  return found(engine, FAMILY.records, (key, value) => {
    const address = addressOfStorageKey(key, FAMILY.records);
    return { address, key: nameOfAddress(address), bytes: Buffer.from(value), storageKey: Buffer.from(key) };
  });
}

/** All hints of an engine; `bytes` is empty for one by reference. */
export function hints(engine: Engine): FoundRecord[] {
  return found(engine, FAMILY.hints, (key, value) => {
    const { address } = parseHintKey(key);
    const bytes = Buffer.from(value.subarray(HINT_ID_BYTES));
    return { address, key: nameOfAddress(address), bytes, storageKey: Buffer.from(key) };
  });
}

function found(engine: Engine, family: number, make: (key: Buffer, value: Buffer) => FoundRecord): FoundRecord[] {
  const all: FoundRecord[] = [];
  const cursor = engine.cursor({});
  try {
    while (cursor.next()) {
      if (cursor.key.readUInt16BE(0) !== LOCAL_SLOT && cursor.key[FAMILY_AT] === family)
        all.push(make(cursor.key, cursor.value));
    }
  } finally {
    cursor.close();
  }
  return all;
}

/** Whether one of the ranges covers all records of the address's slot and database. */
function areAllRecordsIn(ranges: readonly string[][], address: string): boolean {
  const prefix = latin1(storageKey(Buffer.from(address, 'latin1'), FAMILY.records).subarray(0, FAMILY_AT + 1));
  return ranges.some(([gte = '', lt = '']) => gte <= prefix && prefix < lt);
}

function latin1(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('latin1');
}

/** The record after a head patch. Its checksum shows whether the patch has met the right value. */
function patched(engine: Engine, key: Buffer, patch: Buffer): Buffer {
  const { values } = decodeRecord(engine.getSync(key) as Buffer);
  return Buffer.concat([headIn(patch), values[0]?.bytes as Uint8Array]);
}
