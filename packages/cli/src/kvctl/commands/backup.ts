/** The flags of `kvctl backup`. The implementation is in ../backup/, which loads the engine. */
import { flagKey, type Flags, typedFlags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { suggestOrList } from '../../suggest.ts';
import type { Period, Retention } from '../backup/retention.ts';
import { addStoreFlags, storeOptionsOf, withStore } from '../backup/store-flags.ts';
import {
  type CommandContext,
  describeDatabaseFlag,
  durationFlag,
  type KvctlBuilder,
  numberFlag,
  targetOf,
} from '../context.ts';

const ACTIONS = ['list', 'verify', 'prune', 'pin', 'unpin'];
const PERIODS: readonly (readonly [period: Period, unit: string])[] = [
  ['hourly', 'hours'],
  ['daily', 'days'],
  ['weekly', 'weeks'],
  ['monthly', 'months'],
];
const KEEP_MAX = 1_000_000;

export function addBackup({ add, run, terminal, environment }: KvctlBuilder): void {
  const backup = add(
    'backup',
    'back up the running cluster into a directory or S3; list, verify, pin or prune backups',
    [
      'kvctl backup /backups/kvd                 # copies only what the directory lacks',
      'kvctl backup s3://bucket/kvd --key-file backup.key --every 5m --keep 12 --keep-hourly 24 --keep-daily 14',
      'kvctl backup list /backups/kvd',
      'kvctl backup verify /backups/kvd          # reads every byte; needs no cluster',
      'kvctl backup prune /backups/kvd --keep 14',
      'kvctl backup pin /backups/kvd             # no prune removes the latest backup, or that of --id',
    ],
  )
    .argument('[action]', `${ACTIONS.join(', ')}; without one, a backup is taken`)
    .argument('[directory]', 'where the backups are: a directory, or s3://bucket/prefix')
    .option('--allow-incomplete', 'finish even if so many nodes are absent that writes may be missing')
    .option('--compact', 'store one copy of the data instead of every replica; it is not incremental')
    .option('--every <duration>', 'keep running, and begin a backup this often')
    .option('--keep <number>', 'prune, but keep so many of the latest complete backups');
  for (const [period, unit] of PERIODS)
    backup.option(`--keep-${period} <number>`, `prune, but keep the last backup of each of so many ${unit}`);
  addStoreFlags(backup);
  describeDatabaseFlag(backup, 'has no effect: a backup holds all databases');
  backup.action(async (first: string | undefined, second: string | undefined) => {
    const { action, directory } = argumentsOf(first, second);
    const flags = typedFlags(backup);
    const retention = retentionOf(flags);
    checkFlags(action, flags, retention);
    const output = { json: flags['json'] === true, terminal };
    const storeOptions = await storeOptionsOf(directory, flags);
    const { take, list, verify, prune, pin, unpin } = await import('../backup/actions.ts');
    if (action !== 'take') {
      terminal.exitCode = await withStore(storeOptions, (store) => {
        const id = flags['id'] as string | undefined;
        if (action === 'prune') return prune(output, store, retention ?? (id as string).split(/[\s,]+/));
        if (action === 'list') return list(output, store);
        if (action === 'verify') return verify(output, store, id);
        return (action === 'pin' ? pin : unpin)(output, store, id);
      });
      return;
    }
    const options = {
      allowsIncomplete: flags['allowIncomplete'] === true,
      isCompact: flags['compact'] === true,
      retention,
    };
    const backUp = (context: CommandContext, signal?: AbortSignal): Promise<number> =>
      withStore(storeOptions, (store) => take(context, store, { ...options, signal }));
    if (flags['every'] === undefined) return run(backup, (context) => backUp(context));
    const schedule = { intervalMs: durationFlag(flags, 'every', ''), target: () => targetOf(flags, environment) };
    const { repeatBackups } = await import('../backup/schedule.ts');
    await repeatBackups(output, schedule, backUp);
  });
}

/**
 * Returns the retention rule that the `--keep` flags give, or undefined if they give none. A period with the count 0 is
 * ignored.
 */
function retentionOf(flags: Flags): Retention | undefined {
  const given = PERIODS.filter(([period]) => (flags[flagKey(`keep-${period}`)] ?? '0') !== '0');
  if (given.length === 0 && flags['keep'] === undefined) return undefined;
  return {
    latest: numberFlag(flags, 'keep', 1, KEEP_MAX),
    periods: given.map(([period]) => [period, numberFlag(flags, `keep-${period}`, 1, KEEP_MAX)]),
  };
}

function checkFlags(action: string, flags: Flags, retention: Retention | undefined): void {
  const refuse = (problem: string): never => {
    throw new CliError('CLI_BAD_USAGE', problem);
  };
  const hasId = flags['id'] !== undefined;
  if (hasId && (action === 'take' || action === 'list'))
    refuse('--id is for "kvctl backup verify", "pin", "unpin" and "prune" with a location, and for "kvctl restore"');
  if (action === 'take') return;
  if (action === 'prune' && hasId === (retention !== undefined))
    refuse(
      'prune needs --keep NUMBER, --keep-hourly, --keep-daily, --keep-weekly or --keep-monthly, or else --id with the backups to remove',
    );
  if (action !== 'prune' && retention !== undefined)
    refuse(`the --keep flags are for taking and pruning backups, not for ${action}`);
  for (const flag of ['every', 'compact'])
    if (flags[flag] !== undefined) refuse(`--${flag} is for taking backups, not for ${action}`);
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
