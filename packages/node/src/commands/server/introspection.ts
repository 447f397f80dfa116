/** COMMAND: describes the command table, in the reply formats of Redis 7. */
import {
  checkedPattern,
  fieldMap,
  globMatches,
  mapOf,
  nameOf,
  Refused,
  type RespValue,
  setOf,
  simple,
} from '@kvd/redis';
import { arityFits, keysOf, takesKeys } from '../../database/command-traits.ts';
import type { Call, CommandSpec, CommandTable, FoundSpec } from '../../database/database.ts';
import { SYNTAX_ERROR } from '../../database/reply-errors.ts';
import { keyFlagsAt, keySpecReply, keySpecsOf, specIndexOf } from '../../database/rights/key-specs.ts';
import { categoriesOf } from '../../database/rights/rule-names.ts';
import { type ArgumentDoc, commandDocs } from '../docs.ts';
import { isOffered } from '../sentinel/port-commands.ts';
import { container, family } from '../spec-builders.ts';

function infoOf({ spec, name }: FoundSpec): RespValue {
  const { tips = [], keyNotes } = commandDocs(name);
  return [
    name,
    spec.arity,
    setOf(spec.flags.map(simple)),
    spec.firstKey ?? 0,
    spec.lastKey ?? 0,
    spec.keyStep ?? 0,
    setOf(categoriesOf(spec).map((category) => simple(`@${category}`))),
    setOf(tips),
    setOf(keySpecsOf(spec).map((spec, i) => keySpecReply(spec, i === 0 ? keyNotes : undefined))),
    setOf((spec.subcommands ?? []).map((sub) => infoOf(named(spec, sub)))),
  ];
}

function named(parent: CommandSpec, spec: CommandSpec): FoundSpec {
  return { spec, name: `${parent.name}|${spec.name}`, refusal: undefined };
}

function docsOf({ spec, name }: FoundSpec): readonly [string, RespValue] {
  const { summary, since, complexity, history, deprecated, arguments: args } = commandDocs(name);
  let keys = 0;
  const fields = {
    summary,
    since,
    group: spec.group,
    complexity,
    history: history && setOf(history),
    doc_flags: deprecated && setOf([simple('deprecated')]),
    deprecated_since: deprecated?.since,
    replaced_by: deprecated?.replacedBy,
    arguments: args?.map((doc) => argumentOf(doc, () => specIndexOf(spec, keys++))),
    subcommands: spec.subcommands && mapOf(spec.subcommands.map((sub) => docsOf(named(spec, sub)))),
  };
  return [name, fieldMap(fields)];
}

/**
 * Describes one argument for COMMAND DOCS. `nextSpec` returns the index of the key specification of the next key
 * argument.
 */
function argumentOf(doc: ArgumentDoc, nextSpec: () => number): RespValue {
  const { name, type, token, since } = doc;
  const set = (['optional', 'multiple'] as const).filter((flag) => doc[flag]);
  const flags = set.length > 0 ? setOf(set.map(simple)) : undefined;
  const index = type === 'key' ? nextSpec() : undefined;
  const inner = doc.arguments?.map((each) => argumentOf(each, nextSpec));
  return fieldMap({ name, type, key_spec_index: index, token, since, flags, arguments: inner });
}

function allSpecs(table: CommandTable): readonly FoundSpec[] {
  return table.specs.map((spec) => ({ spec, name: spec.name, refusal: undefined }));
}

/** Whether the command is available on the port that the client is connected to. `name` may include a subcommand. */
function isOfferedTo({ services, session }: Call, name: string): boolean {
  return isOffered(services, session, name.split('|')[0] as string);
}

function offeredSpecs(call: Call): readonly FoundSpec[] {
  return allSpecs(call.services.commandTable).filter(({ name }) => isOfferedTo(call, name));
}

const TOO_MANY_NAMES = 'ERR kvd: more names than there are commands; omit the names to list all commands';

/**
 * Returns the specs of the commands that the arguments name, or of all available commands if there are no names. An
 * unknown name gives an undefined item.
 */
function specsAsked(call: Call): readonly (FoundSpec | undefined)[] {
  const { args } = call;
  if (args.length - 2 > call.services.commandTable.nameCount) throw new Refused(TOO_MANY_NAMES);
  if (args.length < 3) return offeredSpecs(call);
  return args
    .slice(2)
    .map((word) => (isOfferedTo(call, nameOf(word)) ? call.services.commandTable.find(nameOf(word)) : undefined));
}

function info(call: Call): void {
  call.reply(specsAsked(call).map((found) => (found === undefined ? null : infoOf(found))));
}

function docs(call: Call): void {
  const known = specsAsked(call).filter((found) => found !== undefined);
  call.reply(mapOf(known.map(docsOf)));
}

/** `COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN pattern]`. */
function list(call: Call): void {
  const { args } = call;
  const reply = (names: readonly string[]): void => call.reply(names.filter((name) => isOfferedTo(call, name)));
  if (args.length === 2) return reply(namesBy(call.services.commandTable, 'pattern', '*'));
  checkedPattern(args.at(-1) as Buffer);
  const kind = nameOf(args[3]);
  const isKnown = kind === 'module' || kind === 'aclcat' || kind === 'pattern';
  if (args.length !== 5 || nameOf(args[2]) !== 'filterby' || !isKnown) return call.reply(SYNTAX_ERROR);
  reply(namesBy(call.services.commandTable, kind, (args[4] as Buffer).toString('latin1').toLowerCase()));
}

export function namesBy(table: CommandTable, kind: 'module' | 'aclcat' | 'pattern', value: string): readonly string[] {
  if (kind === 'module') return [];
  const all = allSpecs(table).flatMap((found) => [
    found,
    ...(found.spec.subcommands ?? []).map((sub) => named(found.spec, sub)),
  ]);
  const isShown = ({ name, spec }: FoundSpec): boolean =>
    kind === 'pattern' ? globMatches(value, name) : categoriesOf(spec).includes(value);
  return all.filter(isShown).map(({ name }) => name);
}

/** The spec of the command after COMMAND GETKEYS. Throws Refused unless it is a valid command with keys. */
function specWithKeys(table: CommandTable, command: readonly Buffer[]): CommandSpec {
  const found = table.lookUp(command[0] as Buffer);
  const hasSubcommand = found?.spec.subcommands !== undefined && command[1] !== undefined;
  const spec = (hasSubcommand ? table.find(`${found.name}|${nameOf(command[1])}`) : found)?.spec;
  if (spec === undefined) throw new Refused('ERR Invalid command specified');
  if (!takesKeys(spec)) throw new Refused('ERR The command has no key arguments');
  if (!arityFits(spec, command.length)) throw new Refused('ERR Invalid number of arguments specified for command');
  return spec;
}

function getKeys(call: Call): void {
  const command = call.args.slice(2);
  call.reply(keysOf(specWithKeys(call.services.commandTable, command), command));
}

function getKeysAndFlags(call: Call): void {
  const command = call.args.slice(2);
  const spec = specWithKeys(call.services.commandTable, command);
  call.reply(keysOf(spec, command).map((key, i) => [key, setOf(keyFlagsAt(spec, command, i).map(simple))]));
}

const anyone = family({ flags: ['loading', 'stale'], categories: ['connection'], group: 'server' });

const SUBCOMMANDS: readonly CommandSpec[] = [
  anyone('count', 2, (call) => call.reply(offeredSpecs(call).length)),
  anyone('docs', -2, docs),
  anyone('getkeys', -4, getKeys),
  anyone('getkeysandflags', -4, getKeysAndFlags),
  anyone('info', -2, info),
  anyone('list', -2, list),
];

/** Without a subcommand, COMMAND is COMMAND INFO. */
export const INTROSPECTION_COMMAND: CommandSpec = container('command', SUBCOMMANDS, anyone('command', -1, info));
