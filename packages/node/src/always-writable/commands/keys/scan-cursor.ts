/**
 * Cursors of SCAN: a decimal below 2^53, since many clients make a JavaScript number or a double of it, and would come
 * back with another one. A cursor depends on no state that could be lost.
 *
 *   slot, 14 bits | mark, 39 bits of a hash of the last address that was looked at; 0: the slot's start
 *
 * Keys are visited slot by slot, and in a slot in the order of addresses. The mark finds the address again: quickly in the
 * memory of the node that gave the cursor, else by looking through the slot for it. When it is no longer there, the slot is begun
 * again: a key may come twice then, and none is missed.
 */
import type { Buffer } from 'node:buffer';
import { murmur3 } from '@kvd/replication';
import type { ScanPlace } from '../../quorum/reads/scan-reader.ts';

/** The number of possible marks in a slot. */
const MARKS = 2 ** 39;
const HIGH_BITS = 0x7f;
const CURSOR_DIGITS_MAX = 20;
/** An address begins with its slot. A position that is not longer than this has no mark. */
const SLOT_BYTES = 2;

/** Where a scan goes on; `mark` 0: at the start of the slot. */
export interface ScanCursor {
  readonly slot: number;
  readonly mark: number;
}

/** Accepts only digits, as Redis does; `undefined` for an invalid cursor. */
export function readCursor(word: Buffer): ScanCursor | undefined {
  const text = word.toString('latin1', 0, CURSOR_DIGITS_MAX + 1);
  if (!/^\d{1,20}$/.test(text)) return undefined;
  const number = Number(text);
  return Number.isSafeInteger(number) ? { slot: Math.floor(number / MARKS), mark: number % MARKS } : undefined;
}

/** Returns '0' when the scan is complete. */
export function cursorOf(place: ScanPlace | undefined): string {
  if (place === undefined) return '0';
  return String(place.slot * MARKS + (place.after.length > SLOT_BYTES ? markOf(place.after) : 0));
}

/** Never 0. */
export function markOf(address: Uint8Array): number {
  const [high, low] = murmur3(address, address.length, 0);
  return (high & HIGH_BITS) * 2 ** 32 + (low >>> 0) || 1;
}
