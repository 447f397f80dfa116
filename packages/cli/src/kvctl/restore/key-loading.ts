/**
 * Feeds the selected keys to the loader, and has those compared that the cluster already holds: a skipped key after the
 * loader has met it, and a key to be replaced before it is. A database that was empty costs no request here.
 */
import type { StoredKey } from '@kvd/node/backup';
import type { ConnectionTarget } from '../connection.ts';
import type { Command } from '../transfer/channel.ts';
import type { ClusterClient } from '../transfer/cluster-client.ts';
import { hasExpired, heldBytesOf, idOf, type KeyData, type KeyName } from '../transfer/key-data.ts';
import { Loader, type LoadReport } from '../transfer/writing/loader.ts';
import { markersOf, unlessForbidden } from '../transfer/writing/loading-marker.ts';
import type { ExistingKeys } from './existing-keys.ts';

const COMPARED_AHEAD = { keys: 256, bytes: 16 * 2 ** 20 } as const;
const ONLY_A_PART = 'only a part of it was saved, so the existing key was kept; delete that to restore the part';
const NO_COMMANDS: readonly Command[] = [];

export interface Loading {
  readonly existing: ExistingKeys;
  readonly replaces: boolean;
  /** The ids of partly loaded keys. They get their marker back, so that later tools report them too. */
  readonly incomplete: ReadonlySet<string>;
  readonly onWaiting?: ClusterClient['onWaiting'];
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
  loader.client.onWaiting = loading.onWaiting;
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
    if (incomplete.has(idOf(stored)) && (await loader.client.command(stored.database, ['EXISTS', stored.key]))) {
      loader.fail({ ...stored, reason: ONLY_A_PART });
      continue;
    }
    if (!hasExpired(stored)) await existing.add(stored);
    batchBytes += heldBytesOf(stored);
    if (batch.push(stored) >= COMPARED_AHEAD.keys || batchBytes >= COMPARED_AHEAD.bytes) await writeBatch();
  }
  await writeBatch();
  const report = await loader.finish();
  existing.forget(report.failures);
  return report;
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

function commandsAfter(stored: StoredKey, incomplete: ReadonlySet<string>): readonly Command[] {
  const isIncomplete = incomplete.size > 0 && incomplete.has(idOf(stored));
  return isIncomplete ? [['SET', markersOf(stored.key)[0], stored.key]] : NO_COMMANDS;
}
