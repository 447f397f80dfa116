/** Typed values under one key prefix, whose siblings a function of the application merges. */
import { Buffer } from 'node:buffer';
import { CONSISTENCY_RULES, type ConsistencyOptions } from '../consistency.ts';
import { KvdError } from '../kvd-error.ts';
import { BYTES, COUNT, checkOptions, FUNCTION, type OptionRules, TEXT } from '../option-rules.ts';
import { RETRY_RULES, type RetryOptions, resolveRetries } from '../retries.ts';
import { type AnyClient, Sender } from '../sender.ts';
import { ChangeQueue, type Draft } from './change-queue.ts';
import { type Lifetime, StoredValues } from './stored-values.ts';

export interface Codec<Value> {
  encode(value: Value): string | Uint8Array;
  decode(bytes: Buffer): Value;
}

export interface BucketOptions<Value> extends ConsistencyOptions, RetryOptions {
  /** Put before every key, after the client's own `keyPrefix`. */
  readonly prefix: string;
  /**
   * Merges two or more concurrent values. They come in any order, and may share content, so the result must depend on
   * neither: a union by id is safe, and a sum is not.
   */
  readonly resolve: (siblings: Value[], key: string) => Value;
  /** @default JSON */
  readonly codec?: Codec<Value>;
}

export interface LifetimeOptions {
  /** The key expires this long after the write, or never if it is null. @default the key keeps its deadline */
  readonly ttlMs?: number | null;
}

/** Every method rejects with KvdError, with TypeError for wrong arguments, or with what the caller's functions throw. */
export interface Bucket<Value> {
  /** Returns the merged value, and writes nothing. Rejects with INCOMPLETE if no replica of the key can be reached. */
  get(key: string): Promise<Value | undefined>;
  /** Replaces the values that the key has now. A concurrent write stays as a sibling. */
  set(key: string, value: Value, options?: LifetimeOptions): Promise<void>;
  /**
   * Writes what `change` makes of the merged value, and resolves with it. `change` may be called several times, but at
   * most one of its results is stored. It gets undefined if the key is absent, or if no replica of it can be reached.
   * It must not wait for another write of this key through this bucket.
   */
  update(
    key: string,
    change: (value: Value | undefined) => Value | Promise<Value>,
    options?: LifetimeOptions,
  ): Promise<Value>;
  /** Deletes the values that the key has now. A concurrent write survives. Rejects with INCOMPLETE as `get` does. */
  delete(key: string): Promise<void>;
  /**
   * Writes the merged value of each key that has siblings, and resolves with the number of these keys. `prefix` narrows
   * the bucket's own. If some keys fail, the others are still resolved, and it rejects with an AggregateError.
   */
  resolveAll(prefix?: string): Promise<number>;
}

const JSON_CODEC: Codec<unknown> = {
  encode: (value) => JSON.stringify(value),
  decode: (bytes) => JSON.parse(bytes.toString()),
};
const RULES: OptionRules<BucketOptions<unknown>> = {
  prefix: TEXT,
  resolve: FUNCTION,
  codec: {
    expected: 'an object with the functions encode and decode',
    accepts: (codec) => [Object(codec).encode, Object(codec).decode].every(FUNCTION.accepts),
  },
  ...CONSISTENCY_RULES,
  ...RETRY_RULES,
};
const LIFETIME_RULES: OptionRules<LifetimeOptions> = {
  ttlMs: {
    expected: 'a whole number above 0, or null',
    accepts: (ms) => ms === null || (COUNT.accepts(ms) && ms !== 0),
  },
};
const RESOLVED_AT_ONCE = 32;

export function bucket<Value>(client: AnyClient, options: BucketOptions<Value>): Bucket<Value> {
  checkOptions(options, RULES);
  if (options.prefix === undefined || options.resolve === undefined)
    throw new TypeError('a bucket needs the options prefix and resolve');
  return new PrefixBucket(client, options);
}

class PrefixBucket<Value> implements Bucket<Value> {
  readonly #prefix: string;
  readonly #resolve: BucketOptions<Value>['resolve'];
  readonly #codec: Codec<Value>;
  readonly #stored: StoredValues;
  readonly #queue: ChangeQueue;

  constructor(client: AnyClient, options: BucketOptions<Value>) {
    const { prefix, resolve, codec, retryWindowMs: _window, refusalRetryMs: _refusal, ...consistency } = options;
    const retries = resolveRetries(options);
    this.#prefix = prefix;
    this.#resolve = resolve;
    this.#codec = codec ?? (JSON_CODEC as Codec<Value>);
    this.#stored = new StoredValues(new Sender(client, retries), consistency);
    this.#queue = new ChangeQueue(this.#stored, retries.retryWindowMs);
  }

  async get(key: string): Promise<Value | undefined> {
    const { values, incomplete } = await this.#stored.read(this.#fullKey(key));
    if (incomplete) throw this.#unreachable(key);
    return this.#merged(key, values);
  }

  async set(key: string, value: Value, options: LifetimeOptions = {}): Promise<void> {
    const [values, lifetime] = [[this.#encoded(value)], lifetimeOf(options)];
    await this.#queue.add(this.#fullKey(key), async (draft) => ({ ...draft, ...lifetime, values }));
  }

  async update(
    key: string,
    change: (value: Value | undefined) => Value | Promise<Value>,
    options: LifetimeOptions = {},
  ): Promise<Value> {
    if (typeof change !== 'function') throw new TypeError('update needs a function; set writes a given value');
    const lifetime = lifetimeOf(options);
    const written = await this.#queue.add(this.#fullKey(key), async (draft) => {
      const value = await change(await this.#merged(key, draft.values));
      return { ...draft, ...lifetime, values: [this.#encoded(value)] };
    });
    return this.#merged(key, (written as Draft).values) as Value;
  }

  async delete(key: string): Promise<void> {
    await this.#queue.add(this.#fullKey(key), async ({ incomplete }) => {
      if (incomplete) throw this.#unreachable(key);
      return { values: [], lifetime: 'forever' };
    });
  }

  async resolveAll(prefix = ''): Promise<number> {
    let resolved = 0;
    const errors: unknown[] = [];
    for await (const page of this.#stored.conflicts(this.#fullKey(prefix).toString())) {
      const keys = page.values();
      const work = async (): Promise<void> => {
        for (const key of keys) {
          try {
            if (await this.#writeMerged(key)) resolved++;
          } catch (cause) {
            errors.push(new Error(`the key ${key} was not resolved: ${(cause as Error)?.message}`, { cause }));
          }
        }
      };
      await Promise.all(Array.from({ length: RESOLVED_AT_ONCE }, work));
    }
    if (errors.length === 0) return resolved;
    const [{ message }] = errors as [Error];
    throw new AggregateError(errors, `${errors.length} keys have failed, and ${resolved} were resolved; ${message}`);
  }

  /** A single value is written too, because its sibling may be a delete, which KVD.GET does not show. */
  async #writeMerged(fullKey: Buffer): Promise<boolean> {
    const key = fullKey.toString().slice(this.#prefix.length);
    const written = await this.#queue.add(fullKey, async (draft) => {
      if (draft.incomplete) throw this.#unreachable(key);
      if (draft.values.length === 0) return undefined;
      return { ...draft, values: [this.#encoded((await this.#merged(key, draft.values)) as Value)] };
    });
    return written !== undefined;
  }

  #fullKey(key: string): Buffer {
    if (typeof key !== 'string') throw new TypeError('a key must be a string');
    return Buffer.from(this.#prefix + key);
  }

  #merged(key: string, values: readonly Buffer[]): Value | undefined {
    const decoded = values.map((bytes) => {
      try {
        return this.#codec.decode(bytes);
      } catch (cause) {
        const problem = `a value of the key ${this.#prefix}${key} cannot be decoded: ${(cause as Error)?.message}`;
        throw new KvdError('BAD_VALUE', `${problem}; set or delete replaces it`, { cause });
      }
    });
    if (decoded.length <= 1) return decoded[0];
    const merged = this.#resolve(decoded, key);
    // The caller would take undefined for an absent key, and replace all siblings.
    if (merged === undefined) throw new TypeError('resolve must return the merged value');
    return merged;
  }

  #encoded(value: Value): Buffer {
    if (value === undefined) throw new TypeError('the value is undefined; return the new value, or call delete');
    const bytes = this.#codec.encode(value);
    if (!BYTES.accepts(bytes)) throw new TypeError(`the codec must encode a value as ${BYTES.expected}`);
    return Buffer.from(bytes);
  }

  #unreachable(key: string): KvdError {
    return new KvdError('INCOMPLETE', `no replica of the key ${this.#prefix}${key} can be reached, so it may exist`);
  }
}

function lifetimeOf(options: LifetimeOptions): { readonly lifetime?: Lifetime } {
  checkOptions(options, LIFETIME_RULES);
  return options.ttlMs === undefined ? {} : { lifetime: options.ttlMs ?? 'forever' };
}
