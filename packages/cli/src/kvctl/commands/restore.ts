/** The flags of `kvctl restore`. What it does is in ../backup/, which loads the engine. */
import { Option, typedFlags } from '../../command-line.ts';
import { addStoreFlags, storeOptionsOf, withStore } from '../backup/store-flags.ts';
import { describeDatabaseFlag, type KvctlBuilder, targetOf } from '../context.ts';
import { namedDatabase } from '../target.ts';

export function addRestore({ add, run, environment }: KvctlBuilder): void {
  const command = add('restore <directory>', 'write the keys of a backup into the running cluster', [
    'kvctl restore /backups/kvd --users                    # into a new cluster of any size',
    'kvctl restore /backups/kvd --prefix user:42:          # undo a delete: only missing keys are written',
    'kvctl restore /backups/kvd --prefix cart: --replace   # also overwrite the keys that exist',
    'kvctl restore /backups/kvd -n 3 --dry-run             # count the keys of database 3',
  ]);
  addStoreFlags(command)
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
  command.action(async (given: string) => {
    const storeOptions = await storeOptionsOf(given, typedFlags(command));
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
      return withStore(storeOptions, (store) => restore(context, target, store, options));
    });
  });
}
