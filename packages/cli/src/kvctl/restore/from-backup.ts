/** `kvctl restore LOCATION`: chooses a backup, and checks it before anything is written. */
import { CliError } from '../../errors.ts';
import { formatTime } from '../../past-time.ts';
import { bytesOf, filesOf, type Manifest } from '../backup/manifest.ts';
import type { BackupStore } from '../backup/store.ts';
import { fileProblems, sizeProblems } from '../backup/verification.ts';
import { Steps } from '../backup/work.ts';
import type { CommandContext } from '../context.ts';
import { isWhole, needsScan, type RestoreOptions } from './request.ts';
import { restore } from './restore.ts';

export async function restoreBackup(
  context: CommandContext,
  store: BackupStore,
  options: RestoreOptions,
): Promise<number> {
  const { beforeMs } = options;
  const manifest = beforeMs === undefined ? await store.manifest(options.id) : await latestBefore(store, beforeMs);
  const { id, timeMs } = manifest;
  const problem = await problemOf(context, store, manifest, options);
  if (problem !== undefined)
    throw new CliError(
      'CLI_BACKUP_DAMAGED',
      `backup ${id} ${problem}. Nothing was written; choose another backup with --id`,
    );
  await using reader = await store.read(manifest);
  const remarks =
    beforeMs === undefined
      ? []
      : [`the latest backup before ${formatTime(beforeMs)} is ${id}, begun at ${formatTime(timeMs)}`];
  return await restore(context, { kind: 'backup', id, timeMs, readers: [reader], settings: reader, remarks }, options);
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

async function problemOf(
  { terminal }: CommandContext,
  store: BackupStore,
  manifest: Manifest,
  options: RestoreOptions,
): Promise<string | undefined> {
  if (!manifest.isComplete && !options.allowsIncomplete)
    return `lacks ${manifest.absent.map(({ member }) => member).join(', ')}, so keys may be missing; --allow-incomplete restores it anyway`;
  using steps = new Steps(terminal);
  // Some keys are not worth reading everything. The engine checks each block that it reads.
  const [first, ...more] =
    !needsScan(options.selection) || options.selection.slots !== undefined || (store.isRemote && !isWhole(options))
      ? await sizeProblems(store, manifest)
      : await fileProblems(store, manifest, steps.begin(bytesOf(filesOf(manifest)), 'MiB checked'));
  return first && `is corrupted: ${first}${more.length === 0 ? '' : `, and ${more.length} more files are corrupted`}`;
}
