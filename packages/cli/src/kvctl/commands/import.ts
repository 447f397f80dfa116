/** `kvctl import`: its flags. The work is in transfer/, which is loaded only when it is needed. */
import { localPath } from '../../input-files.ts';
import { type Flags, Option, typedFlags, withChoices } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import type { ConnectionTarget } from '../connection.ts';
import { describeDatabaseFlag, type KvctlBuilder, targetOf } from '../context.ts';
import { SHARDS_HELP, shardsFlag } from '../shards.ts';
import type { Environment } from '../target.ts';
import type { CsvOptions } from '../transfer/import/files/csv-files.ts';
import { layoutOf } from './database.ts';
import { addLayoutFlags } from './layout-flags.ts';

const REDIS_PORT = 6379;
const ALL_DATABASES = 'import copies all databases, and keeps their numbers';

export function addImport({ add, terminal, environment }: KvctlBuilder): void {
  const command = add(
    'import [files...]',
    'copy the keys of a Redis or Valkey, of its RDB files, of an export or of a CSV file',
    [
      'kvctl import dump.rdb --verify',
      'kvctl import keys.resp                                  # what kvctl export wrote, in either format',
      'kvctl -h 10.0.0.5 export | kvctl import -               # standard input; any input may be gzipped',
      'kvctl import users.csv --csv-key id --csv-prefix user:  # a hash for each row',
      'kvctl import --from redis://10.0.0.5:6379               # one server, or any node of a cluster',
      'kvctl import --from redis://10.0.0.5:6379 --follow      # keep up until Ctrl-C',
      'kvctl import --from redis://10.0.0.5:6379 --consistent  # for BullMQ, Celery, Sidekiq or RQ',
      'kvctl import --from redis://10.0.0.5:6379 --dry-run     # find what kvd cannot store',
      'kvctl import --from redis://10.0.0.5:6379 --verify-only # compare, and write nothing',
      'REDISCLI_AUTH=secret kvctl import --from rediss://redis.internal --from-user ada --from-cacert ca.pem',
    ],
  )
    .option('--from <url>', 'the source, as redis[s]://[user:password@]host[:port]')
    .option('--from-user <name>', 'user of the source; REDISCLI_AUTH may hold the password')
    .option('--from-cacert <file>', "use TLS, and trust these authorities for the source's certificate")
    .option('--from-cert <file>', 'client certificate, if the source asks for one')
    .option('--from-key <file>', 'its private key')
    .option('--follow', "apply the source's writes until Ctrl-C; needs an empty cluster")
    .addOption(
      withChoices(
        new Option(
          '--existing <action>',
          'for keys that kvd already has (default: keep them, and exit with 1 if one differs)',
        ),
        ['replace', 'keep'],
      ).conflicts('follow'),
    );
  addLayoutFlags(command, 'make each imported database')
    .option('--shards <count>', SHARDS_HELP)
    .option('--allow-incomplete', 'import an export even if its start or end is missing')
    .option('--drop-siblings', 'of a key with siblings, import only the value that GET returned')
    .option('--csv-key <column>', 'the column of a CSV file that has the keys (default: key)')
    .option('--csv-prefix <text>', 'put this before each key of a CSV file')
    .option('--csv-database <number>', 'the database for the rows of a CSV file (default: 0)')
    .option('--dry-run', 'check the source and the types of its keys, and write nothing')
    .option('--verify', 'compare both sides afterwards (default with --follow)')
    .option('--no-verify', 'do not compare them')
    .addOption(
      new Option('--verify-only', 'compare both sides, and write nothing').conflicts(['follow', 'existing', 'dryRun']),
    );
  describeDatabaseFlag(command, `not allowed: ${ALL_DATABASES}`);
  command.action(async (files: readonly string[]) => {
    const flags = typedFlags(command);
    const target = targetOf(flags, environment);
    // Many tools end every URL in /0, so that is accepted.
    if (target.database || flags['database'] !== undefined)
      throw badUsage(`${ALL_DATABASES}; name no database in --database, KVCTL_DATABASE or the URL`);
    const follows = flags['follow'] === true;
    const options = {
      target,
      from: sourceOf(files, flags, environment),
      mode: follows ? 'follow' : flags['verifyOnly'] === true ? 'verify-only' : 'copy',
      existing: (flags['existing'] as 'replace' | 'keep' | undefined) ?? 'compare',
      allowsIncomplete: flags['allowIncomplete'] === true,
      dropsSiblings: flags['dropSiblings'] === true,
      csv: csvOptionsOf(flags),
      layout: layoutOf(flags),
      shards: shardsFlag(flags),
      isDryRun: flags['dryRun'] === true,
      shouldVerify: (flags['verify'] ?? follows) === true,
      json: flags['json'] === true,
    } as const;
    const { runImport } = await import('../transfer/import/import.ts');
    terminal.exitCode = await runImport(options, terminal);
  });
}

function sourceOf(
  files: readonly string[],
  flags: Flags,
  environment: Environment,
): ConnectionTarget | readonly string[] {
  if (files.some((file) => /^rediss?:\/\//.test(file))) throw badUsage('a URL goes after --from');
  if ((flags['from'] === undefined) === (files.length === 0)) throw badUsage('name either files or --from redis://…');
  if (files.length > 0 && flags['follow'] === true) throw badUsage('--follow needs --from redis://…');
  if (files.indexOf('-') !== files.lastIndexOf('-')) throw badUsage('standard input can be read only once');
  if (files.length > 0) return files.map(localPath);
  const url = String(flags['from']);
  const own = { user: flags['fromUser'], cacert: flags['fromCacert'], cert: flags['fromCert'], key: flags['fromKey'] };
  const port = URL.parse(url.trim())?.port || REDIS_PORT;
  let source: ConnectionTarget;
  try {
    source = targetOf({ ...own, url, port, timeout: flags['timeout'] }, {});
  } catch (cause) {
    if (!(cause instanceof CliError)) throw cause;
    const message = cause.message.replace(/--(?:url|port)\b/, '--from').replace(/--(cert|key)\b/g, '--from-$1');
    throw new CliError(cause.code, message, { cause });
  }
  if (source.database) throw badUsage(`${ALL_DATABASES}; leave the database out of --from`);
  return { ...source, password: source.password ?? environment['REDISCLI_AUTH'] };
}

/** Undefined if no flag for CSV files was given. */
function csvOptionsOf(flags: Flags): CsvOptions | undefined {
  const { csvKey, csvPrefix, csvDatabase } = flags as Readonly<Record<string, string | undefined>>;
  if ((csvKey ?? csvPrefix ?? csvDatabase) === undefined) return undefined;
  if (flags['from'] !== undefined) throw badUsage('--csv-key, --csv-prefix and --csv-database need a CSV file');
  if (!/^(?:\d|1[0-5])$/.test(csvDatabase ?? '0')) throw badUsage('--csv-database must be from 0 to 15');
  return { keyColumn: csvKey, keyPrefix: csvPrefix, database: Number(csvDatabase ?? 0) };
}

function badUsage(problem: string): CliError {
  return new CliError('CLI_BAD_USAGE', `${problem}; "kvctl import --help" shows the usage`);
}
