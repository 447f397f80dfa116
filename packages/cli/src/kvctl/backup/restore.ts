/**
 * `kvctl restore`: writes the keys of a backup into a running cluster, with ordinary commands. So the cluster may have any
 * size, it issues its own dots, and a restored key replaces a later delete.
 */
import type { BackupReader, Selection, StoredKey } from '@kvd/node/backup';
import { shown } from '../../byte-text.ts';
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { printable } from '../../output.ts';
import type { Connection, ConnectionTarget } from '../connection.ts';
import { type CommandContext, print } from '../context.ts';
import { idOf } from '../transfer/key-data.ts';
import { librariesIn, LIST_LIBRARIES } from '../transfer/libraries.ts';
import { Loader } from '../transfer/loader.ts';
import { markersOf } from '../transfer/loading-marker.ts';
import { SelectedKeys } from './selected-keys.ts';
import { bytesOf, filesOf, type Manifest } from './manifest.ts';
import type { BackupStore } from './store.ts';
import { fileProblems, sizeProblems } from './verification.ts';
import { Steps } from './work.ts';

const SLOTS = 16_384;

export interface RestoreOptions {
  readonly id: string | undefined;
  readonly selection: Selection;
  readonly replaces: boolean;
  readonly withUsers: boolean;
  readonly allowsIncomplete: boolean;
  readonly isDryRun: boolean;
}

export async function restore(
  context: CommandContext,
  target: ConnectionTarget,
  store: BackupStore,
  options: RestoreOptions,
): Promise<number> {
  const manifest = await store.manifest(options.id);
  using steps = new Steps(context.terminal);
  await refuseUnfit(store, manifest, options, steps);
  await using reader = await store.read(manifest);
  const selected = new SelectedKeys(reader, options.selection);
  const keys = tracked(selected, steps);
  const { id } = manifest;
  if (options.isDryRun) {
    let count = 0;
    for (const _ of keys) count++;
    const problems = [...selected.unmatched(), ...selected.incomplete];
    print(context, { id, keys: count, databases: selected.databases(), problems }, [
      ...problems.map(printable),
      `backup ${id} has ${count} such keys${inDatabases(selected)}; nothing was written`,
    ]);
    return problems.length === 0 ? EXIT_CODES.ok : EXIT_CODES.failed;
  }
  const settings = await restoreSettings(context.connection, reader, options);
  const { failures, uncertain, ...counts } = await load(
    keys,
    new Set(Array.from(reader.incompleteKeys(), idOf)),
    target,
    options,
  );
  const failed = [
    ...selected.unmatched(),
    ...settings.problems,
    ...failures.map(({ database, key, reason }) => `key ${shown(key)} of database ${database}: ${reason}`),
  ];
  const doubts = [
    ...selected.incomplete,
    ...uncertain.map(
      ({ database, key }) =>
        `list ${shown(key)} of database ${database}: a node failed while it was written, so it may have items twice; restore it again with --prefix and --replace when all nodes are up`,
    ),
  ];
  const problems = [...failed, ...doubts];
  const skippedUsers = options.withUsers || !isWhole(options) ? 0 : reader.users().length;
  print(
    context,
    {
      id,
      ...counts,
      databases: selected.databases(),
      keyspaces: settings.keyspaces,
      users: settings.users,
      libraries: settings.libraries,
      problems,
    },
    [
      ...failed.map((problem) => printable(`not restored: ${problem}`)),
      ...doubts.map((problem) => printable(`check ${problem}`)),
      `backup ${id}: ${counts.written} keys restored, ${counts.expired} had expired, ${counts.failed} failed${inDatabases(selected)}`,
      ...(counts.kept === 0 ? [] : [`${counts.kept} keys exist and were left as they are; --replace overwrites them`]),
      ...(settings.keyspaces + settings.users === 0
        ? []
        : [`${settings.keyspaces} keyspace settings and ${settings.users} users restored`]),
      ...(settings.libraries === 0 ? [] : [`${settings.libraries} function libraries restored`]),
      ...(skippedUsers === 0 ? [] : [`the backup also has ${skippedUsers} users; --users restores them`]),
    ],
  );
  return problems.length + counts.failed === 0 ? EXIT_CODES.ok : EXIT_CODES.failed;
}

function inDatabases(selected: SelectedKeys): string {
  const databases = selected.databases();
  if (databases.length === 0) return '';
  return `, in ${databases.length === 1 ? 'database' : 'databases'} ${databases.join(', ')}`;
}

async function refuseUnfit(
  store: BackupStore,
  manifest: Manifest,
  options: RestoreOptions,
  steps: Steps,
): Promise<void> {
  const refuse = (what: string): never => {
    throw new CliError(
      'CLI_BACKUP_DAMAGED',
      `backup ${manifest.id} ${what}. Nothing was written; choose another backup with --id`,
    );
  };
  if (!manifest.isComplete && !options.allowsIncomplete) {
    refuse(
      `lacks ${manifest.absent.map(({ member }) => member).join(', ')}, so keys may be missing; --allow-incomplete restores it anyway`,
    );
  }
  // A few keys are not worth a download of everything. The engine checks each block that it reads.
  const [first, ...more] =
    store.isRemote && !isWhole(options)
      ? await sizeProblems(store, manifest)
      : await fileProblems(store, manifest, steps.begin(bytesOf(filesOf(manifest)), 'MiB checked'));
  if (first !== undefined)
    refuse(`is corrupted: ${first}${more.length === 0 ? '' : `, and ${more.length} more files are corrupted`}`);
}

function* tracked(keys: Iterable<StoredKey>, steps: Steps): Generator<StoredKey> {
  let advance = steps.begin(SLOTS, 'slots', 1);
  let slot = 0;
  for (const key of keys) {
    // Each consistent database is a pass of its own.
    if (key.slot < slot) [advance, slot] = [steps.begin(SLOTS, `slots of database ${key.database}`, 1), 0];
    if (key.slot > slot) advance(key.slot - slot);
    slot = key.slot;
    yield key;
  }
  steps[Symbol.dispose]();
}

/** The keys whose ids are in `incomplete` get their marker back, so that later tools report them too. */
async function load(
  keys: Iterable<StoredKey>,
  incomplete: ReadonlySet<string>,
  target: ConnectionTarget,
  { replaces }: RestoreOptions,
): ReturnType<Loader['finish']> {
  const loader = await Loader.open(target, { existing: replaces ? 'replace' : 'keep' });
  try {
    for (const data of keys) {
      // A sibling that has expired since is written too, so that it hides the older ones as it did.
      const lifetime = (atMs: number | undefined) =>
        atMs === undefined ? [] : ['PX', `${Math.max(1, atMs - Date.now())}`];
      await loader.add(data, [
        ...data.laterSiblings.map(({ value, expiresAtMs }) => ['KVD.PUT', data.key, value, ...lifetime(expiresAtMs)]),
        ...(incomplete.has(idOf(data)) ? [['SET', markersOf(data.key)[0], data.key]] : []),
      ]);
    }
    return await loader.finish();
  } finally {
    loader.close();
  }
}

function isWhole({ selection }: RestoreOptions): boolean {
  return selection.prefixes.length === 0 && selection.database === undefined;
}

interface RestoredSettings {
  readonly keyspaces: number;
  readonly users: number;
  readonly libraries: number;
  readonly problems: readonly string[];
}

/** Users come back only on request: one that was deleted since must not regain its access unnoticed. */
async function restoreSettings(
  connection: Connection,
  reader: BackupReader,
  options: RestoreOptions,
): Promise<RestoredSettings> {
  const problems: string[] = [];
  const succeeds = async (what: string, commands: readonly (readonly (string | Buffer)[])[]): Promise<number> => {
    try {
      for (const words of commands) await connection.command(...words);
      return 1;
    } catch (error) {
      if (!(error instanceof CliError) || error.code !== 'CLI_COMMAND_FAILED') throw error;
      problems.push(`${what}: ${error.message}`);
      return 0;
    }
  };
  const { prefixes, database: chosen } = options.selection;
  for (const layout of prefixes.length === 0 ? (['single-slot', 'consistent'] as const) : []) {
    for (const database of reader.databasesWith(layout).filter((each) => each === (chosen ?? each)))
      await succeeds(`the layout of database ${database}`, [['KVD.DATABASE', 'SET', String(database), layout]]);
  }
  let [keyspaces, users] = [0, 0];
  const stored = isWhole(options) ? reader.keyspaces() : [];
  const present = stored.length === 0 || options.replaces ? [] : await connection.kvd.keyspaces();
  for (const { prefix, commands } of stored) {
    if (present.some((each) => each.set.length > 0 && prefix.equals(Buffer.from(each.prefix)))) continue;
    const named = prefix.length === 0 ? ['DEFAULT'] : ['PREFIX', prefix];
    keyspaces += await succeeds(
      `keyspace '${shown(prefix)}'`,
      commands.map((words) => ['KVD.KEYSPACE', 'SET', ...named, ...words]),
    );
  }
  for (const { name, rules } of options.withUsers ? reader.users() : []) {
    if (!options.replaces && (await connection.command('ACL', 'GETUSER', name)) !== null) continue;
    users += await succeeds(`user ${name}`, [['ACL', 'SETUSER', name, 'reset', ...rules]]);
  }
  let libraries = 0;
  const saved = isWhole(options) ? reader.libraries() : [];
  const kept = saved.length === 0 || options.replaces ? [] : librariesIn(await connection.command(...LIST_LIBRARIES));
  for (const { name, code } of saved) {
    if (kept.some((each) => each.name === name)) continue;
    libraries += await succeeds(`function library ${name}`, [['FUNCTION', 'LOAD', 'REPLACE', code]]);
  }
  return { keyspaces, users, libraries, problems };
}
