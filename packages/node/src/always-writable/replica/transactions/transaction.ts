/**
 * What the commands of one request see and may do: keys of one slot and their types. Each
 * command sees the changes of the commands before it (working-set.ts). All changes are written atomically. A collection
 * without elements does not exist.
 */
import type { SequenceOperation } from '@kvd/replication';
import { isCollectionType, Refused, WRONG_TYPE } from '@kvd/redis';
import {
  type DottedRecord,
  databaseOfAddress,
  deadlineMsOf,
  decodeSeen,
  encodeRecord,
  generationOfAddress,
  type Joint,
  type KeyType,
  type LiveValue,
  type OperationResult,
  type SeenKey,
  type SingleOperation,
  VersionVector,
  wallMsOf,
} from '@kvd/replication';
import { hasShortKey, WHY_NO_COPY } from '@kvd/replication/internal';
import { slotOf } from '@kvd/ring';
import { onlySlotOf } from '../../../cluster/databases/database-layout.ts';
import { addressOfAnyKey } from '../../../key-formats/request-keys.ts';
import { isReadOnly, isStrict, mayLackElements } from '../../requests/stages.ts';
import { hasHeader } from '../collections/visibility.ts';
import type { Extent } from '../records/record-store.ts';
import { StoredCollection } from './collection.ts';
import { DELETE_HELD, type TouchedKey } from './touched-record.ts';
import { CROSS_SLOT, LARGE, UNSURE_OF_TYPE } from './transaction-limits.ts';
import { TransactionScope } from './transaction-scope.ts';

const NO_KEY: OperationResult = { applied: false, value: undefined };

type CollectionClass<Opened> = new (
  transaction: Transaction,
  key: TouchedKey,
  type: KeyType,
  exists: boolean,
) => Opened;

export class Transaction extends TransactionScope {
  /** A command names its key several times in a row. */
  #lastKey: TouchedKey | undefined;

  /** Whether these keys have neither been written to since they were seen, nor expired while the request waited. */
  areUnchanged(keys: readonly SeenKey[]): boolean {
    return keys.every(({ address, context }) => {
      const { own, value } = this.records.key(address);
      const { record } = own;
      if (record === undefined) return true;
      if (value === undefined && this.#wasLiveWhenSent(record)) return false;
      return context !== undefined && VersionVector.decode(context).includes(record.context);
    });
  }

  /** The entry node has checked earlier deadlines. A repeated write may have run in time at another coordinator. */
  #wasLiveWhenSent({ values }: DottedRecord): boolean {
    const { sending } = this.request;
    if (sending?.repeated !== false) return false;
    return values.map(deadlineMsOf).some((atMs = 0) => atMs > wallMsOf(sending.since) && atMs <= this.nowMs);
  }

  /** The key's value, or the header of its collection. */
  winnerOf(key: Uint8Array): LiveValue | undefined {
    return this.#whole(key).value;
  }

  /** The bytes of a string that is being changed in place. The next change overwrites them. */
  draftOf(key: Uint8Array): Uint8Array | undefined {
    return this.#touch(key).draft?.bytes;
  }

  /** Like `winnerOf`, but a collection without elements does not exist, and a large string may lack its bytes. */
  liveValueOf(key: Uint8Array): LiveValue | undefined {
    const type = this.typeOf(key);
    // Elements may be missing here, unless the collection was just compared with the other owners.
    const isPartial = this.request.scope.collections === 'partial';
    const isEmpty = isCollectionType(type) && isPartial && this.open(key, type, StoredCollection).size === 0;
    return type === undefined || isEmpty ? undefined : this.records.withoutDraft(this.#touch(key)).value;
  }

  /** All that is held of the key. */
  recordOf(key: Uint8Array): DottedRecord | undefined {
    return this.#whole(key).own.record;
  }

  /** False under the rule `lww`. */
  keepsSiblings(key: Uint8Array): boolean {
    return this.records.keepsSiblings(this.#touch(key));
  }

  /** The key's encoded record, for the entry node. A strict request also replicates it, so that later reads see it. */
  exportRecord(key: Uint8Array, extent: Extent): Buffer | undefined {
    const touched = extent === 'whole' ? this.#whole(key) : this.records.withoutDraft(this.#touch(key));
    const { record, decoded, held } = touched.own;
    touched.mustReplicate = isStrict(this.request) && !hasHeader(record);
    const bytes = record && (record === decoded ? held : encodeRecord(record));
    this.budget.borrow(bytes?.length ?? 0);
    return bytes;
  }

  /** Sends a string or a tombstone to the other owners even if it stays unchanged. Elements reach them as hints. */
  replicateAgain(key: Uint8Array): void {
    const touched = this.#touch(key);
    touched.mustReplicate ||= touched.own.record !== undefined && !hasHeader(touched.own.record);
  }

  /** Notes that a read of R replicas has found a live value with this encoded context. */
  noteSeenLive(key: Uint8Array, context: Uint8Array): void {
    this.#touch(key).seenLive = context;
  }

  join(key: Uint8Array, joint: Joint): Buffer {
    return this.records.join(this.#touch(key), joint);
  }

  /** A collection without elements has no type. Its record may still exist after its last element has expired. */
  typeOf(key: Uint8Array): KeyType | undefined {
    const touched = this.#touch(key);
    return this.#isKnownEmpty(touched) ? undefined : touched.type;
  }

  /** Cheaper than `typeOf`, which counts the elements. A collection whose elements have all expired is still held. */
  holds(key: Uint8Array): boolean {
    return this.#touch(key).type !== undefined;
  }

  /** The key under the address is a collection, and nothing is in it. Throws STILL_COMPARING. */
  hasNoElements(address: Uint8Array): boolean {
    return this.#isKnownEmpty(this.records.key(address));
  }

  /**
   * A node that has been away may have the header of a collection, and none of its elements. It may also have missed
   * the deadlines of a hash's last fields. Throws STILL_COMPARING.
   */
  #isKnownEmpty(key: TouchedKey): boolean {
    if (key.type === 'hash' && this.records.mayHaveMissed(key) && this.summaries.of(key.address).stored <= LARGE)
      return this.records.hasAllElements(key) && this.#isEmpty(key);
    return this.#isEmpty(key) && this.records.hasAllElements(key);
  }

  #isEmpty(key: TouchedKey): boolean {
    const { type } = key;
    return isCollectionType(type) && new StoredCollection(this, key, type, true).size === 0;
  }

  /** Runs the operation on the key's own record. Throws Refused. */
  change(key: Uint8Array, operation: SingleOperation): OperationResult {
    const touched = this.#withoutEmptied(key, operation.type !== 'expire');
    if (this.isAtFallback && operation.type === 'expire' && touched.own.record === undefined)
      throw new Refused(`CLUSTERDOWN kvd: ${WHY_NO_COPY}`);
    return touched.isFoundEmpty && this.#isKnownEmpty(touched) ? NO_KEY : this.records.applyToKey(touched, operation);
  }

  /** Runs a request that consists of this operation alone. Throws Refused. */
  operate(
    name: Uint8Array,
    operation: SingleOperation | SequenceOperation,
  ): { readonly result: OperationResult; readonly keyExisted: boolean } {
    const key = this.#withoutEmptied(name, operation.type !== 'expire');
    if (key.isFoundEmpty && this.#isKnownEmpty(key)) return { result: NO_KEY, keyExisted: false };
    const keyExisted = key.value !== undefined;
    key.mustReplicate ||= isStrict(this.request) && !hasHeader(key.own.record);
    return { result: this.records.operate(key, operation), keyExisted };
  }

  /** False: there was no such key. */
  delete(key: Uint8Array): boolean {
    if (this.change(key, DELETE_HELD).applied) return true;
    const { own, seenLive } = this.#touch(key);
    if (seenLive === undefined || own.record?.context.includes(decodeSeen(seenLive).vector)) return false;
    return this.change(key, { ...DELETE_HELD, supersedes: seenLive }).applied;
  }

  /** The collection under the key, whether it exists or not. Throws Refused if the key has another type. */
  open<Opened>(name: Uint8Array, type: KeyType, Class: CollectionClass<Opened>): Opened {
    const key = this.#touch(name);
    if (key.type !== type || !mayLackElements(this.request)) this.#withoutEmptied(name);
    // Here only the deadline depends on whether the collection is empty. A large one is not counted just for that.
    else if (!this.isAtFallback && this.#hasDeadline(key) && this.summaries.of(key.address).stored <= LARGE)
      key.isFoundEmpty = this.#isEmpty(this.#withoutEmptied(name));
    const found = key.type;
    if (found === undefined || found === type) return new Class(this, key, type, found === type);
    if (this.isAtFallback || !this.#isEmpty(key)) throw new Refused(WRONG_TYPE);
    if (!this.records.hasAllElements(key)) throw new Refused(UNSURE_OF_TYPE);
    return new Class(this, key, type, false);
  }

  #hasDeadline({ value }: TouchedKey): boolean {
    return value !== undefined && deadlineMsOf(value) !== undefined;
  }

  /**
   * Deletes the key if its last element has expired, or was removed by a node that could not know that it was the last.
   * While another node may hold more, the header stays, unless the command replaces the key anyway.
   */
  #withoutEmptied(name: Uint8Array, isReplaced = false): TouchedKey {
    const key = this.#touch(name);
    if (isReadOnly(this.request.operation) || !this.#isKnownEmpty(key)) return key;
    key.isFoundEmpty = !isReplaced && !this.records.hasWritesOfAll(key);
    if (!key.isFoundEmpty) this.records.applyToKey(key, DELETE_HELD);
    return key;
  }

  #whole(key: Uint8Array): TouchedKey {
    return this.records.withValue(this.records.withoutDraft(this.#touch(key)));
  }

  #touch(key: Uint8Array): TouchedKey {
    if (this.#lastKey !== undefined && hasShortKey(this.#lastKey.address, key)) return this.#lastKey;
    const { slot, address } = this.request;
    const [keyspace, generation] = [databaseOfAddress(address), generationOfAddress(address)];
    if ((onlySlotOf(keyspace, generation) ?? slotOf(key)) !== slot) throw new Refused(CROSS_SLOT);
    return (this.#lastKey = this.records.key(addressOfAnyKey(slot, keyspace, generation, key)));
  }
}
