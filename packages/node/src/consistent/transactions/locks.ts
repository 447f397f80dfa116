/**
 * The locks of one shard, in its leader's memory. An attempt waits only for older or prepared ones, and takes the locks
 * of younger ones away (wound-wait). So there is no deadlock, and the oldest always goes on.
 *
 * A request within the shard only waits for these locks. If it runs in steps, it has its own (leader/held-keys.ts).
 */
import type { Buffer } from 'node:buffer';
import { TooMuch } from '@kvd/redis';
import { shardOfKey } from '../../cluster/databases/database-layout.ts';
import { type Binary, binaryOf } from '../pages/binary.ts';
import { type Access, ELSEWHERE, type Guard } from '../store/scope.ts';
import type { AttemptId, LockStep } from './steps.ts';

/** A transaction with locks, as those that wait for it see it. */
export type Blocker = Pick<Holder, 'waiting' | 'doubt'>;

/** Ends a request within the shard, without effect. */
export class Locked extends TooMuch {
  readonly holder: Blocker;

  constructor(holder: Blocker) {
    super('TRYAGAIN kvd: another transaction has locked the key');
    this.holder = holder;
  }
}

/** An attempt in one shard. */
export class Holder {
  readonly id: AttemptId;
  readonly priority: number;
  readonly isShared: boolean;
  /** False for a key that it still waits for. */
  readonly keys = new Map<Binary, boolean>();
  whole: 'no' | 'wanted' | 'held' = 'no';
  holdsAny = false;
  /** Counts the prepares of this leader. */
  preparedAs: number | undefined = undefined;
  /** Called when it has gone, or is in doubt. Requests within the shard are first. */
  readonly waiting: (() => void)[] = [];
  /** The error for those, while nobody can tell whether it has committed. */
  doubt: string | undefined = undefined;

  constructor({ id, priority, isShared }: Pick<LockStep, 'id' | 'priority' | 'isShared'>) {
    this.id = id;
    this.priority = priority;
    this.isShared = isShared;
  }
}

export class Locks<Own extends Holder> implements Guard {
  /** By serial. */
  readonly holders = new Map<number, Own>();
  prepares = 0;
  readonly #place: Record<'shard' | 'shards', number>;
  readonly #claims = new Map<Binary, Own[]>();
  readonly #wholeClaims = new Set<Own>();

  constructor(place: Record<'shard' | 'shards', number>) {
    this.#place = place;
  }

  get isWholeClaimed(): boolean {
    return this.#wholeClaims.size > 0;
  }

  owns(key: Buffer): boolean {
    return shardOfKey(key, this.#place.shards) === this.#place.shard;
  }

  admit(key: Buffer, access: Access): void {
    if (!this.owns(key)) throw ELSEWHERE;
    const holder = this.holders.size === 0 || access === 'scan' ? undefined : this.#holderOf(binaryOf(key));
    if (holder !== undefined && !(holder.isShared && access === 'read')) throw new Locked(holder);
  }

  admitAll(access: Access): void {
    if (access !== 'scan') throw ELSEWHERE;
  }

  isLocked(key: Binary): boolean {
    return this.#holderOf(key) !== undefined;
  }

  /** One of the first `count` prepared attempts that is still here. */
  preparedAmong(count: number): Own | undefined {
    for (const holder of this.holders.values()) if ((holder.preparedAs ?? Infinity) <= count) return holder;
    return undefined;
  }

  /** Queues the holder for the locks. It must wait for the `blocker`, or else remove the `victims` and call `grant`. */
  claim(
    holder: Own,
    keys: readonly Binary[],
    isWhole: boolean,
  ): { readonly blocker: Own | undefined; readonly victims: readonly Own[] } {
    let blocker: Own | undefined;
    const victims: Own[] = [];
    const meet = (other: Own, holds: boolean): void => {
      if (other === holder || (other.isShared && holder.isShared)) return;
      if (other.preparedAs === undefined && other.priority >= holder.priority)
        return void (holds && victims.push(other));
      // Each waits for the one just before it, so a release wakes few.
      if (other.priority >= (blocker?.priority ?? 0)) blocker = other;
    };
    const fresh = holder.whole === 'held' ? [] : keys.filter((key) => holder.keys.get(key) !== true);
    for (const key of fresh) for (const other of this.#queue(holder, key)) meet(other, other.keys.get(key) === true);
    if (fresh.length > 0) for (const other of this.#wholeClaims) meet(other, other.whole === 'held');
    if (isWhole && holder.whole !== 'held') {
      holder.whole = 'wanted';
      this.#wholeClaims.add(holder);
      for (const other of this.holders.values()) meet(other, other.holdsAny);
    }
    return { blocker, victims };
  }

  grant(holder: Own, keys: readonly Binary[]): void {
    if (holder.whole !== 'held') for (const key of keys) holder.keys.set(key, true);
    if (holder.whole === 'wanted') holder.whole = 'held';
    holder.holdsAny = true;
  }

  /** Returns false if it was not here. */
  remove(holder: Own): boolean {
    if (this.holders.get(holder.id.serial) !== holder) return false;
    for (const key of holder.keys.keys()) {
      const claims = this.#claims.get(key) as Own[];
      if (claims.length === 1) this.#claims.delete(key);
      else claims.splice(claims.indexOf(holder), 1);
    }
    this.#wholeClaims.delete(holder);
    return this.holders.delete(holder.id.serial);
  }

  /** Returns those that have claimed the key. */
  #queue(holder: Own, key: Binary): readonly Own[] {
    const claims = this.#claims.get(key);
    if (claims === undefined) this.#claims.set(key, [holder]);
    else if (!holder.keys.has(key)) claims.push(holder);
    holder.keys.set(key, false);
    return claims ?? [];
  }

  /** If several hold the key, all of them share it. */
  #holderOf(key: Binary): Own | undefined {
    for (const holder of this.#wholeClaims) if (holder.whole === 'held') return holder;
    return this.#claims.get(key)?.find(({ keys }) => keys.get(key));
  }
}
