/** The flags of `kvctl restore`. What it does is in ../restore/, which loads the engine. */
import { bytesOf } from '../../byte-text.ts';
import { type Command, type Flags, Option, typedFlags } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { PAST_TIME_FORM, parsePastTime } from '../../past-time.ts';
import { addStoreFlags, storeOptionsOf, withStore } from '../backup/store-flags.ts';
import { describeDatabaseFlag, type KvctlBuilder, targetOf } from '../context.ts';
import type { Moment } from '../history/moment.ts';
import type { Recovery } from '../history/recovery.ts';
import type { RestoreOptions } from '../restore/request.ts';
import { type Environment, namedDatabase } from '../target.ts';
import { isPemFile } from '../tls-files.ts';

const SLOTS = 16_384;
const PARTS_MAX = 256;

export function addRestore({ program, add, run, environment }: KvctlBuilder): void {
  const command = add('restore [location]', 'write the keys of a backup, or of a flush, into the running cluster', [
    'kvctl restore /backups/kvd --users                       # into a new cluster of any size',
    'kvctl restore /backups/kvd --prefix user:42:             # undo a delete: only missing keys are written',
    'kvctl restore /backups/kvd --key user:1 --replace        # roll one key back',
    "kvctl restore /backups/kvd --match 'cart:*' --dry-run    # what differs from the cluster",
    'kvctl restore /backups/kvd --before 14:05 -n 0 --into 9  # look at it in database 9 first',
    "kvctl restore /backups/kvd --at '10m ago' -n 1 --into 2  # a database with a change log, at any moment",
    'kvctl restore --flushed                                  # undo FLUSHDB or FLUSHALL',
  ]);
  addFlags(command);
  // The program has a --key of its own, and so receives each one, wherever it stands.
  const keyFlags: string[] = [];
  program.on('option:key', (text: string) => keyFlags.push(text));
  command.action(async (location: string | undefined) => {
    // With a client certificate, --key also names its private key, as it does for every command.
    const hasCertificate = (typedFlags(command)['cert'] ?? environment['KVCTL_CERT']) !== undefined;
    const privateKey = hasCertificate ? keyFlags.findLast(isPemFile) : undefined;
    program.setOptionValueWithSource('key', privateKey, 'cli');
    const flags = typedFlags(command);
    checkSource(location, flags);
    const keys = keyFlags.filter((text) => text !== privateKey);
    const recovery = await recoveryOf({ ...flags, key: keys[0] }, environment, location);
    if (recovery !== undefined) {
      const [{ recover }, store] = [
        await import('../history/recovery.ts'),
        await storeOptionsOf(location as string, flags),
      ];
      return run(command, (context) => withStore(store, (opened) => recover(context, opened, recovery)));
    }
    const options = optionsOf(flags, environment, keys);
    const storeOptions = location === undefined ? undefined : await storeOptionsOf(location, flags);
    return run(command, async (connected) => {
      const context = { ...connected, target: targetOf(flags, environment, '15s') };
      if (storeOptions !== undefined) {
        const { restoreBackup } = await import('../restore/from-backup.ts');
        return withStore(storeOptions, (store) => restoreBackup(context, store, options));
      }
      const { listFlushes, restoreFlushed } = await import('../restore/from-flushes.ts');
      return flags['list'] === true
        ? listFlushes(context, options.selection.database)
        : restoreFlushed(context, options);
    });
  });
}

function addFlags(command: Command): void {
  const repeatable = (flag: string, description: string): Option =>
    new Option(flag, `${description}; may be repeated`).argParser((text, earlier: readonly string[] = []) => [
      ...earlier,
      text,
    ]);
  addStoreFlags(command)
    .addOption(
      new Option(
        '--before <time>',
        "the latest backup before this time: 14:05, '2027-03-01 14:05', 10m; or the moment before a position of kvctl changes",
      ).conflicts('id'),
    )
    .addOption(
      new Option(
        '--at <time>',
        'fill an empty database with one that keeps its changes, as it was at this time',
      ).conflicts('before'),
    )
    .addOption(
      new Option('--flushed', 'in place of a backup, read what the nodes have kept with --keep-flushed').conflicts([
        'users',
        'keyFile',
      ]),
    )
    .option('--list', 'with --flushed: list the kept flushes, to choose from with --id')
    .addOption(repeatable('--prefix <text>', 'only keys that begin with this'))
    .addOption(repeatable('--match <pattern>', 'only keys that match this pattern, as in SCAN'))
    .option('--into <number>', 'write the keys of one database (-n; default: 0, or the flushed one) into this one')
    .option('--part <i/n>', 'only the i-th of n parts, so that n machines can share a large restore')
    .option('--replace', 'overwrite keys that exist; without it they stay as they are')
    .option('--users', 'restore the users too')
    .option('--keep-layout', 'do not make databases consistent or single-slot as they were')
    .option('--drop-siblings', 'of a key with siblings, restore only the value that GET returned')
    .option('--allow-incomplete', 'restore even if so many nodes are lacking that keys may be missing')
    .option('--dry-run', 'list what would be replaced or skipped, but write nothing');
  describeDatabaseFlag(command, 'restore only this database (KVCTL_DATABASE, or the URL; default: all databases)');
  Object.assign(command.options.find(({ long }) => long === '--key') as Option, {
    flags: '--key <name>',
    description: "only this key; may be repeated. With --cert, a PEM file is the certificate's private key (KVCTL_KEY)",
  });
}

function checkSource(location: string | undefined, { flushed, list }: Flags): void {
  if (list === true && flushed !== true) refuse('--list needs --flushed; "kvctl backup list LOCATION" lists backups');
  if (location === undefined && flushed !== true)
    refuse('name the location of the backups, or undo a flush with --flushed');
  if (location !== undefined && flushed === true)
    refuse('--flushed reads from the nodes, and takes no location; choose a flush with --id');
}

/** Undefined unless the flags name a moment between two backups. */
async function recoveryOf(
  flags: Flags,
  environment: Environment,
  location: string | undefined,
): Promise<Recovery | undefined> {
  const { at, before, into, id } = flags as Readonly<Record<string, string | undefined>>;
  if (at === undefined && !before?.includes('@')) return undefined;
  const other = ['flushed', 'key', 'prefix', 'match', 'part', 'replace', 'users', 'dryRun'].find(
    (name) => flags[name] !== undefined,
  );
  if (other !== undefined || location === undefined)
    refuse(
      'a restore to a moment fills a whole empty database from a location; it takes only -n, --into, --id and --key-file',
    );
  const from = namedDatabase(flags, environment) ?? refuse('name the database to restore with -n');
  const { readPosition } = await import('@kvd/node/internal');
  if (at?.includes('@')) refuse('--at takes a time; give a position with --before');
  const typed = at ?? (before as string);
  const momentOf = (nowMs: number): Moment =>
    at === undefined
      ? (readPosition(typed) ?? refuse(`--before is '${before}': it must be a position as "kvctl changes" prints it`))
      : (parsePastTime(at, nowMs) ?? refuse(`--at is '${at}': it must be ${PAST_TIME_FORM}`));
  // A mistake in the text needs no cluster to be refused.
  momentOf(Date.now());
  const momentAt = (nowMs: number): Moment => {
    const moment = momentOf(nowMs);
    return typeof moment === 'number' && moment > nowMs ? refuse(`--at is '${at}', which is in the future`) : moment;
  };
  return { from, into: databaseOf(into) ?? from, typed, momentAt, id };
}

function databaseOf(into: string | undefined): number | undefined {
  if (into === undefined) return undefined;
  return /^(?:\d|1[0-5])$/.test(into)
    ? Number(into)
    : refuse(`--into is '${into}': it must be a database from 0 to 15`);
}

function optionsOf(flags: Flags, environment: Environment, keys: readonly string[]): RestoreOptions {
  const { id, before, into, part } = flags as Readonly<Record<string, string | undefined>>;
  const listOf = (name: string): readonly Buffer[] =>
    ((flags[name] ?? []) as readonly string[]).map((text) => Buffer.from(text));
  if (part !== undefined && keys.length + listOf('prefix').length + listOf('match').length > 0)
    refuse('--part divides whole databases; leave it out with --key, --prefix and --match');
  const beforeMs =
    before === undefined
      ? undefined
      : (parsePastTime(before, Date.now()) ?? refuse(`--before is '${before}': it must be ${PAST_TIME_FORM}`));
  const database =
    namedDatabase(flags, environment) ?? (into === undefined || flags['flushed'] === true ? undefined : 0);
  return {
    id,
    before,
    beforeMs,
    // A key is written as the report shows it, so that a binary one can be named too.
    selection: {
      database,
      keys: [...new Set(keys)].map(bytesOf),
      prefixes: listOf('prefix'),
      patterns: listOf('match'),
      slots: part === undefined ? undefined : slotsOf(part),
    },
    into: databaseOf(into),
    replaces: flags['replace'] === true,
    withUsers: flags['users'] === true,
    dropsSiblings: flags['dropSiblings'] === true,
    keepsLayout: flags['keepLayout'] === true,
    allowsIncomplete: flags['allowIncomplete'] === true,
    isDryRun: flags['dryRun'] === true,
  };
}

function slotsOf(part: string): Record<'from' | 'to', number> {
  const [, index = 0, count = 0] = /^\s*(\d+)\s*(?:\/|of)\s*(\d+)\s*$/.exec(part)?.map(Number) ?? [];
  if (index < 1 || index > count || count > PARTS_MAX)
    refuse(`--part is '${part}': it must be such as 1/4, 2/4, 3/4 or 4/4, with at most ${PARTS_MAX} parts`);
  return { from: Math.floor(((index - 1) * SLOTS) / count), to: Math.floor((index * SLOTS) / count) - 1 };
}

function refuse(problem: string): never {
  throw new CliError('CLI_BAD_USAGE', problem);
}
