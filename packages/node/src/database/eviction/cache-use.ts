/** In a database with a size limit, commands count as uses of their keys, and are refused when the database is full. */
import { type Command, failure, nameOf, type RespValue, type Store, TooMuch } from '@kvd/redis';
import { keyProblem } from '../argument-checks.ts';
import { isReadOnly, keysOf } from '../command-traits.ts';
import { type Call, type CommandSpec, derivedCall } from '../database.ts';
import { EVICT } from '../executor/internal-commands.ts';
import { replyOfError } from '../reply-errors.ts';
import type { Cache } from './cache.ts';

/** As in Redis, these commands only inspect a key, so they do not count as a use. */
const NO_USE = new Set('exists type ttl pttl expiretime pexpiretime object memory'.split(' '));
/** These commands delete their keys, so there is no use to record. */
const DELETES = new Set(['del', 'unlink', EVICT]);

/** Records the hit or miss, and the use, of a key that the entry node has read. */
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

  /** `isRepeated`: another node may have run the transaction, so it is too late to refuse it. */
  constructor(cache: Cache, store: Store, isRepeated = false) {
    this.#cache = cache;
    this.#store = store;
    this.refusal = isRepeated ? undefined : cache.refusal();
  }

  /** Checks a command outside of scripts, which have their own rules (script-run.ts). Throws TooMuch. */
  admit(spec: CommandSpec, args: Command): void {
    if (this.refusal === undefined || !spec.flags.includes('denyoom')) return;
    if (!keysOf(spec, args).every((key) => this.#cache.isPinned(key))) throw new TooMuch(this.refusal);
  }

  /** Counts the hits and uses of a command that only reads. Call it within a command of the store. */
  noteReads(spec: CommandSpec, args: Command): void {
    if (!isLookup(spec) || NO_USE.has(nameOf(args[0] as Buffer))) return;
    for (const key of keysOf(spec, args)) {
      const isHit = this.#store.typeOf(key) !== undefined;
      this.#cache.noteLookup(isHit);
      if (isHit) this.#cache.noteUse(key);
    }
  }

  /** As in Redis, a write uses all of its keys, including its sources and those that it leaves unchanged. */
  noteWrite(spec: CommandSpec, args: Command): void {
    if (isLookup(spec) || !spec.flags.includes('write') || DELETES.has(spec.name)) return;
    for (const key of keysOf(spec, args)) this.#cache.noteUse(key);
  }
}

function isLookup(spec: CommandSpec): boolean {
  return isReadOnly(spec) || spec.name === 'getex';
}
