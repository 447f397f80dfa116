/** What every restore does with its backup: it keeps prunes away from it, and checks it before anything is written. */
import { CliError } from '../../errors.ts';
import { bytesOf, filesOf, type Manifest } from '../backup/manifest.ts';
import type { BackupStore } from '../backup/store.ts';
import { fileProblems, sizeProblems } from '../backup/verification.ts';
import { Steps } from '../backup/work.ts';
import { type Output, warn } from '../context.ts';
import { isWhole, needsScan, type RestoreOptions } from './request.ts';
import type { RestoreHold } from './restore-hold.ts';

type Check = Pick<RestoreOptions, 'selection' | 'allowsIncomplete'>;

export interface Held {
  readonly id: string;
  /** The time that a restore to a moment is to reach. */
  readonly timeMs?: number | undefined;
  /** Called if the location cannot be written. It may throw. */
  readonly onNotHeld?: () => void;
}

/** `work` must keep the state of the hold current. Throws CliError if the backup is gone. */
export async function withHold<Result>(
  output: Output,
  hold: RestoreHold,
  { id, timeMs, onNotHeld }: Held,
  work: () => Promise<Result>,
): Promise<Result> {
  const whyNotHeld = await hold.take(id, timeMs);
  if (whyNotHeld !== undefined) {
    onNotHeld?.();
    const at = timeMs === undefined ? '' : ` --at ${new Date(timeMs).toISOString()}`;
    warn(
      output,
      `backup ${id} cannot be protected from prunes (${whyNotHeld}); pause them, and repeat an interrupted run with --id ${id}${at}`,
    );
  }
  try {
    return await work();
  } finally {
    await hold
      .end()
      .catch(({ message }: Error) =>
        warn(output, `backup ${id} still counts as being restored (${message}); release it with "kvctl backup unpin"`),
      );
  }
}

/** Throws CliError unless the backup is fit for the restore. */
export async function checkBackup(output: Output, store: BackupStore, manifest: Manifest, check: Check): Promise<void> {
  const problem = await problemOf(output, store, manifest, check);
  if (problem !== undefined)
    throw new CliError(
      'CLI_BACKUP_DAMAGED',
      `backup ${manifest.id} ${problem}. Nothing was written; choose another backup with --id`,
    );
}

async function problemOf(
  { terminal, json }: Output,
  store: BackupStore,
  manifest: Manifest,
  options: Check,
): Promise<string | undefined> {
  if (!manifest.isComplete && !options.allowsIncomplete)
    return `lacks ${manifest.absent.map(({ member }) => member).join(', ')}, so keys may be missing; --allow-incomplete restores it anyway`;
  using steps = new Steps(terminal, json ? 'json' : 'text');
  // Some keys are not worth reading everything. The engine checks each block that it reads.
  const [first, ...more] =
    !needsScan(options.selection) || options.selection.slots !== undefined || (store.isRemote && !isWhole(options))
      ? await sizeProblems(store, manifest)
      : await fileProblems(store, manifest, steps.begin(bytesOf(filesOf(manifest)), 'MiB checked'));
  return first && `is corrupted: ${first}${more.length === 0 ? '' : `, and ${more.length} more files are corrupted`}`;
}
