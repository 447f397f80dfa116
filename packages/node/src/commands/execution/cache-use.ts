/** What commands do in a database with a size limit: they count as uses of their keys, and are refused when it is full. */
import { type Command, nameOf, type RespValue, type Store, TooMuch } from '@kvd/redis';
import type { Cache } from '../../caches/cache.ts';
import { type Call, type CommandSpec, derivedCall, isReadOnly, keysOf } from '../command-spec.ts';
import { keyProblem } from '../common/records.ts';
import { replyOfError } from '../common/reply-errors.ts';

/** As in Redis, these only inspect a key. */
const NO_USE = new Set('exists type ttl pttl expiretime pexpiretime object memory'.split(' '));

/** For a key that the entry node has read. */
export function noteLookup(cache: Cache, { args, session }: Call, key: Buffer, isHit: boolean): void {
  const name = nameOf(args[0] as Buffer);
  if (NO_USE.has(name)) return;
  cache.noteLookup(isHit);
  if (isHit && (!session.noTouch || name === 'touch')) cache.noteRead(key);
}

/** For a command that runs in steps: its key is not evicted before the reply. */
export function withKeyPinned(call: Call, key: Buffer, run: (call: Call) => void): void {
  const cache = call.services.caches[call.services.database];
  if (!cache?.evicts || keyProblem(key) !== undefined) return run(call);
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

/** For the commands of one transaction, at its coordinator or leader. */
export class CacheUse {
  readonly #cache: Cache;
  readonly #store: Store;
  readonly #refusal: string | undefined;
  #hasScriptWritten = false;

  /** `isRepeated`: another node may have run the transaction, so it is too late to refuse it. */
  constructor(cache: Cache, store: Store, isRepeated = false) {
    this.#cache = cache;
    this.#store = store;
    this.#refusal = isRepeated ? undefined : cache.refusal();
  }

  /** As in Redis, a script goes on once it has written, so workers can drain a full queue. Throws TooMuch. */
  admit({ flags }: CommandSpec, isInScript: boolean): void {
    if (this.#refusal === undefined || (isInScript && this.#hasScriptWritten)) return;
    if (flags.includes('denyoom')) throw new TooMuch(this.#refusal);
    this.#hasScriptWritten = isInScript && flags.includes('write');
  }

  /** Call it within a command of the store. */
  noteReads(spec: CommandSpec, args: Command): void {
    if (!(isReadOnly(spec) || spec.name === 'getex') || NO_USE.has(nameOf(args[0] as Buffer))) return;
    for (const key of keysOf(spec, args)) {
      const isHit = this.#store.typeOf(key) !== undefined;
      this.#cache.noteLookup(isHit);
      if (isHit) this.#cache.noteRead(key);
    }
  }
}
