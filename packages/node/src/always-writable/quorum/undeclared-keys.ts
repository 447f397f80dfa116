/**
 * Keeps scripts from reading stale keys that they have not declared. A coordinator that may be behind brings only the
 * declared keys up to date. If a script touches others, its run is discarded, and it runs again with those keys too.
 *
 *   plan ─► pre-read ─► run ─► were all keys up to date? ─► commit
 *    ▲                                  │ no
 *    └───────── with the new keys ◄─────┘
 *
 * A script may name a key after a counter, which other scripts raise between two rounds. It would then never catch up.
 * So while a script that writes needs more rounds, the other scripts of its slot wait in line.
 *
 * Fetching thousands of keys would take too long. So a run is stopped once it has touched many, and the whole slot is
 * compared instead. If the owners have equal copies, as they usually do, the next run may touch any key.
 *
 * A long script uses up its time in the first round. Its entry node sends it again, and it goes on with what was found.
 */
import type { RequestHeader } from '@kvd/replication';
import { textOf } from '../replica/collections/order-cache.ts';
import { type LookedAt, type Received, isReadOnly, type Scope } from '../requests/stages.ts';

const ROUNDS_MAX = 16;
const SUSPENDED_MAX = 64;

/** A request with scripts, from its first round to its outcome. */
interface Search {
  readonly header: RequestHeader;
  readonly begunMs: number;
  /** The addresses of the undeclared keys that were found so far. */
  found: Uint8Array[];
  rounds: number;
  /** True if the last run has touched a key that may be stale. */
  isDiscarded: boolean;
  /** The comparison of the whole slot. */
  slot: 'untried' | 'due' | 'equal' | 'unequal';
}

export interface UndeclaredKeysDependencies {
  readonly now: () => number;
  /** Plans the write again, in a later event. `header` is the one that it had at `begunMs`. */
  readonly replan: (write: Received, header: RequestHeader, begunMs: number) => void;
  /** Finds out whether the local copy of the write's slot lacks nothing that a pre-read could bring. */
  readonly compareSlot: (write: Received, done: (isEqual: boolean) => void) => void;
}

export class UndeclaredKeys {
  readonly #deps: UndeclaredKeysDependencies;
  readonly #searches = new Map<Received, Search>();
  /** By slot. The first write of a line runs, and the others wait. */
  readonly #lines = new Map<number, Received[]>();
  /** By the request's key, oldest first. Another script that takes one over only compares more than it needs. */
  readonly #suspended = new Map<string, Pick<Search, 'found' | 'slot'>>();

  constructor(dependencies: UndeclaredKeysDependencies) {
    this.#deps = dependencies;
  }

  hasLine(slot: number): boolean {
    return this.#lines.has(slot);
  }

  /** For a request with scripts. True if it was put in line; it is planned again when its turn comes. */
  waits(write: Received, header: RequestHeader): boolean {
    const line = this.#lines.get(write.slot);
    if (line === undefined || line[0] === write || isReadOnly(write.operation)) return false;
    this.#searchOf(write, header);
    line.push(write);
    return true;
  }

  /** Adds the keys that earlier rounds have found. A script may read them whole. */
  withFound(write: Received, declared: LookedAt): LookedAt {
    const found = this.#searches.get(write)?.found ?? [];
    if (found.length === 0) return declared;
    const records = [...declared.records, ...found.filter((address) => textOf(address) !== textOf(write.address))];
    return { ...declared, records, collections: [...declared.collections, ...found] };
  }

  /** The check that discards the write's next run if it touches a key that `mayBeStale` and is not among `fresh`. */
  guard(
    write: Received,
    header: RequestHeader,
    fresh: readonly Uint8Array[],
    mayBeStale: (key: Uint8Array) => boolean,
  ): Scope['acceptsKeys'] {
    const search = this.#searchOf(write, header);
    const names = new Set(fresh.map(textOf));
    return (touched, isUnfinished) => {
      if (search.slot === 'equal' || (isUnfinished && search.slot === 'unequal')) return true;
      const stale = touched.filter((address) => !names.has(textOf(address)) && mayBeStale(address));
      if (!isUnfinished) for (const address of stale) search.found.push(address);
      else if (stale.length > 0) search.slot = 'due';
      search.isDiscarded = stale.length > 0;
      return !search.isDiscarded;
    };
  }

  /** Call it when the write has failed. True if it gets another round. */
  runsAgain(write: Received): boolean {
    const search = this.#searches.get(write);
    if (search === undefined || !search.isDiscarded || ++search.rounds > ROUNDS_MAX) return false;
    this.#nextRound(write, search);
    return true;
  }

  /** Call it before the write is refused for lack of time. */
  suspend(write: Received): void {
    const search = this.#searches.get(write);
    if (search === undefined || search.rounds === 1) return;
    if (this.#suspended.size === SUSPENDED_MAX) this.#suspended.delete(this.#suspended.keys().next().value as string);
    const { found, slot } = search;
    this.#suspended.set(textOf(write.address), slot === 'untried' ? { found, slot } : { found: [], slot: 'due' });
  }

  isSuspended(write: Received): boolean {
    return this.#suspended.size > 0 && this.#suspended.has(textOf(write.address));
  }

  /** The write is planned again, with what the suspended search has found. */
  takeOver(write: Received, header: RequestHeader): void {
    const search = Object.assign(this.#searchOf(write, header), this.#suspended.get(textOf(write.address)));
    this.#suspended.delete(textOf(write.address));
    this.#nextRound(write, search);
  }

  #nextRound(write: Received, search: Search): void {
    const { slot } = write;
    search.isDiscarded = false;
    if (!isReadOnly(write.operation) && !this.#lines.has(slot)) this.#lines.set(slot, [write]);
    const replan = (): void => this.#deps.replan(write, search.header, search.begunMs);
    if (search.slot !== 'due') replan();
    else
      this.#deps.compareSlot(write, (isEqual) => {
        search.slot = isEqual ? 'equal' : 'unequal';
        replan();
      });
  }

  /** Call it when the write has run, or has ended. */
  release(write: Received): void {
    if (this.#searches.size === 0 || !this.#searches.delete(write)) return;
    const { slot } = write;
    const line = this.#lines.get(slot);
    if (line?.[0] !== write) return;
    line.shift();
    const [next] = line;
    if (next === undefined) return void this.#lines.delete(slot);
    const { header, begunMs } = this.#searches.get(next) as Search;
    this.#deps.replan(next, header, begunMs);
  }

  #searchOf(write: Received, header: RequestHeader): Search {
    const search: Search = this.#searches.get(write) ?? {
      header,
      begunMs: this.#deps.now(),
      found: [],
      rounds: 1,
      isDiscarded: false,
      slot: 'untried',
    };
    this.#searches.set(write, search);
    return search;
  }
}
