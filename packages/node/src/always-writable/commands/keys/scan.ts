/** SCAN KEYS DBSIZE RANDOMKEY: commands on all keys of the cluster, wherever they are. */
import { CONFLICTS_TYPE } from '../../../database/argument-checks.ts';
import { Buffer } from 'node:buffer';
import { checkedPattern, failure, Glob, type RespValue, readScanOptions, type ScanOptions } from '@kvd/redis';
import { databaseOfAddress, generationOfAddress } from '@kvd/replication';
import { SLOT_COUNT } from '@kvd/ring';
import { addressIn, slotIn } from '../../../cluster/databases/database-layout.ts';
import { LOADING_PREFIX } from '../../../key-formats/loading-markers.ts';
import type { Call, Handler } from '../../../database/database.ts';
import type { ScannedKey, ScanPlace } from '../../quorum/reads/scan-reader.ts';
import { CONFLICT_INDEX } from '../../../peers/member-versions.ts';
import { clusterOf } from '../cluster-access.ts';
import { readFailed } from '../failures.ts';
import { entryOf } from '../key-requests.ts';
import { FIRST_PLACE, type KeyPage, type PageWanted, walkPages } from './all-keys.ts';
import { cursorOf, markOf, readCursor, type ScanCursor } from './scan-cursor.ts';

const INVALID_CURSOR = failure('ERR invalid cursor');
/** An owner reads a page in one go, and hashes its records: some 3 ms. */
const PAGE_MAX = 250;
/**
 * The most pages that one SCAN reads. Many are needed if neighbouring slots mostly have different owners, or most
 * records are deleted.
 */
const PAGES_MAX = 64;
const KEYS_PER_DRAW = 32;
const MARKERS_PER_PAGE = 64;

type Found = (keys: readonly Buffer[]) => void;

function scan(call: Call): void {
  const word = call.args[1] as Buffer;
  const cursor = readCursor(word);
  if (cursor === undefined) return call.reply(INVALID_CURSOR);
  const options = readScanOptions(call.args, 'keys');
  const onlyConflicts = options.type === CONFLICTS_TYPE || undefined;
  const refusal = onlyConflicts && refusalOfConflicts(call);
  if (refusal !== undefined) return call.reply(failure(refusal));
  placeOf(call, word, { ...cursor, onlyConflicts }, (place) =>
    scanFrom(call, { place, onlyConflicts }, onlyConflicts ? { ...options, type: undefined } : options),
  );
}

export function refusalOfConflicts({ services }: Call): string | undefined {
  const { versions } = clusterOf(services);
  return versions.hasMemberBelow(CONFLICT_INDEX.version) ? versions.refusalOf(CONFLICT_INDEX) : undefined;
}

function scanFrom(call: Call, start: Pick<PageWanted, 'place' | 'onlyConflicts'>, options: ScanOptions): void {
  const found: Buffer[] = [];
  let left = options.count;
  let pages = 0;
  const limit = Math.min(options.count, PAGE_MAX);
  // Filtering at the owners is several times faster, but their pages then hide how many keys were deleted ones. The
  // first call counts only live keys, so that it returns all of a small database, as Redis does.
  const isFirstCall = start.place.slot === 0 && start.place.after.length === 0;
  const pattern = isFirstCall ? undefined : options.match?.pattern;
  const more = (page: KeyPage): boolean => {
    for (const { key, type } of page.matching) if ((options.type ?? type) === type) found.push(key);
    left -= pattern === undefined ? page.keys.length : limit;
    return left > 0 && ++pages < PAGES_MAX;
  };
  const wanted = { ...start, limit, match: options.match, pattern };
  walkPages(call, wanted, more, (next) => {
    const cursor = cursorOf(next);
    if (next !== undefined && readCursor(Buffer.from(cursor))?.mark)
      call.session.clients.scans.remember(cursor, next.after);
    call.reply([cursor, found]);
  });
}

/** The position of the cursor's mark, or the start of its slot if the mark is not found. */
function placeOf(
  call: Call,
  word: Buffer,
  { slot, mark, onlyConflicts }: ScanCursor & Pick<PageWanted, 'onlyConflicts'>,
  done: (place: ScanPlace) => void,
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
  walkPages(call, { place: start, toSlot: slot, limit: PAGE_MAX, onlyConflicts }, more, () => done(place));
}

/** The cursor may belong to another database, or date from before a FLUSH. Then the slot is scanned from its start. */
function isHere({ services }: Call, address: Uint8Array): boolean {
  const isOfDatabase = databaseOfAddress(address) === services.database;
  return isOfDatabase && generationOfAddress(address) === services.generation();
}

function keys(call: Call): void {
  const match = new Glob(checkedPattern(call.args[1] as Buffer));
  const most = call.session.clients.settings.keysMax;
  const found: Buffer[] = [];
  const more = (page: KeyPage): boolean => {
    // Copy the key: a view would keep its whole page in memory.
    for (const { key } of page.matching) found.push(Buffer.from(key));
    return found.length <= most && !call.session.isClientGone;
  };
  const wanted = { place: FIRST_PLACE, limit: PAGE_MAX, match, pattern: match.pattern };
  walkPages(call, wanted, more, () => call.reply(found.length > most ? tooMany(most) : found));
}

function tooMany(most: number): RespValue {
  return failure(`ERR kvd: more than kvd-keys-max ${most} keys match; use SCAN, or raise the limit with CONFIG SET`);
}

function dbsize(call: Call): void {
  entryOf(call.services).countKeys((outcome) =>
    call.reply(outcome.status === 'ok' ? outcome.keys : readFailed(outcome)),
  );
}

export function countConflicts(call: Call, done: (count: number) => void): void {
  const refusal = refusalOfConflicts(call);
  if (refusal !== undefined) return call.reply(failure(refusal));
  entryOf(call.services).countKeys(
    (outcome) => (outcome.status === 'ok' ? done(outcome.keys) : call.reply(readFailed(outcome))),
    true,
  );
}

/** Starts at a random slot and wraps around, so keys that follow empty slots are more likely than others. */
function randomKey(call: Call): void {
  const { random } = call.services.runtime;
  const slot = random.uint32() % SLOT_COUNT;
  const from = (place: ScanPlace, otherwise: () => void): void => {
    let drawn: Buffer | undefined;
    const more = (page: KeyPage): boolean => {
      drawn = page.keys[random.uint32() % page.keys.length]?.key;
      return drawn === undefined;
    };
    walkPages(call, { place, limit: KEYS_PER_DRAW }, more, () =>
      drawn === undefined ? otherwise() : call.reply(drawn),
    );
  };
  from({ slot, after: FIRST_PLACE.after }, () => from(FIRST_PLACE, () => call.reply(null)));
}

export const SCAN_ROUTES: Readonly<Record<string, Handler>> = { scan, keys, dbsize, randomkey: randomKey };

export function keysInSlot(call: Call, { slot, most }: Record<'slot' | 'most', number>, done: Found): void {
  const found: Buffer[] = [];
  const wanted = { place: { slot, after: FIRST_PLACE.after }, toSlot: slot, limit: Math.min(most, PAGE_MAX) };
  const more = (page: KeyPage): boolean => {
    for (const { key } of page.keys) found.push(key);
    return found.length < most;
  };
  walkPages(call, wanted, more, () => done(found.slice(0, most)));
}

/** The markers share a slot, and are neighbours in it. */
export function loadingMarkers(call: Call, most: number, done: Found): void {
  const [prefix, found] = [Buffer.from(LOADING_PREFIX), [] as Buffer[]];
  const isMarker = ({ key }: ScannedKey): boolean => prefix.equals(key.subarray(0, prefix.length));
  const place = { slot: slotIn(call.services, prefix), after: addressIn(call.services, prefix) };
  const more = (page: KeyPage): boolean => {
    for (const { key } of page.keys.filter(isMarker)) found.push(key);
    return page.visited.every(isMarker) && found.length < most;
  };
  walkPages(call, { place, toSlot: place.slot, limit: MARKERS_PER_PAGE }, more, () => done(found));
}
