/** `kvctl backup DIR`, and its actions `list`, `verify` and `prune`. Each returns the exit code. */
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable, printable } from '../../output.ts';
import { formatSize } from '../../size.ts';
import { type CommandContext, type Output, print } from '../context.ts';
import { collectBackup, type CollectOptions } from './collect.ts';
import { bytesOf, filesOf, holdsAll, type Manifest } from './manifest.ts';
import { expiredBackups, type Retention } from './retention.ts';
import type { BackupStore, SizeCheck } from './store.ts';
import { StoreWriter } from './store-writer.ts';
import { checkpointProblems, fileProblems } from './verification.ts';
import { Steps } from './work.ts';

export interface TakeOptions extends Omit<CollectOptions, 'track'> {
  /** Prunes after the backup. */
  readonly retention: Retention | undefined;
  readonly signal?: AbortSignal | undefined;
}

export async function take(context: CommandContext, store: BackupStore, options: TakeOptions): Promise<number> {
  await using writer = await StoreWriter.open(store, options.signal);
  using steps = new Steps(context.terminal);
  const track = (totalBytes: number) => steps.begin(totalBytes, 'MiB copied or checked');
  const manifest = await collectBackup(context, writer, { ...options, track });
  steps[Symbol.dispose]();
  const [summary, { copiedBytes }] = [summaryOf(manifest), writer];
  let pruned: Pruned | undefined;
  try {
    pruned = options.retention && (await removeExpired(writer, options.retention));
  } finally {
    // The backup counts even if the prune fails.
    print(context, { ...summary, copiedBytes, ...pruned?.result }, [
      ...manifest.absent.map(({ member, why }) => `without ${member}: ${why}`),
      ...incompleteKeyLines(manifest),
      `backup ${manifest.id} is ${stateOf(manifest)}: about ${manifest.keys} keys, ${formatSize(summary.sizeBytes)}, of which ${formatSize(copiedBytes)} were copied`,
      ...(pruned === undefined ? [] : [pruned.line]),
    ]);
  }
  return holdsAll(manifest) ? EXIT_CODES.ok : EXIT_CODES.failed;
}

export async function list(output: Output, store: BackupStore): Promise<number> {
  await store.checkKey();
  const backups: (Manifest | string)[] = [];
  for (const id of await store.ids()) backups.push((await store.readableManifest(id)) ?? id);
  const sizes = await store.sizeCheck();
  const rows = backups.map((each) => {
    if (typeof each === 'string') return [each, '-', '-', '-', 'unreadable'];
    const { id, keys, sizeBytes, members } = summaryOf(each);
    return [
      id,
      `${keys}`,
      formatSize(sizeBytes),
      `${members.length} of ${members.length + each.absent.length}`,
      hasFiles(sizes, each) ? stateOf(each) : 'damaged',
    ];
  });
  const value = backups.map((each) =>
    typeof each === 'string'
      ? { id: each, isComplete: false, isReadable: false }
      : { ...summaryOf(each), hasFiles: hasFiles(sizes, each) },
  );
  print(output, value, formatTable([['BACKUP', 'KEYS', 'SIZE', 'MEMBERS', 'STATE'], ...rows]));
  return EXIT_CODES.ok;
}

export async function verify(output: Output, store: BackupStore, id: string | undefined): Promise<number> {
  const manifest = await store.manifest(id);
  using steps = new Steps(output.terminal);
  const problems = [...(await fileProblems(store, manifest, steps.begin(bytesOf(filesOf(manifest)), 'MiB of files')))];
  if (problems.length === 0) {
    const advance = steps.begin(bytesOf(manifest.checkpoints.flatMap(({ files }) => files)), 'MiB of tables');
    for (const checkpoint of manifest.checkpoints)
      problems.push(...(await checkpointProblems(store, checkpoint, advance)));
  }
  steps[Symbol.dispose]();
  const verdict =
    problems.length === 0 ? `intact and ${stateOf(manifest)}` : 'corrupt; choose another with --id, or take a new one';
  print(output, { ...summaryOf(manifest), isIntact: problems.length === 0, problems }, [
    ...problems,
    ...incompleteKeyLines(manifest),
    `backup ${manifest.id} is ${verdict}`,
  ]);
  if (problems.length > 0) return EXIT_CODES.damaged;
  return holdsAll(manifest) ? EXIT_CODES.ok : EXIT_CODES.failed;
}

export async function prune(output: Output, store: BackupStore, retention: Retention): Promise<number> {
  // This refuses a mistyped location before the writer creates it.
  await store.ids();
  await using writer = await StoreWriter.open(store);
  const { result, line } = await removeExpired(writer, retention);
  print(output, result, [line]);
  return EXIT_CODES.ok;
}

interface Pruned {
  readonly result: { readonly removed: readonly string[]; readonly freedBytes: number };
  readonly line: string;
}

async function removeExpired(writer: StoreWriter, retention: Retention): Promise<Pruned> {
  const { store } = writer;
  const ids = await store.ids();
  const sizes = await store.sizeCheck();
  const usable: Pick<Manifest, 'id' | 'timeMs'>[] = [];
  for (const id of ids) {
    // A backup that needs another key or a newer kvctl may be a good one, so it stops the prune.
    const manifest = await store.listedManifest(id).catch((error: unknown): undefined => {
      if (!(error instanceof CliError) || error.code !== 'CLI_BACKUP_DAMAGED') throw error;
    });
    if (manifest !== undefined && holdsAll(manifest) && hasFiles(sizes, manifest))
      usable.push({ id, timeMs: manifest.timeMs });
  }
  const removed = expiredBackups(ids, usable, retention);
  const freedBytes = await writer.remove(removed);
  const line = `removed ${removed.length} of ${ids.length} backups, and freed ${formatSize(freedBytes)}`;
  return { result: { removed, freedBytes }, line };
}

/** Only `verify` reads their contents. */
function hasFiles(sizeProblemOf: SizeCheck, manifest: Manifest): boolean {
  return filesOf(manifest).every((file) => sizeProblemOf(file) === undefined);
}

function incompleteKeyLines({ incompleteKeys = [] }: Manifest): readonly string[] {
  return incompleteKeys.map(({ database, key }) =>
    printable(`key ${key} of database ${database} is incomplete: finish its import or restore, and back up again`),
  );
}

function stateOf(manifest: Manifest): string {
  return holdsAll(manifest) ? 'complete' : 'incomplete';
}

interface Summary extends Omit<Manifest, 'checkpoints' | 'timeMs' | 'mergedMembers'> {
  readonly isCompact: boolean;
  readonly time: string;
  readonly members: readonly string[];
  readonly sizeBytes: number;
}

function summaryOf({ checkpoints, timeMs, mergedMembers, ...rest }: Manifest): Summary {
  const members = mergedMembers ?? [...new Set(checkpoints.map(({ member }) => member))];
  return {
    ...rest,
    isCompact: mergedMembers !== undefined,
    time: new Date(timeMs).toISOString(),
    members,
    sizeBytes: bytesOf(filesOf({ checkpoints })),
  };
}
