/** The fixed data that an export can read: a backup, or checkpoints that stay on the members. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type BackupReader, DATA_FORMAT } from '@kvd/node/backup';
import { Glob, isStagedKey, SLOT_COUNT } from '@kvd/node/internal';
import { CliError } from '../../../errors.ts';
import { ClusterCheckpoints } from '../../backup/cluster-checkpoints.ts';
import type { Manifest } from '../../backup/manifest.ts';
import { mountMemberCheckpoints } from '../../backup/mount/member-checkpoints.ts';
import type { StoreOptions } from '../../backup/store.ts';
import { withStore } from '../../backup/store-flags.ts';
import { sizeProblems } from '../../backup/verification.ts';
import { atLocation } from '../../backup/work.ts';
import { connect, type ConnectionTarget } from '../../connection.ts';
import { hasSiblings, type KeyData, type KeyName, withoutSiblings } from '../key-data.ts';
import type { UnfitSiblings } from '../unfit-siblings.ts';
import { isMarker } from '../writing/loading-marker.ts';

export interface SnapshotOptions {
  readonly target: ConnectionTarget;
  /** Undefined: the cluster. */
  readonly backup: (StoreOptions & { readonly id: string | undefined }) | undefined;
  readonly allowsIncomplete: boolean;
  /** Undefined: all. */
  readonly database: number | undefined;
  readonly pattern: string | undefined;
  /** Takes only the value that GET returns of a key with siblings. */
  readonly dropsSiblings: boolean;
}

export interface Snapshot extends Pick<Manifest, 'keys' | 'timeMs' | 'isComplete'> {
  readonly reader: BackupReader;
}

const SLOTS_PER_TURN = 64;

/** Throws CliError. */
export function withSnapshot<Result>(
  options: SnapshotOptions,
  work: (snapshot: Snapshot) => Promise<Result>,
): Promise<Result> {
  const { backup, allowsIncomplete } = options;
  if (backup === undefined)
    return atLocation('the export has failed; run it again', () => withCheckpoints(options, work));
  return withStore(backup, async (store) => {
    const manifest = await store.manifest(backup.id);
    const { id, isComplete, absent } = manifest;
    if (!isComplete && !allowsIncomplete)
      throw new CliError(
        'CLI_BACKUP_DAMAGED',
        `backup ${id} lacks ${absent.map(({ member }) => member).join(', ')}, so keys may be missing; --allow-incomplete exports it anyway`,
      );
    const lacking = manifest.loadingDatabases?.find((each) => each === (options.database ?? each));
    if (lacking !== undefined && !allowsIncomplete)
      throw new CliError(
        'CLI_BACKUP_DAMAGED',
        `backup ${id} lacks database ${lacking}, which was being filled; choose another with --id, or export the rest with --allow-incomplete`,
      );
    // The engine checks each block that it reads.
    const [problem] = await sizeProblems(store, manifest);
    if (problem !== undefined)
      throw new CliError('CLI_BACKUP_DAMAGED', `backup ${id} is corrupted: ${problem}; choose another with --id`);
    await using reader = await store.read(manifest);
    return await work({ ...manifest, reader });
  });
}

async function withCheckpoints<Result>(
  options: SnapshotOptions,
  work: (snapshot: Snapshot) => Promise<Result>,
): Promise<Result> {
  const { target, database } = options;
  using connection = await connect(target);
  using source = await ClusterCheckpoints.open({ connection, target }, options);
  const { ofMembers, ofDatabases, databases, timeMs } = await source.begin((each) => each === (database ?? each));
  const isComplete = source.checkDatabases(databases, ofDatabases).length === 0 && source.checkCoverage(ofMembers);
  const other = ofMembers.find(({ name, format }) => name === undefined || format > DATA_FORMAT);
  if (other !== undefined)
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `${other.member} runs kvd ${other.version}, whose files this kvctl cannot read; finish the upgrade, or use --format resp`,
    );
  await using mounted = await mountMemberCheckpoints(source.cluster, [...ofMembers, ...ofDatabases]);
  await using reader = await mounted.reader(timeMs);
  return await work({ reader, timeMs, isComplete, keys: ofMembers[0]?.keys ?? 0 });
}

/** The selected keys. `onIncomplete` gets those that a load had not finished writing, and `mixed` those with siblings of several types. */
export async function* keysOf(
  { reader, timeMs }: Snapshot,
  { database, pattern, dropsSiblings }: SnapshotOptions,
  onIncomplete: (name: KeyName) => void,
  mixed?: UnfitSiblings,
): AsyncGenerator<KeyData> {
  const glob = pattern === undefined ? undefined : new Glob(Buffer.from(pattern));
  const matches = (key: Buffer): boolean => glob?.matches(key) !== false && !isStagedKey(key);
  const selection = { prefixes: [], database, filter: (key: Buffer) => isMarker(key) || matches(key) };
  const marked: KeyName[] = [];
  for (let from = 0; from < SLOT_COUNT; from += SLOTS_PER_TURN) {
    for (const stored of reader.keys({ ...selection, slots: { from, to: from + SLOTS_PER_TURN - 1 } })) {
      if (stored.hasSeveralTypes && !dropsSiblings) mixed?.add(stored);
      const data = dropsSiblings || isMarker(stored.key) ? withoutSiblings(stored) : stored;
      if (isMarker(data.key))
        for (const { value } of data.elements()) marked.push({ database: data.database, key: Buffer.from(value) });
      else if (hasSiblings(data) || (data.expiresAtMs ?? Infinity) > timeMs) yield data;
    }
    // The reader is synchronous, and the pings that keep the checkpoints need turns.
    await nextTurn();
  }
  for (const name of marked) if (matches(name.key) && reader.find(name.database, name.key)) onIncomplete(name);
}
