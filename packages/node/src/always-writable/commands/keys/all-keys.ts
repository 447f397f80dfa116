/**
 * Walks over all keys of the cluster for a command, page by page. Keys that differ between owners are read, so the
 * result matches what GET would find. A command on all keys waits for the earlier writes of its connection, because it
 * must see them.
 */
import { Buffer } from 'node:buffer';
import { type Glob, MATCH_STEPS_MAX } from '@kvd/redis';
import { type Consistency, hasConflict, type KeyType, typeOfValue, winner } from '@kvd/replication';
import type { Call } from '../../../database/database.ts';
import type { ScannedKey, ScanPlace, ScanRequest } from '../../quorum/reads/scan-reader.ts';
import { scatter } from '../across-slots/scatter.ts';
import { readFailed } from '../failures.ts';
import { entryOf, readOutline, withConsistency } from '../key-requests.ts';

export const FIRST_PLACE: ScanPlace = Object.freeze({ slot: 0, after: Buffer.alloc(0) });

export interface KeyPage {
  /** Every key that is there. */
  readonly keys: readonly ScannedKey[];
  /** Those that match the pattern. */
  readonly matching: readonly ScannedKey[];
  /** Records that were looked at, deleted ones too. */
  readonly visited: readonly ScannedKey[];
  readonly next: ScanPlace | undefined;
}

export interface PageWanted {
  readonly place: ScanPlace;
  readonly limit: number;
  readonly toSlot?: number;
  readonly match?: Glob | undefined;
  /** That of `match`, if the page need not have the other keys at all. */
  readonly pattern?: Uint8Array | undefined;
  /** Finds the keys that have a conflict, even if GET finds nothing in them. */
  readonly onlyConflicts?: true | undefined;
}

/** Reads one page. If that fails, the client gets the error and `done` is not called. */
function readPage(
  call: Call,
  consistency: Consistency,
  { match, ...wanted }: PageWanted,
  done: (page: KeyPage) => void,
): void {
  entryOf(call.services).scan({ ...wanted, consistency }, (outcome) => {
    if (outcome.status !== 'ok') return call.reply(readFailed(outcome));
    settleDiffering(call, { consistency, onlyConflicts: wanted.onlyConflicts }, outcome.keys, (keys) =>
      filterInTurns(call, keys, match, (matching) =>
        done({ keys, matching, visited: outcome.keys, next: outcome.next }),
      ),
    );
  });
}

/** A page of long keys and a long pattern would block others for too long in one go. */
function filterInTurns(
  { services }: Call,
  keys: readonly ScannedKey[],
  match: Glob | undefined,
  done: (matching: readonly ScannedKey[]) => void,
): void {
  if (match === undefined) return done(keys);
  const matching: ScannedKey[] = [];
  const goOn = (from: number): void => {
    for (let at = from, steps = 0; at < keys.length; at++) {
      if (steps >= MATCH_STEPS_MAX) return services.scheduler.later(() => goOn(at));
      const scanned = keys[at] as ScannedKey;
      steps += match.stepsFor(scanned.key);
      if (match.matches(scanned.key)) matching.push(scanned);
    }
    done(matching);
  };
  goOn(0);
}

function settleDiffering(
  call: Call,
  { consistency, onlyConflicts }: Pick<ScanRequest, 'consistency' | 'onlyConflicts'>,
  keys: readonly ScannedKey[],
  done: (live: readonly ScannedKey[]) => void,
): void {
  const differing = keys.filter(({ state }) => state === 'differs');
  if (differing.length === 0) return done(keys.filter(({ state }) => state === 'live'));
  scatter<KeyType>(
    call.services.scheduler,
    differing.length,
    (i, settled) =>
      readOutline(call, consistency, (differing[i] as ScannedKey).key, (record, failed) => {
        if (onlyConflicts)
          return settled(record && hasConflict(record, call.services.nowMs()) ? 'string' : undefined, failed);
        const value = record && winner(record, call.services.nowMs());
        settled(value && typeOfValue(value), failed);
      }),
    (found, failed) => {
      if (failed !== undefined) return call.reply(failed);
      const shown = new Map(differing.map((key, i) => [key, found[i]]));
      const live = keys.flatMap((key) => {
        const type = key.state === 'live' ? key.type : shown.get(key);
        return type === undefined ? [] : [{ ...key, type }];
      });
      done(live);
    },
  );
}

/**
 * Reads page after page, until `more` returns false or no page is left. `done` gets the position of the next page. If a
 * page cannot be read, the client gets the error instead.
 */
export function walkPages(
  call: Call,
  wanted: PageWanted,
  more: (page: KeyPage) => boolean,
  done: (next: ScanPlace | undefined) => void,
): void {
  const walk = (consistency: Consistency, place: ScanPlace): void =>
    readPage(call, consistency, { ...wanted, place }, (page) => {
      const { next } = page;
      call.session.usage.total += wanted.pattern === undefined ? page.visited.length : wanted.limit;
      if (!more(page) || next === undefined) return done(next);
      // Read the next page in a later turn: others are served in between, and the stack stays short.
      call.services.scheduler.request(() => walk(consistency, next), call.session.usage.cost);
    });
  withConsistency(call, undefined, (consistency) => walk(consistency, wanted.place));
}
