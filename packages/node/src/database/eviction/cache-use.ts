/**
 * Applies a database's size limit to commands. It records which keys the commands use, for eviction, and refuses
 * commands that add data when the database is full.
 */
import { type Command, failure, nameOf, type RespValue, type Store, TooMuch } from '@kvd/redis';
import { keyProblem } from '../argument-checks.ts';
import { isReadOnly, keysOf } from '../command-traits.ts';
import { type Call, type CommandSpec, derivedCall } from '../database.ts';
import { EVICT } from '../executor/internal-commands.ts';
import { replyOfError } from '../reply-errors.ts';
import type { Cache } from './cache.ts';

/** The commands that only inspect a key. As in Redis, eviction does not count them as a use of the key. */
const NO_USE = new Set('exists type ttl pttl expiretime pexpiretime object memory'.split(' '));
/** These commands delete their keys, so there is no use to record. */
const DELETES = new Set(['del', 'unlink', EVICT]);

/**
 * Records a cache hit or miss for a key that the entry node has read. A hit also counts as a use of the key, for
 * eviction.
 */
export function noteLookup(cache: Cache, { args, session }: Call, key: Buffer, isHit: boolean): void {
  const name = nameOf(args[0] as Buffer);
  if (NO_USE.has(name)) return;
  cache.noteLookup(isHit);
  if (isHit && (!session.noTouch || name === 'touch')) cache.noteUse(key);
}

/**
 * Pins the key of a command that runs in steps. The key is not evicted before the reply, and a quota refuses either all
 * steps or none.
 */
export function withKeyPinned(call: Call, key: Buffer, run: (call: Call) => void): void {
  const cache = call.services.caches[call.services.database];
  if (!cache?.limit.maxBytes || keyProblem(key) !== undefined) return run(call);
  const addsData = call.services.commandTable.resolve(call.args).spec?.flags.includes('denyoom');
  if (!addsData && !cache.evicts) return run(call);
  const refusal = addsData ? cache.refusal() : undefined;
  if (refusal !== undefined) return call.reply(failure(refusal));
  cache.pin(key, (unpin) => {
    const reply = (value: RespValue): void => {
      unpin();
      call.reply(value);
    };
    try {
      run(derivedCall(call, { reply }));
    } catch (error) {
      reply(replyOfError(error));
    }
  });
}

/** Checks the quota and records key uses for the commands of one transaction, at its coordinator or leader. */
export class CacheUse {
  /** The error for commands that add data, if the database was full when the transaction began. */
  readonly refusal: string | undefined;
  readonly #cache: Cache;
  readonly #store: Store;

  /**
   * `isRepeated` is true if another node may already have run the transaction. The quota never refuses such a
   * transaction.
   */
  constructor(cache: Cache, store: Store, isRepeated = false) {
    this.#cache = cache;
    this.#store = store;
    this.refusal = isRepeated ? undefined : cache.refusal();
  }

  /**
   * Throws TooMuch if the command adds data to a full database, unless all its keys are pinned. Commands in scripts
   * have their own rules (script-run.ts).
   */
  admit(spec: CommandSpec, args: Command): void {
    if (this.refusal === undefined || !spec.flags.includes('denyoom')) return;
    if (!keysOf(spec, args).every((key) => this.#cache.isPinned(key))) throw new TooMuch(this.refusal);
  }

  /**
   * Records the cache hits, misses and key uses of a read-only command. Call it only while the store is executing a
   * command.
   */
  noteReads(spec: CommandSpec, args: Command): void {
    if (!isLookup(spec) || NO_USE.has(nameOf(args[0] as Buffer))) return;
    for (const key of keysOf(spec, args)) {
      const isHit = this.#store.typeOf(key) !== undefined;
      this.#cache.noteLookup(isHit);
      if (isHit) this.#cache.noteUse(key);
    }
  }

  /**
   * Records a write command's keys as used, for eviction. As in Redis, all keys count, including source keys and keys
   * that the command leaves unchanged.
   */
  noteWrite(spec: CommandSpec, args: Command): void {
    if (isLookup(spec) || !spec.flags.includes('write') || DELETES.has(spec.name)) return;
    for (const key of keysOf(spec, args)) this.#cache.noteUse(key);
  }
}

function isLookup(spec: CommandSpec): boolean {
  return isReadOnly(spec) || spec.name === 'getex';
}
