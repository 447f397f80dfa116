/** The `Store` of @kvd/redis on pages: one transaction of a consistent database, as its commands see it. */
import {
  asRefusal,
  atOnce,
  BAD_DATA,
  type Collections,
  dump,
  failure,
  type Glob,
  inStepsIfLong,
  isCollectionType,
  type KeyArguments,
  LongRead,
  NOTHING,
  type Read,
  type RedisValue,
  Refused,
  type RespProtocol,
  type RespValue,
  type Rest,
  type Run,
  refuse,
  type Store,
  StringTooLarge,
  TooMuch,
  type ValueType,
  valueTooLarge,
  WRONG_TYPE,
} from '@kvd/redis';
import { NO_HISTORY } from '../../cluster/databases/history-settings.ts';
import type { Runnable } from '../../database/executor/executor.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import type { ChangeList } from '../history/change-list.ts';
import type { Progress } from '../history/log-records.ts';
import { binaryOf, bufferOf } from '../pages/binary.ts';
import { isPagedString, type KeyRecord } from '../pages/records.ts';
import type { PagedCollection } from './collection.ts';
import { existenceCheck, isLive, liveAddress } from './expiry.ts';
import { PagedHash } from './hash.ts';
import { PagedList } from './list.ts';
import { FIRST_PIECE_BYTES, ReplyBuilder } from './reply-builder.ts';
import { Scope } from './scope.ts';
import { PagedSortedSet } from './sorted-set.ts';
import { PagedStream } from './stream.ts';
import { PagedStrings } from './strings.ts';

/** A cursor of SCAN is this many times the shard, plus a hash. */
export const CURSORS_PER_SHARD: number = 2 ** 32;
/** A read that needs more steps goes on later. */
const READ_STEPS_AT_ONCE = 9;
/** About as many elements as a page has. */
const COPIED_PER_ITEM = 16;
const SCANNED_KEY_WORK_BYTES = 2048;
/** Listing a key takes as long as reading this many elements. */
const ELEMENTS_PER_KEY = 4;
const CLASSES = { hash: PagedHash, set: PagedHash, zset: PagedSortedSet, list: PagedList, stream: PagedStream };

export class PagedStore extends Scope implements Store {
  readonly write: PagedStrings = new PagedStrings(this);
  readonly strings: PagedStrings = this.write;
  /** Whether the transaction's only command may leave the rest of a long reply in `unfinished`. */
  takesPieces = false;
  cache: Store['cache'] = undefined;
  unfinished: ReplyBuilder | undefined = undefined;

  /**
   * Runs a command whose arity has been checked. Its error becomes its reply, except TooMuch. Give a `protocol` for a
   * read whose reply goes to a client. A long one is then encoded as it is read, which takes far less memory.
   */
  execute({ run, operation, read }: Runnable, args: readonly Buffer[], protocol?: RespProtocol): RespValue {
    this.isLoneRead = protocol !== undefined;
    this.keys.beginCommand();
    try {
      let reply: ReturnType<Run> | undefined;
      if (operation === undefined) {
        reply = run?.(this, args);
        if (reply instanceof LongRead) reply = this.#replyOf(reply, protocol as RespProtocol);
      } else {
        const result = operation.write(this.write, args as KeyArguments, this);
        reply = result === undefined ? (read as Read)(this, args) : operation.reply(result, args);
      }
      this.keys.endCommand();
      return reply as RespValue;
    } catch (error) {
      this.keys.undoCommand();
      if (error instanceof Refused && !(error instanceof TooMuch)) return failure(error.message);
      throw error;
    }
  }

  /** It includes expired keys that have not been removed yet. */
  get keyCount(): number {
    return this.keys.header.keyCount;
  }

  flush(): void {
    this.keys.run(() => {
      this.keys.clear();
      this.log?.addWords(['FLUSHDB']);
    });
  }

  drawCursor(): number {
    return this.draw(CURSORS_PER_SHARD);
  }

  /** The next cursor, and the live ones among about `count` keys. Cursor 0 starts and ends a scan. */
  scan(cursor: number, count: number, match?: Glob): readonly [cursor: number, keys: readonly Buffer[]] {
    return this.keys.run(() => {
      const found: Buffer[] = [];
      const exists = existenceCheck(this);
      let [seen, lastHash] = [0, -1];
      for (const [hash, key] of this.keys.list('k', Math.min(cursor, CURSORS_PER_SHARD))) {
        if (seen++ >= count && hash !== lastHash) return [hash, found];
        lastHash = hash;
        const name = bufferOf(key);
        this.budget.work(SCANNED_KEY_WORK_BYTES + (match?.stepsFor(name) ?? 0));
        if (match?.matches(name) !== false && exists(name)) found.push(...this.gather([name]));
      }
      return [0, found];
    });
  }

  /** The names that match, and undefined for each other one. It changes nothing, and may go on after a freeze. */
  *matching(match: Glob): Generator<Buffer | undefined> {
    for (const [, key] of this.keys.list('k', 0)) {
      const name = bufferOf(key);
      const steps = match.stepsFor(name);
      this.budget.work(steps);
      for (let item = 1; item < ELEMENTS_PER_KEY + Math.floor(steps / SCANNED_KEY_WORK_BYTES); item++) yield undefined;
      yield match.matches(name) && isLive(this, name) ? name : undefined;
    }
  }

  livesFromMs(): number {
    return this.nowMs;
  }

  find(key: Buffer): Readonly<KeyRecord> | undefined {
    return this.keys.get(liveAddress(this, key));
  }

  typeOf(key: Buffer): ValueType | undefined {
    return this.find(key)?.type;
  }

  /** Whether the key exists. Call it between commands. */
  holds(key: Buffer): boolean {
    return key.length <= KEY_BYTES_MAX && this.keys.run(() => this.find(key) !== undefined);
  }

  stringOf(key: Buffer): Uint8Array | undefined {
    return this.write.get(key);
  }

  peek(key: Buffer): Uint8Array | null | undefined {
    const record = this.find(key);
    if (record?.type === 'string' && !isPagedString(record)) return this.loaded(record.value);
    // The value is copied, so it has to be charged after all.
    return record && (record.type === 'string' ? this.write.get(key) : null);
  }

  documentOf(key: Buffer): Buffer | undefined {
    return new PagedStrings(this, 'json').get(key);
  }

  setDocument(key: Buffer, text: Buffer): void {
    new PagedStrings(this, 'json').set(key, text, { deadline: 'keep' });
  }

  stringsToMerge(key: Buffer): Iterable<Uint8Array> {
    return [this.write.get(key) as Buffer];
  }

  delete(key: Buffer): boolean {
    return this.write.expire(key, 0).applied;
  }

  collection<Type extends keyof Collections>(key: Buffer, type: Type): Collections[Type] & PagedCollection {
    const address = liveAddress(this, key);
    if ((this.keys.get(address)?.type ?? type) !== type) throw new Refused(WRONG_TYPE);
    const collection: PagedCollection = new CLASSES[type](this, address, type);
    return collection as Collections[Type] & PagedCollection;
  }

  whole(key: Buffer): ReturnType<Store['whole']> {
    const address = liveAddress(this, key);
    if (this.keys.get(address) === undefined) return undefined;
    return {
      copyTo: (target) => {
        const copying = this.keys.copy(address, liveAddress(this, target));
        if (this.isLong((this.keys.get(address)?.roots[0]?.size ?? 0) / COPIED_PER_ITEM)) this.defer(copying);
        else atOnce(copying);
      },
      moveTo: (target) => this.keys.move(address, liveAddress(this, target)),
    };
  }

  restore(key: Buffer, value: RedisValue, deadlineMs: number | undefined): void {
    inStepsIfLong(this, this.#restore(key, value, deadlineMs));
  }

  *#restore(key: Buffer, { type, elements }: RedisValue, deadlineMs: number | undefined): Rest {
    this.delete(key);
    const collection = isCollectionType(type) ? this.collection(key, type) : undefined;
    // No commands can make an entry pending that the stream lacks, so a stream is logged as its payload.
    const muted = type === 'stream' ? this.log : undefined;
    if (muted !== undefined) muted.isMuted = true;
    try {
      for (const element of elements()) {
        if (type === 'json') this.setDocument(key, element.value);
        else if (collection === undefined) this.write.set(key, element.value);
        else collection.import(element);
        yield 1 / 2;
      }
    } catch (error) {
      if (error instanceof StringTooLarge) refuse(valueTooLarge(error.sizeBytes, this.valueBytesMax));
      throw asRefusal(error);
    }
    if (this.find(key) === undefined) throw new Refused(BAD_DATA);
    if (muted !== undefined) this.#logPayload(muted, key);
    if (deadlineMs !== undefined) this.write.expire(key, deadlineMs);
  }

  #logPayload(log: ChangeList, key: Buffer): void {
    const payload = dump(this, [NOTHING, key]) as RespValue;
    if (!Buffer.isBuffer(payload)) refuse(payload);
    log.isMuted = false;
    log.addWords(['RESTORE', binaryOf(key), '0', binaryOf(payload as Buffer)]);
  }

  /** Throws TooMuch, so that none of the transaction's changes is applied twice or out of order. */
  advance(from: string, to: Progress, key: Buffer): void {
    this.typeOf(key);
    const { settings = NO_HISTORY, progress } = this.history ?? {};
    if (settings.role === 'primary') throw new TooMuch('ERR kvd: the database is not a standby; nothing was done');
    const position = (this.progress ?? progress)?.position;
    if (from !== position) throw new TooMuch(`MOVEDON kvd: the standby is at position '${position}'; nothing was done`);
    this.progress = to;
    this.role = 'primary';
    // The source may have needed fewer pages for the same command.
    if (settings.role === 'loading') this.budget.poolMemory();
  }

  get appliesChanges(): boolean {
    return this.progress !== undefined;
  }

  #replyOf(read: LongRead, protocol: RespProtocol): RespValue {
    const builder = new ReplyBuilder(this, read, protocol);
    for (let i = 0; i < READ_STEPS_AT_ONCE && !builder.isComplete; i++) builder.step(FIRST_PIECE_BYTES);
    if (builder.isComplete) return { kind: 'encoded', bytes: builder.take() };
    if (this.takesPieces) {
      this.unfinished = builder;
      return null;
    }
    if (this.onLongWork === 'throw') builder.close();
    return this.onLongWork === 'run' ? atOnce(builder.whole()) : this.defer(builder.whole());
  }
}
