/**
 * FLUSHDB and FLUSHALL: databases are emptied by raising their generation at every member. Records of older generations
 * are not read, accepted or sent from then on, and are dropped in the background
 * (maintenance/expiry/generation-sweeper.ts).
 *
 *   ask all members what they know ─► all have answered ─► one generation more, here ─► given to all ─► all hold it durably: ok
 *                                  └► not all: refused, nothing was done                             └► not all: indeterminate
 *
 * All members are needed because a member that missed the flush would keep serving the old generation. They are asked
 * first because a write acknowledged before this FLUSH may be in a generation that this node has not heard of yet, and
 * the new generation must be above that one. Their answers also move this node's hybrid time past all their earlier
 * writes.
 *
 * If a member still misses the flush, the writes that it accepts after the time of the flush are kept
 * (maintenance/expiry/late-writes.ts).
 *
 * The answers also bring the request ids of earlier flushes. A retry raises nothing, and only waits for all members.
 */
import { type LayoutName, layoutOf, nextGeneration } from './database-layout.ts';
import { type FlushId, type FlushIdState, stateOfFlushId, withFlushId } from './flush-ids.ts';
import { withFlushTime } from './flush-times.ts';
import type { KeyspaceSpread, SpreadResult } from '../keyspaces/spread.ts';

/**
 * The outcome of a flush. `failed` means that nothing was dropped. `indeterminate` means that the flush is under way,
 * and will eventually reach all members.
 */
export type FlushOutcome =
  | { readonly status: 'ok'; readonly members: number }
  | { readonly status: 'failed' | 'indeterminate'; readonly detail: string }
  /** Nothing was dropped, because of the request id. */
  | { readonly status: 'refused'; readonly detail: Exclude<FlushIdState, 'new' | 'done'> };

export interface FlushRequest {
  readonly databases: readonly number[];
  /** The timeout of each of the flush's two steps: asking all members, and sending them the new generation. */
  readonly timeoutMs: number;
  /**
   * The layout that the databases get.
   *
   * @default the layout that each database has
   */
  readonly layout?: LayoutName | undefined;
  /** The number of shards, for the layout `consistent`. */
  readonly shards?: number | undefined;
  readonly id?: FlushId | undefined;
}

export function flush(spread: KeyspaceSpread, request: FlushRequest, done: (outcome: FlushOutcome) => void): void {
  const { timeoutMs } = request;
  spread.change(
    (table) => table,
    timeoutMs,
    (error, { missing }) => {
      if (error !== undefined) done({ status: 'failed', detail: error.message });
      else if (missing.length > 0) done({ status: 'failed', detail: notAllAnswer(missing) });
      else raise(spread, request, done);
    },
  );
}

function raise(spread: KeyspaceSpread, request: FlushRequest, done: (outcome: FlushOutcome) => void): void {
  const { databases, timeoutMs, id } = request;
  let state: FlushIdState = 'new';
  spread.change(
    (table, stamp) => {
      if (id !== undefined) state = stateOfFlushId(table, id, stamp);
      if (state !== 'new') return table;
      const emptied = databases.reduce((before, database) => {
        const after = before.withGeneration(database, flushed(before.generationOf(database), request));
        return after === before ? before : withFlushTime(after, { database, timeoutMs }, stamp);
      }, table);
      return id === undefined ? emptied : withFlushId(emptied, id, stamp);
    },
    timeoutMs,
    (error, result) => {
      if (state === 'reused' || state === 'no-room') done({ status: 'refused', detail: state });
      else done(error === undefined ? raised(result) : notStored(error));
    },
  );
}

/**
 * Returns a database's generation after the flush. A consistent database whose layout and number of shards stay the
 * same keeps its generation and its Raft groups. Their leaders empty it.
 */
function flushed(generation: number, { layout, shards = 1 }: FlushRequest): number {
  const isUnchanged = layout === undefined || (layout === 'consistent' && shards === layoutOf(generation).shards);
  return layoutOf(generation).kind === 'consistent' && isUnchanged
    ? generation
    : nextGeneration(generation, layout, shards);
}

function raised({ missing, holders }: SpreadResult): FlushOutcome {
  if (missing.length === 0) return { status: 'ok', members: holders.length };
  const who = missing.join(', ');
  return {
    status: 'indeterminate',
    detail: `the flush is on its way: ${who} has not confirmed it, and serves the earlier keys until it does`,
  };
}

/**
 * The outcome of a flush that this node failed to store. It is indeterminate: nothing was sent to other nodes, but the
 * flush may be in this node's log, where the next start would find it.
 */
function notStored(error: Error): FlushOutcome {
  return {
    status: 'indeterminate',
    detail: `the flush could not be stored here: ${error.message}; it may still happen`,
  };
}

function notAllAnswer(missing: readonly string[]): string {
  const verb = missing.length === 1 ? 'does' : 'do';
  return `a flush needs all members, and ${missing.join(', ')} ${verb} not answer; nothing was dropped`;
}
