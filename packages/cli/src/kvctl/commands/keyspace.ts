/** `kvctl keyspace list | show KEY | set PREFIX … | unset PREFIX`: settings for keys by their prefix. */
import type { Keyspace, KeyspaceChange, KeyspaceChanged, KeyspaceTarget } from '@kvd/client';
import { shown } from '../../byte-text.ts';
import { Argument, type Flags, Option, typedFlags, withChoices } from '../../command-line.ts';
import { CliError } from '../../errors.ts';
import { formatTable, jsonBytes, printable } from '../../output.ts';
import { type CommandContext, durationFlag, type KvctlBuilder, numberFlag, print } from '../context.ts';

/** With the prefix as bytes, which need not be text. */
type ShownKeyspace = Omit<Keyspace, 'prefix'> & { readonly prefix: Buffer };

const ACTIONS = ['list', 'show', 'set', 'unset'] as const;
type Action = (typeof ACTIONS)[number];

const COUNTS = ['r', 'w', 'pr', 'pw', 'dw'] as const;
/** Flags that only `set` takes. */
const SETTINGS = [
  'n',
  ...COUNTS,
  'requestTimeout',
  'strict',
  'sloppy',
  'durability',
  'decisions',
  'rule',
  'preset',
] as const;
const PRESETS = ['quorum', 'fast-read', 'fast-write', 'eventual', 'one-of-n', 'local-quorum', 'each-quorum'] as const;
/** No cluster has this many replicas. The node checks the real limit. */
const COUNT_MAX = 1000;

export function addKeyspace({ add, run }: KvctlBuilder): void {
  const keyspace = add('keyspace', 'show or change the settings of a key prefix: replicas, durability, conflicts', [
    'kvctl keyspace list',
    'kvctl keyspace show cache:42                    # which one a key is in',
    'kvctl keyspace set cache: --n 3 --r 1 --w 1 --durability os --rule lww',
    'kvctl keyspace set --default --preset fast-read',
    'kvctl keyspace unset cache:',
  ])
    .addArgument(withChoices(new Argument('<action>', 'what to do'), ACTIONS))
    .argument('[prefix]', 'the key prefix; for show, a key')
    .option('--default', 'instead of a prefix: all keys that match no prefix')
    .option('--n <replicas>', 'set: nodes that keep a key; by data centre: eu=3,us=2')
    .option('--r <nodes>', 'set: nodes that must answer a read')
    .option('--w <nodes>', 'set: nodes that must hold a write')
    .option('--pr <nodes>', 'set: of R, how many must be owners of the key')
    .option('--pw <nodes>', 'set: of W, how many must be owners of the key')
    .option('--dw <nodes>', 'set: of W, how many must have the write on disk')
    .option('--request-timeout <duration>', 'set: the request timeout')
    .addOption(new Option('--strict', 'set: owners only').conflicts('sloppy'))
    .option('--sloppy', 'set: fallbacks replace unreachable owners')
    .addOption(
      withChoices(new Option('--durability <degree>', 'set: how durable a write is when it is acknowledged'), [
        'memory',
        'os',
        'interval',
        'sync',
      ]),
    )
    .addOption(
      withChoices(
        new Option(
          '--decisions <kind>',
          'set: whether locks, counters and pops need a majority, or each side decides for itself',
        ),
        ['exact', 'local'],
      ),
    )
    .addOption(withChoices(new Option('--rule <rule>', 'set: how concurrent values are resolved'), ['siblings', 'lww']))
    .addOption(withChoices(new Option('--preset <name>', 'set: a named combination of these settings'), PRESETS));
  keyspace.action((action: Action, prefix: string | undefined) => {
    checkUsage(action, prefix, typedFlags(keyspace));
    return run(keyspace, (context, flags) => runKeyspace(context, action, prefix, flags));
  });
}

/** Checks the arguments before any node is contacted. */
function checkUsage(action: Action, prefix: string | undefined, flags: Flags): void {
  const wants = { list: 'nothing', show: 'a key', set: 'a prefix or --default', unset: 'a prefix or --default' }[
    action
  ];
  const given = (prefix === undefined ? 0 : 1) + (flags['default'] === true ? 1 : 0);
  const isRight = action === 'list' ? given === 0 : given === 1 && !(action === 'show' && prefix === undefined);
  if (!isRight || prefix === '')
    throw new CliError('CLI_BAD_USAGE', `keyspace ${action} takes ${wants} as its argument`);
  const settings = SETTINGS.filter((name) => flags[name] !== undefined);
  if (action === 'set' && settings.length === 0) {
    throw new CliError('CLI_BAD_USAGE', 'keyspace set takes at least one setting, such as --r 1');
  }
  if (action !== 'set' && settings.length > 0) {
    throw new CliError('CLI_BAD_USAGE', `keyspace ${action} takes no settings; keyspace set does`);
  }
}

async function runKeyspace(
  context: CommandContext,
  action: Action,
  prefix: string | undefined,
  flags: Flags,
): Promise<void> {
  const { connection } = context;
  const target: KeyspaceTarget = prefix === undefined ? 'default' : { prefix };
  switch (action) {
    case 'list':
      return printAll(context, await connection.kvd.keyspaces());
    case 'show':
      return printOne(context, await connection.kvd.keyspaceOf(prefix as string));
    case 'set':
      return printChanged(context, await connection.kvd.setKeyspace(target, changeOf(flags)));
    case 'unset':
      return printChanged(context, await connection.kvd.unsetKeyspace(target));
  }
}

function changeOf(flags: Flags): KeyspaceChange {
  const counts = COUNTS.filter((name) => flags[name] !== undefined).map((name) => [name, countFlag(flags, name)]);
  const mode = flags['strict'] === true ? 'strict' : flags['sloppy'] === true ? 'sloppy' : undefined;
  const words = {
    mode,
    durability: flags['durability'],
    decisions: flags['decisions'],
    rule: flags['rule'],
    preset: flags['preset'],
  };
  const given = Object.entries(words).filter(([, value]) => value !== undefined);
  const timeout =
    flags['requestTimeout'] === undefined
      ? []
      : [['timeoutMs', durationFlag({ 'request-timeout': flags['requestTimeout'] }, 'request-timeout', '5s')]];
  const copies = flags['n'] === undefined ? [] : [['n', copiesFlag(flags)]];
  return Object.fromEntries([...copies, ...counts, ...timeout, ...given]) as KeyspaceChange;
}

/** `3`, or by data centre `eu=3,us=2`. */
function copiesFlag(flags: Flags): KeyspaceChange['n'] {
  const text = String(flags['n']);
  if (!text.includes('=')) return countFlag(flags, 'n');
  return Object.fromEntries(
    text.split(',').map((each) => {
      const [, name, copies] = /^([^=]+)=(\d+)$/.exec(each) ?? [];
      if (name === undefined) {
        throw new CliError('CLI_BAD_USAGE', `n is '${text}' (from the flag --n); it is 3, or eu=3,us=2 by data centre`);
      }
      return [name, Number(copies)];
    }),
  );
}

/** PR, PW and DW may be 0: no demand. */
function countFlag(flags: Flags, name: string): number {
  return String(flags[name]) === '0' ? 0 : numberFlag(flags, name, 0, COUNT_MAX);
}

function printAll(context: CommandContext, keyspaces: readonly ShownKeyspace[]): void {
  const heading = ['PREFIX', 'N/R/W', 'PR/PW/DW', 'MODE', 'DURABILITY', 'DECISIONS', 'TIMEOUT', 'RULE', 'SET'];
  print(context, keyspaces.map(jsonOf), formatTable([heading, ...keyspaces.map(rowOf)]));
}

function rowOf(keyspace: ShownKeyspace): readonly string[] {
  const { n, r, w, pr, pw, dw, mode, durability, timeoutMs, rule, set } = keyspace;
  const counts = [`${n}/${r}/${w}`, `${pr}/${pw}/${dw}`];
  return [
    nameOf(keyspace),
    ...counts,
    mode,
    durability,
    decisionsOf(keyspace),
    `${timeoutMs} ms`,
    rule,
    set.length === 0 ? '-' : set.join(' '),
  ];
}

/** A write that waits for one of several copies decides locally. */
function decisionsOf({ n, w, decisions = 'exact' }: ShownKeyspace): string {
  return w === 1 && n > 1 ? 'local' : decisions;
}

function printOne(context: CommandContext, keyspace: ShownKeyspace): void {
  const { n, r, w, pr, pw, dw, mode, durability, timeoutMs, rule, set, version, copies } = keyspace;
  const lines = formatTable([
    ['keyspace', nameOf(keyspace)],
    ['replicas', `N=${n} R=${r} W=${w} PR=${pr} PW=${pw} DW=${dw}, ${mode}`],
    ...(copies === undefined ? [] : [['data centres', copies] as const]),
    ['durability', durability],
    ['decisions', decisionsOf(keyspace)],
    ['timeout', `${timeoutMs} ms`],
    ['rule', rule],
    ['set', set.length === 0 ? 'nothing' : `${set.join(' ')} (version ${version})`],
  ]);
  print(context, jsonOf(keyspace), lines);
}

/** Members that lack the change are not an error: they get it later automatically. */
function printChanged(context: CommandContext, changed: KeyspaceChanged): void {
  const { members, holders, missing } = changed;
  const held = `${holders.length} of ${members} members hold it`;
  const later = missing.length === 0 ? '' : `; ${missing.map(printable).join(', ')} will, once in reach`;
  print(context, changed, [held + later]);
}

function nameOf({ prefix }: ShownKeyspace): string {
  return prefix.length === 0 ? '(default)' : shown(prefix);
}

function jsonOf(keyspace: ShownKeyspace): object {
  const { value, valueBase64 } = { value: undefined, valueBase64: undefined, ...jsonBytes(keyspace.prefix) };
  return { ...keyspace, prefix: value, ...(valueBase64 !== undefined && { prefixBase64: valueBase64 }) };
}
