/**
 * The records that one transaction has changed. Each command copies a record before its first change. So a command is
 * undone by putting the earlier records back, and a transaction by dropping this object.
 */
import type { Engine, Snapshot } from '@kvd/lsm';
import type { RequestBudget } from '../../resources/request-budget.ts';
import type { ChangeList } from '../history/change-list.ts';
import type { Binary } from './binary.ts';
import type { Effects } from './page-effects.ts';
import type { EngineReader, RecordCache } from './record-cache.ts';
import { copyOf, memoryOf, type PagedRecord, type PageNeed, type PageOutline } from './records.ts';

/** What a change takes in the heap beside its address and its record. */
const CHANGE_BYTES = 160;
/** For the budget: the work of passing one address in a scan. */
const ADDRESS_WORK_BYTES = 256;

/** The records before the transaction. */
export interface Records extends Pick<RecordCache, 'get' | 'addresses'>, Partial<Pick<RecordCache, 'outline'>> {
  frozen(snapshot: EngineReader): Records;
  /** Set if pages have to be fetched (presence.ts). */
  has?(address: Binary, need: PageNeed): boolean;
}

interface OwnChange {
  readonly address: Binary;
  /** The number of the command that may change the record in place. */
  readonly command: number;
  record: PagedRecord | undefined;
  bytes: number;
}

/** A linked list, latest first. An array would take room for 17 items, and most commands have one or two. */
interface Link {
  readonly own: OwnChange;
  readonly replaced: OwnChange | undefined;
  readonly next: Link | undefined;
}

/** Shared by all transactions until their first change. */
const NO_CHANGES = new Map<Binary, OwnChange>();

export class Changes implements Effects {
  changes = NO_CHANGES;
  readonly removedPrefixes: Binary[] = [];
  readonly budget: RequestBudget;
  /** Whether some pages may have yet to be fetched. */
  readonly isPartial: boolean;
  /** True while a command goes on in further steps. It keeps its copies and its borrowed memory. */
  isCommandOpen = false;
  /** It rises whenever an address gets another record. Until then, a record that was looked up is current. */
  version = 0;
  /** Set if the database keeps a change log. It is undone together with the records. */
  log: ChangeList | undefined = undefined;
  #cache: Records;
  /** A command asks for its key's record many times in a row. */
  #lastAddress: Binary = '';
  #lastRecord: PagedRecord | undefined = undefined;
  #command = 0;
  /** The changes of the current command, each with the one that it has replaced. */
  #undo: Link | undefined;
  #prefixesBefore = 0;
  /** Changes whose records may have grown since they were charged. */
  #uncharged: Link | undefined;

  constructor(cache: Records, budget: RequestBudget) {
    this.#cache = cache;
    this.budget = budget;
    this.isPartial = cache.has !== undefined;
  }

  /** The address decides the kind. The caller must not change the record. */
  get<Kind extends PagedRecord>(address: Binary): Kind | undefined {
    if (address !== this.#lastAddress) {
      this.budget.work(address.length);
      const own = this.changes.get(address);
      this.#lastRecord = own === undefined ? this.#cache.get(address) : own.record;
      this.#lastAddress = address;
    }
    return this.#lastRecord as Kind | undefined;
  }

  has(address: Binary, need: PageNeed): boolean {
    this.budget.work(address.length);
    return this.changes.has(address) || this.#cache.has?.(address, need) !== false;
  }

  /** See `RecordCache.outline`. */
  outline(address: Binary): PageOutline | undefined {
    if (address === this.#lastAddress || this.changes.has(address)) return undefined;
    this.budget.work(ADDRESS_WORK_BYTES);
    return this.#cache.outline?.(address);
  }

  /** The record for changes in place, until the command ends. `ifMissing` supplies a new one, or throws. */
  edit<Kind extends PagedRecord>(address: Binary, ifMissing: () => Kind): Kind {
    const own = this.changes.get(address);
    if (own?.command === this.#command && own.record !== undefined) {
      this.#uncharged = { own, replaced: undefined, next: this.#uncharged };
      return own.record as Kind;
    }
    const before = this.get<Kind>(address);
    const record = before === undefined ? ifMissing() : copyOf(before);
    this.set(address, record);
    return record;
  }

  /** The record must be new or a copy. Undefined deletes the address. */
  set(address: Binary, record: PagedRecord | undefined): void {
    let own = this.changes.get(address);
    if (own?.command !== this.#command) {
      const before = own;
      own = { address, command: this.#command, record, bytes: before?.bytes ?? 0 };
      if (this.changes === NO_CHANGES) this.changes = new Map();
      this.changes.set(address, own);
      this.#undo = { own, replaced: before, next: this.#undo };
    }
    own.record = record;
    this.version++;
    this.#lastAddress = address;
    this.#lastRecord = record;
    this.#uncharged = { own, replaced: undefined, next: this.#uncharged };
  }

  /** Reads may still find the records, so nothing may refer to them any more. */
  removePrefix(prefix: Binary): void {
    this.removedPrefixes.push(prefix);
  }

  *addresses(from: Binary, until: Binary): Generator<Binary> {
    this.budget.work(ADDRESS_WORK_BYTES * this.changes.size);
    for (const address of this.#cache.addresses(from, until, this.changes)) {
      this.budget.work(ADDRESS_WORK_BYTES + address.length);
      yield address;
    }
  }

  /** Charges the memory of the latest changes to the budget. Throws TooMuch. */
  charge(): void {
    let more = 0;
    for (; this.#uncharged !== undefined; this.#uncharged = this.#uncharged.next) {
      const { own } = this.#uncharged;
      const bytes = CHANGE_BYTES + own.address.length + memoryOf(own.record);
      more += bytes - own.bytes;
      own.bytes = bytes;
    }
    if (more !== 0) this.budget.keep(more);
  }

  /** Lets reads go on after the transaction has ended. The caller must release the snapshot. */
  freeze(engine: Engine): Snapshot {
    const snapshot = engine.snapshot();
    this.#cache = this.#cache.frozen({
      getSync: (key) => engine.getSync(key, { snapshot }),
      cursor: (range) => engine.cursor({ ...range, snapshot }),
    });
    return snapshot;
  }

  beginCommand(): void {
    if (this.isCommandOpen) return;
    this.#command++;
    this.#undo = undefined;
    this.#prefixesBefore = this.removedPrefixes.length;
    this.budget.endCommand();
    this.log?.beginCommand();
  }

  undoCommand(): void {
    this.#lastAddress = '';
    this.version++;
    let freed = 0;
    for (let link = this.#undo; link !== undefined; link = link.next) {
      const { own, replaced } = link;
      freed += own.bytes - (replaced?.bytes ?? 0);
      if (replaced === undefined) this.changes.delete(own.address);
      else this.changes.set(own.address, replaced);
    }
    this.#uncharged = undefined;
    this.removedPrefixes.length = this.#prefixesBefore;
    this.log?.undoCommand();
    this.beginCommand();
    this.budget.keep(-freed);
  }
}
