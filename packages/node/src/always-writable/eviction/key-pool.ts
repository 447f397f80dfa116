/**
 * Keys of the local replica that the policy may evict, from which samples are drawn.
 *
 * If all such keys fit, writes keep the pool complete. That matters because a small cache has far more tombstones than
 * keys. Otherwise a key leaves the pool when it is drawn, and a walk that goes round the slots brings in others.
 * Within a slot, the walk goes by name. So if a slot has many keys, an incomplete pool is no fair sample.
 */
import { Buffer } from 'node:buffer';
import type { Cursor } from '@kvd/lsm';
import {
  addressOfStorageKey,
  decodeAddress,
  decodeTrustedRecord,
  FAMILY,
  FOREVER_MS,
  isElement,
  keyAddressOf,
  prefixEnd,
  SLOT_MAX,
  shownUntilMs,
  storageKey,
} from '@kvd/replication';
import { SLOT_COUNT } from '@kvd/ring';
import type { Sample } from '../../database/eviction/cache.ts';
import { LapSample } from '../../database/eviction/lap-sample.ts';
import { textOf } from '../../messaging/broker.ts';
import { type LocalDatabase, recordsIn } from './size-meter.ts';

/** The heap that an entry takes beside its name. */
const ENTRY_BYTES = 112;
/** The work of one walk, in records: some milliseconds. */
const WALK = { records: 4096, bytesPerRecord: 1024, recordsPerSeek: 8 };
/** A slot is crowded if it has more than this many keys, and more than this share of all. */
const CROWDED = { keys: 256, share: 1 / 256 };

interface Entry {
  readonly name: string;
  untilMs: number;
  index: number;
}

export interface KeyPoolOptions {
  readonly needsDeadline: boolean;
  readonly bytesMax: () => number;
  /** Returns a random number below the count. */
  readonly draw: (count: number) => number;
}

export class KeyPool {
  readonly options: KeyPoolOptions;
  readonly #local: LocalDatabase;
  readonly #entries: Entry[] = [];
  readonly #byName = new Map<string, Entry>();
  #bytes = 0;
  #fitsAll = true;
  /** Where the walk goes on. */
  #slot: number;
  #from: Buffer | undefined;
  /** It exists once the walk has met a crowded slot, where its laps begin. */
  #lap: { readonly slot: number; readonly sample: LapSample } | undefined;

  constructor(local: LocalDatabase, options: KeyPoolOptions) {
    this.#local = local;
    this.options = options;
    this.#slot = options.draw(SLOT_COUNT);
  }

  /** How many keys of these slots the policy may evict. */
  eligible(fromSlot = 0, toSlot = SLOT_MAX): number {
    const { keys, expiring } = this.#local.keeper.stores.sums.count(this.#local.database, fromSlot, toSlot);
    return this.options.needsDeadline ? expiring : keys;
  }

  /** `untilMs`: 0 for a deleted key, and FOREVER_MS for one without a deadline. */
  changed(key: Uint8Array, untilMs: number): void {
    this.#set(textOf(key), untilMs, this.#fitsAll);
  }

  /** Up to `count` different keys. Throws what the engine throws. */
  sample(count: number): Sample {
    const [entries, eligible] = [this.#entries, this.eligible()];
    if (entries.length < eligible) this.#walk(eligible);
    this.#fitsAll = eligible * this.#bytes <= this.options.bytesMax() * entries.length;
    // The best of very few keys would be a poor choice.
    if (entries.length < Math.min(count, eligible / 2) && this.#hasSpace)
      return { candidates: [], reference: undefined };
    const lap = entries.length < eligible ? this.#lap : undefined;
    const drawn: Entry[] = [];
    while (drawn.length < Math.min(count, entries.length)) {
      const entry = entries[drawn.length + this.options.draw(entries.length - drawn.length)] as Entry;
      this.#swap(entry, entries[drawn.length] as Entry);
      drawn.push(entry);
    }
    if (!this.#fitsAll) for (const entry of drawn) this.#remove(entry);
    const candidates = drawn.map(({ name, untilMs }) => ({ key: Buffer.from(name, 'latin1'), deadlineMs: untilMs }));
    return { candidates, reference: lap === undefined ? candidates : lap.sample.last };
  }

  get #hasSpace(): boolean {
    return this.#bytes < this.options.bytesMax();
  }

  #walk(eligible: number): void {
    const { engine, placement } = this.#local;
    let left = WALK.records;
    for (let slots = 0; slots <= SLOT_COUNT && this.#entries.length < eligible; slots++) {
      const [slot, from] = [this.#slot, this.#from];
      // After an error, the walk goes on with the next slot.
      [this.#slot, this.#from] = [(slot + 1) % SLOT_COUNT, undefined];
      const keys = placement.holds(slot) ? this.eligible(slot, slot) : 0;
      if (from === undefined) this.#enter(slot, keys > Math.max(CROWDED.keys, eligible * CROWDED.share));
      if (keys === 0) continue;
      using cursor = engine.cursor(recordsIn(this.#local, slot, from));
      for (left -= WALK.recordsPerSeek; cursor.next(); left -= this.#visit(cursor, eligible)) {
        if (left > 0 && this.#hasSpace) continue;
        [this.#slot, this.#from] = [slot, cursor.key];
        return;
      }
    }
  }

  #enter(slot: number, isCrowded: boolean): void {
    if (this.#lap?.slot === slot) this.#lap.sample.endLap();
    else if (isCrowded) this.#lap ??= { slot, sample: new LapSample() };
  }

  #isEligible(untilMs: number): boolean {
    return untilMs > 0 && (untilMs < FOREVER_MS || !this.options.needsDeadline);
  }

  /** Returns the work that it took. */
  #visit(cursor: Cursor, eligible: number): number {
    const address = addressOfStorageKey(cursor.key, FAMILY.records);
    if (isElement(address)) {
      cursor.seek(prefixEnd(storageKey(keyAddressOf(address), FAMILY.records)) as Buffer);
      return WALK.recordsPerSeek;
    }
    // A record that large is hardly ever a tombstone, so it need not be read.
    const record = cursor.isValueLoaded || this.options.needsDeadline ? cursor.valueView : undefined;
    const untilMs = record === undefined ? FOREVER_MS : shownUntilMs(decodeTrustedRecord(record));
    if (this.#isEligible(untilMs)) {
      const { key } = decodeAddress(address);
      this.#set(textOf(key), untilMs, true);
      if (this.#lap?.sample.wants(eligible)) this.#lap.sample.add({ key: Buffer.from(key), deadlineMs: untilMs });
    }
    return 1 + (record?.length ?? 0) / WALK.bytesPerRecord;
  }

  #set(name: string, untilMs: number, mayAdd: boolean): void {
    const known = this.#byName.get(name);
    const isEligible = this.#isEligible(untilMs);
    if (known !== undefined) {
      if (isEligible) known.untilMs = untilMs;
      else this.#remove(known);
    } else if (isEligible && mayAdd && this.#hasSpace) {
      const entry = { name, untilMs, index: this.#entries.length };
      this.#entries.push(entry);
      this.#byName.set(name, entry);
      this.#bytes += ENTRY_BYTES + name.length;
    }
  }

  #remove(entry: Entry): void {
    this.#swap(entry, this.#entries.at(-1) as Entry);
    this.#entries.pop();
    this.#byName.delete(entry.name);
    this.#bytes -= ENTRY_BYTES + entry.name.length;
  }

  #swap(a: Entry, b: Entry): void {
    [a.index, b.index] = [b.index, a.index];
    this.#entries[a.index] = a;
    this.#entries[b.index] = b;
  }
}
