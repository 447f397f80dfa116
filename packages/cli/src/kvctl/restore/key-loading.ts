/**
 * Feeds the selected keys to the loader, and has those compared that the cluster already holds: a skipped key after the
 * loader has met it, and a key to be replaced before it is. A database that was empty costs no request here.
 */
import type { StoredKey } from '@kvd/node/backup';
import type { ConnectionTarget } from '../connection.ts';
import type { Command } from '../transfer/channel.ts';
import type { ClusterClient } from '../transfer/cluster-client.ts';
import { heldBytesOf, idOf, type KeyData, type KeyName } from '../transfer/key-data.ts';
import { Loader, type LoadReport } from '../transfer/loader.ts';
import { markersOf, unlessForbidden } from '../transfer/loading-marker.ts';
import type { ExistingKeys } from './existing-keys.ts';

const COMPARED_AHEAD = { keys: 256, bytes: 16 * 2 ** 20 } as const;
const NO_COMMANDS: readonly Command[] = [];

export interface Loading {
  readonly existing: ExistingKeys;
  readonly replaces: boolean;
  /** The ids of partly loaded keys. They get their marker back, so that later tools report them too. */
  readonly incomplete: ReadonlySet<string>;
}

export async function loadKeys(
  keys: Iterable<StoredKey>,
  target: ConnectionTarget,
  loading: Loading,
): Promise<LoadReport> {
  const kept: KeyData[] = [];
  // The loader names a kept key with the data that it has tried to write.
  const onOutcome = (name: KeyName, outcome: string): unknown => outcome === 'kept' && kept.push(name as KeyData);
  const loader = await Loader.open(
    target,
    loading.replaces ? { existing: 'replace' } : { existing: 'keep', onOutcome },
  );
  try {
    return await (loading.replaces
      ? loadReplacing(keys, loader, loading)
      : loadMissing(keys, loader, { ...loading, kept }));
  } finally {
    loader.close();
  }
}

async function loadMissing(
  keys: Iterable<StoredKey>,
  loader: Loader,
  { existing, incomplete, kept }: Loading & { readonly kept: KeyData[] },
): Promise<LoadReport> {
  for (const stored of keys) {
    await loader.add(stored, commandsAfter(stored, incomplete));
    while (kept.length > 0) await existing.add(kept.pop() as KeyData);
  }
  const report = await loader.finish();
  for (const data of kept) await existing.add(data);
  await existing.drain();
  return report;
}

async function loadReplacing(
  keys: Iterable<StoredKey>,
  loader: Loader,
  { existing, incomplete }: Loading,
): Promise<LoadReport> {
  const hadKeys: boolean[] = [];
  const batch: StoredKey[] = [];
  let batchBytes = 0;
  const writeBatch = async (): Promise<void> => {
    await existing.drain();
    for (const stored of batch.splice(0)) await loader.add(stored, commandsAfter(stored, incomplete));
    batchBytes = 0;
  };
  for (const stored of keys) {
    hadKeys[stored.database] ??= await mayHaveKeys(loader.client, stored.database);
    if (!hadKeys[stored.database]) {
      await loader.add(stored, commandsAfter(stored, incomplete));
      continue;
    }
    if (!hasExpired(stored)) await existing.add(stored);
    batchBytes += heldBytesOf(stored);
    if (batch.push(stored) >= COMPARED_AHEAD.keys || batchBytes >= COMPARED_AHEAD.bytes) await writeBatch();
  }
  await writeBatch();
  return loader.finish();
}

/** Only compares. */
export async function previewKeys(
  keys: Iterable<StoredKey>,
  client: ClusterClient,
  existing: ExistingKeys,
): Promise<{ readonly expired: number }> {
  const hadKeys: boolean[] = [];
  let expired = 0;
  for (const stored of keys) {
    hadKeys[stored.database] ??= await mayHaveKeys(client, stored.database);
    if (hasExpired(stored)) expired++;
    else if (hadKeys[stored.database]) await existing.add(stored);
  }
  await existing.drain();
  return { expired };
}

async function mayHaveKeys(client: ClusterClient, database: number): Promise<boolean> {
  return (await client.read(database, (channel) => channel.send(['DBSIZE']).catch(unlessForbidden))) !== 0;
}

function hasExpired({ expiresAtMs }: StoredKey): boolean {
  return expiresAtMs !== undefined && expiresAtMs <= Date.now();
}

function commandsAfter(stored: StoredKey, incomplete: ReadonlySet<string>): readonly Command[] {
  const { key, laterSiblings } = stored;
  if (laterSiblings.length === 0 && incomplete.size === 0) return NO_COMMANDS;
  // A sibling that has expired since is written too, so that it hides the older ones as it did.
  const lifetime = (atMs: number | undefined): readonly string[] =>
    atMs === undefined ? [] : ['PX', `${Math.max(1, atMs - Date.now())}`];
  return [
    ...laterSiblings.map(({ value, expiresAtMs }) => ['KVD.PUT', key, value, ...lifetime(expiresAtMs)]),
    ...(incomplete.has(idOf(stored)) ? [['SET', markersOf(key)[0], key]] : []),
  ];
}
