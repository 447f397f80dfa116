/** What the collections of one transaction share: its keys, its time and its limits. */
import { bytesIn, type Fate, type Limits, type Rest, refuse, TooMuch, valueTooLarge } from '@kvd/redis';
import { NO_HISTORY, type Role } from '../../cluster/databases/history-settings.ts';
import { type BudgetLimits, RequestBudget, TAKES_LONG, tooManyChanges } from '../../resources/request-budget.ts';
import type { RunCounts } from '../../stats/run-counts.ts';
import { ChangeList } from '../history/change-list.ts';
import type { LogState, Progress } from '../history/log-records.ts';
import { type Binary, binaryOf, bufferOf } from '../pages/binary.ts';
import { Changes, type Records } from '../pages/page-changes.ts';
import { KeyTable } from '../pages/key-table.ts';
import { STEP_SIZES, type StepSizes } from '../step-sizes.ts';

/** The least memory that one changed or gathered element takes. */
const ELEMENT_BYTES = 64;

/** Ends a run within one shard, without effect: it needs keys of others. */
export const ELSEWHERE: TooMuch = new TooMuch('TRYAGAIN kvd: the request needs other shards');
/** Ends a run without effect: it lists keys, and the engine has sorted some more of its memtable for that. */
export const STILL_SORTING: TooMuch = new TooMuch('TRYAGAIN kvd: the latest keys are being sorted');
/** Ends a run in steps without effect: it has to run at once. */
export const INDIVISIBLE: TooMuch = new TooMuch('TRYAGAIN kvd: the request cannot run in steps');

/** A `scan` promises no single moment, so it passes locks. */
export type Access = 'read' | 'write' | 'scan';

/** Keeps a run within one shard from the keys that it must not use. */
export interface Guard {
  /** Throws ELSEWHERE or Locked. */
  admit(key: Buffer, access: Access): void;
  /** The same for a command on all keys. `isSample`: it may miss keys that are being created, as SCAN may. */
  admitAll(access: Access, isSample: boolean): void;
  isLocked(key: Binary): boolean;
}

export interface TransactionOptions extends BudgetLimits, Pick<Limits, 'valueBytesMax' | 'draw' | 'trimPauses'> {
  /** In whole milliseconds, and never before that of an earlier transaction. */
  readonly nowMs: number;
  /** Nothing that was due before this time is left. */
  readonly sweptUntilMs?: number;
  readonly sizes?: StepSizes;
  /** Returns false after a step that has not yet made the next cursor quick. */
  readonly prepareCursor?: () => boolean;
  guard?: Guard | undefined;
  /** Set once the shard has had settings for its history. */
  history?: Pick<LogState, 'settings' | 'progress'> | undefined;
}

export class Scope implements Limits {
  /** While it is set, each key that the command looks up counts as a hit or a miss. */
  lookups: RunCounts | undefined = undefined;
  /** The last such key. A command may look it up several times in a row. */
  countedKey: Buffer | undefined = undefined;
  readonly keys: KeyTable;
  readonly budget: RequestBudget;
  readonly nowMs: number;
  /** Deadlines up to this time have passed. In a standby it is 0, because the source decides what expires. */
  readonly expiredUntilMs: number;
  /** Set if the database keeps a change log. */
  readonly log: ChangeList | undefined;
  readonly history: TransactionOptions['history'];
  /** The role that limits the commands. It becomes `primary` once the transaction has named the changes that it applies. */
  role: Role;
  /** How far the standby has come with this transaction. */
  progress: Progress | undefined = undefined;
  readonly valueBytesMax: number;
  readonly changesMax: number;
  readonly draw: Limits['draw'];
  readonly trimPauses: Limits['trimPauses'];
  guard: Guard | undefined;
  access: Access = 'write';
  /** True while the command may return a LongRead. */
  isLoneRead = false;
  /** Whether the transaction may be ended with StillExpiring, and run again. */
  mayRunAgain = false;
  sweptUntilMs: number;
  readonly seeksQuickly = true;
  readonly sizes: StepSizes;
  readonly prepareCursor: TransactionOptions['prepareCursor'];
  /** What a command does about long work: it does it at once, throws TAKES_LONG, or leaves it in `rest`. */
  onLongWork: 'run' | 'throw' | 'defer' = 'run';
  rest: Rest<unknown> | undefined = undefined;
  /** Made for the first function that it calls. */
  fate: Fate | undefined = undefined;

  constructor(cache: Records, options: TransactionOptions) {
    this.budget = new RequestBudget(options);
    this.keys = new KeyTable(new Changes(cache, this.budget));
    this.nowMs = options.nowMs;
    const settings = (this.history = options.history)?.settings ?? NO_HISTORY;
    this.expiredUntilMs = settings.role === 'primary' ? options.nowMs : 0;
    this.sweptUntilMs = settings.role === 'primary' ? (options.sweptUntilMs ?? 0) : Infinity;
    this.role = settings.role;
    this.log = this.keys.changes.log = settings.logId === 0 ? undefined : new ChangeList(this.budget);
    this.valueBytesMax = options.valueBytesMax;
    this.changesMax = Math.floor(options.memoryBytes / ELEMENT_BYTES);
    this.draw = options.draw;
    this.trimPauses = options.trimPauses;
    this.guard = options.guard;
    this.sizes = options.sizes ?? STEP_SIZES;
    this.prepareCursor = options.prepareCursor;
  }

  /** Whether the run has needed data that another shard has yet to send. It is then discarded. */
  get hasMissed(): boolean {
    return false;
  }

  /** Call it once the transaction has taken effect. */
  keep(): void {
    if (this.fate !== undefined) this.fate.isKept = true;
  }

  isLong(items: number): boolean {
    return items > this.sizes.longItems && this.onLongWork !== 'run' && this.rest === undefined;
  }

  defer(rest: Rest<unknown>): null {
    if (this.onLongWork === 'throw') throw TAKES_LONG;
    this.rest = rest;
    this.keys.changes.isCommandOpen = true;
    return null;
  }

  mayChange(count: number): void {
    if (count > this.changesMax) throw tooManyChanges(this.changesMax);
  }

  mayGather(count: number): void {
    this.budget.checkSpare(4 * ELEMENT_BYTES * count);
  }

  passes(count: number): void {
    this.budget.work(count * ELEMENT_BYTES);
  }

  gather<Item>(items: Iterable<Item>): Item[] {
    const all: Item[] = [];
    for (const item of items) {
      this.budget.borrow(4 * ELEMENT_BYTES + bytesIn(item));
      all.push(item);
    }
    return all;
  }

  /** Converts a name or value that is to be stored. Throws Refused. */
  stored(bytes: Buffer): Binary {
    return binaryOf(this.checked(bytes));
  }

  /** The same without the conversion. */
  checked(bytes: Buffer): Buffer {
    if (bytes.length > this.valueBytesMax) refuse(valueTooLarge(bytes.length, this.valueBytesMax));
    this.budget.work(bytes.length);
    return bytes;
  }

  /** Converts a stored value for a command. Throws TooMuch. */
  loaded(value: Binary): Buffer {
    this.budget.borrow(value.length);
    return bufferOf(value);
  }
}
