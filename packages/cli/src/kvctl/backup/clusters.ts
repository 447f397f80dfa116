/**
 * Tells which backups are of the same cluster. The cluster's id is not enough, because a cluster that is set up again
 * with the same addresses has the same one. So two backups belong together if they share a data directory, directly or
 * through other backups.
 */
import { directoryNumbersOf } from '@kvd/node/internal/directory-numbers';
import type { Manifest, StoredCheckpoint } from './manifest.ts';
import type { BackupStore } from './store.ts';

/** The manifests of each cluster, in their given order. The cluster of the last manifest comes last. */
export async function byCluster(store: BackupStore, manifests: readonly Manifest[]): Promise<readonly Manifest[][]> {
  let clusters: ReadonlySet<string>[] = [];
  const isOld = (manifest: Manifest): boolean => manifest.checkpoints.every(({ origins }) => origins === undefined);
  const lastOld = new Map(manifests.filter(isOld).map((manifest) => [manifest.clusterId, manifest]));
  for (const manifest of manifests) {
    const { id, clusterId, checkpoints } = manifest;
    // Manifests from before 0.5.0 name no directories. They go by the cluster's id, and only the last one is opened.
    // If that fails, they count as a cluster of their own, which only keeps them for longer.
    const origins =
      lastOld.get(clusterId) === manifest
        ? await readOrigins(store, checkpoints).catch(() => [])
        : checkpoints.flatMap((each) => each.origins ?? []);
    const links = [id, ...origins.map(String), ...(isOld(manifest) ? [clusterId] : [])];
    const linked = clusters.filter((cluster) => links.some((link) => cluster.has(link)));
    const joined = new Set([...links, ...linked.flatMap((cluster) => [...cluster])]);
    clusters = [...clusters.filter((each) => !linked.includes(each)), joined];
  }
  return clusters.map((cluster) => manifests.filter(({ id }) => cluster.has(id)));
}

/** Opens the checkpoints of members. Throws as the engine does. */
export async function readOrigins(store: BackupStore, checkpoints: readonly StoredCheckpoint[]): Promise<number[]> {
  const files = await store.mount(checkpoints.filter(({ database }) => database === undefined));
  return directoryNumbersOf(files.directories, files);
}
