/**
 * The keys of a database as one transaction sees them, expired ones too. At the end of each command it removes emptied
 * collections, and brings the key count, the size and the expiry index up to date.
 */
import { isCollectionType, type Rest, type ValueType } from '@kvd/redis';
import { NodeError } from '../../errors.ts';
import type { KeyEvent } from '../../messaging/keyspace-events.ts';
import type { Cause, ChangeList } from '../history/change-list.ts';
import {
  addressIn,
  flushTagPrefix,
  generationPrefix,
  HEADER_ADDRESS,
  keyAddress,
  keyOfAddress,
  pageAddress,
  splitAddress,
  isOfRequest,
  REQUEST_ADDRESS_BYTES_MIN,
  REQUEST_GENERATION,
  REQUEST_HASH,
} from './addresses.ts';
import { type Binary, NUMBER_BYTES, numberAt } from './binary.ts';
import type { Changes } from './page-changes.ts';
import { ALL_COUNTED, estimatedBytes, rootBytesOf, sizeOfKey } from './key-size.ts';
import {
  copyOf,
  type Header,
  INDEX_ENTRY,
  type KeyRecord,
  newKey,
  type Page,
  type PageNeed,
  type PageOutline,
  pageOf,
} from './records.ts';
import { type Pages, ROOT, Tree } from './tree.ts';

/** On disk: the tree of a hash that orders its fields by deadline. */
export const FIELDS_BY_DEADLINE = 2;

/** Reading this much takes as long as counting a small key. */
const BYTES_PER_COUNTED_KEY = 4096;
const EMPTY = pageOf(0);
const newHeader = (): Header => ({ kind: 'header', generation: 0, lastObjectId: 0, keyCount: 0, expiringCount: 0 });
const NEW_KEYS: Partial<Record<ValueType, () => KeyRecord>> = {};

/** A key that the current command has changed, as it was before the command. */
interface Touched {
  readonly address: Binary;
  readonly existed: boolean;
  readonly hadDeadline: boolean;
  readonly dueMs: number;
  readonly bytes: number;
  next: Touched | undefined;
}

export class KeyTable {
  readonly changes: Changes;
  /** If set, it collects the addresses of the keys that finished commands have changed. */
  changed: Set<Binary> | undefined = undefined;
  /** If set, it collects the events of expired keys and fields. */
  expiries: KeyEvent[] | undefined = undefined;
  expiredKeys = 0;
  /** Of the entries that it has added to the expiry index. */
  earliestDueMs: number | undefined = undefined;
  /** Set if other transactions may create objects while this one runs. */
  reserveObjectId: (() => number) | undefined = undefined;
  isCleared = false;
  generation: number;
  /** The keys whose hash is below this count towards the size. */
  #countedUntil: number;
  /** A linked list, in the order of the first changes. */
  #firstTouched: Touched | undefined;
  #lastTouched: Touched | undefined;
  /** Their addresses. Most commands change one key, and need no set. */
  #touched: Set<Binary> | undefined;
  /** What `undoCommand` restores. */
  #generationBefore = 0;
  #expiriesBefore = 0;
  #expiredKeysBefore = 0;

  constructor(changes: Changes) {
    this.changes = changes;
    const { generation, size } = this.header;
    this.generation = generation;
    this.#countedUntil = size?.countedUntil ?? 0;
  }

  get header(): Readonly<Header> {
    return this.changes.get<Header>(HEADER_ADDRESS) ?? newHeader();
  }

  addressOf(key: Buffer): Binary {
    return keyAddress(this.generation, key);
  }

  get(address: Binary): Readonly<KeyRecord> | undefined {
    return this.changes.get<KeyRecord>(address);
  }

  /** Creates the key if it is missing. */
  edit(address: Binary, type: ValueType): KeyRecord {
    this.#touch(address);
    return this.changes.edit(address, (NEW_KEYS[type] ??= newKey.bind(undefined, type)));
  }

  tree(address: Binary, type: ValueType, index: number): Tree {
    return new Tree(new KeyPages(this, address, type, index));
  }

  /** Removes the key with its pages, and puts the record in its place. */
  replace(address: Binary, record: KeyRecord | undefined): void {
    this.#touch(address);
    const old = this.get(address);
    if (old !== undefined && old.objectId !== 0) this.#removePages(old);
    this.changes.set(address, record);
    this.changes.charge();
  }

  /** Removes the key, which must exist. */
  delete(address: Binary, cause: Cause = 'write'): void {
    const { log } = this.changes;
    this.replace(address, undefined);
    if (log === undefined) return;
    log.cause = cause;
    log.add('DEL', address);
    log.cause = 'write';
  }

  /** Like `replace`, but the caller changes the pages, and only afterwards. */
  overwrite(address: Binary, record: KeyRecord | undefined): void {
    this.#touch(address);
    this.changes.set(address, record);
    // It may have been created and deleted again.
    this.changed?.add(address);
  }

  #removePages({ objectId, roots }: Readonly<KeyRecord>): void {
    // Every range delete slows the engine's reads a little, so a few pages are deleted one by one.
    if (roots.some(({ height }) => height > 1)) this.changes.removePrefix(addressIn(this.generation, 'p', objectId));
    else
      for (const [tree, { children }] of roots.entries())
        for (const number of children)
          this.changes.set(pageAddress(this.generation, objectId, tree, number), undefined);
  }

  /** The source must exist, and differ from the target. */
  move(source: Binary, target: Binary): void {
    this.changes.log?.add('RENAME', source, keyOfAddress(target));
    this.#touch(source);
    this.replace(target, copyOf(this.get(source) as KeyRecord));
    this.changes.set(source, undefined);
  }

  /** The source must exist, and differ from the target. */
  *copy(source: Binary, target: Binary): Rest {
    const record = copyOf(this.get(source) as KeyRecord);
    for (const index of record.roots.keys()) this.tree(source, record.type, index).lacksNames({});
    if (record.objectId !== 0) record.objectId = this.newObjectId();
    for (const [index, root] of record.roots.entries()) {
      const [{ pages }, numbers] = [this.tree(source, record.type, index), [...root.children]];
      for (const number of numbers) {
        const page = pages.get(number);
        this.changes.set(pageAddress(this.generation, record.objectId, index, number), copyOf(page));
        pages.charge(page.bytes);
        numbers.push(...page.children);
        yield 1;
      }
    }
    this.replace(target, record);
    this.changes.log?.add('COPY', source, keyOfAddress(target), 'REPLACE');
  }

  /** Removes all keys, except request keys. It must be a command of its own. */
  clear(tag?: number): void {
    const header = this.#editHeader();
    if (tag !== undefined) this.changes.removePrefix(flushTagPrefix(this.generation, tag));
    this.changes.removePrefix(generationPrefix(this.generation));
    header.keyCount = 0;
    header.expiringCount = 0;
    header.size &&= { ...header.size, bytes: 0 };
    this.isCleared = true;
    this.generation = ++header.generation;
  }

  /** The keys by hash (`k`), or by when they are due (`x`), from that number on and below `until`. */
  *list(
    family: 'k' | 'x',
    from: number,
    until: number = family === 'k' ? REQUEST_HASH : Number.MAX_SAFE_INTEGER,
  ): Generator<readonly [number: number, key: Binary]> {
    const [first, end] = [addressIn(this.generation, family, from), addressIn(this.generation, family, until)];
    for (const address of this.changes.addresses(first, end)) yield splitAddress(address);
  }

  /** Like `list` for the family `x`, but with the request keys. */
  *listAllDue(from: number, until: number): Generator<readonly [dueMs: number, key: Binary]> {
    const [first, end] = [addressIn(REQUEST_GENERATION, 'x', from), addressIn(REQUEST_GENERATION, 'x', until)];
    using requests = this.changes.addresses(first, end).map(splitAddress);
    let request = requests.next().value;
    for (const entry of this.list('x', from, until)) {
      for (; request !== undefined && request[0] < entry[0]; request = requests.next().value) yield request;
      yield entry;
    }
    if (request !== undefined) yield request;
    yield* requests;
  }

  /** When the key or the first of its fields expires. */
  dueMs(address: Binary, record = this.changes.get<KeyRecord>(address)): number {
    const deadlineMs = record?.deadlineMs ?? Infinity;
    if (record?.type !== 'hash' || record.roots.length <= FIELDS_BY_DEADLINE) return deadlineMs;
    const first = this.tree(address, 'hash', FIELDS_BY_DEADLINE).at(0);
    return first === undefined ? deadlineMs : Math.min(deadlineMs, numberAt(first[0], 0));
  }

  /** Runs one command. If it throws, its changes are undone. */
  run<Result>(command: () => Result): Result {
    this.beginCommand();
    try {
      const result = command();
      this.endCommand();
      return result;
    } catch (error) {
      this.undoCommand();
      throw error;
    }
  }

  /** `endCommand` must follow, and `undoCommand` if anything throws until that has returned. */
  beginCommand(): void {
    this.#generationBefore = this.generation;
    this.#expiriesBefore = this.expiries?.length ?? 0;
    this.#expiredKeysBefore = this.expiredKeys;
    this.changes.beginCommand();
  }

  endCommand(): void {
    if (this.#firstTouched === undefined) return;
    for (let each: Touched | undefined = this.#firstTouched; each !== undefined; each = each.next) this.#settle(each);
    this.changes.charge();
    this.#firstTouched = this.#lastTouched = this.#touched = undefined;
  }

  undoCommand(): void {
    this.generation = this.#generationBefore;
    this.expiries?.splice(this.#expiriesBefore);
    this.expiredKeys = this.#expiredKeysBefore;
    this.#firstTouched = this.#lastTouched = this.#touched = undefined;
    this.changes.undoCommand();
  }

  get hasSize(): boolean {
    return this.#countedUntil > 0;
  }

  /** Adds about `most` more keys to the size. It must be a transaction of its own. */
  countMore(most: number): void {
    let [bytes, left, lastHash, countedUntil] = [this.header.size?.bytes ?? 0, most, -1, ALL_COUNTED];
    for (const [hash, key] of this.list('k', this.#countedUntil)) {
      if (left <= 0 && hash !== lastHash) {
        countedUntil = hash;
        break;
      }
      const size = this.#measure(addressIn(this.generation, 'k', hash, key));
      [bytes, left, lastHash] = [bytes + size, left - 1 - size / BYTES_PER_COUNTED_KEY, hash];
    }
    this.#editHeader().size = { bytes, countedUntil };
    this.changes.charge();
  }

  /** It must be a transaction of its own. */
  forgetSize(): void {
    this.#editHeader().size = undefined;
    this.changes.charge();
  }

  #measure(address: Binary): number {
    const record = this.get(address);
    if (record !== undefined && record.objectId !== 0 && record.elementBytes === undefined) {
      const bytes = record.roots.reduce((sum, _, i) => sum + estimatedBytes(this.tree(address, record.type, i)), 0);
      this.changes.edit<KeyRecord>(address, missingPage).elementBytes = bytes;
    }
    return sizeOfKey(address, this.get(address));
  }

  #resize(address: Binary, bytesBefore: number): void {
    const more = splitAddress(address)[0] < this.#countedUntil ? this.#measure(address) - bytesBefore : 0;
    if (more === 0) return;
    const header = this.#editHeader();
    header.size = { bytes: Math.max(0, (header.size?.bytes ?? 0) + more), countedUntil: this.#countedUntil };
  }

  newObjectId(): number {
    return this.reserveObjectId?.() ?? ++this.#editHeader().lastObjectId;
  }

  /** Repeats what another transaction has done to the counts. The same keys must count towards the size. */
  addCounts({ before, after }: Record<'before' | 'after', Readonly<Header>>): void {
    const header = this.#editHeader();
    const more = (after.size?.bytes ?? 0) - (before.size?.bytes ?? 0);
    header.keyCount += after.keyCount - before.keyCount;
    header.expiringCount += after.expiringCount - before.expiringCount;
    header.size &&= { ...header.size, bytes: Math.max(0, header.size.bytes + more) };
    this.changes.charge();
  }

  #editHeader(): Header {
    return this.changes.edit(HEADER_ADDRESS, newHeader);
  }

  #touch(address: Binary): void {
    const last = this.#lastTouched;
    if (last?.address === address || this.#touched?.has(address)) return;
    const record = this.changes.get<KeyRecord>(address);
    this.#lastTouched = {
      address,
      existed: record !== undefined,
      hadDeadline: record?.deadlineMs !== undefined,
      dueMs: record === undefined ? Infinity : this.dueMs(address, record),
      bytes: this.#countedUntil > 0 ? sizeOfKey(address, record) : 0,
      next: undefined,
    };
    if (last === undefined) return void (this.#firstTouched = this.#lastTouched);
    last.next = this.#lastTouched;
    (this.#touched ??= new Set([last.address])).add(address);
  }

  #settle(before: Touched): void {
    const { address } = before;
    let record = this.changes.get<KeyRecord>(address);
    if (isEmptied(record)) this.replace(address, (record = undefined));
    const dueMs = record === undefined ? Infinity : this.dueMs(address, record);
    const isRequest = address.length >= REQUEST_ADDRESS_BYTES_MIN && isOfRequest(address);
    if (dueMs !== before.dueMs)
      this.#reindex(isRequest ? REQUEST_GENERATION : this.generation, keyOfAddress(address), before.dueMs, dueMs);
    if (isRequest) return;
    if (record !== undefined || before.existed) this.changed?.add(address);
    const expiring = Number(record?.deadlineMs !== undefined) - Number(before.hadDeadline);
    if (expiring !== 0) this.#editHeader().expiringCount += expiring;
    const added = Number(record !== undefined) - Number(before.existed);
    if (added !== 0) this.#editHeader().keyCount += added;
    if (this.#countedUntil > 0) this.#resize(address, before.bytes);
    if (this.changes.log !== undefined && record?.deadlineMs !== undefined)
      logDeadline(this.changes.log, address, record);
  }

  #reindex(generation: number, key: Binary, beforeMs: number, dueMs: number): void {
    if (beforeMs !== Infinity) this.changes.set(addressIn(generation, 'x', beforeMs, key), undefined);
    if (dueMs === Infinity) return;
    this.changes.set(addressIn(generation, 'x', dueMs, key), INDEX_ENTRY);
    this.earliestDueMs = Math.min(dueMs, this.earliestDueMs ?? Infinity);
  }
}

/** A command may empty a collection and fill it again, as LMOVE does. A replay of its changes deletes the key in between. */
function logDeadline(log: ChangeList, address: Binary, { type, deadlineMs }: Readonly<KeyRecord>): void {
  if (
    log.countInCommand > 1 &&
    isCollectionType(type) &&
    type !== 'stream' &&
    log.changes.at(-1)?.words[0] !== 'PEXPIREAT'
  )
    log.add('PEXPIREAT', address, String(deadlineMs));
}

export function isEmptied(record: Readonly<KeyRecord> | undefined): boolean {
  return record !== undefined && isCollectionType(record.type) && record.type !== 'stream' && !record.roots[0]?.size;
}

/** It looks the key up again after any change, so several trees on one key agree. */
class KeyPages implements Pages {
  readonly isPartial: boolean;
  counted: Pages['counted'];
  readonly #keys: KeyTable;
  readonly #address: Binary;
  readonly #type: ValueType;
  readonly #tree: number;
  #record: Readonly<KeyRecord> | undefined;
  #version = -1;

  constructor(keys: KeyTable, address: Binary, type: ValueType, tree: number) {
    this.isPartial = keys.changes.isPartial;
    this.#keys = keys;
    this.#address = address;
    this.#type = type;
    this.#tree = tree;
  }

  get(number: number): Page {
    const { changes } = this.#keys;
    if (number !== ROOT) return changes.get<Page>(this.#addressOf(number)) ?? missingPage();
    return (this.#version === changes.version ? this.#record : this.#lookUp())?.roots[this.#tree] ?? EMPTY;
  }

  has(number: number, need: PageNeed): boolean {
    return this.#keys.changes.has(this.#addressOf(number), need);
  }

  outline(number: number): PageOutline {
    return this.#keys.changes.outline(this.#addressOf(number)) ?? this.get(number);
  }

  edit(number: number): Page {
    return number === ROOT
      ? (this.#editRoots()[this.#tree] as Page)
      : this.#keys.changes.edit<Page>(this.#addressOf(number), missingPage);
  }

  set(number: number, page: Page): void {
    if (number === ROOT) this.#editRoots()[this.#tree] = page;
    else this.#keys.changes.set(this.#addressOf(number), page);
  }

  delete(number: number): void {
    this.#keys.changes.set(this.#addressOf(number), undefined);
  }

  add(page: Page): number {
    const record = this.#keys.edit(this.#address, this.#type);
    if (record.objectId === 0 && this.#keys.hasSize) record.elementBytes = rootBytesOf(record);
    record.objectId ||= this.#keys.newObjectId();
    this.set(++record.lastPage, page);
    return record.lastPage;
  }

  *numbersFrom(first: number): Generator<number> {
    const { lastPage } = this.#keys.get(this.#address) as KeyRecord;
    if (first > lastPage) return;
    for (const address of this.#keys.changes.addresses(this.#addressOf(first), this.#addressOf(lastPage + 1)))
      yield numberAt(address, address.length - NUMBER_BYTES);
  }

  charge(workBytes: number): void {
    this.#keys.changes.budget.work(workBytes);
    this.#keys.changes.charge();
  }

  #editRoots(): Page[] {
    const record = this.#keys.edit(this.#address, this.#type);
    const { roots } = record;
    this.counted = record.elementBytes === undefined ? undefined : (record as Required<KeyRecord>);
    while (roots.length <= this.#tree) roots.push(pageOf(0));
    return roots;
  }

  #addressOf(number: number): Binary {
    const record = this.#version === this.#keys.changes.version ? this.#record : this.#lookUp();
    return pageAddress(this.#keys.generation, (record as KeyRecord).objectId, this.#tree, number);
  }

  #lookUp(): Readonly<KeyRecord> | undefined {
    this.#record = this.#keys.changes.get<KeyRecord>(this.#address);
    this.#version = this.#keys.changes.version;
    return this.#record;
  }
}

function missingPage(): never {
  throw new NodeError('NODE_BAD_STATE', 'a page of the key is missing; delete the key, or restore it from a backup');
}
