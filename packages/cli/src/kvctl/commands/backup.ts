/** The flags of `kvctl backup`. What it does is in ../backup/, which loads the engine. */
import { typedFlags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { suggestOrList } from '../../suggest.ts';
import { addStoreFlags, storeOptionsOf, withStore } from '../backup/store-flags.ts';
import { describeDatabaseFlag, type KvctlBuilder, numberFlag } from '../context.ts';

const ACTIONS = ['list', 'verify', 'prune'];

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
    .option('--keep <number>', 'prune: how many complete backups to keep');
  addStoreFlags(backup);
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
    await withStore(await storeOptionsOf(directory, flags), async (store) => {
      if (action === 'list') terminal.exitCode = await list(output, store);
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
