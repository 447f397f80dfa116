/** COMMAND: the table, told in the shapes of Redis 7. */
import { Buffer } from 'node:buffer';
import { failure, mapOf, type RespValue, setOf, simple } from '../../resp/value.ts';
import { arityFits, type Call, type CommandRow, keysOf } from '../command-row.ts';
import { commandTable, type FoundRow, nameOf } from '../command-table.ts';
import { type ArgumentDoc, commandDocs } from '../docs.ts';
import { globMatches, isPatternTooLong, PATTERN_TOO_LONG } from '../common/glob.ts';
import { helpRow } from '../help.ts';
import { keySpecReply, keySpecsOf, specIndexOf } from './key-specs.ts';
import { SYNTAX_ERROR } from '../common/reply-errors.ts';

const GROUP_CATEGORIES: Readonly<Record<CommandRow['group'], string | undefined>> = {
  connection: 'connection',
  string: 'string',
  generic: 'keyspace',
  server: undefined,
  cluster: undefined,
  kvd: undefined,
  hash: 'hash',
  set: 'set',
  'sorted-set': 'sortedset',
  list: 'list',
  geo: 'geo',
  hyperloglog: 'hyperloglog',
  transactions: 'transaction',
};

/** The Redis ACL categories in which kvd has commands, in the order of Redis. */
const CATEGORIES =
  'keyspace read write set sortedset list hash string hyperloglog geo admin fast slow dangerous connection transaction'.split(
    ' ',
  );

/** Without the at-sign, in the order of Redis. */
export function categoriesOf(row: CommandRow): readonly string[] {
  const { flags, group } = row;
  const names = new Set<string | undefined>(row.categories);
  if (row.subcommands === undefined) names.add(GROUP_CATEGORIES[group]);
  if (flags.includes('readonly')) names.add('read');
  if (flags.includes('write')) names.add('write');
  if (flags.includes('admin')) names.add('admin').add('dangerous');
  names.add(flags.includes('fast') ? 'fast' : 'slow');
  return CATEGORIES.filter((name) => names.has(name));
}

function infoOf({ row, name }: FoundRow): RespValue {
  const { tips = [], keyNotes } = commandDocs(name);
  return [
    name,
    row.arity,
    setOf(row.flags.map(simple)),
    row.firstKey ?? 0,
    row.lastKey ?? 0,
    row.keyStep ?? 0,
    setOf(categoriesOf(row).map((category) => simple(`@${category}`))),
    setOf(tips),
    setOf(keySpecsOf(row).map((spec, i) => keySpecReply(spec, i === 0 ? keyNotes : undefined))),
    setOf((row.subcommands ?? []).map((sub) => infoOf(named(row, sub)))),
  ];
}

function named(parent: CommandRow, row: CommandRow): FoundRow {
  return { row, name: `${parent.name}|${row.name}`, refusal: undefined };
}

function docsOf({ row, name }: FoundRow): readonly [string, RespValue] {
  const docs = commandDocs(name);
  const entries: [string, RespValue][] = [
    ['summary', docs.summary],
    ['since', docs.since],
    ['group', row.group],
    ['complexity', docs.complexity],
  ];
  if (docs.history !== undefined) entries.push(['history', setOf(docs.history)]);
  if (docs.deprecated !== undefined) {
    entries.push(['doc_flags', setOf([simple('deprecated')])]);
    entries.push(['deprecated_since', docs.deprecated.since], ['replaced_by', docs.deprecated.replacedBy]);
  }
  let keys = 0;
  const nextSpec = (): number => specIndexOf(row, keys++);
  if (docs.arguments !== undefined) entries.push(['arguments', docs.arguments.map((doc) => argumentOf(doc, nextSpec))]);
  if (row.subcommands !== undefined) {
    entries.push(['subcommands', mapOf(row.subcommands.map((sub) => docsOf(named(row, sub))))]);
  }
  return [name, mapOf(entries)];
}

/** `nextSpec` gives the key specification of the next key argument. */
function argumentOf(doc: ArgumentDoc, nextSpec: () => number): RespValue {
  const entries: [string, RespValue][] = [
    ['name', doc.name],
    ['type', doc.type],
  ];
  if (doc.type === 'key') entries.push(['key_spec_index', nextSpec()]);
  if (doc.token !== undefined) entries.push(['token', doc.token]);
  if (doc.since !== undefined) entries.push(['since', doc.since]);
  const flags = [...(doc.optional ? ['optional'] : []), ...(doc.multiple ? ['multiple'] : [])];
  if (flags.length > 0) entries.push(['flags', setOf(flags.map(simple))]);
  if (doc.arguments !== undefined) entries.push(['arguments', doc.arguments.map((each) => argumentOf(each, nextSpec))]);
  return mapOf(entries);
}

/** A row by the name that COMMAND gives it: `get`, `client|id`. */
function findNamed(word: Buffer): FoundRow | undefined {
  const [name = '', sub, ...more] = nameOf(word).split('|');
  if (more.length > 0) return undefined;
  return sub === undefined ? commandTable().find(name) : commandTable().findSubcommand(name, sub);
}

function allRows(): readonly FoundRow[] {
  return commandTable().rows.map((row) => ({ row, name: row.name, refusal: undefined }));
}

const TOO_MANY_NAMES = failure('ERR kvd: more names than there are commands; without a name all are told');

function info(call: Call): void {
  const { args } = call;
  if (args.length < 3) return call.reply(allRows().map(infoOf));
  if (args.length - 2 > commandTable().nameCount) return call.reply(TOO_MANY_NAMES);
  call.reply(
    args.slice(2).map((word) => {
      const found = findNamed(word);
      return found === undefined ? null : infoOf(found);
    }),
  );
}

function docs(call: Call): void {
  const { args } = call;
  if (args.length - 2 > commandTable().nameCount) return call.reply(TOO_MANY_NAMES);
  const rows = args.length < 3 ? allRows() : args.slice(2).map(findNamed);
  call.reply(mapOf(rows.filter((row) => row !== undefined).map(docsOf)));
}

/** `COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]`. */
function list(call: Call): void {
  const { args } = call;
  if (args.length === 2) return call.reply(namesBy('pattern', '*'));
  if (isPatternTooLong(args.at(-1) as Buffer)) return call.reply(failure(PATTERN_TOO_LONG));
  const words = args.slice(2).map((word) => word.toString('latin1').toLowerCase());
  const [filterBy, kind, value] = words;
  if (words.length !== 3 || filterBy !== 'filterby' || kind === undefined || value === undefined) {
    return call.reply(SYNTAX_ERROR);
  }
  if (kind !== 'module' && kind !== 'aclcat' && kind !== 'pattern') return call.reply(SYNTAX_ERROR);
  call.reply(namesBy(kind, value));
}

function namesBy(kind: 'module' | 'aclcat' | 'pattern', value: string): readonly string[] {
  if (kind === 'module') return [];
  const shown = allRows().flatMap(({ row }) => [
    row.name,
    ...(row.subcommands ?? []).map((sub) => `${row.name}|${sub.name}`),
  ]);
  if (kind === 'pattern') return shown.filter((name) => globMatches(value, name));
  return shown.filter((name) => {
    const found = findNamed(Buffer.from(name));
    return found !== undefined && categoriesOf(found.row).includes(value);
  });
}

interface WithKeys {
  readonly row: CommandRow;
  readonly words: readonly Buffer[];
  readonly keys: readonly Buffer[];
}

/** The words behind COMMAND GETKEYS as a command: its row and its keys, or what is wrong with it. */
function keysBehind(call: Call): WithKeys | RespValue {
  const words = call.args.slice(2);
  const found = commandTable().find(nameOf(words[0] as Buffer));
  const hasSubcommand = found?.row.subcommands !== undefined && words[1] !== undefined;
  const row = (hasSubcommand ? commandTable().findSubcommand(found.name, nameOf(words[1] as Buffer)) : found)?.row;
  if (row === undefined) return failure('ERR Invalid command specified');
  if (row.firstKey === undefined && row.findKeys === undefined) {
    return failure('ERR The command has no key arguments');
  }
  if (!arityFits(row, words.length)) return failure('ERR Invalid number of arguments specified for command');
  return { row, words, keys: keysOf(row, words) };
}

function getKeys(call: Call): void {
  const found = keysBehind(call);
  call.reply(isFound(found) ? found.keys : found);
}

function getKeysAndFlags(call: Call): void {
  const found = keysBehind(call);
  if (!isFound(found)) return call.reply(found);
  const { row, words } = found;
  const [specs, own] = [keySpecsOf(row), row.keyFlagsOf?.(words)];
  const flagsOf = (i: number): readonly string[] => own ?? specs[specIndexOf(row, i)]?.flags ?? row.keyFlags ?? [];
  call.reply(found.keys.map((key, i) => [key, setOf(flagsOf(i).map(simple))]));
}

function isFound(found: WithKeys | RespValue): found is WithKeys {
  return typeof found === 'object' && found !== null && 'row' in found;
}

const SERVER = { flags: ['loading', 'stale'], categories: ['connection'], group: 'server' } as const;

const SUBCOMMANDS: readonly CommandRow[] = [
  {
    name: 'count',
    arity: 2,
    ...SERVER,
    handler: (call) => call.reply(commandTable().size),
  },
  {
    name: 'docs',
    arity: -2,
    ...SERVER,
    handler: docs,
  },
  {
    name: 'getkeys',
    arity: -4,
    ...SERVER,
    handler: getKeys,
  },
  {
    name: 'getkeysandflags',
    arity: -4,
    ...SERVER,
    handler: getKeysAndFlags,
  },
  {
    name: 'info',
    arity: -2,
    ...SERVER,
    handler: info,
  },
  {
    name: 'list',
    arity: -2,
    ...SERVER,
    handler: list,
  },
];

export const INTROSPECTION_ROWS: readonly CommandRow[] = [
  {
    name: 'command',
    arity: -1,
    ...SERVER,
    subcommands: [...SUBCOMMANDS, helpRow('command', SUBCOMMANDS)],
    handler: (call) => call.reply(allRows().map(infoOf)),
  },
];
