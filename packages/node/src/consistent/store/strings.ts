/** Strings, and the deadlines of keys. A large string is paged (paged-string.ts). */
import {
  type ExpireCondition,
  endOfParts,
  type KeyWriter,
  NEVER_MS,
  Refused,
  refuse,
  type SetOptions,
  STRING_BYTES_MAX,
  type StringPart,
  type StringParts,
  type StringView,
  TOO_LONG,
  WRONG_TYPE,
  type WriteResult,
  withParts,
} from '@kvd/redis';
import { mayExpire } from '@kvd/replication/internal';
import { type ChangeList, PIECE_BYTES } from '../history/change-list.ts';
import { isOfRequest } from '../pages/addresses.ts';
import { type Binary, binaryOf, bufferOf } from '../pages/binary.ts';
import { isPagedString, type KeyRecord, newKey, pageOf } from '../pages/records.ts';
import { liveAddress } from './expiry.ts';
import { InlineString, PagedString } from './paged-string.ts';
import type { Scope } from './scope.ts';
import { sumOf } from './sums.ts';

/**
 * A longer string is stored apart from its key's record, so that TTL, EXPIRE and DEL do not touch it. A shorter one is
 * read from the disk with its key, in one read.
 */
const INLINE_BYTES_MAX = 32 * 1024;
/** A longer string is paged once a part of it changes, so that further changes rewrite only their blocks. */
const EDITED_INLINE_BYTES_MAX = 8192;
/** The memory of the root and of the changes to two pages. */
const PAGING_BYTES = 1024;

export class PagedStrings implements KeyWriter, StringParts {
  readonly #scope: Scope;
  readonly #type: 'string' | 'json';

  /** JSON documents are stored like strings. */
  constructor(scope: Scope, type: 'string' | 'json' = 'string') {
    this.#type = type;
    this.#scope = scope;
  }

  /** Throws Refused if the key has another type. */
  get(key: Buffer): Buffer | undefined {
    const view = this.view(key);
    this.#scope.budget.borrow(view?.length ?? 0);
    return view?.slice(0, view.length);
  }

  readonly bytesMax = STRING_BYTES_MAX;

  view(key: Buffer): StringView | undefined {
    const address = liveAddress(this.#scope, key);
    const record = this.#recordAt(address);
    if (record === undefined) return undefined;
    return isPagedString(record) ? this.#paged(address, Number(record.value)) : new InlineString(record.value);
  }

  edit(key: Buffer, parts: readonly StringPart[]): number {
    const { keys, budget } = this.#scope;
    const address = liveAddress(this.#scope, key);
    const before = this.#recordAt(address) ?? newKey(this.#type);
    const inline = isPagedString(before) ? undefined : bufferOf(before.value);
    const length = Math.max(inline?.length ?? Number(before.value), endOfParts(parts));
    if (length > this.bytesMax) refuse(TOO_LONG);
    budget.work(inline?.length ?? 0);
    if (inline === undefined) this.#writeParts(address, length, parts);
    else if (length > EDITED_INLINE_BYTES_MAX) this.#writeParts(address, length, [[0, inline], ...parts]);
    else keys.edit(address, this.#type).value = binaryOf(withParts(inline, parts));
    if (this.#scope.log !== undefined)
      logParts(this.#scope.log, address, parts, inline?.length ?? Number(before.value));
    return length;
  }

  set(key: Buffer, value: Buffer, { condition, deadline, returnsOld }: SetOptions = {}): WriteResult {
    const { keys, expiredUntilMs, log } = this.#scope;
    const old = returnsOld ? this.get(key) : undefined;
    const address = liveAddress(this.#scope, key);
    const before = keys.get(address);
    const applied = condition === undefined || (condition === 'present') === (before !== undefined);
    const deadlineMs = deadline === 'keep' ? before?.deadlineMs : deadline;
    const isPast = deadlineMs !== undefined && deadlineMs <= expiredUntilMs;
    if (!applied) return { applied, value: old };
    if (isPast) {
      if (before !== undefined) keys.delete(address);
      return { applied, value: old };
    }
    if (value.length > INLINE_BYTES_MAX && !isOfRequest(address)) {
      this.#scope.budget.countAsOverhead(PAGING_BYTES);
      keys.replace(address, newKey(this.#type, '', deadlineMs));
      this.#writeParts(address, value.length, [[0, this.#scope.checked(value)]]);
    } else keys.replace(address, newKey(this.#type, this.#scope.stored(value), deadlineMs));
    if (log !== undefined) this.#logValue(log, address, binaryOf(value), deadlineMs);
    return { applied, value: old };
  }

  increment(key: Buffer, delta: bigint | string): WriteResult {
    const address = liveAddress(this.#scope, key);
    const record = this.#recordAt(address);
    // No number is long enough to be paged.
    const sum = sumOf(record && (isPagedString(record) ? '' : record.value), delta);
    this.#scope.keys.edit(address, this.#type).value = sum;
    if (this.#scope.log !== undefined) this.#logValue(this.#scope.log, address, sum, record?.deadlineMs);
    return { applied: true, value: bufferOf(sum) };
  }

  append(key: Buffer, value: Buffer): WriteResult {
    return this.#writeAt(key, this.view(key)?.length ?? 0, value);
  }

  setRange(key: Buffer, offset: number, value: Buffer): WriteResult {
    if (value.length > 0) return this.#writeAt(key, offset, value);
    return { applied: false, value: bufferOf(String(this.view(key)?.length ?? 0)) };
  }

  expire(key: Buffer, atMs: number, condition?: ExpireCondition): WriteResult {
    const { keys, expiredUntilMs, log } = this.#scope;
    const address = liveAddress(this.#scope, key);
    const record = keys.get(address);
    if (record === undefined || !mayExpire(record.deadlineMs, atMs, condition))
      return { applied: false, value: undefined };
    if (atMs <= expiredUntilMs) keys.delete(address);
    else if (atMs === NEVER_MS) {
      keys.edit(address, record.type).deadlineMs = undefined;
      log?.add('PERSIST', address);
    } else {
      keys.edit(address, record.type).deadlineMs = atMs;
      log?.add('PEXPIREAT', address, String(atMs));
    }
    return { applied: true, value: undefined };
  }

  getAndExpire(key: Buffer, atMs: number): WriteResult {
    const value = this.get(key);
    return { applied: this.expire(key, atMs).applied, value };
  }

  getAndDelete(key: Buffer): WriteResult {
    return this.getAndExpire(key, 0);
  }

  /** JSON.SET has no option for a deadline. */
  #logValue(log: ChangeList, address: Binary, value: Binary, deadlineMs: number | undefined): void {
    if (this.#type === 'json') {
      log.add('JSON.SET', address, '$', value);
      if (deadlineMs !== undefined) log.add('PEXPIREAT', address, String(deadlineMs));
    } else if (deadlineMs === undefined) log.add('SET', address, value);
    else log.add('SET', address, value, 'PXAT', String(deadlineMs));
  }

  #recordAt(address: Binary): Readonly<KeyRecord> | undefined {
    const record = this.#scope.keys.get(address);
    if (record !== undefined && record.type !== this.#type) throw new Refused(WRONG_TYPE);
    return record;
  }

  #writeAt(key: Buffer, offset: number, value: Buffer): WriteResult {
    return { applied: true, value: bufferOf(String(this.edit(key, [[offset, this.#scope.checked(value)]]))) };
  }

  #writeParts(address: Binary, length: number, parts: readonly StringPart[]): void {
    const record = this.#scope.keys.edit(address, this.#type);
    record.value = String(length);
    record.roots[0] ??= pageOf(0);
    const string = this.#paged(address, length);
    for (const part of parts) string.write(part);
  }

  #paged(address: Binary, length: number): PagedString {
    return new PagedString(this.#scope.keys.tree(address, this.#type, 0), length);
  }
}

/** `lengthBefore`: that of the string. SETRANGE without bytes would neither create nor extend it. */
function logParts(log: ChangeList, address: Binary, parts: readonly StringPart[], lengthBefore: number): void {
  let length = lengthBefore;
  for (const [offset, bytes] of parts) {
    if (bytes.length === 0) continue;
    for (let at = 0; at < bytes.length; at += PIECE_BYTES)
      log.add('SETRANGE', address, String(offset + at), binaryOf(bytes.subarray(at, at + PIECE_BYTES)));
    length = Math.max(length, offset + bytes.length);
  }
  if (endOfParts(parts) > length) log.add('SETRANGE', address, String(endOfParts(parts) - 1), '\0');
  else if (length === 0) log.add('APPEND', address, '');
}
