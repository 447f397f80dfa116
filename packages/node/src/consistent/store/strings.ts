/** Strings, and the deadlines of keys. A string is the value of its key's record. */
import type { ExpireCondition, KeyWriter, SetOptions, WriteResult } from '@kvd/redis';
import { NEVER_MS, refuse, Refused, resultTooLarge, WRONG_TYPE } from '@kvd/redis';
import { mayExpire } from '@kvd/replication/internal';
import { type Binary, binaryOf, bufferOf } from '../pages/binary.ts';
import { newKey } from '../pages/records.ts';
import { liveAddress } from './expiry.ts';
import type { Scope } from './scope.ts';
import { sumOf } from './sums.ts';

export class PagedStrings implements KeyWriter {
  readonly #scope: Scope;

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  /** Throws Refused if the key has another type. */
  get(key: Buffer): Buffer | undefined {
    const value = this.#valueAt(liveAddress(this.#scope, key));
    return value === undefined ? undefined : this.#scope.loaded(value);
  }

  set(key: Buffer, value: Buffer, { condition, deadline, returnsOld }: SetOptions = {}): WriteResult {
    const { keys, nowMs } = this.#scope;
    const old = returnsOld ? this.get(key) : undefined;
    const address = liveAddress(this.#scope, key);
    const before = keys.get(address);
    const applied = condition === undefined || (condition === 'present') === (before !== undefined);
    const deadlineMs = deadline === 'keep' ? before?.deadlineMs : deadline;
    const isPast = deadlineMs !== undefined && deadlineMs <= nowMs;
    if (applied) keys.replace(address, isPast ? undefined : newKey('string', this.#scope.stored(value), deadlineMs));
    return { applied, value: old };
  }

  increment(key: Buffer, delta: bigint | string): WriteResult {
    const address = liveAddress(this.#scope, key);
    const sum = sumOf(this.#valueAt(address), delta);
    this.#scope.keys.edit(address, 'string').value = sum;
    return { applied: true, value: bufferOf(sum) };
  }

  append(key: Buffer, value: Buffer): WriteResult {
    const address = liveAddress(this.#scope, key);
    const before = this.#valueAt(address) ?? '';
    return this.#resize(address, before.length + value.length, () => before + binaryOf(value));
  }

  setRange(key: Buffer, offset: number, value: Buffer): WriteResult {
    const address = liveAddress(this.#scope, key);
    const before = this.#valueAt(address) ?? '';
    if (value.length === 0) return { applied: false, value: bufferOf(String(before.length)) };
    const length = Math.max(before.length, offset + value.length);
    return this.#resize(address, length, () => {
      const bytes = bufferOf(before.padEnd(length, '\0'));
      bytes.set(value, offset);
      return this.#scope.stored(bytes);
    });
  }

  expire(key: Buffer, atMs: number, condition?: ExpireCondition): WriteResult {
    const { keys, nowMs } = this.#scope;
    const address = liveAddress(this.#scope, key);
    const record = keys.get(address);
    if (record === undefined || !mayExpire(record.deadlineMs, atMs, condition))
      return { applied: false, value: undefined };
    if (atMs <= nowMs) keys.replace(address, undefined);
    else keys.edit(address, record.type).deadlineMs = atMs === NEVER_MS ? undefined : atMs;
    return { applied: true, value: undefined };
  }

  getAndExpire(key: Buffer, atMs: number): WriteResult {
    const value = this.get(key);
    return { applied: this.expire(key, atMs).applied, value };
  }

  getAndDelete(key: Buffer): WriteResult {
    return this.getAndExpire(key, 0);
  }

  #valueAt(address: Binary): Binary | undefined {
    const record = this.#scope.keys.get(address);
    if (record !== undefined && record.type !== 'string') throw new Refused(WRONG_TYPE);
    return record?.value;
  }

  #resize(address: Binary, length: number, build: () => Binary): WriteResult {
    const { keys, valueBytesMax } = this.#scope;
    if (length > valueBytesMax) refuse(resultTooLarge(valueBytesMax));
    keys.edit(address, 'string').value = build();
    return { applied: true, value: bufferOf(String(length)) };
  }
}
