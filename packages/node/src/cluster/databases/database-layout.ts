/**
 * Where the keys of a database are: spread over all slots by their hash, all in a single slot, or in the Raft group of
 * that slot's owners (consistent/).
 *
 * The layout is part of the database's generation, which every address carries. So it changes only with a flush, and
 * two nodes never disagree about the slot of an address. Odd generations above 2^30 have one slot, and all others are
 * spread. Above 2^31, generations that end in two 1 bits are consistent
 * (docs/internals/formats.md "Single-slot databases"). Above 3 × 2^30, the eight bits before those two are the number
 * of shards less one.
 *
 * In a new cluster, the numbers of single-slot databases follow the first ring in the hash that makes the cluster id,
 * one byte each. The numbers of consistent databases come last, each plus 16.
 */
import { encodeAddress } from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import { shardOfSlot, SHARDS_MAX } from '@kvd/ring/internal';

export type LayoutName = 'spread' | 'single-slot' | 'consistent';

/** What a generation says about its database. `layoutOf` is the only code that decodes it. */
export interface DatabaseLayout {
  readonly name: LayoutName;
  readonly kind: 'always-writable' | 'consistent';
  /** The number of shards. It is 1 unless the database is consistent and has several shards. */
  readonly shards: number;
}

const SPREAD: DatabaseLayout = { name: 'spread', kind: 'always-writable', shards: 1 };
const SINGLE_SLOT: DatabaseLayout = { name: 'single-slot', kind: 'always-writable', shards: 1 };
/** The layouts of consistent databases, indexed by the number of shards minus one. */
const CONSISTENT: readonly DatabaseLayout[] = Array.from({ length: SHARDS_MAX }, (_, i) => ({
  name: 'consistent',
  kind: 'consistent',
  shards: i + 1,
}));

/** The generation at which the range of each layout begins. These values are used on disk and on the wire. */
const FIRST_GENERATIONS = { spread: 0, 'single-slot': 2 ** 30, consistent: 2 ** 31 } as const;
const FIRST_SHARDED_GENERATION = 3 * 2 ** 30;

/**
 * The slot that holds all keys of a single-slot database, indexed by database number. These values are used on disk and
 * on the wire. They are chosen so that, in the first ring of two, three or five nodes, consecutive databases have
 * different primaries until every node is the primary of one.
 */
export const SLOT_OF_DATABASE: readonly number[] = [
  0, 200, 1120, 7104, 8479, 5760, 4672, 13494, 4214, 13216, 11050, 12219, 3612, 15068, 6688, 14224,
];

/** Identifies a database, and gives its current generation as this node knows it. */
export interface DatabasePlace {
  readonly database: number;
  generation(): number;
}

export function layoutOf(generation: number): DatabaseLayout {
  if (generation < FIRST_GENERATIONS['single-slot'] || (generation & 1) === 0) return SPREAD;
  if (generation <= FIRST_GENERATIONS.consistent || (generation & 3) !== 3) return SINGLE_SLOT;
  return CONSISTENT[generation > FIRST_SHARDED_GENERATION ? (generation >>> 2) % SHARDS_MAX : 0] as DatabaseLayout;
}

export function shardOfKey(key: Uint8Array, shards: number): number {
  return shards === 1 ? 0 : shardOfSlot(slotOf(key), shards);
}

/** Whether a database of this generation may be consistent, or may have been in an earlier generation. */
export function mayHaveBeenConsistent(generation: number): boolean {
  return generation > FIRST_GENERATIONS.consistent;
}

export function isConsistent(place: DatabasePlace): boolean {
  return layoutOf(place.generation()).kind === 'consistent';
}

/** The lowest generation above this one that has the layout. */
export function nextGeneration(generation: number, layout = layoutOf(generation).name, shards = 1): number {
  let next = Math.max(generation, shards > 1 ? FIRST_SHARDED_GENERATION : FIRST_GENERATIONS[layout]) + 1;
  while (layoutOf(next).name !== layout || layoutOf(next).shards !== shards) next++;
  return next;
}

/** The slot of all keys of the database; undefined if they are spread. */
export function onlySlotOf(database: number, generation: number): number | undefined {
  return layoutOf(generation) === SPREAD ? undefined : SLOT_OF_DATABASE[database];
}

/** The slot of the key in the database. */
export function slotIn(place: DatabasePlace, key: Uint8Array): number {
  return onlySlotOf(place.database, place.generation()) ?? slotOf(key);
}

/** The address of the key's own record. */
export function addressIn(place: DatabasePlace, key: Uint8Array): Buffer {
  const [keyspace, generation] = [place.database, place.generation()];
  return encodeAddress({ slot: slotIn(place, key), keyspace, generation, key, subkey: new Uint8Array() });
}

/** Returns the slot that all the keys share, or undefined if they are in several slots. `keys` must not be empty. */
export function commonSlot(place: DatabasePlace, keys: readonly Uint8Array[]): number | undefined {
  const only = onlySlotOf(place.database, place.generation());
  if (only !== undefined) return only;
  const slot = slotOf(keys[0] as Uint8Array);
  for (let i = 1; i < keys.length; i++) if (slotOf(keys[i] as Uint8Array) !== slot) return undefined;
  return slot;
}
