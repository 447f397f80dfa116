/** Expiry is a change like any other: a command removes what it finds expired, and a sweep removes the rest. */
import { Refused, TooMuch } from '@kvd/redis';
import type { KeyEvent } from '../../messaging/keyspace-events.ts';
import { KEY_BYTES_MAX } from '../../settings/config.ts';
import { splitAddress, isOfRequest } from '../pages/addresses.ts';
import { type Binary, binaryOf, bufferOf } from '../pages/binary.ts';
import { isEmptied } from '../pages/key-table.ts';
import { PagedHash } from './hash.ts';
import type { Scope } from './scope.ts';

/** The most expired fields that one transaction removes, if it can run again: some milliseconds. */
const FIELDS_AT_ONCE = 256;
/** The same for expired keys. */
export const KEYS_AT_ONCE = 128;
/** A count looks only this far for the next deadline, because the index may have many tombstones. */
const COUNT_AHEAD_MS = 1000;

/** Stands for "no deadline" where Infinity cannot be encoded. */
export const NEVER_MS: number = Number.MAX_SAFE_INTEGER;

/** Too much has expired at once. Remove some of it, and run the transaction again later. */
export class StillExpiring extends TooMuch {
  /** The hash with the expired fields. Undefined: the whole database needs a sweep. */
  readonly address: Binary | undefined;

  constructor(address?: Binary) {
    super('TRYAGAIN kvd: expired keys or fields are still being removed; try again');
    this.address = address;
  }
}

export function removeSomeExpired(scope: Scope, address: Binary): void {
  scope.keys.run(() => removeExpired(scope, address, FIELDS_AT_ONCE));
}

/** Throws StillExpiring. */
export function removeAllExpired(scope: Scope): void {
  if (scope.sweptUntilMs > scope.nowMs) return;
  scope.sweptUntilMs = sweep(scope, { fromMs: scope.sweptUntilMs, most: scope.mayRunAgain ? KEYS_AT_ONCE : Infinity });
  if (scope.sweptUntilMs <= scope.nowMs) throw new StillExpiring();
}

/** The address of the key, once nothing of it is expired. Throws StillExpiring. */
export function liveAddress(scope: Scope, key: Buffer): Binary {
  // The engine would refuse the effects only after they were committed.
  if (key.length > KEY_BYTES_MAX)
    throw new Refused(`ERR kvd: key of ${key.length} bytes exceeds ${KEY_BYTES_MAX} bytes`);
  scope.guard?.admit(key, scope.access);
  const address = scope.keys.addressOf(key);
  if (scope.keys.dueMs(address) <= scope.expiredUntilMs) removeDue(scope, key, address);
  if (scope.lookups !== undefined && key !== scope.countedKey) {
    scope.countedKey = key;
    if (scope.keys.get(address) === undefined) scope.lookups.misses++;
    else scope.lookups.hits++;
  }
  return address;
}

function removeDue(scope: Scope, key: Buffer, address: Binary): void {
  scope.guard?.admit(key, 'write');
  const areFieldsDue = scope.mayRunAgain && (scope.keys.get(address)?.deadlineMs ?? Infinity) > scope.nowMs;
  if (areFieldsDue && new PagedHash(scope, address, 'hash').hasMoreExpiredThan(FIELDS_AT_ONCE))
    throw new StillExpiring(address);
  removeExpired(scope, address, Infinity);
}

/**
 * Removes up to `most` expired keys and fields. Returns the time before which only locked ones are left. Given as `fromMs`, it lets
 * the next sweep skip the engine's tombstones.
 */
export function sweep(scope: Scope, { fromMs, most }: { readonly fromMs: number; readonly most: number }): number {
  const { keys, nowMs } = scope;
  let left = most;
  for (const [dueMs, key] of keys.listAllDue(fromMs, nowMs + 1)) {
    if (scope.guard?.isLocked(key)) continue;
    left -= keys.run(() => removeExpired(scope, keys.addressOf(bufferOf(key)), left));
    if (left <= 0) return dueMs;
  }
  return nowMs + 1;
}

/** How many keys have expired and are not removed yet, and a time before which no other one does. It changes nothing. */
export function countExpired(scope: Scope): readonly [count: number, validUntilMs: number] {
  const { keys, nowMs, sweptUntilMs } = scope;
  if (sweptUntilMs > nowMs) return [0, Math.min(sweptUntilMs, NEVER_MS)];
  let [count, validUntilMs] = [0, nowMs + COUNT_AHEAD_MS];
  for (const [dueMs, key] of keys.list('x', sweptUntilMs, validUntilMs)) {
    if (dueMs > nowMs) return [count, Math.min(dueMs, validUntilMs)];
    const address = keys.addressOf(bufferOf(key));
    if (isAllExpired(scope, address)) count++;
    // The index has only the first deadline of this hash.
    else validUntilMs = nowMs + 1;
  }
  return [count, validUntilMs];
}

/** Like `liveAddress`, for keys that are known to be stored. It reads their records only while something is due. */
export function existenceCheck(scope: Scope): (key: Buffer) => boolean {
  const { keys, nowMs, sweptUntilMs } = scope;
  const [due] = sweptUntilMs > nowMs ? [] : keys.list('x', sweptUntilMs, nowMs + 1);
  return (key) => {
    if (due !== undefined || scope.guard?.isLocked(binaryOf(key)))
      return keys.get(liveAddress(scope, key)) !== undefined;
    scope.guard?.admit(key, scope.access);
    return true;
  };
}

/** Whether something of a stored key has not expired. It changes nothing. */
export function isLive(scope: Scope, key: Buffer): boolean {
  if (scope.sweptUntilMs > scope.nowMs) return true;
  const address = scope.keys.addressOf(key);
  return scope.keys.dueMs(address) > scope.nowMs || !isAllExpired(scope, address);
}

/** Whether nothing is left of a key that is due. */
function isAllExpired(scope: Scope, address: Binary): boolean {
  if ((scope.keys.get(address)?.deadlineMs ?? Infinity) <= scope.nowMs) return true;
  const hash = new PagedHash(scope, address, 'hash');
  return hash.hasMoreExpiredThan(hash.size - 1);
}

function removeExpired(scope: Scope, address: Binary, most: number): number {
  const { keys, nowMs } = scope;
  const isKeyExpired = (keys.get(address)?.deadlineMs ?? Infinity) <= nowMs;
  const count = isKeyExpired ? 1 : new PagedHash(scope, address, 'hash').removeExpired(most);
  if (isKeyExpired) keys.delete(address, 'expired');
  else if (isEmptied(keys.get(address))) keys.replace(address, undefined);
  if (isOfRequest(address)) return count;
  if (isKeyExpired) keys.expiredKeys++;
  keys.expiries?.push(...eventsOf(bufferOf(splitAddress(address)[1]), isKeyExpired, keys.get(address) === undefined));
  return count;
}

function eventsOf(key: Buffer, isKeyExpired: boolean, isGone: boolean): readonly KeyEvent[] {
  if (isKeyExpired) return [{ flag: 'x', name: 'expired', key }];
  return [{ flag: 'h', name: 'hexpired', key }, ...(isGone ? [{ flag: 'g', name: 'del', key }] : [])];
}
