/** The flags of `kvctl backup` and `kvctl restore`. What they do is in ../backup/, which loads the engine. */
import { Option, typedFlags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { localPath } from '../../input-files.ts';
import { suggestOrList } from '../../suggest.ts';
import type { BackupStore } from '../backup/store.ts';
import { describeDatabaseFlag, type KvctlBuilder, numberFlag, targetOf } from '../context.ts';
import { namedDatabase } from '../target.ts';

const ACTIONS = ['list', 'verify', 'prune'];
const ID = ['--id <backup>', 'which backup, as "kvctl backup list" names it (default: the latest)'] as const;

export function addBackup({ add, run, terminal }: KvctlBuilder): void {
  const backup = add('backup', 'back up the running cluster into a directory; list, verify or prune backups', [
    'kvctl backup /backups/kvd                 # copies only what the directory lacks',
    'kvctl backup list /backups/kvd',
    'kvctl backup verify /backups/kvd          # reads every byte; needs no cluster',
    'kvctl backup prune /backups/kvd --keep 14',
  ])
    .argument('[action]', `${ACTIONS.join(', ')}; without one, a backup is taken`)
    .argument('[directory]', 'where the backups are')
    .option('--allow-incomplete', 'finish even if so many nodes are absent that writes may be missing')
    .option(...ID)
    .option('--keep <number>', 'prune: how many complete backups to keep');
  describeDatabaseFlag(backup, 'has no effect: a backup holds all databases');
  backup.action(async (first: string | undefined, second: string | undefined) => {
    const { action, directory } = argumentsOf(first, second);
    const flags = typedFlags(backup);
    if ((action === 'prune') !== (flags['keep'] !== undefined)) {
      throw new CliError(
        'CLI_BAD_USAGE',
        `prune needs --keep, and no other action takes it: kvctl backup prune ${directory} --keep NUMBER`,
      );
    }
    if (action !== 'verify' && flags['id'] !== undefined)
      throw new CliError('CLI_BAD_USAGE', '--id is for "kvctl backup verify" and "kvctl restore"');
    const output = { json: flags['json'] === true, terminal };
    const { take, list, verify, prune } = await import('../backup/actions.ts');
    await withStore(localPath(directory), async (store) => {
      if (action === 'list') terminal.exitCode = list(output, store);
      else if (action === 'verify') terminal.exitCode = await verify(output, store, flags['id'] as string | undefined);
      else if (action === 'prune')
        terminal.exitCode = await prune(output, store, numberFlag(flags, 'keep', 1, 1_000_000));
      else await run(backup, (context) => take(context, store, flags['allowIncomplete'] === true));
    });
  });
}

function argumentsOf(
  first: string | undefined,
  second: string | undefined,
): { readonly action: string; readonly directory: string } {
  const action = first?.toLowerCase() ?? '';
  if (ACTIONS.includes(action) && second) return { action, directory: second };
  if (second !== undefined && !ACTIONS.includes(action)) {
    throw new CliError('CLI_BAD_USAGE', `there is no 'kvctl backup ${first}'; ${suggestOrList(action, ACTIONS)}`);
  }
  if (first && !ACTIONS.includes(action)) return { action: 'take', directory: first };
  throw new CliError(
    'CLI_BAD_USAGE',
    `name the directory of the backups: ${`kvctl backup ${action}`.trim()} DIRECTORY`,
  );
}

export function addRestore({ add, run, environment }: KvctlBuilder): void {
  const command = add('restore <directory>', 'write the keys of a backup into the running cluster', [
    'kvctl restore /backups/kvd --users                    # into a new cluster of any size',
    'kvctl restore /backups/kvd --prefix user:42:          # undo a delete: only missing keys are written',
    'kvctl restore /backups/kvd --prefix cart: --replace   # also overwrite the keys that exist',
    'kvctl restore /backups/kvd -n 3 --dry-run             # count the keys of database 3',
  ])
    .option(...ID)
    .addOption(
      new Option('--prefix <text>', 'only keys that begin with this; may be repeated').argParser(
        (prefix, earlier: readonly string[] = []) => [...earlier, prefix],
      ),
    )
    .option('--replace', 'overwrite keys that exist; without it they stay as they are')
    .option('--users', 'restore the users too')
    .option('--allow-incomplete', 'restore even if the backup lacks so many nodes that keys may be missing')
    .option('--dry-run', 'check the backup and count the keys, but write nothing');
  describeDatabaseFlag(command, 'restore only this database (KVCTL_DATABASE, or the URL; default: all databases)');
  command.action((given: string) => {
    const directory = localPath(given);
    return run(command, async (context, flags) => {
      const target = targetOf(flags, environment, '15s');
      const prefixes = ((flags['prefix'] ?? []) as readonly string[]).map((prefix) => Buffer.from(prefix));
      const options = {
        id: flags['id'] as string | undefined,
        selection: { prefixes, database: namedDatabase(flags, environment) },
        ...{ replaces: flags['replace'] === true, withUsers: flags['users'] === true },
        ...{ allowsIncomplete: flags['allowIncomplete'] === true, isDryRun: flags['dryRun'] === true },
      };
      const { restore } = await import('../backup/restore.ts');
      return withStore(directory, (store) => restore(context, target, store, options));
    });
  });
}

async function withStore<Result>(directory: string, work: (store: BackupStore) => Promise<Result>): Promise<Result> {
  const [{ BackupStore }, { inDirectory }] = await Promise.all([
    import('../backup/store.ts'),
    import('../backup/work.ts'),
  ]);
  return inDirectory(directory, () => work(new BackupStore(directory)));
}
