/** `kvctl backup DIR`, and its actions `list`, `verify`, `prune`, `pin` and `unpin`. Each returns the exit code. */
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable, printable } from '../../output.ts';
import { formatTime } from '../../past-time.ts';
import { formatSize } from '../../size.ts';
import { type CommandContext, type Output, print } from '../context.ts';
import { type Chunk, type Coverage, chunksIn, coverageOf, gapsOf, pathOf, pruneArchive } from '../history/archive.ts';
import { archiveChanges } from '../history/archiver.ts';
import { byCluster } from './clusters.ts';
import { type CollectOptions, collectBackup } from './collect.ts';
import { holdersOf, PIN } from './holds.ts';
import { bytesOf, filesOf, holdsAll, loadingDatabaseLines, type Manifest } from './manifest.ts';
import { expiredBackups, type Retention } from './retention.ts';
import type { BackupStore, FileList } from './store.ts';
import { StoreWriter } from './store-writer.ts';
import { archiveProblems, checkpointProblems, fileProblems } from './verification.ts';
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
  let gaps: readonly string[] = [];
  try {
    gaps = manifest.checkpoints.some(({ database }) => database !== undefined)
      ? await archiveChanges(context, store, manifest.timeMs)
      : [];
    pruned = options.retention && (await removeExpired(writer, options.retention));
  } finally {
    // The backup counts even if the archive or the prune fails.
    print(context, { ...summary, copiedBytes, ...pruned?.result, ...(gaps.length > 0 && { gaps }) }, [
      ...gaps,
      ...manifest.absent.map(({ member, why }) => `without ${member}: ${why}`),
      ...incompleteKeyLines(manifest),
      ...loadingDatabaseLines(manifest),
      `backup ${manifest.id} is ${stateOf(manifest)}: about ${manifest.keys} keys, ${formatSize(summary.sizeBytes)}, of which ${formatSize(copiedBytes)} were copied`,
      ...(pruned?.lines ?? []),
    ]);
  }
  return holdsAll(manifest) && gaps.length === 0 ? EXIT_CODES.ok : EXIT_CODES.failed;
}

export async function list(output: Output, store: BackupStore): Promise<number> {
  await store.checkKey();
  const backups: (Manifest | string)[] = [];
  for (const id of await store.ids()) backups.push((await store.readableManifest(id)) ?? id);
  const [files, holds] = [await store.listFiles(), await store.holds()];
  const readable = backups.filter((each) => typeof each !== 'string');
  const clusters = await byCluster(store, readable);
  const usable = readable.filter((each) => hasFiles(files, each));
  const chunks = await chunksIn(store);
  const covered = coverageOf(chunks, usable);
  const changesFrom = (manifest: Manifest): object => {
    const changes = covered.flatMap(({ first, ...times }) => (first === manifest ? times : []));
    return changes.length === 0 ? {} : { changes };
  };
  const clusterOf = (manifest: Manifest): number => 1 + clusters.findIndex((each) => each.includes(manifest));
  const rows = backups.map((each) => {
    if (typeof each === 'string') return [each, '-', '-', '-', 'unreadable'];
    const { id, keys, sizeBytes, members } = summaryOf(each);
    return [
      id,
      `${keys}`,
      formatSize(sizeBytes),
      `${members.length} of ${members.length + each.absent.length}`,
      [hasFiles(files, each) ? stateOf(each) : 'damaged', ...holdersOf(holds, id)].join(', '),
      ...(clusters.length > 1 ? [`${clusterOf(each)}`] : []),
    ];
  });
  const value = backups.map((each) =>
    typeof each === 'string'
      ? { id: each, isComplete: false, isReadable: false }
      : {
          ...summaryOf(each),
          hasFiles: hasFiles(files, each),
          cluster: clusterOf(each),
          holds: holdersOf(holds, each.id),
          ...changesFrom(each),
        },
  );
  const head = ['BACKUP', 'KEYS', 'SIZE', 'MEMBERS', 'STATE', ...(clusters.length > 1 ? ['CLUSTER'] : [])];
  const lines = covered.map((each) =>
    coverageLine(each, clusters.length > 1 ? ` of cluster ${clusterOf(each.first)}` : ''),
  );
  const damaged = chunks.flatMap((each) => (each.problem === undefined ? [] : `${pathOf(each)} ${each.problem}`));
  print(output, value, [...formatTable([head, ...rows]), ...lines, ...gapLines(chunks, readable), ...damaged]);
  return EXIT_CODES.ok;
}

/** It also checks the archived changes: those that follow the backup of `id`, or else all. */
export async function verify(output: Output, store: BackupStore, id: string | undefined): Promise<number> {
  const manifest = await store.manifest(id);
  // They are listed first, so that a backup that runs meanwhile does not look like a gap.
  const backups = (await store.manifests()).filter((each) => each.id >= (id ?? ''));
  using steps = new Steps(output.terminal);
  const problems = [...(await fileProblems(store, manifest, steps.begin(bytesOf(filesOf(manifest)), 'MiB of files')))];
  if (problems.length === 0) {
    const advance = steps.begin(bytesOf(manifest.checkpoints.flatMap(({ files }) => files)), 'MiB of tables');
    for (const checkpoint of manifest.checkpoints)
      problems.push(...(await checkpointProblems(store, checkpoint, advance)));
  }
  const ofArchive = await archiveProblems(store, id === undefined ? undefined : manifest, steps);
  steps[Symbol.dispose]();
  const gaps = gapLines(await chunksIn(store), backups);
  const archiveVerdict =
    ofArchive.length > 0
      ? ', but archived changes are corrupt; take a backup now, which stores them again if the change log still has them'
      : ', but the archive has gaps';
  const verdict =
    problems.length === 0
      ? `intact and ${stateOf(manifest)}${ofArchive.length + gaps.length > 0 ? archiveVerdict : ''}`
      : 'corrupt; choose another with --id, or take a new one';
  problems.push(...ofArchive);
  print(
    output,
    { ...summaryOf(manifest), isIntact: problems.length === 0, problems, ...(gaps.length > 0 && { gaps }) },
    [...problems, ...gaps, ...incompleteKeyLines(manifest), `backup ${manifest.id} is ${verdict}`],
  );
  if (problems.length > 0) return EXIT_CODES.damaged;
  return holdsAll(manifest) && gaps.length === 0 ? EXIT_CODES.ok : EXIT_CODES.failed;
}

/** Removes what the retention does not keep, or the backups that are named. */
export async function prune(output: Output, store: BackupStore, which: Retention | string[]): Promise<number> {
  // This refuses a mistyped location before the writer creates it.
  await store.ids();
  await using writer = await StoreWriter.open(store);
  const { result, lines } = await (Array.isArray(which)
    ? removeUnlessHeld(writer, await known(store, which))
    : removeExpired(writer, which));
  print(output, result, lines);
  return Array.isArray(which) && result.held.length > 0 ? EXIT_CODES.failed : EXIT_CODES.ok;
}

export async function pin(output: Output, store: BackupStore, named: string | undefined): Promise<number> {
  const { id } = await store.manifest(named);
  await store.hold(id, PIN);
  print(output, { id, isPinned: true }, [`backup ${id} is pinned; no prune removes it until "kvctl backup unpin"`]);
  return EXIT_CODES.ok;
}

/** It also gives up the unfinished restores of the backup. */
export async function unpin(output: Output, store: BackupStore, named: string | undefined): Promise<number> {
  await store.checkKey();
  const [id] = await known(store, [named ?? (await store.manifest(undefined)).id]);
  const holds = (await store.holds()).filter((hold) => hold.id === id);
  await store.release(holds.map(({ name }) => name));
  const state = holds.length === 0 ? 'was not pinned' : `is no longer ${holdersOf(holds, id as string).join(' or ')}`;
  print(output, { id, isPinned: false }, [`backup ${id} ${state}; a prune may remove it`]);
  return EXIT_CODES.ok;
}

/** Throws CliError unless all these backups exist. Their manifests may be corrupt. */
async function known(store: BackupStore, named: readonly string[]): Promise<readonly string[]> {
  const ids = await store.ids();
  for (const id of named) if (!ids.includes(id)) await store.manifest(id);
  return named;
}

interface Pruned {
  readonly result: {
    readonly removed: readonly string[];
    readonly held: readonly string[];
    readonly freedBytes: number;
  };
  readonly lines: readonly string[];
}

/** The retention applies to each cluster's backups separately. */
async function removeExpired(writer: StoreWriter, retention: Retention): Promise<Pruned> {
  const { store } = writer;
  const ids = await store.ids();
  const files = await store.listFiles();
  const [manifests, corrupt] = [[] as Manifest[], [] as string[]];
  for (const id of ids) {
    // A backup that needs another key or a newer kvctl may be a good one, so it stops the prune.
    const manifest = await store.listedManifest(id).catch((error: unknown): undefined => {
      if (!(error instanceof CliError) || error.code !== 'CLI_BACKUP_DAMAGED') throw error;
      corrupt.push(id);
    });
    if (manifest !== undefined) manifests.push(manifest);
  }
  const expired = (await byCluster(store, manifests)).flatMap((own) => {
    const usable = own.filter((manifest) => holdsAll(manifest) && hasFiles(files, manifest));
    return expiredBackups([...own.map(({ id }) => id), ...corrupt].sort(), usable, retention);
  });
  return removeUnlessHeld(writer, expired);
}

async function removeUnlessHeld(writer: StoreWriter, unwanted: readonly string[]): Promise<Pruned> {
  const [ids, holds] = [await writer.store.ids(), await writer.store.holds()];
  const { held = [], removed = [] } = Object.groupBy(
    ids.filter((id) => unwanted.includes(id)),
    (id) => (holdersOf(holds, id).length > 0 ? 'held' : 'removed'),
  );
  const freedBytes = await writer.remove(removed);
  if (removed.length > 0) await pruneArchive(writer.store);
  const lines = [
    ...held.map(
      (id) => `kept backup ${id}, which is ${holdersOf(holds, id).join(' and ')}; "kvctl backup unpin" releases it`,
    ),
    `removed ${removed.length} of ${ids.length} backups, and freed ${formatSize(freedBytes)}`,
  ];
  return { result: { removed, held, freedBytes }, lines };
}

/** Only `verify` reads their contents. */
function hasFiles({ sizeProblemOf, isMarkedCorrupt }: FileList, manifest: Manifest): boolean {
  return filesOf(manifest).every((file) => sizeProblemOf(file) === undefined && !isMarkedCorrupt(file));
}

function gapLines(chunks: readonly Chunk[], backups: readonly Manifest[]): readonly string[] {
  return gapsOf(chunks, backups).map(
    ({ database, after, before }) =>
      `the archive lacks changes of database ${database} between the backups ${after.id} and ${before.id}`,
  );
}

/** The times are whole seconds within the covered ones. */
function coverageLine({ database, fromMs, toMs }: Coverage, ofCluster: string): string {
  const [from, to] = [formatTime(fromMs + 999), formatTime(toMs)];
  const times = from <= to ? `any time from ${from} to ${to}` : `times from ${from} on, after the next backup`;
  return `database ${database}${ofCluster} can be restored with --at to ${times}`;
}

function incompleteKeyLines({ incompleteKeys = [] }: Manifest): readonly string[] {
  return incompleteKeys.map(({ database, key }) =>
    printable(
      `key ${key} of database ${database} is incomplete: finish its import or restore, delete it, or accept it as "kvctl status" says; then back up again`,
    ),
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
