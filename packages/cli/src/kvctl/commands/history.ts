/** `kvctl changes`, the flags of `kvctl standby`, and those of `kvctl database set` for the change log. */
import type { Buffer } from 'node:buffer';
import { preview } from '../../byte-text.ts';
import { Argument, type Flags, typedFlags, withChoices } from '../../command-line.ts';
import { DURATION_FORM, formatDuration, parseDuration } from '../../duration.ts';
import { CliError } from '../../errors.ts';
import { jsonBytes } from '../../output.ts';
import { formatSize, parseSize, SIZE_FORM } from '../../size.ts';
import type { ConnectionTarget } from '../connection.ts';
import { type CommandContext, type KvctlBuilder, print } from '../context.ts';
import type { Entry } from '../history/database-history.ts';
import { namedDatabase, resolveTarget } from '../target.ts';

/** A reader that waits asks again this often, well within the time after which a silent node counts as lost. */
const BLOCK_MS = 5000;
const ACTIONS_WITH_SOURCE = ['follow', 'switch'];

export function addHistory(builder: KvctlBuilder): void {
  const { add, run } = builder;
  const changes = add('changes', 'print the changes of a consistent database', [
    'kvctl -n 1 changes                       # all that are kept',
    "kvctl -n 1 changes --follow --match 'user:*'   # from now on",
    'kvctl -n 1 changes --follow --json --from 1767225600123-4@9f3c2a1b',
  ])
    .option(
      '--from <position>',
      'begin after this position; 0 is the oldest kept change (default: 0, or now with --follow)',
    )
    .option('-f, --follow', 'keep running, and print changes as they happen')
    .option('--match <pattern>', 'only keys that match this pattern, as in SCAN');
  changes.action(() => run(changes, printChanges));
  addStandby(builder);
}

async function printChanges(context: CommandContext, flags: Flags): Promise<void> {
  const { DatabaseHistory, PAGE_COUNT } = await import('../history/database-history.ts');
  const follows = flags['follow'] === true;
  const match = flags['match'] === undefined ? [] : ['MATCH', String(flags['match'])];
  using source = await DatabaseHistory.open(context.target, context, 'the cluster');
  let { position } = await source.read(
    String(flags['from'] ?? (follows ? '$' : '0')).replace(/^now$/, '$'),
    'COUNT',
    '0',
  );
  if (!follows) {
    for await (const { entries } of source.pagesFrom(position, ...match))
      for (const entry of entries) printEntry(context, entry);
    return;
  }
  while (!context.terminal.isGone) {
    const page = await source.read(position, 'COUNT', `${PAGE_COUNT}`, 'BLOCK', `${BLOCK_MS}`, ...match);
    for (const entry of page.entries) printEntry(context, entry);
    position = page.position;
  }
}

function printEntry(context: CommandContext, { position, timeMs, isLast, changes }: Entry): void {
  const time = new Date(timeMs).toISOString();
  const jsonWord = (word: Buffer): unknown => {
    const shown = jsonBytes(word);
    return 'value' in shown ? shown.value : { base64: shown.valueBase64 };
  };
  const value = changes.map(([cause, ...words]) => ({ cause: String(cause), command: words.map(jsonWord) }));
  const lines = changes.map(
    ([cause, ...words]) => `  ${words.map(quoted).join(' ')}${String(cause) === 'write' ? '' : `   (${cause})`}`,
  );
  print(context, { position, time, isLast, changes: value }, [
    `${time}  ${position}${isLast ? '' : '  (goes on)'}`,
    ...lines,
  ]);
}

function quoted(word: Buffer): string {
  const text = preview(word);
  return /^[^\s"]+$/.test(text) ? text : `"${text.replaceAll('"', '\\"')}"`;
}

function addStandby({ add, run, environment }: KvctlBuilder): void {
  const command = add('standby', "keep a database equal to another cluster's; show or promote it", [
    'kvctl -h standby-1 -n 1 standby follow redis://source-1:7379/1   # keeps running',
    'kvctl -h standby-1 -n 1 standby status',
    'kvctl -h standby-1 -n 1 standby switch redis://source-1:7379/1   # planned: loses nothing',
    'kvctl -h standby-1 -n 1 standby promote                          # the source is lost',
  ])
    .addArgument(withChoices(new Argument('<action>', 'what to do'), [...ACTIONS_WITH_SOURCE, 'status', 'promote']))
    .argument(
      '[source]',
      'follow and switch: the URL of a node of the source, with its database; REDISCLI_AUTH may hold the password',
    );
  command.action(async (action: string, url: string | undefined) => {
    if (ACTIONS_WITH_SOURCE.includes(action) !== (url !== undefined))
      throw new CliError(
        'CLI_BAD_USAGE',
        `standby ${action} takes ${url === undefined ? 'the URL of the source, such as redis://host:7379/1' : 'no source'}`,
      );
    const { follow, promote, showStandby, switchOver } = await import('../history/standby.ts');
    return run(command, (context) => {
      if (url === undefined) return action === 'status' ? showStandby(context) : promote(context);
      const source = sourceOf(url, typedFlags(command), context.target);
      const password = source.password ?? environment['REDISCLI_AUTH'];
      return (action === 'follow' ? follow : switchOver)(context, { ...source, password });
    });
  });
}

/** With TLS it uses the same certificates as the standby. Without a number, the database is the standby's. */
function sourceOf(text: string, { cacert, cert, key }: Flags, standby: ConnectionTarget): ConnectionTarget {
  const url = text.includes('://') ? text : `redis://${text}`;
  const flags = { url, ...(url.startsWith('rediss') && { cacert, cert, key }) };
  const database = namedDatabase(flags, {}) ?? standby.database ?? 0;
  return { ...resolveTarget(flags, {}), database, timeoutMs: standby.timeoutMs };
}

/** The options of KVD.DATABASE HISTORY. Throws CLI_BAD_USAGE. */
export function historyArguments(flags: Flags): readonly string[] {
  const [duration, size] = [flags['keepChanges'], flags['changesMaxBytes']] as readonly (string | undefined)[];
  const keepMs = /^(?:none|off|no)$/i.test(duration ?? '0') ? 0 : parseDuration(duration ?? '0', Infinity);
  if (keepMs === undefined) throw new CliError('CLI_BAD_USAGE', `--keep-changes takes ${DURATION_FORM}, or off`);
  const bytes = parseSize(size ?? '0');
  if (bytes === undefined) throw new CliError('CLI_BAD_USAGE', `--changes-max-bytes takes ${SIZE_FORM}`);
  return [
    ...(duration === undefined ? [] : ['KEEP', `${keepMs}`]),
    ...(size === undefined ? [] : ['MAXBYTES', `${bytes}`]),
  ];
}

/** Takes the reply to KVD.DATABASE HISTORY. */
export function historySummary(reply: unknown): string {
  const { database, keepMs, maxBytes } = reply as Readonly<Record<'database' | 'keepMs' | 'maxBytes', number>>;
  if (keepMs === 0) return `database ${database} keeps no changes`;
  return `database ${database} keeps its changes for ${formatDuration(keepMs)}, up to ${formatSize(maxBytes)}`;
}
