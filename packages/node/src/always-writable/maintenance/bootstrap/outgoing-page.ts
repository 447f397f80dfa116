/**
 * Reads one page of whole slots for a bootstrapping node. The read runs in steps that the file transfer schedules, and
 * each step reads from one snapshot. No state is kept between two pages, so a crash of this node loses only the current
 * page.
 */
import { Buffer } from 'node:buffer';
import { tableSizeBytesOf } from '@kvd/lsm/internal';
import { addressOfStorageKey, FAMILY, slotOfAddress, slotPrefix, storageKey } from '@kvd/replication';
import type { TablePage, TableRequest } from '@kvd/replication/internal';
import { type FileTransfer, recordSource } from '../../../peers/file-transfer.ts';
import type { Backlog } from '../../../resources/background.ts';
import type { JobDependencies } from '../../replica/dependencies.ts';
import { PageBuilder, type PageDependencies } from './page-builder.ts';

const NOTHING = Buffer.alloc(0);
const RECORDS_PER_STEP = 2048;
/** After skipping this many unwanted entries in a row, the cursor seeks, which is faster than iterating further. */
const SKIPPED_MAX = 8;
/**
 * The fractions of its full size at which a page may end after the current slot. `atSlot` applies if the adjacent slot
 * was requested too, and `atGap` applies if it was not.
 */
const ENOUGH = { atSlot: 3 / 4, atGap: 1 / 8 };
/**
 * The fraction of a table's size to which pages may shrink while client requests are delayed. Smaller pages help
 * because the sender and the receiver both have steps that process an entire page. A CPU limit shrinks pages further.
 */
const TABLE_SHARE_MIN = 1 / 4;

export type OutgoingPageDependencies = PageDependencies &
  JobDependencies<'unreadable' | 'scheduler' | 'clock'> & {
    readonly fileTransfer: FileTransfer;
    /** Returns how urgent it is to rebuild replicas of these slots. */
    readonly backlogOfRebuild: (slots: readonly number[]) => Backlog;
  };

export class OutgoingPage {
  readonly #deps: OutgoingPageDependencies;
  readonly #request: TableRequest;
  readonly #done: (page: TablePage | undefined) => void;
  readonly #builder: PageBuilder;
  readonly #backlog: Backlog;
  /** The prefixes of the records of each slot and database, ascending. */
  readonly #places: readonly Buffer[];
  #at = 0;
  /**
   * True while a record is added to the page's table. This is the only time when a step cannot be interrupted and
   * resumed.
   */
  #isAdding = false;

  constructor(deps: OutgoingPageDependencies, request: TableRequest, done: (page: TablePage | undefined) => void) {
    this.#deps = deps;
    this.#request = request;
    this.#done = done;
    this.#backlog = deps.backlogOfRebuild(request.slots);
    const [{ clients }, nowMs] = [deps.scheduler, deps.clock.monotonicMs()];
    const allowance = this.#backlog === 'blocking' ? 1 : clients.transferAllowance(this.#backlog, nowMs);
    const share = Math.max(TABLE_SHARE_MIN, allowance) * (clients.isQuiet(nowMs) ? 1 : Math.max(1 / 4, clients.cores));
    this.#builder = new PageBuilder(deps, Math.min(request.bytesMax, share * tableSizeBytesOf(deps.engine)));
    this.#places = request.slots.flatMap((slot) => deps.databases.prefixes(slot, FAMILY.records, deps.generations));
  }

  run(): void {
    const { engine, fileTransfer } = this.#deps;
    const source = recordSource(
      engine,
      () => this.#step(),
      () => !this.#isAdding,
    );
    fileTransfer.read({ ...source, backlog: this.#backlog }, this.#done, (error) => this.#failed(error));
  }

  /**
   * Handles an error while reading a slot. Builds a new page from the slots before the unreadable one, if there are
   * any.
   */
  #failed(error: unknown): void {
    this.#deps.unreadable(error);
    const slots = this.#request.slots.slice(0, this.#slotsDone);
    if (slots.length === 0 || slots.length === this.#request.slots.length) this.#done(undefined);
    else new OutgoingPage(this.#deps, { ...this.#request, slots }, this.#done).run();
  }

  get #slotsDone(): number {
    const [place, { slots }] = [this.#places[this.#at], this.#request];
    return place === undefined ? slots.length : slots.indexOf(slotOfAddress(place));
  }

  /** Adds the next records to the page. Returns the page once it is complete, and undefined until then. */
  #step(): TablePage | undefined {
    const [builder, { engine, background }, { after, slots }] = [this.#builder, this.#deps, this.#request];
    const first = this.#places[this.#at];
    if (first === undefined) return this.#finish(NOTHING);
    const last = builder.lastKey ?? (after.length === 0 ? first : storageKey(after, FAMILY.records));
    using cursor = engine.cursor({ gt: last, lt: slotPrefix((slots.at(-1) as number) + 1), fillCache: false });
    for (let records = 0, skipped = 0; ;) {
      const key = cursor.next() ? cursor.key : undefined;
      if (!this.#advanceTo(key)) return this.#finish(NOTHING);
      const place = this.#places[this.#at] as Buffer;
      if (compareToPlace(cursor.key, place) < 0) {
        if (++skipped >= SKIPPED_MAX) cursor.seek(place);
      } else if (builder.fill >= 1) {
        builder.endPlace(place);
        return this.#finish(addressOfStorageKey(builder.lastKey as Buffer, FAMILY.records));
      } else {
        skipped = 0;
        // Read the value before `#isAdding` is set. A large value has its own block, which is read only at this access.
        void cursor.valueView;
        this.#isAdding = true;
        builder.add(cursor);
        this.#isAdding = false;
        if (++records === RECORDS_PER_STEP || background.isSliceSpent) return undefined;
      }
    }
  }

  /**
   * Advances to the first prefix in `#places` that is not before `key`, and finishes each prefix that it passes. Passes
   * all remaining prefixes if `key` is undefined. Returns false if the page ends: no prefix is left, or it is full
   * enough.
   */
  #advanceTo(key: Buffer | undefined): boolean {
    for (let place = this.#places[this.#at] as Buffer; key === undefined || compareToPlace(key, place) > 0;) {
      this.#builder.endPlace(place);
      const next = this.#places[++this.#at];
      if (next === undefined) return false;
      const distance = slotOfAddress(next) - slotOfAddress(place);
      if (distance > 0 && this.#builder.fill >= (distance === 1 ? ENOUGH.atSlot : ENOUGH.atGap)) return false;
      place = next;
    }
    return true;
  }

  #finish(covered: Uint8Array): TablePage {
    return { ...this.#builder.finish(), covered, slotsDone: this.#slotsDone };
  }
}

/** Compares the start of `key` with `prefix`. Returns 0 if the key begins with the prefix. */
function compareToPlace(key: Buffer, prefix: Buffer): number {
  for (let at = 0; at < prefix.length; at++)
    if (key[at] !== prefix[at]) return (key[at] ?? -1) - (prefix[at] as number);
  return 0;
}
