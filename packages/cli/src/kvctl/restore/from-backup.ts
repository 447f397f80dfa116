/** `kvctl restore LOCATION`: chooses a backup, and checks it before anything is written. */
import { CliError } from '../../errors.ts';
import { formatTime } from '../../past-time.ts';
import { byCluster } from '../backup/clusters.ts';
import { loadingDatabaseLines, type Manifest } from '../backup/manifest.ts';
import type { BackupStore } from '../backup/store.ts';
import type { CommandContext } from '../context.ts';
import { checkBackup, withHold } from './held-backup.ts';
import type { RestoreOptions } from './request.ts';
import { RestoreHold } from './restore-hold.ts';
import { restore } from './restore.ts';

export async function restoreBackup(
  context: CommandContext,
  store: BackupStore,
  options: RestoreOptions,
): Promise<number> {
  const hold = await RestoreHold.open(context.connection, store, options);
  const { manifest, remarks, larger } = await choose(store, options, hold.unfinished());
  const { id, timeMs } = manifest;
  const onNotHeld = (): void => {
    // An earlier run has left no hold either, so this may be a backup of the half-restored cluster.
    if (larger !== undefined)
      throw new CliError(
        'CLI_BAD_USAGE',
        `the latest backup is ${id}, but ${larger.id} of another cluster has more keys. Nothing was written; choose one with --id`,
      );
  };
  const work = async (): Promise<number> => {
    await checkBackup(context, store, manifest, options);
    await using reader = await store.read(manifest);
    const onProgress = (state: RestoreHold['state']): void => {
      hold.state = state;
    };
    return await restore(
      context,
      {
        kind: 'backup',
        id,
        timeMs,
        readers: [reader],
        settings: reader,
        remarks: [...remarks, ...loadingDatabaseLines(manifest)],
        onProgress,
      },
      options,
    );
  };
  return options.isDryRun ? work() : withHold(context, hold, { id, onNotHeld }, work);
}

interface Choice {
  readonly manifest: Manifest;
  readonly remarks: readonly string[];
  /** The last backup of another cluster, if that has more keys and nothing but its age speaks for `manifest`. */
  readonly larger?: Manifest;
}

async function choose(
  store: BackupStore,
  { id, beforeMs }: RestoreOptions,
  unfinished: string | undefined,
): Promise<Choice> {
  if (unfinished !== undefined) {
    const remark = `continuing the unfinished restore of backup ${unfinished}; --id chooses another backup`;
    return { manifest: await store.manifest(unfinished), remarks: [remark] };
  }
  if (beforeMs !== undefined) {
    const manifest = await latestBefore(store, beforeMs);
    const remark = `the latest backup before ${formatTime(beforeMs)} is ${manifest.id}, begun at ${formatTime(manifest.timeMs)}`;
    return { manifest, remarks: [remark] };
  }
  const manifest = await store.manifest(id);
  const others = id === undefined ? (await byCluster(store, await store.manifests())).slice(0, -1) : [];
  const larger = others.flatMap((own) => own.slice(-1)).findLast(({ keys }) => keys > manifest.keys);
  if (larger === undefined) return { manifest, remarks: [] };
  const remark = `backup ${larger.id} is of another cluster and has more keys, about ${larger.keys}; --id ${larger.id} restores it`;
  return { manifest, remarks: [remark], larger };
}

async function latestBefore(store: BackupStore, beforeMs: number): Promise<Manifest> {
  await store.checkKey();
  let oldest = '';
  for (const id of (await store.ids()).toReversed()) {
    const manifest = await store.readableManifest(id);
    if (manifest === undefined) continue;
    if (manifest.timeMs < beforeMs) return manifest;
    oldest = `, and the oldest is from ${formatTime(manifest.timeMs)}`;
  }
  throw new CliError(
    'CLI_BAD_USAGE',
    `no backup is from before ${formatTime(beforeMs)}${oldest}; "kvctl backup list ${store.options.location}" lists them`,
  );
}
