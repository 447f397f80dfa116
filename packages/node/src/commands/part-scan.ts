/**
 * HSCAN, SSCAN and ZSCAN: the parts of a collection, some at a time, in the order of their names.
 *
 * The cursor is a mark of the last part that was returned. A part that was deleted since is still known for ten minutes
 * or more. If the mark matches no known part, the scan starts again. So every part that exists during the whole scan is
 * returned at least once.
 */
import { Buffer } from 'node:buffer';
import { murmur3 } from '@kvd/replication';
import { readInt64 } from '../resp/decimal.ts';
import type { Collection, Part } from '../shard/transaction.ts';
import { Refused } from '../shard/transaction.ts';
import { optionName } from './expiry-options.ts';
import { globMatches, isPatternTooLong, PATTERN_TOO_LONG } from './glob.ts';
import { NOT_AN_INTEGER, SYNTAX } from './refusals.ts';

const COUNT_DEFAULT = 10;
/** A collection up to this size is returned in one reply, as Redis does for its compact collections. */
const AT_ONCE_MAX = 512;
/** A page ends after this many bytes and steps of matching, whatever COUNT says. Each part counts PART_BYTES more. */
const PAGE_BYTES = 16 * 1024 * 1024;
const PART_BYTES = 128;
/** For the budget: the work of one step of matching. */
const STEP_BYTES = 4;
const MARKS_MAX = 4096;
const TWO_20 = 2 ** 20;

/** How far each scan has come, by key and cursor. */
const places = new Map<string, Buffer>();

export interface PartPage {
  /** '0' means that the scan is complete. */
  readonly cursor: string;
  readonly parts: readonly Part[];
}

/** `args`: the command's words; the cursor follows the key. */
export function scanParts(collection: Collection, args: readonly Buffer[]): PartPage {
  const cursor = (args[2] as Buffer).toString('latin1');
  if (!/^\d{1,20}$/.test(cursor)) throw new Refused('ERR invalid cursor');
  if (collection.size === 0) return { cursor: '0', parts: [] };
  let match: string | undefined;
  let count = COUNT_DEFAULT;
  for (let i = 3; i < args.length; i += 2) {
    const value = args[i + 1];
    const option = optionName(args[i] as Buffer);
    if (value === undefined || (option !== 'MATCH' && option !== 'COUNT')) throw new Refused(SYNTAX);
    if (option === 'MATCH' && isPatternTooLong(value)) throw new Refused(PATTERN_TOO_LONG);
    if (option === 'MATCH') match = value.toString('latin1');
    else {
      const number = readInt64(value);
      if (number === undefined) throw new Refused(NOT_AN_INTEGER);
      if (number < 1n) throw new Refused(SYNTAX);
      count = Number(number);
    }
  }
  const isWanted = ({ name }: Part): boolean =>
    match === undefined || match === '*' || globMatches(match, name.toString('latin1'));
  const isSmall = collection.size <= AT_ONCE_MAX;
  const parts: Part[] = [];
  let seen = 0;
  let pageBytes = 0;
  let last: Buffer | undefined;
  for (const part of collection.parts({ from: placeOf(collection, cursor) })) {
    const isFull = (!isSmall && seen === count) || pageBytes >= PAGE_BYTES;
    if (isFull) return { cursor: remember(collection, last as Buffer), parts };
    seen++;
    // A match takes at most one step for each pair of characters.
    const bytes = PART_BYTES + part.value.bytes.length + part.name.length * (1 + (match?.length ?? 0));
    collection.transaction.budget.work(STEP_BYTES * bytes);
    pageBytes += bytes;
    last = part.name;
    if (isWanted(part)) parts.push(part);
  }
  return { cursor: '0', parts };
}

function placeOf(collection: Collection, cursor: string): Buffer | undefined {
  if (cursor === '0') return undefined;
  const known = places.get(`${cursor} ${collection.keyAddress.toString('latin1')}`);
  if (known !== undefined) return behind(known);
  for (const { name } of collection.parts()) if (markOf(name) === cursor) return behind(name);
  return undefined;
}

function remember(collection: Collection, name: Buffer): string {
  const cursor = markOf(name);
  if (places.size >= MARKS_MAX) {
    const [oldest] = places.keys();
    places.delete(oldest as string);
  }
  places.set(`${cursor} ${collection.keyAddress.toString('latin1')}`, Buffer.from(name));
  return cursor;
}

function behind(name: Buffer): Buffer {
  return Buffer.concat([name, Buffer.alloc(1)]);
}

/** The mark is never 0, and is below 2^53 because clients convert cursors to numbers. */
function markOf(name: Uint8Array): string {
  const [high, low] = murmur3(name, name.length, 1);
  return `${high * TWO_20 + (low & (TWO_20 - 1)) + 1}`;
}
