/** Checks the code of a function library, and finds libraries and functions in the keyspace table. */
import { Buffer } from 'node:buffer';
import { BAD_LIBRARY_NAME, type FunctionInfo, Refused, type Source, sha1Hex } from '@kvd/redis';
import type { KeyspaceTable, LibraryEntry } from '@kvd/replication';
import { asBuffer } from '@kvd/replication/internal';
import type { Call, DatabaseServices } from '../database.ts';
import { identityOf, withinLimits } from './bodies.ts';

/** A coordinator that lacks a library keeps its code in the script cache, so it must fit there. */
const CODE_BYTES_MAX = 4 * 1024 * 1024;
const NAME_BYTES_MAX = 256;
const NOT_SYNCED =
  'TRYAGAIN kvd: this node has not reached a majority of the members since it started, so its functions may be out of date; start the others, or use another node';

export interface Library extends Source {
  readonly name: string;
  readonly functions: readonly FunctionInfo[];
}

/** Runs the code, and stores nothing. Throws Refused. */
export function checkedLibrary({ services, session }: Call, code: Buffer): Library {
  if (code.length > CODE_BYTES_MAX)
    throw new Refused(
      `ERR kvd: a library can have at most ${CODE_BYTES_MAX} bytes; split it, or pass data in arguments`,
    );
  const name = nameInShebang(code);
  // The prefix keeps EVALSHA from finding the code in the script cache.
  const source = { digest: `library:${sha1Hex(code)}`, body: Buffer.from(code) };
  const load = () =>
    services.lua.loadLibrary(source, identityOf(session.user), {
      log: (level, text) => services.runtime.log(level, 'script-log', { script: name, text }),
    });
  const functions = withinLimits(services, load, true);
  if (typeof functions === 'string') throw new Refused(functions);
  if (functions.length === 0) throw new Refused('ERR No functions registered');
  return { ...source, name, functions };
}

function nameInShebang(code: Buffer): string {
  if (code.toString('latin1', 0, 2) !== '#!') throw new Refused('ERR Missing library metadata');
  const end = code.indexOf('\n');
  if (end < 0) throw new Refused('ERR Invalid library metadata');
  const words = code.toString('utf8', 2, end).trimEnd().split(/\s+/, 3);
  const [engine = '', ...options] = words.map((word) =>
    word.slice(0, 2 * NAME_BYTES_MAX).replace(/(["'])(.*)\1$/, '$2'),
  );
  const unknown = options.find((option) => !/^name=/i.test(option));
  if (unknown !== undefined) throw new Refused(`ERR Invalid metadata value given: ${unknown}`);
  if (options.length > 1) throw new Refused('ERR Invalid metadata value, name argument was given multiple times');
  const name = options[0]?.slice('name='.length);
  if (name === undefined) throw new Refused('ERR Library name was not given');
  if (!/^\w+$/.test(name)) throw new Refused(`ERR ${BAD_LIBRARY_NAME}`);
  if (name.length > NAME_BYTES_MAX) throw new Refused(`ERR kvd: a library name has at most ${NAME_BYTES_MAX} bytes`);
  if (engine.toLowerCase() !== 'lua') throw new Refused(`ERR Engine '${engine}' not found`);
  return name;
}

/** On disk: docs/internals/formats.md "Keyspace table". */
export function lineOf({ name, body, digest, functions }: Library): Pick<LibraryEntry, 'name' | 'definition' | 'code'> {
  return { name, definition: JSON.stringify({ digest, functions }), code: body };
}

function libraryOf({ name, definition, code }: LibraryEntry): Library {
  return { ...(JSON.parse(definition) as Pick<Library, 'digest' | 'functions'>), name, body: asBuffer(code) };
}

export interface StoredFunction extends FunctionInfo {
  readonly library: Library;
}

export class Catalog {
  /** Sorted by name. */
  readonly libraries: readonly Library[];
  readonly byDigest: ReadonlyMap<string, Library>;
  /** By name in lower case. If concurrent loads gave two libraries the same function, the last library has it. */
  readonly functions = new Map<string, StoredFunction>();

  constructor(entries: Iterable<LibraryEntry>) {
    const present = [...entries].filter(({ definition }) => definition !== '');
    this.libraries = present.map(libraryOf).sort((a, b) => (a.name < b.name ? -1 : 1));
    this.byDigest = new Map(this.libraries.map((library) => [library.digest, library]));
    for (const library of this.libraries)
      for (const info of library.functions) this.functions.set(info.name.toLowerCase(), { ...info, library });
  }

  find(name: Buffer): StoredFunction | undefined {
    return this.functions.get(name.toString('latin1').toLowerCase());
  }
}

const CATALOGS = new WeakMap<KeyspaceTable['libraries'], Catalog>();

export function catalogOf({ libraries }: KeyspaceTable): Catalog {
  if (!CATALOGS.has(libraries)) CATALOGS.set(libraries, new Catalog(libraries.values()));
  return CATALOGS.get(libraries) as Catalog;
}

/** The catalog from which a client may be answered. Call `keyspaceSync.catchUp` first. Throws Refused. */
export function currentCatalog(services: DatabaseServices): Catalog {
  if (!services.keyspaceSync.hasHeardMajority()) throw new Refused(NOT_SYNCED);
  return catalogOf(services.keyspaces());
}
