/** The store of a transaction across shards. It differs only in the commands that need more than the records of their keys. */
import { Buffer } from 'node:buffer';
import { atOnce, type Glob, type Store, type DataCommand, type RespProtocol, type RespValue } from '@kvd/redis';
import { shardOfKey } from '../../cluster/databases/database-layout.ts';
import { familyIn, splitAddress } from '../pages/addresses.ts';
import { binaryOf, bufferOf } from '../pages/binary.ts';
import { liveAddress } from '../store/expiry.ts';
import { CURSORS_PER_SHARD, PagedStore } from '../store/paged-store.ts';
import type { TransactionOptions } from '../store/scope.ts';
import { NOT_FETCHED, type Overlay } from './overlay.ts';

type ScanPage = readonly [cursor: number, keys: readonly Buffer[]];

/** A scan that goes on within one run fetches this many times as many keys as before, up to a limit. */
const READ_AHEAD = { growth: 64, keysMax: 16_384 };

/** The answer to one read of a shard's keys, and how many of them the run has taken. */
interface FetchedKeys {
  readonly count: number;
  readonly cursor: number;
  readonly keys: readonly Buffer[];
  readonly taken: number;
}

export class SpanningStore extends PagedStore {
  readonly #overlay: Overlay;
  /** By the cursor and pattern with which a scan would go on. */
  #scans: Map<string, FetchedKeys> | undefined;

  constructor(overlay: Overlay, options: TransactionOptions) {
    super(overlay, options);
    this.#overlay = overlay;
    // The shards leave expired keys out of their counts and scans.
    this.sweptUntilMs = Infinity;
  }

  override execute(command: DataCommand, args: readonly Buffer[], protocol?: RespProtocol): RespValue {
    this.#overlay.command = args[0];
    const reply = super.execute(command, args, protocol);
    // The reply of a read goes only to the client.
    if (protocol === undefined && !this.keys.changes.isCommandOpen) this.#overlay.endCommand();
    return reply;
  }

  override get hasMissed(): boolean {
    return this.#overlay.hasMissed;
  }

  guess(expect: () => void): void {
    this.#overlay.guess(expect);
  }

  override get keyCount(): number {
    if (this.keys.isCleared) return super.keyCount;
    // A key that this transaction has found expired is missing from both counts.
    const foundExpired = this.keys.expiries?.filter(({ name }) => name !== 'hexpired').length ?? 0;
    return super.keyCount + this.#lockAll() + foundExpired;
  }

  override flush(): void {
    this.#lockAll();
    super.flush();
  }

  override drawCursor(): number {
    return this.draw(this.#overlay.shards) * CURSORS_PER_SHARD + super.drawCursor();
  }

  override scan(cursor: number, count: number, match?: Glob): ScanPage {
    const end = this.#overlay.shards * CURSORS_PER_SHARD;
    const written = Map.groupBy(this.#writtenKeys(match), (key) => shardOfKey(key, this.#overlay.shards));
    let [found, isComplete, next]: [readonly Buffer[], boolean, number] = [[], true, cursor];
    while (next < end && found.length < count) {
      const [shard, from] = [Math.floor(next / CURSORS_PER_SHARD), next % CURSORS_PER_SHARD];
      const page = this.#storedPage(next, count, match);
      const until = page?.[0] || CURSORS_PER_SHARD;
      const isInPage = (key: Buffer): boolean => {
        const hash = this.#hashOf(key);
        return hash >= from && hash < until;
      };
      found = found.concat(this.gather(page?.[1] ?? []), written.get(shard)?.filter(isInPage) ?? []);
      isComplete &&= page !== undefined;
      next += until - from;
      if (until < CURSORS_PER_SHARD) break;
    }
    if (!isComplete) throw NOT_FETCHED;
    return [next < end ? next : 0, found];
  }

  /** Pages stay in their shard, so a rename to another one copies them. */
  override whole(key: Buffer): ReturnType<Store['whole']> {
    const [whole, { shards }] = [super.whole(key), this.#overlay];
    if (whole === undefined) return undefined;
    const moveTo = (target: Buffer): void => {
      if (shardOfKey(target, shards) === shardOfKey(key, shards)) return whole.moveTo(target);
      atOnce(this.keys.copy(this.keys.addressOf(key), liveAddress(this, target)));
      this.delete(key);
    };
    return { copyTo: whole.copyTo, moveTo };
  }

  /** Returns the number of live keys before this transaction. */
  #lockAll(): number {
    let keys = 0;
    for (let shard = 0; shard < this.#overlay.shards; shard++) keys += this.#liveKeysIn(shard);
    if (Number.isNaN(keys)) throw NOT_FETCHED;
    return keys;
  }

  /** NaN until the count is fetched. */
  #liveKeysIn(shard: number): number {
    const found = this.#overlay.ask(shard, `count ${shard}`, { kind: 'count' });
    const [stored = NaN, expired = 0] = found?.kind === 'numbers' ? found.numbers : [];
    return stored - expired;
  }

  /** Without the keys that the transaction has changed. */
  #storedPage(cursor: number, count: number, match: Glob | undefined): ScanPage | undefined {
    if (this.keys.isCleared) return [0, []];
    const earlier = this.#scans?.get(nameOfScan(cursor, match));
    const aheadCount = Math.min(READ_AHEAD.keysMax, READ_AHEAD.growth * (earlier?.count ?? 0));
    const hasMore = earlier !== undefined && earlier.taken < earlier.keys.length;
    const fetched = hasMore ? earlier : this.#fetchedKeys(cursor, Math.max(count, aheadCount), match);
    if (fetched === undefined) return undefined;
    const { keys, taken } = fetched;
    const hashAt = (index: number): number => this.#hashOf(keys[index] as Buffer);
    let end = Math.min(keys.length, taken + count);
    // A cursor is a hash, so keys with the same hash share a page.
    while (end < keys.length && hashAt(end) === hashAt(end - 1)) end++;
    const next = end < keys.length ? hashAt(end) : fetched.cursor;
    const nextName = nameOfScan(cursor - (cursor % CURSORS_PER_SHARD) + next, match);
    if (next !== 0) (this.#scans ??= new Map()).set(nextName, { ...fetched, taken: end });
    return [next, keys.slice(taken, end).filter((key) => !this.keys.changes.changes.has(this.keys.addressOf(key)))];
  }

  #fetchedKeys(cursor: number, count: number, match: Glob | undefined): FetchedKeys | undefined {
    const own = { cursor: cursor % CURSORS_PER_SHARD, count: Math.min(count, Number.MAX_SAFE_INTEGER) };
    const shard = Math.floor(cursor / CURSORS_PER_SHARD);
    // The count says for how long the scan is valid.
    this.#liveKeysIn(shard);
    const name = `scan ${count} ${nameOfScan(cursor, match)}`;
    const found = this.#overlay.ask(shard, name, { kind: 'scan', ...own, pattern: match?.pattern });
    return found?.kind === 'keys' ? { count, cursor: found.cursor, keys: found.keys, taken: 0 } : undefined;
  }

  #hashOf(key: Buffer): number {
    return splitAddress(this.keys.addressOf(key))[0];
  }

  *#writtenKeys(match: Glob | undefined): Generator<Buffer> {
    const { changes, generation } = this.keys;
    this.passes(changes.changes.size);
    for (const [address, { record }] of changes.changes) {
      if (record === undefined || familyIn(generation, address) !== 'k') continue;
      const key = bufferOf(splitAddress(address)[1]);
      this.budget.work(match?.stepsFor(key) ?? 0);
      if (match?.matches(key) !== false) yield key;
    }
  }
}

function nameOfScan(cursor: number, match: Glob | undefined): string {
  return `${cursor} ${match === undefined ? '*' : binaryOf(Buffer.from(match.pattern))}`;
}
