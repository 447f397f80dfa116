/** The `Store` of @kvd/redis on replicated records: a transaction, as the commands of the data types see it. */
import { type Collections, type KeyWriter, type RedisValue, Refused, type Store, WRONG_TYPE } from '@kvd/redis';
import { deadlineMsOf, type DottedRecord, siblings, typeOfValue } from '@kvd/replication';
import type { Cache } from '../../../database/eviction/cache.ts';
import { contentOf, deadlineOfKey, writeContent } from './contents.ts';
import { restoreContent, storedElements } from './restored-values.ts';
import { checkHasOneType, checkKeepsSiblings, siblingsOf, writeSiblings } from './sibling-values.ts';
import { StoredStream } from './streams/consumer-group.ts';
import type { StoredCollection } from '../transactions/collection.ts';
import { Transaction } from '../transactions/transaction.ts';
import { keyWriter, putDocument } from '../../../database/executor/key-operations.ts';
import { StoredList } from './list.ts';
import { StoredHash, StoredSortedSet } from './members.ts';
import { asBuffer, isString, isOmitted, lengthOfValue } from '@kvd/replication/internal';

const CLASSES = { hash: StoredHash, set: StoredHash, zset: StoredSortedSet, list: StoredList, stream: StoredStream };

export class ReplicatedStore extends Transaction implements Store {
  /** Set if the database has a size limit. */
  cache: Cache | undefined = undefined;
  #write: KeyWriter | undefined;

  get write(): KeyWriter {
    return (this.#write ??= keyWriter((key, operation) => this.change(key, operation)));
  }

  collection<Type extends keyof Collections>(key: Buffer, type: Type): Collections[Type] & StoredCollection {
    return this.open<StoredCollection>(key, type, CLASSES[type]) as Collections[Type] & StoredCollection;
  }

  find(key: Buffer): ReturnType<Store['find']> {
    const value = this.liveValueOf(key);
    return value && { type: typeOfValue(value), deadlineMs: deadlineMsOf(value) };
  }

  lengthOf(key: Buffer): number {
    const value = this.liveValueOf(key);
    if (value !== undefined && !isString(value)) throw new Refused(WRONG_TYPE);
    return lengthOfValue(value);
  }

  stringOf(key: Uint8Array): Uint8Array | undefined {
    const value = this.liveValueOf(key);
    if (value !== undefined && !isString(value)) throw new Refused(WRONG_TYPE);
    this.budget.borrow(lengthOfValue(value));
    return (value && isOmitted(value) ? this.winnerOf(key) : value)?.bytes;
  }

  peek(key: Buffer): Uint8Array | null | undefined {
    const value = this.winnerOf(key);
    return value !== undefined && !isString(value) ? null : value?.bytes;
  }

  documentOf(key: Buffer): Buffer | undefined {
    const value = this.liveValueOf(key);
    if (value === undefined) return undefined;
    if (!value.isDocument) throw new Refused(WRONG_TYPE);
    return asBuffer((isOmitted(value) ? (this.winnerOf(key) ?? value) : value).bytes);
  }

  setDocument(key: Buffer, text: Buffer): void {
    // The key may be an empty collection, whose deadline must go with it. If there is no value at all, another node
    // may hold a document with a deadline.
    const keepsDeadline = this.typeOf(key) === 'json' || this.winnerOf(key) === undefined;
    this.change(key, putDocument(text, keepsDeadline ? 'keep' : undefined));
  }

  /** The values of all concurrent writes. */
  *stringsToMerge(key: Buffer): Generator<Uint8Array> {
    for (const value of siblings(this.recordOf(key) as DottedRecord, this.nowMs)) {
      if (!isString(value)) throw new Refused(WRONG_TYPE);
      yield value.bytes;
    }
  }

  whole(key: Buffer): ReturnType<Store['whole']> {
    const copyTo = this.#copierOf(key);
    if (copyTo === undefined) return undefined;
    checkHasOneType(this, key);
    const moveTo = (target: Buffer): void => {
      this.delete(key);
      copyTo(target);
    };
    return { copyTo, moveTo };
  }

  /** Reads the key, and returns the function that writes it elsewhere. Undefined if the key does not exist. */
  #copierOf(key: Buffer): ((target: Buffer) => void) | undefined {
    const values = this.typeOf(key) === 'string' ? siblingsOf(this, key) : undefined;
    if (values !== undefined)
      return (target) => {
        checkKeepsSiblings(this, target);
        writeSiblings(this, target, values);
      };
    const content = contentOf(this, key);
    if (content === undefined) return undefined;
    const deadlineMs = deadlineOfKey(this, key);
    return (target) => writeContent(this, target, content, deadlineMs);
  }

  restore(key: Buffer, value: RedisValue, deadlineMs: number | undefined): void {
    const elements = storedElements(value, () => this.mark());
    restoreContent(this, key, { type: value.type, elements }, deadlineMs);
  }
}
