/**
 * Reports each FLUSHDB and FLUSHALL, in either kind of database, to `KeptFlushes`, which keeps the flushed data so that
 * the flush can be undone. Each flush is described in a note at the moment it happens.
 */
import { DATABASES, SLOT_MAX } from '@kvd/replication';
import { SLOT_COUNT } from '@kvd/ring';
import { flushIdOf, type FlushNote, putNote } from '../backup/flush-notes.ts';
import { KeptFlushes } from '../backup/kept-flushes.ts';
import { estimateKeys } from '../backup/readers/paged-keys.ts';
import type { NodeFacilities } from '../consistent/context.ts';
import type { NodeParts } from './node-parts.ts';
import { layoutOf } from '../cluster/databases/database-layout.ts';
import { mayLackWrites } from '../cluster/replicas/rebuild-progress.ts';
import { type NodeContext, reportHealth } from './node-context.ts';

/**
 * The disk space that must stay free while flushed data is kept for an undo, as a multiple of the engine's reserve. An
 * engine refuses writes when the free space falls to one reserve, and a consistent database when it falls to two.
 */
const FREE_RESERVES_MIN = 3;

type Parts = Pick<
  NodeParts,
  'engine' | 'clock' | 'keyspaces' | 'placement' | 'databases' | 'keeper' | 'hints' | 'counting'
>;

/**
 * Creates the `KeptFlushes`, and reports each flush of an always-writable database to it. Call this before anything
 * else listens for new generations, so that the old generation's key counts are still available.
 */
export function keepFlushes(node: NodeContext, parts: Parts, onReleased: () => void): KeptFlushes {
  const { config, runtime } = node;
  const { engine, clock, keyspaces } = parts;
  const flushes = new KeptFlushes({
    ...{ engine, config, runtime, onReleased },
    nowMs: () => clock.passedMs(),
    freeBytesMin: () => freeBytesMin(node, parts),
  });
  if (config.keepFlushedMs === 0) return flushes;
  const prepared = new Map<number, FlushNote>();
  keyspaces.onPrepare((table, batch) => {
    prepared.clear();
    for (let database = 0; database < DATABASES; database++) {
      const generation = keyspaces.generationOf(database);
      if (table.generationOf(database) === generation || layoutOf(generation).kind === 'consistent') continue;
      const note = describe(node, parts, database);
      prepared.set(database, note);
      putNote(batch, note);
    }
  });
  keyspaces.onGeneration((database) => {
    const note = prepared.get(database);
    // Check for emptiness here and not in `onPrepare`, because writes to the flushed generation continued while the
    // flush's note was synced to disk.
    if (note !== undefined)
      flushes.keep(holdsNothing(parts, database) ? { ...note, isEmpty: true, members: [] } : note);
  });
  return flushes;
}

/**
 * Returns the function that keeps the flushed data of a consistent database, so that the flush can be undone. The note
 * that describes the flush lists no other members, because each replica has all writes of its shard.
 */
export function keepConsistentFlush(flushes: KeptFlushes, clock: Parts['clock']): NodeFacilities['keepFlushed'] {
  return ({ engine, index, tag, shard, prefix, ...place }, done) => {
    const { database, generation, pagedGeneration } = place;
    const keys = estimateKeys({ engine, prefix }, pagedGeneration);
    const identity =
      tag === undefined
        ? { id: flushIdOf(database, generation, pagedGeneration, index) }
        : { id: flushIdOf(database, generation, tag), shard, prefix };
    const note = {
      ...identity,
      ...place,
      timeMs: Math.floor(clock.wallMs()),
      keys,
      isEmpty: keys === 0,
      isFit: true,
      members: [],
    };
    const isGone = (): boolean => estimateKeys({ engine, prefix }, pagedGeneration) === 0;
    if (keys > 0) return flushes.keep(note, { engine, done, ...(tag !== undefined && { isGone }) });
    // Record the flush of an empty shard too, because a restore must distinguish an empty shard from a missing one.
    if (tag !== undefined) flushes.keep(note);
    done();
  };
}

function describe(node: NodeContext, parts: Parts, database: number): FlushNote {
  const { running } = node;
  const generation = parts.keyspaces.generationOf(database);
  return {
    id: flushIdOf(database, generation),
    database,
    generation,
    timeMs: Math.floor(parts.clock.wallMs()),
    keys: keysOf(parts, database),
    isEmpty: false,
    isFit: running.copies?.progress.missing === 0 && !node.isOutgrown() && !mayLackWrites(reportHealth(running)),
    members: parts.placement.ring.members
      .filter(({ isLost }) => !isLost)
      .map(({ id, host, port }) => [id, `${host}:${port}`]),
  };
}

function keysOf({ databases, placement, keeper, keyspaces }: Parts, database: number): number {
  if (!databases.list.includes(database)) return 0;
  const runs = placement.ring.runs().filter(({ row }) => row.includes(placement.self));
  const { keys } = keeper.keysInMemory(database, runs);
  if (keys === 0 || layoutOf(keyspaces.generationOf(database)).name !== 'spread') return keys;
  return Math.round((keys * SLOT_COUNT) / runs.reduce((sum, { from, to }) => sum + to - from + 1, 0));
}

/**
 * Whether the database is certainly empty on this node. Tombstones count as data, because they hide values that another
 * member may still have.
 */
function holdsNothing({ databases, hints, keeper, counting }: Parts, database: number): boolean {
  if (!databases.list.includes(database)) return true;
  if (hints.targets().length > 0 || keeper.frontier !== undefined || !keeper.stores.sums.areZero(database))
    return false;
  for (let slot = 0; slot <= SLOT_MAX; slot++) if (counting.isDue(slot)) return false;
  return true;
}

function freeBytesMin({ running: { consistent } }: NodeContext, { engine }: Parts): number {
  const replicas = consistent?.engineStats ?? [];
  return Math.max(
    FREE_RESERVES_MIN * engine.stats().space.reserveBytes,
    ...replicas.map(({ space, compactionDebtBytes }) => FREE_RESERVES_MIN * space.reserveBytes + compactionDebtBytes),
  );
}
