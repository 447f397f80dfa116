/**
 * Reads a key's values, and replaces exactly what was read. An always-writable database does that with a context, and
 * keeps a concurrent write as a sibling. A consistent database compares the value, and refuses a write that has lost.
 */
import { Buffer } from 'node:buffer';
import { type ConsistencyOptions, withWords } from '../consistency.ts';
import { KvdError } from '../kvd-error.ts';
import type { CommandParser, ModuleCommands, RedisArgument } from '../redis-client.ts';
import type { Sender } from '../sender.ts';
import { type PutOptions, versionCommands } from '../version-commands.ts';

export interface Read {
  readonly values: readonly Buffer[];
  /** Undefined in a consistent database. */
  readonly context?: string;
  /** No replica of the key could be reached, so it may have values. */
  readonly incomplete?: true;
}

/** Milliseconds from now, or what becomes of the key's deadline. */
export type Lifetime = number | 'keep' | 'forever';

const SCAN_COUNT = '1000';

/** A command that is given as words, with the key as its first argument. */
const WRITE: ModuleCommands[string] = {
  IS_READ_ONLY: false,
  parseCommand(parser: CommandParser, name: string, key: Buffer, ...args: readonly RedisArgument[]) {
    parser.push(name);
    parser.pushKey(key);
    parser.push(...args);
  },
  transformReply: (reply: unknown): boolean => reply !== null && reply !== 0,
};

export class StoredValues {
  readonly #sender: Sender;
  readonly #options: ConsistencyOptions;
  readonly #with: { readonly before: readonly string[]; readonly asBytes: true };
  #isConsistent = false;

  constructor(sender: Sender, options: ConsistencyOptions) {
    this.#sender = sender;
    this.#options = options;
    this.#with = { before: withWords(options), asBytes: true };
  }

  async read(key: Buffer): Promise<Read> {
    if (!this.#isConsistent) {
      try {
        return (await this.#sender.run(versionCommands.get, [key], this.#with)) as Read;
      } catch (error) {
        if (!(error instanceof KvdError && error.code === 'NOT_IN_CONSISTENT_DATABASE')) throw error;
        this.#isConsistent = true;
      }
    }
    const value = (await this.#sender.run('get', [key], this.#with)) as Buffer | null;
    return { values: value === null ? [] : [value] };
  }

  /** Deletes if `value` is undefined. Returns false if nothing was written, and the key must be read again. */
  async replace(key: Buffer, read: Read, value: RedisArgument | undefined, lifetime: Lifetime): Promise<boolean> {
    const { context, values } = read;
    if (value === undefined && values.length === 0) return true;
    if (context === undefined) return this.#compareAndSet(key, values[0], value, lifetime);
    const options: PutOptions = { ...this.#options, context };
    const deadline = typeof lifetime === 'number' ? { px: lifetime } : { keepTtl: lifetime === 'keep' };
    try {
      if (value === undefined) await this.#sender.run(versionCommands.del, [key, options]);
      else await this.#sender.run(versionCommands.put, [key, value, { ...options, ...deadline }]);
      return true;
    } catch (error) {
      if (error instanceof KvdError && error.code === 'TOO_MANY_SIBLINGS') return false;
      throw error;
    }
  }

  #compareAndSet(
    key: Buffer,
    old: Buffer | undefined,
    value: RedisArgument | undefined,
    lifetime: Lifetime,
  ): Promise<boolean> {
    const condition = old === undefined ? ['NX'] : ['IFEQ', old];
    const deadline = lifetime === 'forever' ? [] : lifetime === 'keep' ? ['KEEPTTL'] : ['PX', `${lifetime}`];
    const words = value === undefined ? ['DELEX', key, ...condition] : ['SET', key, value, ...condition, ...deadline];
    return this.#sender.run(WRITE, words, this.#with) as Promise<boolean>;
  }

  /** Yields, page by page, the keys with this prefix that have siblings. The keys lack the client's `keyPrefix`. */
  async *conflicts(prefix: string): AsyncGenerator<readonly Buffer[]> {
    const { keyPrefix } = this.#sender;
    const literal = Buffer.concat([keyPrefix, Buffer.from(prefix)]).toString('latin1');
    const MATCH = Buffer.from(`${literal.replace(/[\\*?[\]]/g, '\\$&')}*`, 'latin1');
    let cursor = '0';
    do {
      const args = [cursor, { MATCH, COUNT: SCAN_COUNT, TYPE: 'siblings' }];
      const page = (await this.#sender.run('scan', args, this.#with)) as { cursor: Buffer; keys: Buffer[] };
      yield page.keys.map((key) => key.subarray(keyPrefix.length));
      cursor = String(page.cursor);
    } while (cursor !== '0');
  }
}
