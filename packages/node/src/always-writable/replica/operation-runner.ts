/**
 * Runs an operation on one record of the local replica: reads it, issues a dot, and puts the result into an engine batch.
 * It commits nothing. The caller must commit the batch before another write of the same slot runs.
 */
import { addsData } from '../requests/command-classes.ts';
import { Buffer } from 'node:buffer';
import type { WriteBatch } from '@kvd/lsm';
import { DiskWait, NO_WAIT, type ReadMode, retained, TRANSIENT } from '@kvd/lsm/internal';
import {
  type Applied,
  applyOperation,
  type DottedRecord,
  databaseOfAddress,
  decodeAddress,
  decodeRecord,
  encodeBundle,
  encodeRecord,
  encodeSeen,
  FOREVER_MS,
  generationOfAddress,
  isLive,
  itemsOf,
  type Joint,
  type OperationResult,
  type PutOperation,
  seenByClient,
  seenByWriter,
  VersionVector,
  type WriteOperation,
} from '@kvd/replication';
import { hasOmitted, MADE, needsNoValue, PlainRecord, timeOfWrite, WHY_NO_COPY } from '@kvd/replication/internal';
import { blindPut } from '../../database/executor/key-operations.ts';
import { REQUEST_KEPT_MS } from '../../key-formats/request-keys.ts';
import { encodeMarker, markerAddressOf, markerIn } from '../requests/request-markers.ts';
import { type Effect, hintTargets, isStrict, mayLackElements, type Planned, requestIdOf } from '../requests/stages.ts';
import { hasHeader } from './collections/visibility.ts';
import { declined, type CommandRunner, isPlainSet, LATE, type Ran, UNCOMPARED } from './commands/command-runner.ts';
import type { ReplicaDependencies } from './dependencies.ts';
import { timeOfValues } from './joint-writes.ts';
import type { KnownRecords } from './records/record-keeper.ts';
import type { RecordStore } from './records/record-store.ts';
import { DELETE_HELD } from './transactions/touched-record.ts';
import { STILL_COMPARING, StillCounting } from './transactions/transaction-limits.ts';

type PlainSet = PutOperation & { readonly deadline?: number };

const REPLACED: OperationResult = { applied: true, value: Buffer.alloc(0) };
const NO_KEY: OperationResult = { applied: false, value: undefined };

/**
 * Declines an EXPIRE at a fallback that has no copy of the key. There is no value to attach the deadline to, and a
 * reply of 0 would claim that the key does not exist.
 */
const NO_COPY: Ran = declined('unreachable', WHY_NO_COPY, 'no-copy');

/** A clock for reading a record that was just created. The record's deadline may have passed since it was checked. */
const BEFORE_ALL_DEADLINES = { wallMs: () => 0 };

export class OperationRunner {
  readonly #commands: CommandRunner;
  readonly #deps: ReplicaDependencies;
  readonly #store: RecordStore;
  readonly #old: PlainRecord;
  readonly #new = new PlainRecord(BEFORE_ALL_DEADLINES);

  constructor(dependencies: ReplicaDependencies, store: RecordStore, commands: CommandRunner) {
    this.#deps = dependencies;
    this.#store = store;
    this.#old = new PlainRecord(dependencies.clock);
    this.#commands = commands;
  }

  /**
   * Runs the request's operation and puts its changes into `batch`, unless the request is declined. Throws LeaseUsedUp,
   * and any error of the engine or the operation. If `mode` does not wait, it may throw ColdRead before it changes anything.
   */
  run(request: Planned, batch: WriteBatch, mode: ReadMode): Ran {
    const { operation } = request;
    const refusal = this.#commands.refusalOf(request);
    if (refusal !== undefined) return refusal;
    const cache = this.#deps.caches[databaseOfAddress(request.address)];
    const full = cache?.refusal();
    // A database at its size limit refuses writes that add data. A repeated write is exempt, because its first run may
    // have taken effect already.
    if (full !== undefined && addsData(this.#deps.commandTable, operation) && !request.sending?.repeated)
      return declined('rejected', full);
    if (cache !== undefined && !isDel(operation) && operation.type !== 'merge')
      cache.noteUse(decodeAddress(request.address).key);
    try {
      const marker = markerAddressOf(request);
      return marker !== undefined && this.#deps.hasRequestKeys()
        ? this.#runMarked(request, marker, batch, mode)
        : this.#runOperation(request, batch, mode);
    } catch (error) {
      if (error === STILL_COMPARING) return UNCOMPARED;
      if (error instanceof StillCounting) return { isToRunAgain: true, diskWait: new DiskWait(this.#deps.engine) };
      throw error;
    }
  }

  /** Runs an operation with a client's id, and writes its marker, unless it has run before a flush. */
  #runMarked(request: Planned, address: Buffer, batch: WriteBatch, mode: ReadMode): Ran {
    const { placement, clock } = this.#deps;
    const seen = request.seen.flatMap((record) => itemsOf({ address: request.address, record }));
    const seenAt = (wanted: Uint8Array): readonly Uint8Array[] =>
      seen.filter((item) => Buffer.compare(item.address, wanted) === 0).map(({ record }) => record);
    const ofMarker = { ...request, address, seen: seenAt(address), sending: undefined };
    const held = this.#store.held(address, placement.holds(request.slot), mode, 'whole');
    const earlier = markerIn(this.#baseOf(ofMarker, held && this.#store.decode(address, retained(held)), batch));
    const generation = generationOfAddress(request.address);
    if (earlier !== undefined && earlier.generation !== generation)
      return { state: undefined, context: VersionVector.EMPTY.encode(), result: earlier };
    const ran = this.#runOperation({ ...request, seen: seenAt(request.address) }, batch, mode);
    if (!('result' in ran)) return ran;
    const put = blindPut(encodeMarker(earlier ?? { ...ran.result, generation: ran.state && generation }));
    const operation = { ...put, deadline: clock.wallMs() + REQUEST_KEPT_MS };
    const { state: record } = this.#runOperation({ ...ofMarker, operation }, batch, TRANSIENT) as Effect;
    const items = ran.state === undefined ? [] : itemsOf({ address: request.address, record: ran.state });
    return record === undefined ? ran : { ...ran, state: encodeBundle([...items, { address, record }]) };
  }

  #runOperation(request: Planned, batch: WriteBatch, mode: ReadMode): Ran {
    const isHolder = this.#deps.placement.holds(request.slot);
    const extent = needsNoValue(request.operation) ? 'outline' : 'whole';
    if (!mode.mayWait) this.#deps.dots.load(request.slot, NO_WAIT);
    const stored = this.#store.held(request.address, isHolder, mode, extent);
    if (isHolder && this.#mayOverwrite(request, stored)) return this.#overwrite(request, stored, batch);
    const held = stored && retained(stored);
    const mine = held === undefined ? undefined : this.#store.decode(request.address, held);
    const found = this.#baseOf(request, mine, batch);
    if (!isHolder && found === undefined && beginsWithExpire(request.operation)) return NO_COPY;
    const base = this.#withoutEmptied(request, found, batch);
    if (this.#store.isLate(request)) return LATE;
    const ranAtMs = this.#deps.clock.wallMs();
    const joint = request.operation.type === 'put' ? request.operation.joint : undefined;
    const applied = joint ? this.#applyJoint(request, joint, base, batch) : this.#apply(request, base, batch, ranAtMs);
    if ('rejected' in applied) return declined(applied.unclear ? 'unclear' : 'rejected', applied.rejected);
    const result = this.#findsNoKey(request, found, batch) ? NO_KEY : applied.result;
    if (base !== undefined && applied.record === base && !joint) this.#deps.probe('request-found-by-id');
    const record = applied.record && this.#deps.rules.reduce(request.address, applied.record);
    const now = record ?? found;
    const context =
      now === undefined ? VersionVector.EMPTY.encode() : encodeSeen(seenByWriter(request.operation, base, now));
    const keyExisted = base !== undefined && isLive(base, ranAtMs);
    if (isHolder && base !== undefined && record !== undefined && this.#endsCounters(request.address, base, record)) {
      // `sending` is cleared, because the check whether the write may run again has already been made.
      const { records } = this.#commands.transactionOf({ ...request, sending: undefined }, batch);
      records.replace(records.key(request.address), record);
      return {
        state: this.#commands.putChanges(batch, request, records.changes()),
        context,
        result,
        keyExisted,
        ranAtMs,
      };
    }
    const changed = record ?? newlySeen(request, held, found);
    const sent = changed && this.#toSend(request, changed);
    const state = sent && encodeRecord(sent);
    if (state !== undefined && isHolder) this.#storeAsOwner(batch, request, held, state, { before: mine, state: sent });
    else if (state !== undefined) this.#store.putAsFallback(batch, hintTargets(request), request.address, state);
    return { state, context, result, keyExisted, ranAtMs };
  }

  /**
   * Applies a joint write to one of its keys. A joint write replaces keys of several slots under one timestamp. If the
   * key's existing record wins, that record is replicated unchanged, so that it is as safe as the joint write would be.
   */
  #applyJoint(request: Planned, joint: Joint, base: DottedRecord | undefined, batch: WriteBatch): Applied {
    const { jointWrites } = this.#store;
    const { isKept, rival } = jointWrites.judge(joint, request.address, base);
    const applied = isKept ? { record: base } : this.#apply(request, base, batch);
    if ('rejected' in applied) return applied;
    if (!isKept) jointWrites.note(request.address, joint);
    return { record: applied.record, result: { applied: true, value: rival } };
  }

  /**
   * Returns the record to store and replicate. If the record was read without its large value, and cannot be sent that
   * way, the value is restored.
   */
  #toSend(request: Planned, record: DottedRecord): DottedRecord {
    if (!hasOmitted(record)) return record;
    const mayStay = record.values.length === 1 && this.#commands.sendsOutline(request);
    return mayStay ? record : this.#store.withValue(request.address, record);
  }

  /**
   * Whether the write replaces a plain string with another plain string, and a pre-read has found no other
   * record, so that nothing has to be merged. As a side effect, decodes the stored record `held` into `#old`.
   */
  #mayOverwrite(request: Planned, held: Buffer | undefined): boolean {
    const { operation, seen, sending } = request;
    if (!isPlainSet(operation) || sending?.repeated) return false;
    for (const record of seen) if (!held?.equals(record)) return false;
    const { deadline, joint } = operation as PlainSet;
    if (deadline !== undefined && (deadline >= FOREVER_MS || deadline <= this.#deps.clock.wallMs())) return false;
    if (held === undefined) this.#old.readAbsent();
    else if (!this.#old.read(held, true) || !this.#old.mayOverwrite(this.#deps.stable())) return false;
    return joint === undefined || (this.#old.hybridTime < joint.firstTime && timeOfValues(joint, request).isRecent);
  }

  #overwrite(request: Planned, held: Buffer | undefined, batch: WriteBatch): Ran {
    if (this.#store.isLate(request)) return LATE;
    const { dots, rules, keeper } = this.#deps;
    const { slot, address, operation, sending } = request;
    const old = this.#old;
    const stamp = dots.issue(slot, batch, rules.isLww(address) ? old.hybridTime : 0);
    const { value, deadline, joint } = operation as PlainSet;
    const time = timeOfWrite(stamp, joint?.time ?? sending?.since ?? 0, old.hybridTime);
    const state = old.overwritten(stamp.dot, time, value, deadline);
    this.#new.read(state);
    for (const target of hintTargets(request)) this.#store.putHint(batch, target, address, state);
    keeper.putPlain(batch, address, held && old, this.#new);
    if (joint !== undefined) this.#store.jointWrites.note(address, joint);
    return { state, context: this.#new.context(), result: held ? REPLACED : MADE, keyExisted: held !== undefined };
  }

  /** A collection whose last element has expired no longer exists: string operations find no key there. */
  #withoutEmptied(request: Planned, base: DottedRecord | undefined, batch: WriteBatch): DottedRecord | undefined {
    const { address, operation } = request;
    if (!hasHeader(base) || isDel(operation) || operation.type === 'merge') return base;
    // Skip the check for an emptied collection if other owners may have elements that this replica lacks. A plain SET
    // replaces the key whether or not it is empty, so it need not wait for a comparison with those owners.
    if (mayLackElements(request) && isPlainSet(operation)) return base;
    const transaction = this.#commands.transactionOf(request, batch);
    if (!transaction.hasNoElements(Buffer.from(address))) return base;
    // If this replica may lack some of the collection's writes, do not delete the collection. Treat the key as absent,
    // so that EXPIRE writes nothing.
    if (onlyExpires(operation) && !transaction.records.hasWritesOfAll(transaction.records.key(address)))
      return undefined;
    const emptied = this.#apply({ ...request, operation: DELETE_HELD }, base, batch);
    return 'record' in emptied ? (emptied.record ?? base) : base;
  }

  /**
   * Whether the request is a DEL of a collection that has no elements left. Such a DEL removes the key's record, and
   * replies that the key did not exist.
   */
  #findsNoKey(request: Planned, found: DottedRecord | undefined, batch: WriteBatch): boolean {
    const { address, operation, sending } = request;
    if (!isDel(operation) || !hasHeader(found) || sending?.repeated === true) return false;
    const { mayExpire } = this.#deps.summaries.of(address);
    if (!mayExpire && !mayLackElements(request)) return false;
    const transaction = this.#commands.transactionOf(request, batch);
    // Check a hash even if none of its fields is known to expire, because a node that has been away may have missed the
    // fields' deadlines.
    return (mayExpire || transaction.records.key(address).type === 'hash') && transaction.hasNoElements(address);
  }

  /** Whether the change deletes a collection that may contain counters. */
  #endsCounters(address: Uint8Array, before: DottedRecord, after: DottedRecord): boolean {
    return hasHeader(before) && !hasHeader(after) && this.#deps.summaries.of(address).mayCount;
  }

  /** Merges the local record with the records that were seen on other nodes. */
  #baseOf(
    { slot, address, operation, seen }: Planned,
    mine: DottedRecord | undefined,
    batch: WriteBatch,
  ): DottedRecord | undefined {
    const { rules } = this.#deps;
    let base = mine === undefined ? undefined : this.#store.present(rules.reduce(address, mine));
    if (base !== undefined && this.#store.mayForget(address, base)) base = undefined;
    for (const bytes of operation.type === 'merge' ? [...seen, operation.record] : seen) {
      const record = this.#store.notRemoved(address, this.#store.present(decodeRecord(bytes)));
      if (record === undefined || this.#store.isForgotten(record)) continue;
      this.#store.noteOthers(slot, record);
      this.#store.checkTenure(batch, slot, base, record);
      base = rules.merge(address, base, record);
    }
    return base;
  }

  #apply(
    request: Planned,
    base: DottedRecord | undefined,
    batch: WriteBatch,
    nowMs: number = this.#deps.clock.wallMs(),
  ): Applied {
    const { slot, address, operation, sending, freshness, received, batch: running } = request;
    const { dots, rules, maxValueBytes } = this.#deps;
    const seen = seenByClient(operation);
    if (seen !== undefined) dots.observeClient(slot, seen.vector, base?.context, batch);
    return applyOperation(base, rules.fitted(address, operation, base), {
      stamp: () => dots.issue(slot, batch, rules.timeBefore(address, base)),
      nowMs,
      requestId: requestIdOf(received),
      sending,
      joint: operation.type === 'put' ? operation.joint && timeOfValues(operation.joint, request) : undefined,
      isApart: freshness !== 'current',
      unanswered: running?.idsToRemember(received),
      stable: this.#deps.stable(),
      valueBytesMax: maxValueBytes,
      hasDeadlineOrigins:
        (operation.type !== 'put' || operation.deadline === 'keep') && this.#deps.hasDeadlineOrigins(),
    });
  }

  #storeAsOwner(
    batch: WriteBatch,
    request: Planned,
    held: Buffer | undefined,
    state: Buffer,
    known: KnownRecords,
  ): void {
    for (const target of hintTargets(request)) this.#store.putHint(batch, target, request.address, state);
    if (!held?.equals(state)) this.#deps.keeper.put(batch, request.address, held, state, known);
  }
}

/**
 * Returns the record to store and replicate for an operation that changed nothing; undefined if none is needed.
 *
 * Such an operation still gives its client information about the key: SET NX says that a value exists, for example. If
 * only other nodes hold that value (usually a fallback's hint), a read of the owners could say the opposite until the
 * hint is delivered. So the state that was seen is stored here and replicated like a write, under its existing dots,
 * before the client is answered. Strict mode does this for everything that an answer relies on, because a value held by
 * only one owner may still be lost.
 */
function newlySeen(
  request: Planned,
  held: Uint8Array | undefined,
  base: DottedRecord | undefined,
): DottedRecord | undefined {
  if (base === undefined || (request.seen.length === 0 && !isStrict(request))) return undefined;
  const isHeld = !isStrict(request) && held !== undefined && encodeRecord(base).equals(held);
  return isHeld ? undefined : base;
}

function beginsWithExpire(operation: WriteOperation): boolean {
  return (operation.type === 'sequence' ? operation.operations[0] : operation)?.type === 'expire';
}

function onlyExpires(operation: WriteOperation): boolean {
  return operation.type === 'sequence' ? operation.operations.every(onlyExpires) : operation.type === 'expire';
}

/** Whether the operation deletes a key of any type. */
function isDel(operation: WriteOperation): boolean {
  return operation.type === 'delete' && operation.answer === 'presence';
}
