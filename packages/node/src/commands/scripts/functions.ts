/** FUNCTION. The libraries are in the keyspace table, so they are durable and all members have the same. */
import { Buffer } from 'node:buffer';
import {
  buildLibraryPayload,
  checkedPattern,
  fieldMap,
  Glob,
  NOTHING,
  nameOf,
  OK,
  optionName,
  Refused,
  type RespValue,
  readLibraryPayload,
  refuse,
  setOf,
  simple,
  wrongUse,
} from '@kvd/redis';
import { type KeyspaceStamp, type KeyspaceTable, type LibraryEntry, wallMsOf } from '@kvd/replication';
import { LIBRARIES_BYTES_MAX } from '@kvd/replication/internal';
import type { TableChange } from '../../cluster/keyspaces/registry.ts';
import type { Call, CommandSpec } from '../../database/database.ts';
import { replyFrom, replyOfError } from '../../database/reply-errors.ts';
import {
  type Catalog,
  catalogOf,
  checkedLibrary,
  currentCatalog,
  type Library,
  lineOf,
} from '../../database/scripts/libraries.ts';
import { changeAtMajority } from '../common/majority-change.ts';
import type { Granted } from '../grants.ts';
import { container, family } from '../spec-builders.ts';
import { kill } from './script-commands.ts';

type Services = Granted<'settingChanges'>;

const POLICIES = ['APPEND', 'REPLACE', 'FLUSH'] as const;
const BROADCAST_MS = 30_000;

const quoted = (argument: Buffer | undefined): string => (argument as Buffer).toString('utf8', 0, 128);

/**
 * Whether another node has changed the library just before. Cluster clients send a change to every node, so a repeated
 * change is not an error.
 */
function isBroadcast(entry: LibraryEntry, { actor, hybridTime }: KeyspaceStamp): boolean {
  return entry.actor !== actor && wallMsOf(hybridTime) - wallMsOf(entry.hybridTime) < BROADCAST_MS;
}

function load(call: Call<Services>): void {
  const unknown = call.args.slice(2, -1).find((option) => optionName(option) !== 'REPLACE');
  if (unknown !== undefined) throw new Refused(`ERR Unknown option given: ${quoted(unknown)}`);
  const library = checkedLibrary(call, call.args.at(-1) as Buffer);
  change(call, adding(call, [library], call.args.length > 3 ? 'REPLACE' : 'APPEND'), library.name);
}

function restore(call: Call<Services>): void {
  const { args, services } = call;
  if (args.length > 4) refuse(wrongUse('function', args[1] as Buffer));
  const policy = args.length === 3 ? 'APPEND' : POLICIES.find((each) => each === optionName(args[3]));
  if (policy === undefined)
    throw new Refused('ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.');
  const codes = readLibraryPayload(args[2] as Buffer, LIBRARIES_BYTES_MAX);
  const libraries = new Map<string, Library>();
  // Checking a library may take as long as running a script, so each library is checked in a turn of its own.
  const checkNext = (): void => {
    const code = codes[libraries.size];
    if (code === undefined) return change(call, adding(call, [...libraries.values()], policy), OK);
    try {
      const library = checkedLibrary(call, code);
      if (libraries.has(library.name)) throw new Refused(`ERR Library '${library.name}' already exists`);
      libraries.set(library.name, library);
    } catch (error) {
      return call.reply(replyOfError(error));
    }
    services.scheduler.later(checkNext);
  };
  checkNext();
}

function adding({ args }: Call, added: readonly Library[], policy: (typeof POLICIES)[number]): TableChange {
  const quote = nameOf(args[1]) === 'load' ? "'" : '';
  return (before, stamp) => {
    const table = policy === 'FLUSH' ? withoutAll(before, stamp) : before;
    const catalog = catalogOf(table);
    for (const { name, digest } of policy === 'APPEND' ? added : []) {
      const entry = table.libraries.get(name);
      if (entry?.definition && !(catalog.byDigest.has(digest) && isBroadcast(entry, stamp)))
        throw new Refused(`ERR Library ${quote}${name}${quote} already exists`);
    }
    checkFunctionNames(catalog, added);
    // Even unchanged code gets a new version, which supersedes an earlier change that only a minority holds.
    return table.withLibraries(added.map((library) => ({ ...lineOf(library), ...stamp })));
  };
}

function checkFunctionNames({ libraries }: Catalog, added: readonly Library[]): void {
  const replaced = new Set(added.map(({ name }) => name));
  const kept = libraries.filter(({ name }) => !replaced.has(name)).flatMap(({ functions }) => functions);
  const taken = new Set(kept.map(({ name }) => name.toLowerCase()));
  for (const { name } of added.flatMap(({ functions }) => functions)) {
    if (taken.has(name.toLowerCase())) throw new Refused(`ERR Function ${name} already exists`);
    taken.add(name.toLowerCase());
  }
}

function without(
  table: KeyspaceTable,
  libraries: readonly Pick<Library, 'name'>[],
  stamp: KeyspaceStamp,
): KeyspaceTable {
  return table.withLibraries(libraries.map(({ name }) => ({ name, definition: '', code: NOTHING, ...stamp })));
}

const withoutAll: TableChange = (table, stamp) => without(table, catalogOf(table).libraries, stamp);

function deleteLibrary(call: Call<Services>): void {
  const make: TableChange = (table, stamp) => {
    const entry = table.libraries.get(String(call.args[2]));
    if (entry?.definition) return without(table, [entry], stamp);
    if (entry !== undefined && isBroadcast(entry, stamp)) return table;
    throw new Refused('ERR Library not found');
  };
  change(call, make, OK);
}

function flush(call: Call<Services>): void {
  const { args } = call;
  if (args.length > 3) refuse(wrongUse('function', args[1] as Buffer));
  if (args.length === 3 && !['SYNC', 'ASYNC'].includes(optionName(args[2])))
    throw new Refused('ERR FUNCTION FLUSH only supports SYNC|ASYNC option');
  change(call, withoutAll, OK);
}

function change(call: Call<Services>, make: TableChange, result: RespValue): void {
  const fields = { client: call.session.described, command: nameOf(call.args[1]) };
  const onStored = (): void => call.services.runtime.log('warn', 'functions-changed', fields);
  changeAtMajority(call, { subject: 'functions', make, onStored, succeeded: () => result });
}

function replyFromCatalog({ services, args, reply }: Call, read: (catalog: Catalog) => RespValue): void {
  services.keyspaceSync.catchUp(() => reply(replyFrom(services, () => read(currentCatalog(services)), args)));
}

function list(call: Call): void {
  const { args } = call;
  const lowerCase = (text: string): Buffer => Buffer.from(text.toLowerCase());
  let hasCode = false;
  let pattern: Glob | undefined;
  for (let i = 2; i < args.length; i++) {
    const option = optionName(args[i]);
    if (option === 'WITHCODE' && !hasCode) hasCode = true;
    else if (option !== 'LIBRARYNAME' || pattern !== undefined)
      throw new Refused(`ERR Unknown argument ${quoted(args[i])}`);
    else if (++i === args.length) throw new Refused('ERR library name argument was not given');
    else pattern = new Glob(lowerCase(String(checkedPattern(args[i] as Buffer))));
  }
  const isWanted = ({ name }: Library): boolean => pattern?.matches(lowerCase(name)) ?? true;
  replyFromCatalog(call, ({ libraries }) => libraries.filter(isWanted).map((library) => describe(library, hasCode)));
}

function describe(library: Library, hasCode: boolean): RespValue {
  const functions = library.functions.map(({ name, description, flags }) =>
    fieldMap({
      name,
      description: description === undefined ? null : Buffer.from(description, 'latin1'),
      flags: setOf(flags.map(simple)),
    }),
  );
  return fieldMap({
    library_name: library.name,
    engine: 'LUA',
    functions,
    library_code: hasCode ? library.body : undefined,
  });
}

function dump(call: Call): void {
  replyFromCatalog(call, ({ libraries }) => buildLibraryPayload(libraries.map(({ body }) => body)));
}

/** FUNCTION STATS. It never reports a running function, because a node reads no command while a function runs. */
function stats(call: Call): void {
  replyFromCatalog(call, ({ libraries, functions }) => {
    const counts = fieldMap({ libraries_count: libraries.length, functions_count: functions.size });
    return fieldMap({ running_script: null, engines: fieldMap({ LUA: counts }) });
  });
}

const adds = family({ group: 'scripting', flags: ['write', 'denyoom', 'noscript'], alone: true });
const removes = family({ group: 'scripting', flags: ['write', 'noscript'], alone: true });
const reads = family({ group: 'scripting', flags: ['noscript'] });

export const FUNCTION_COMMAND: CommandSpec<Services> = container('function', [
  adds('load', -3, load),
  adds('restore', -3, restore),
  removes('delete', 3, deleteLibrary),
  removes('flush', -2, flush),
  reads('list', -2, list),
  reads('dump', 2, dump),
  reads('stats', 2, stats, { flags: ['noscript', 'allow_busy'] }),
  reads('kill', 2, kill, { flags: ['noscript', 'allow_busy'] }),
]);
