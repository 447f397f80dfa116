/**
 * The cursors of SCAN. A cursor is a decimal number below 2^53, because many clients convert it to a double and would
 * send a larger number back rounded. A cursor depends on no state that could be lost.
 *
 *   slot, 14 bits | mark, 39 bits of a hash of the last address that was looked at; 0: the slot's start
 *
 * Keys are visited slot by slot, and within a slot in the order of their addresses. The hash (`mark`) identifies the
 * last address. The node that issued the cursor finds the address quickly in its memory. Otherwise the slot is searched
 * for it. If the address no longer exists, the scan restarts the slot. It may then return a key twice, but it misses
 * none.
 */
import type { Buffer } from 'node:buffer';
import { murmur3 } from '@kvd/replication';
import type { ScanPlace } from '../../quorum/reads/scan-reader.ts';

/** The number of possible values of a cursor's `mark`, the 39-bit hash of the last address that was scanned. */
const MARKS = 2 ** 39;
const HIGH_BITS = 0x7f;
const CURSOR_DIGITS_MAX = 20;
/**
 * The length of the slot number with which every address begins. A scan position that is no longer than this is the
 * start of a slot, so its cursor has no hash of an address.
 */
const SLOT_BYTES = 2;

/** The position at which a scan continues. `mark` is a hash of the last scanned address, or 0 at the slot's start. */
export interface ScanCursor {
  readonly slot: number;
  readonly mark: number;
}

/** Parses a SCAN cursor, which may contain only digits, as in Redis. Returns undefined for an invalid cursor. */
export function readCursor(word: Buffer): ScanCursor | undefined {
  const text = word.toString('latin1', 0, CURSOR_DIGITS_MAX + 1);
  if (!/^\d{1,20}$/.test(text)) return undefined;
  const number = Number(text);
  return Number.isSafeInteger(number) ? { slot: Math.floor(number / MARKS), mark: number % MARKS } : undefined;
}

/**
 * Encodes a scan position as a SCAN cursor. Returns '0' if `place` is undefined, which means that the scan is complete.
 */
export function cursorOf(place: ScanPlace | undefined): string {
  if (place === undefined) return '0';
  return String(place.slot * MARKS + (place.after.length > SLOT_BYTES ? markOf(place.after) : 0));
}

/** Returns a 39-bit hash of the address. It is never 0. */
export function markOf(address: Uint8Array): number {
  const [high, low] = murmur3(address, address.length, 0);
  return (high & HIGH_BITS) * 2 ** 32 + (low >>> 0) || 1;
}
