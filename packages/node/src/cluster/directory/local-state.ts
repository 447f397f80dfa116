/**
 * What a node knows of itself, kept in the engine's node-local area (docs/internals/formats.md "Node-local area"): its
 * identity, the ring, its incarnation, and the era of its tenures.
 *
 * - The identity is written once, with the first ring, in one synced batch; a directory of another node, or of another
 *   cluster, is refused at every later start. The ring is never computed again from `--initial-members`; a configuration that
 *   does not fit it is refused before anything is written.
 * - Every start raises the incarnation, durably, before the node sends anything. If the disk is too full for that, the
 *   node still starts, for reads. It writes nothing then, so two starts can never issue the same thing. Its first
 *   write, once there is room, is the incarnation. If it ends before that, the next start meets peers that already know
 *   this incarnation. The incarnation's `life` shows that nothing was written, and so that nothing is lost.
 * - Tenures are stored with an era. It ends when the node may no longer hold all that it has issued: what was stored under an
 *   older era is not taken up again. Era 0: a new one must begin at the next start.
 * - The directory has a random number. It gets a new one when any of this node's votes may be lost. The other nodes
 *   must then name the new number in a ring first (decision 0022).
 * - Anything that makes a copy out of sync is recorded with the copy (cluster/replicas/replica-states.ts), so it survives both a
 *   refused start and a clean restart.
 *
 * These are the entries of the area. Fixed integers are big-endian unless marked LE.
 *
 *   `identity`
 *       format u8 = 1; cluster id, 16 bytes (MurmurHash3 x86 128, seed 0, of the first ring, as four u32 LE); cluster
 *       generation u32; node id
 *   `boot`
 *       format u8 = 1; incarnation u64; era u64 (0: the next start begins one); u8 0 (data format 1 wrote 1 for "all
 *       replicas possibly stale")
 *   `lease`
 *       format u8 = 1; highest counter u64 and highest hybrid time u64 that may have been issued. A restart begins
 *       above both.
 *   `ring`, `votes`, `keyspaces`
 *       the ring, ring votes and keyspace table
 *   `last-backup`
 *       milliseconds since 1970, in decimal: when the node last took part in a complete backup
 *   `flushed/`, id, and with several shards `/` and the shard
 *       a kept flush as JSON. Its `folder` N names the engine checkpoint `flushed/N/` in the data directory.
 *   `replaced`
 *       empty; present if another node has taken this node's name
 *   `directory`
 *       random directory number u64 (0: votes may be lost, draw a new one); u8: 0 undecided, 1 the node's first
 *       directory, 2 a later one. Absent means 0, 0.
 *   `copies`
 *       format u8 = 1; ascending runs of first slot u16, last slot u16, state u8 (1 possibly stale, 2 missing, 3 to be
 *       dropped, 4 missing but fetched from one owner in sync). Other slots are in sync. If unreadable, all are
 *       missing.
 *   `cluster-version`
 *       u8: the lowest peer protocol version among the members; absent until it differs from the lowest that the node
 *       speaks
 *   `member/` id
 *       the member's latest known incarnation u64, and that start's random id u32 (absent in data format 1)
 *   `hinted/` target, slot u16
 *       empty; written in the batch of each hint, and removed when the slot has none left
 *   `database/` u16
 *       empty; the database has been used. Database 0 has no marker.
 *   `swept/` database u16
 *       generation u32 before which nothing is left
 *   `sums/`
 *       see records/slot-sums.ts
 *   `due/` database u16, generation u32, Unix milliseconds u64, slot u16, address from offset 8
 *       the expiry index; u8: 1 the key expires, 0 only a sibling
 *   `over/`, as `due/` with a hybrid time
 *       u8 0; a deleted or expired record, to be removed once that time is stable
 *   `gone/`, as `due/`
 *       a key with removed elements to clean up
 *   `emptied/`, as `due/`
 *       a key whose header may have outlived its last element, with the time of the next check
 *   `conflict/`, `conflicts-searched`
 *       see records/conflict-index.ts and maintenance/conflict-upkeep.ts
 *   `counted`
 *       the last engine key included in the key counts and expiry index; empty means all. Absent in data format 1,
 *       which is converted at startup.
 *   `recount`
 *       a 2048-byte bitmap of slots whose sums must be recomputed, least significant bit first
 *   `awaits-cluster`
 *       empty; the directory is new, and the node waits for the other members (cluster-state.ts)
 *   `stable`
 *       three hybrid times u64 LE: the latest reported or heard as stable; the time up to which deletes may be
 *       forgotten; and, optionally, the time before which an old copy may hold deleted data (0: none)
 *   `stripped`
 *       KiB of stripped values that may still be in tables, u32 LE
 *
 * Some entries must share a batch. `identity` is written with the first `ring`, and each later ring with the `copies`
 * that follow from it. A tenure is written with its first dot. Sums, index entries and markers are written with their
 * record or hint. A hint without its marker would never be delivered.
 */
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import { FAMILY, type KeyspaceTable, localKey, murmur3 } from '@kvd/replication';
import { Ring } from '@kvd/ring';
import { saveKeyspaces } from '../keyspaces/registry.ts';
import { badState, NodeError } from '../../errors.ts';
import type { Random } from '../../runtime/runtime.ts';
import { awaitCluster } from '../cluster-state.ts';
import { type Loss, noteLoss } from '../replicas/replica-states.ts';
import { decodeIdentity, type Identity, IDENTITY_KEY, saveIdentity } from '../identity.ts';
import { RING_KEY } from '../placement.ts';
import {
  type Directory,
  DIRECTORY_KEY,
  FORGOTTEN,
  loadDirectory,
  newDirectoryNumber,
  saveDirectory,
} from '../consensus/ring-votes.ts';

const FORMAT = 1;
const BOOT_BYTES = 18;

const key = (name: string): Buffer => localKey(FAMILY.nodeState, Buffer.from(name, 'latin1'));
const BOOT_KEY = key('boot');

export interface LocalState {
  readonly directory: Directory;
  readonly identity: Identity;
  readonly ring: Ring;
  readonly incarnation: number;
  /** See MemberDigest. */
  readonly life: number;
  /** A hash of what the directory held before this start. */
  readonly mark: number;
  readonly tenureEra: number;
  /** What this start does to the copies of slots here. */
  readonly loss: Loss;
}

/** What a start leaves for the next one. */
interface Boot {
  readonly incarnation: number;
  /** 0: the next start begins a new one. */
  readonly tenureEra: number;
  /** Written only by version 0.1. Means that all copies are possibly stale. */
  readonly doubt?: boolean;
}

const NEVER_STARTED: Boot = { incarnation: 0, tenureEra: 0 };

export interface FirstStart {
  readonly identity: Identity;
  readonly ring: Ring;
  /** The number that the directory is to have. */
  readonly directory?: number;
  /** The cluster's keyspace table, if a member has sent it. */
  readonly keyspaces?: KeyspaceTable | undefined;
  /** The cluster may exist already, and no member has been heard: see cluster-state.ts. */
  readonly awaitsCluster?: boolean;
}

/** What others know of this node, and its directory does not. */
export interface Outgrown {
  readonly incarnation: number;
  /** True if the directory is an old copy. False if an earlier start on a full disk used that incarnation. */
  readonly isOld: boolean;
}

export interface StartOfNode {
  readonly outgrown?: Outgrown | undefined;
  /** What a new directory begins with. */
  first(): FirstStart | Promise<FirstStart>;
  /** Throws when the stored ring is not one to start with. */
  check(stored: Ring): void;
}

/**
 * Loads the state, or makes it from `first()`, and starts a new incarnation; resolves once that is durable.
 * `tailDoubt`: the log's tail was in doubt, so a new era of tenures begins.
 * Throws NodeError (NODE_WRONG_DIRECTORY, NODE_BAD_STATE), RingError, and what `first` and `check` throw.
 */
export async function openLocalState(
  engine: Engine,
  nodeId: string,
  start: StartOfNode,
  tailDoubt: boolean,
  random: Random,
): Promise<LocalState> {
  const stored = engine.getSync(IDENTITY_KEY);
  const firstStart = stored === undefined;
  const mark = firstStart ? 0 : markOf(engine);
  // The engine reports this only once: if the start is refused below, the clean close would hide it.
  if (tailDoubt && !firstStart && engine.state !== 'full')
    await endEra(engine, loadBoot(engine).incarnation, 'doubtful');
  const begun: FirstStart = firstStart
    ? await start.first()
    : { identity: decodeIdentity(stored), ring: loadRing(engine) };
  const { identity, ring } = begun;
  if (identity.nodeId !== nodeId) throw wrongDirectory(identity.nodeId, nodeId);
  if (!firstStart) start.check(ring);
  const { outgrown } = start;
  const last = firstStart ? NEVER_STARTED : loadBoot(engine);
  const incarnation = Math.max(last.incarnation, outgrown?.incarnation ?? 0) + 1;
  const isNewEra = last.tenureEra === 0 || tailDoubt || outgrown !== undefined;
  const tenureEra = isNewEra ? incarnation : last.tenureEra;
  const batch = new WriteBatch().useReserve();
  if (firstStart) {
    saveIdentity(identity, batch);
    batch.put(RING_KEY, ring.encode());
    if (begun.keyspaces !== undefined) saveKeyspaces(begun.keyspaces, batch);
    if (begun.awaitsCluster === true) awaitCluster(batch);
  }
  batch.put(BOOT_KEY, encodeBoot({ incarnation, tenureEra }));
  const directory = outgrown?.isOld
    ? { number: newDirectoryNumber(random), standing: 'later' as const }
    : loadDirectory(engine, random, begun.directory);
  saveDirectory(directory, batch);
  const loss = firstStart || outgrown?.isOld ? 'missing' : isNewEra || last.doubt ? 'doubtful' : 'nothing';
  noteLoss(engine, loss, batch);
  const isIdle = engine.state === 'full' && !firstStart;
  if (isIdle) writeWhenSpaceIsFree(engine, batch);
  else await engine.write(batch, { durability: 'sync' });
  return { identity, ring, incarnation, life: newLife(mark, isIdle, random), mark, tenureEra, loss, directory };
}

/** The range of the lower half of a life. It equals the directory's mark exactly if the start could not write. */
const MARKS = 0x1_0000;

function markOf(engine: Engine): number {
  const found = Buffer.concat([BOOT_KEY, DIRECTORY_KEY].map((name) => engine.getSync(name) ?? Buffer.alloc(0)));
  return 1 + ((murmur3(found, found.length, 0)[0] >>> 0) % (MARKS - 1));
}

function newLife(mark: number, isIdle: boolean, random: Random): number {
  const drawn = random.uint32();
  const other = 1 + (drawn % (MARKS - 1));
  const lower = isIdle ? mark : other === mark ? (mark % (MARKS - 1)) + 1 : other;
  return drawn - (drawn % MARKS) + lower;
}

/** Whether the start with this life, on the same directory, could not write. If so, later starts have lost nothing. */
export function hasWrittenNothing(life: number, mark: number): boolean {
  return mark !== 0 && life % MARKS === mark;
}

/** Writes the state again, except the ring, because the stored state may be lost. */
export function saveLocalState({ identity, incarnation, tenureEra }: LocalState, batch: WriteBatch): void {
  saveIdentity(identity, batch);
  batch.put(BOOT_KEY, encodeBoot({ incarnation, tenureEra }));
}

/** Commits the batch in the turn in which the engine takes writes again, so no later write is on disk without it. */
function writeWhenSpaceIsFree(engine: Engine, batch: WriteBatch): void {
  const stop = engine.events.subscribe(({ type }) => {
    if (type !== 'resumption') return;
    stop();
    engine.commit(batch, 'sync', () => {});
  });
}

/**
 * Called when other nodes know a later incarnation (`known`) of this node than it does: its directory is an old copy,
 * is new, or has a duplicate. The next start takes a later incarnation and a new era, and fills its copies from the
 * others. Resolves once durable. `isNew`: this process created the directory, so no vote is lost.
 */
export function outgrow(engine: Engine, known: number, isNew = false): Promise<void> {
  return endEra(engine, known, 'missing', new WriteBatch(), isNew);
}

/**
 * For an engine that was salvaged from a corrupt one: its next start behaves like that of an emptied directory. The
 * identity is kept if all of it was saved. Resolves once this and the batch are durable.
 */
export function beginAsEmptied(engine: Engine, batch: WriteBatch): Promise<void> {
  const isKept = [IDENTITY_KEY, RING_KEY].every((each) => engine.getSync(each) !== undefined);
  if (!isKept) batch.delete(IDENTITY_KEY).delete(RING_KEY);
  const { incarnation } = engine.getSync(BOOT_KEY) === undefined ? NEVER_STARTED : loadBoot(engine);
  return endEra(engine, incarnation, 'missing', batch);
}

function endEra(
  engine: Engine,
  incarnation: number,
  loss: Loss,
  batch = new WriteBatch(),
  hasVotes = loss !== 'missing',
): Promise<void> {
  batch.useReserve().put(BOOT_KEY, encodeBoot({ incarnation, tenureEra: 0 }));
  if (!hasVotes) saveDirectory(FORGOTTEN, batch);
  noteLoss(engine, loss, batch);
  return engine.write(batch, { durability: 'sync' });
}

function wrongDirectory(found: string, expected: string): NodeError {
  return new NodeError(
    'NODE_WRONG_DIRECTORY',
    `the data directory belongs to node '${found}', not to '${expected}': use --id ${found}, or another --data directory`,
  );
}

function loadRing(engine: Engine): Ring {
  const bytes = engine.getSync(RING_KEY);
  if (bytes === undefined) throw badState('the ring is missing');
  return Ring.decode(bytes);
}

function encodeBoot({ incarnation, tenureEra }: Boot): Buffer {
  const bytes = Buffer.alloc(BOOT_BYTES);
  bytes[0] = FORMAT;
  bytes.writeBigUInt64BE(BigInt(incarnation), 1);
  bytes.writeBigUInt64BE(BigInt(tenureEra), 9);
  return bytes;
}

/** Throws if the state is unreadable: an incarnation, and so hint ids and tenures, could otherwise be used twice. */
function loadBoot(engine: Engine): Boot {
  const bytes = engine.getSync(BOOT_KEY);
  if (bytes?.length !== BOOT_BYTES || bytes[0] !== FORMAT) throw badState('the incarnation cannot be read');
  return {
    incarnation: Number(bytes.readBigUInt64BE(1)),
    tenureEra: Number(bytes.readBigUInt64BE(9)),
    doubt: bytes[17] !== 0,
  };
}
