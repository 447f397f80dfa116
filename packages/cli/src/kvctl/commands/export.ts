/** `kvctl export`: its flags. The work is in transfer/export/, which is loaded only when it is needed. */
import { type Flags, Option, typedFlags, withChoices } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { localPath } from '../../input-files.ts';
import { addStoreFlags, storeOptionsOf } from '../backup/store-flags.ts';
import { describeDatabaseFlag, type KvctlBuilder, targetOf } from '../context.ts';
import { namedDatabase } from '../target.ts';
import type { ExportOptions } from '../transfer/export/export.ts';

const TARGETS = 'redis-7.0 or later, or valkey-7.2 or later';

export function addExport({ add, terminal, environment }: KvctlBuilder): void {
  const command = add('export [pattern]', 'print the keys of all databases, or of --database, with their values', [
    'kvctl export --format rdb --target redis-8.0 --output dump.rdb',
    'kvctl export --format rdb --backup /backups/kvd --output dump.rdb',
    'kvctl export | kvctl -h 10.0.0.5 import -',
    'kvctl export --drop-siblings | redis-cli -h 10.0.0.5 --pipe',
    "kvctl export 'user:*' --format ndjson | jq .key",
  ])
    .addOption(
      withChoices(
        new Option(
          '--format <format>',
          'Redis commands, lines of JSON, or a snapshot that Redis loads (default: resp; rdb with --target; ndjson with --json)',
        ),
        ['resp', 'ndjson', 'rdb'],
      ),
    )
    .option('--target <version>', `the server that will load the RDB file: ${TARGETS} (default: any of them)`)
    .option(
      '-o, --output <file>',
      'write to this file once the export is complete; a name with .rdb chooses that format, and .gz compresses',
    )
    .option('--drop-siblings', 'of a key with siblings, export only the value that GET returns')
    .option('--backup <location>', 'read a backup in place of the cluster')
    .option('--allow-incomplete', 'export even if so many nodes are lacking that keys may be missing');
  addStoreFlags(command);
  describeDatabaseFlag(command, 'export only this database (KVCTL_DATABASE, or the URL; default: all databases)');
  command.action(async (pattern: string | undefined) => {
    const flags = typedFlags(command);
    const output = (flags['output'] ?? '-') === '-' ? undefined : localPath(String(flags['output']));
    const options = {
      target: targetOf(flags, environment),
      format: await formatOf(flags, output),
      backup: await backupOf(flags),
      database: namedDatabase(flags, environment),
      allowsIncomplete: flags['allowIncomplete'] === true,
      dropsSiblings: flags['dropSiblings'] === true,
      json: flags['json'] === true,
    };
    const { runExport } = await import('../transfer/export/export.ts');
    terminal.exitCode = await runExport({ ...options, pattern, output }, terminal);
  });
}

async function formatOf({ format, target, json }: Flags, output: string | undefined): Promise<ExportOptions['format']> {
  const name =
    format ??
    (target !== undefined || /\.rdb(?:\.gz)?$/.test(output ?? '') ? 'rdb' : json === true ? 'ndjson' : 'resp');
  if (name === 'resp' || name === 'ndjson')
    return target === undefined ? name : badUsage('--target needs --format rdb');
  if (output === undefined && process.stdout.isTTY) badUsage('an RDB file is binary, so give --output FILE');
  const { rdbTargetOf } = await import('@kvd/node/internal');
  return (
    rdbTargetOf(target as string | undefined) ??
    badUsage(`--target must be ${TARGETS}; older servers take --format resp`)
  );
}

async function backupOf(flags: Flags): Promise<ExportOptions['backup']> {
  const { backup, id, keyFile } = flags;
  if (backup !== undefined) return { ...(await storeOptionsOf(String(backup), flags)), id: id as string | undefined };
  return (id ?? keyFile) === undefined ? undefined : badUsage('--id and --key-file need --backup');
}

function badUsage(problem: string): never {
  throw new CliError('CLI_BAD_USAGE', `${problem}; "kvctl export --help" shows the usage`);
}
