/** Finds a command by its name. commands/command-table.ts builds the table that is searched. */
import { Buffer } from 'node:buffer';
import {
  type Command,
  NAME_BYTES_MAX,
  nameOf,
  type RespValue,
  spells,
  unknownCommand,
  unknownSubcommand,
  wrongArity,
} from '@kvd/redis';
import { arityFits, isReadOnly } from './command-traits.ts';
import type { CommandSpec, CommandTable, FoundSpec, Resolved, Unresolved } from './database.ts';
import { refusedByDesign } from './refused-commands.ts';
import { rankOf } from './write-ranks.ts';

/**
 * The most prefix commands that may wrap one command, as in `KVD.EXPLAIN KVD.WITH …`. A longer chain is refused when it
 * runs.
 */
const PREFIXES_MAX = 2;
const BUCKETS = 1024;
/** Setting this bit makes an ASCII letter lower case. */
const LOWER_CASE = 0x20;

/**
 * Gives every spec all the fields that any spec has, in the same order. Each request reads a dozen fields of its spec,
 * and V8 needs no lookup for that if all specs have the same shape.
 */
function ofOneShape(specs: readonly CommandSpec[]): readonly CommandSpec[] {
  const all = specs.flatMap((spec) => [spec, spec.variant ?? spec, ...(spec.subcommands ?? [])]);
  const fields = [...new Set([...all.flatMap(Object.keys), 'rank'])] as (keyof CommandSpec)[];
  const shaped = (spec: CommandSpec): CommandSpec => {
    const whole = {
      ...spec,
      rank: isReadOnly(spec) ? undefined : rankOf(spec),
      subcommands: spec.subcommands?.map(shaped),
      variant: spec.variant && shaped(spec.variant),
    };
    return Object.fromEntries(fields.map((field) => [field, whole[field]])) as unknown as CommandSpec;
  };
  return specs.map(shaped);
}

export class HashedCommandTable implements CommandTable {
  readonly specs: readonly CommandSpec[];
  readonly #byName = new Map<string, FoundSpec>();
  /** A hash table of the top-level commands. It hashes the bytes of a name, so that a lookup creates no string. */
  readonly #buckets = Array.from({ length: BUCKETS }, (): FoundSpec[] => []);

  /**
   * Builds the table from the specs that `specsOf` returns. `specsOf` gets the table so that commands can look up other
   * commands when they run. `specsOf` itself must not use the table.
   */
  constructor(specsOf: (table: CommandTable) => readonly CommandSpec[]) {
    const specs = ofOneShape(specsOf(this));
    this.specs = specs.toSorted((a, b) => (a.name < b.name ? -1 : 1));
    // Each bucket keeps the given order, so the most common commands should come first.
    for (const spec of specs) {
      if (this.#byName.has(spec.name)) throw new Error(`two commands are called ${spec.name}`);
      const found = { spec, name: spec.name, refusal: undefined };
      this.#byName.set(spec.name, found);
      this.#bucketOf(Buffer.from(spec.name)).push(found);
      for (const sub of spec.subcommands ?? []) {
        const name = `${spec.name}|${sub.name}`;
        this.#byName.set(name, { spec: sub, name, refusal: undefined });
      }
    }
  }

  get nameCount(): number {
    return this.#byName.size;
  }

  find(name: string): FoundSpec | undefined {
    return this.#byName.get(name);
  }

  lookUp(name: Buffer): FoundSpec | undefined {
    if (name.length > NAME_BYTES_MAX) return undefined;
    const bucket = this.#bucketOf(name);
    for (let i = 0; i < bucket.length; i++) if (spells(name, (bucket[i] as FoundSpec).name)) return bucket[i];
    return undefined;
  }

  resolve(args: Command): Resolved {
    const found = this.lookUp(args[0] as Buffer);
    if (found === undefined) return notFound('', args, unknownCommand(args));
    if (found.spec.subcommands !== undefined && args.length > 1) return this.#resolveSubcommand(found, args);
    if (!arityFits(found.spec, args.length)) return refusal(found.name, wrongArity(found.name));
    const { variant } = found.spec;
    return variant?.appliesTo?.(args) ? { spec: variant, name: found.name, refusal: undefined } : found;
  }

  chain(args: Command): readonly (readonly [FoundSpec, Command])[] {
    const chain: (readonly [FoundSpec, Command])[] = [];
    for (let own = args; own.length > 0 && chain.length <= PREFIXES_MAX;) {
      const found = this.resolve(own);
      if (found.spec === undefined) break;
      chain.push([found, own]);
      own = found.spec.behind?.(own) ?? [];
    }
    return chain;
  }

  #resolveSubcommand(command: FoundSpec, args: Command): Resolved {
    const word = args[1] as Buffer;
    const found = this.find(`${command.name}|${nameOf(word)}`);
    if (found === undefined) return notFound(command.name, args, unknownSubcommand(command.name, word));
    return arityFits(found.spec, args.length) ? found : refusal(found.name, wrongArity(found.name));
  }

  #bucketOf(name: Buffer): FoundSpec[] {
    let hash = 0;
    for (let i = 0; i < name.length; i++) hash = (hash * 31 + ((name[i] as number) | LOWER_CASE)) % BUCKETS;
    return this.#buckets[hash] as FoundSpec[];
  }
}

function notFound(name: string, args: readonly Buffer[], unknown: RespValue): Unresolved {
  const byDesign = refusedByDesign(args);
  return { ...refusal(name, byDesign ?? unknown), isUnknown: byDesign === undefined };
}

function refusal(name: string, refusal: RespValue): Unresolved {
  return { spec: undefined, name, refusal };
}
