/** SCAN KEYS DBSIZE RANDOMKEY: commands on all keys of the cluster, wherever they are. */
import { type Consistency, databaseOfAddress, generationOfAddress } from '@kvd/replication';
import { failure, type RespValue } from '../../resp/value.ts';
import { readInt64 } from '../../resp/decimal.ts';
import type { ScanPlace } from '../../requests/scan-reader.ts';
import { FIRST_PLACE, type KeyPage, type PageWanted, walkPages } from './all-keys.ts';
import type { Call, CommandSpec } from '../command-spec.ts';
import { Glob, isPatternTooLong, PATTERN_TOO_LONG } from '../common/glob.ts';
import { withDefaultConsistency } from '../common/records.ts';
import { NOT_AN_INTEGER, readFailed, SYNTAX_ERROR } from '../common/reply-errors.ts';
import { cursorOf, markOf, readCursor, type ScanCursor } from '../../sessions/scan-cursor.ts';
import { family } from '../spec-builders.ts';

const INVALID_CURSOR = failure('ERR invalid cursor');
const COUNT_DEFAULT = 10;
/** An owner reads a page in one go, and hashes its records: some 3 ms. */
const PAGE_MAX = 250;
/**
 * The most pages that one SCAN reads. Many are needed if neighbouring slots mostly have different owners, or most
 * records are deleted.
 */
const PAGES_MAX = 64;
const SLOTS = 16_384;
const KEYS_PER_DRAW = 32;

interface ScanOptions {
  readonly match: Glob | undefined;
  readonly count: number;
  readonly type: string | undefined;
}

function scan(call: Call): void {
  const word = call.args[1] as Buffer;
  const cursor = readCursor(word);
  if (cursor === undefined) return call.reply(INVALID_CURSOR);
  const options = readScanOptions(call.args);
  if ('refusal' in options) return call.reply(options.refusal);
  withDefaultConsistency(call, (consistency) =>
    placeOf(call, consistency, word, cursor, (place, failed) => {
      if (place === undefined) return call.reply(failed as RespValue);
      scanFrom(call, consistency, place, options);
    }),
  );
}

function scanFrom(call: Call, consistency: Consistency, place: ScanPlace, options: ScanOptions): void {
  const found: Buffer[] = [];
  let left = options.count;
  let pages = 0;
  const more = (page: KeyPage): boolean => {
    for (const { key, type } of page.matching) if ((options.type ?? type) === type) found.push(key);
    left -= page.keys.length;
    return left > 0 && ++pages < PAGES_MAX;
  };
  const wanted = { place, limit: Math.min(options.count, PAGE_MAX), match: options.match };
  walkPages(call, consistency, wanted, more, (next, failed) => {
    if (failed !== undefined) return call.reply(failed);
    const cursor = cursorOf(next);
    if (next !== undefined) call.session.clients.scans.remember(cursor, next);
    call.reply([cursor, found]);
  });
}

/** The position of the cursor's mark, or the start of its slot if the mark is not found. */
function placeOf(
  call: Call,
  consistency: Consistency,
  word: Buffer,
  { slot, mark }: ScanCursor,
  done: (place: ScanPlace | undefined, failed?: RespValue) => void,
): void {
  const start = { slot, after: FIRST_PLACE.after };
  if (mark === 0) return done(start);
  const known = call.session.clients.scans.find(word.toString('latin1'));
  if (known !== undefined) return done(isHere(call, known) ? { slot, after: known } : start);
  let place: ScanPlace = start;
  const more = ({ visited }: KeyPage): boolean => {
    const last = visited.find(({ address }) => markOf(address) === mark);
    if (last !== undefined) place = { slot, after: last.address };
    return last === undefined;
  };
  walkPages(call, consistency, { place: start, toSlot: slot, limit: PAGE_MAX }, more, (_, failed) =>
    failed === undefined ? done(place) : done(undefined, failed),
  );
}

/** The cursor may belong to another database, or date from before a FLUSH. Then the slot is scanned from its start. */
function isHere({ services }: Call, address: Uint8Array): boolean {
  const isOfDatabase = databaseOfAddress(address) === services.database;
  return isOfDatabase && generationOfAddress(address) === services.generation();
}

/** As in Redis, the first invalid option is reported. */
function readScanOptions(args: readonly Buffer[]): ScanOptions | { readonly refusal: RespValue } {
  let match: Buffer | undefined;
  let type: string | undefined;
  let count = COUNT_DEFAULT;
  for (let i = 2; i < args.length; i += 2) {
    const name = (args[i] as Buffer).toString('latin1', 0, 8).toUpperCase();
    const value = args[i + 1];
    if (value === undefined) return { refusal: SYNTAX_ERROR };
    if (name === 'MATCH' && isPatternTooLong(value)) return { refusal: failure(PATTERN_TOO_LONG) };
    if (name === 'MATCH') match = value;
    else if (name === 'TYPE') type = value.toString('latin1').toLowerCase();
    else if (name !== 'COUNT') return { refusal: SYNTAX_ERROR };
    else {
      const number = readInt64(value);
      if (number === undefined) return { refusal: NOT_AN_INTEGER };
      if (number < 1n) return { refusal: SYNTAX_ERROR };
      count = Number(number);
    }
  }
  return { match: match && new Glob(match), type, count };
}

function keys(call: Call): void {
  const word = call.args[1] as Buffer;
  if (isPatternTooLong(word)) return call.reply(failure(PATTERN_TOO_LONG));
  const most = call.session.clients.settings.keysMax;
  const found: Buffer[] = [];
  let seen = 0;
  const more = (page: KeyPage): boolean => {
    seen += page.keys.length;
    for (const { key } of page.matching) found.push(key);
    return seen <= most;
  };
  const wanted = { place: FIRST_PLACE, limit: PAGE_MAX, match: new Glob(word) };
  everyKey(call, wanted, more, () => call.reply(seen > most ? tooMany(most) : found));
}

function tooMany(most: number): RespValue {
  return failure(`ERR kvd: there are more than kvd-keys-max ${most} keys; use SCAN, which takes them a few at a time`);
}

function dbsize(call: Call): void {
  call.services.countKeys((outcome) => call.reply(outcome.status === 'ok' ? outcome.keys : readFailed(outcome)));
}

/** Starts at a random slot and wraps around, so keys that follow empty slots are more likely than others. */
function randomKey(call: Call): void {
  const { random } = call.services.runtime;
  const slot = random.uint32() % SLOTS;
  const draw = (page: KeyPage): Buffer | undefined => page.keys[random.uint32() % page.keys.length]?.key;
  const from = (place: ScanPlace, otherwise: () => void): void => {
    let drawn: Buffer | undefined;
    const more = (page: KeyPage): boolean => {
      drawn = draw(page);
      return drawn === undefined;
    };
    everyKey(call, { place, limit: KEYS_PER_DRAW }, more, () =>
      drawn === undefined ? otherwise() : call.reply(drawn),
    );
  };
  from({ slot, after: FIRST_PLACE.after }, () => from(FIRST_PLACE, () => call.reply(null)));
}

function everyKey(
  call: Call,
  wanted: PageWanted,
  more: (page: KeyPage) => boolean,
  done: (next: ScanPlace | undefined) => void,
): void {
  withDefaultConsistency(call, (consistency) =>
    walkPages(call, consistency, wanted, more, (next, failed) =>
      failed === undefined ? done(next) : call.reply(failed),
    ),
  );
}

const reads = family({ flags: ['readonly'], group: 'generic', alone: true });

export const SCAN_COMMANDS: readonly CommandSpec[] = [
  reads('scan', -2, scan, { categories: ['keyspace'], alone: 'behind-keys' }),
  reads('keys', 2, keys, { categories: ['dangerous'] }),
  reads('dbsize', 1, dbsize, { group: 'server' }),
  reads('randomkey', 1, randomKey),
];
