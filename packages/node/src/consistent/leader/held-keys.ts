/** The locks of a long transaction. While it runs, this is the guard of all other transactions of the shard. */
import type { Buffer } from 'node:buffer';
import { type Binary, binaryOf } from '../pages/binary.ts';
import { type Access, type Guard, INDIVISIBLE } from '../store/scope.ts';
import { type Blocker, Locked } from '../transactions/locks.ts';

export class HeldKeys implements Guard, Blocker {
  readonly waiting: (() => void)[] = [];
  readonly doubt = undefined;
  /** The locks of transactions across shards. */
  readonly outer: Guard | undefined;
  readonly #keys = new Set<Binary>();
  readonly #locked = new Locked(this);

  /** The guard of the holder itself. A key that it has not named may have changed since its time. */
  readonly own: Guard = {
    admit: (key) => {
      if (!this.#keys.has(binaryOf(key))) throw INDIVISIBLE;
    },
    admitAll: () => {
      throw INDIVISIBLE;
    },
    isLocked: (key) => !this.#keys.has(key),
  };

  constructor(outer: Guard | undefined) {
    this.outer = outer;
  }

  /** Throws ELSEWHERE or Locked. The holder then gives up all its keys, so there is no deadlock. */
  add(key: Buffer): void {
    this.outer?.admit(key, 'write');
    this.#keys.add(binaryOf(key));
  }

  has(key: Binary): boolean {
    return this.#keys.has(key);
  }

  admit(key: Buffer, access: Access): void {
    this.outer?.admit(key, access);
    if (access !== 'scan' && this.#keys.has(binaryOf(key))) throw this.#locked;
  }

  admitAll(access: Access, isSample: boolean): void {
    this.outer?.admitAll(access, isSample);
    if (access !== 'scan' && !isSample) throw this.#locked;
  }

  isLocked(key: Binary): boolean {
    return this.#keys.has(key) || this.outer?.isLocked(key) === true;
  }
}
