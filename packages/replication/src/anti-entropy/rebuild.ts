/**
 * Rebuilds slots whose local replica is not in sync, because of a new or replaced disk or corruption. The node asks a
 * peer for all records of those slots without comparing keys, and receives many slots in each page.
 *
 * An owner that is in sync is asked for a table file (`exchange-table`), which this node ingests into its engine. Any
 * other peer is asked for records (`exchange-keys` without keys), which this node merges like any other records.
 *
 * A key for which this node already has an entry is merged, not ingested. Records are also merged one by one if the
 * table is small, a collection has over 2048 elements or 2 MiB, this node has old or many records in the range, or the
 * peer is not in sync. Progress is tracked by slot: after a crash, a partly fetched slot is recounted and fetched
 * again.
 */

import type { Millis } from '../effects.ts';
import { slotOfAddress } from '../records/address.ts';
import type { ReplicaStore, SlotSpan } from '../replica-store.ts';
import { TransferThrottle } from '../transfer-throttle.ts';
import type {
  ExchangeKeysMessage,
  ExchangeKeysReplyMessage,
  NodeId,
  ReplicaItem,
  TablePage,
} from '../wire/messages.ts';
import {
  type AntiEntropyContext,
  type AntiEntropyDependencies,
  isStillShared,
  type RebuildState,
  type RoundEnd,
} from './context.ts';
import { isOfSlot, NO_BYTES } from './keys.ts';
import type { Lane, LaneReply } from './slot-exchange.ts';

/** The most slots in one request. */
const SLOTS_PER_PAGE = 256;
/** The most records in one page. A page is read without yielding, so a larger page would delay client requests. */
const RECORDS_PER_PAGE = 768;

/**
 * The time that a page normally needs at most to arrive (not counting the round trip), and again to merge. A longer
 * time means that one of the two nodes is serving requests or is short of processor time. The request for the next page
 * is then delayed, in the way that LEDBAT (RFC 6817) yields to other traffic.
 */
const PAGE_MS = 15;
const GIVE_WAY_MS_MAX = 250;

const WINDOW_BYTES = { min: 256 * 1024, max: 8 * 1024 * 1024, step: 16 * 1024 };
/** If a page has taken less than this share of the timeout, there is time for a page of twice the size. */
const QUICK_SHARE = 1 / 3;

/** After this many refusals in a row, the peer is assumed to refuse everything. */
const REFUSALS_MAX = 8;

export function newRebuildState(
  deps: Pick<AntiEntropyDependencies, 'throttle' | 'rebuildBytesPerSecond'>,
): RebuildState {
  const throttle = deps.throttle ?? new TransferThrottle(() => deps.rebuildBytesPerSecond?.() ?? 0);
  return { claimed: new Set(), throttle, windowBytes: WINDOW_BYTES.max };
}

export interface RebuildPlan {
  readonly peer: NodeId;
  readonly ringEpoch: number;
  readonly group: number;
  /** The slots to fetch, in ascending order. There is at least one. */
  readonly slots: readonly number[];
  /** The fraction that this fetch may use of the limit on bytes in flight from the peer. */
  readonly share: number;
  /** Returns why the fetch from this peer must end, or undefined if it may continue. */
  readonly problem: () => RoundEnd | undefined;
  /** Called when all of the peer's records of the slot have been merged into the local replica. */
  readonly merged: (slot: number) => void;
  /** Called when the fetch ends. `problem` is undefined if all slots were fetched. */
  readonly ended: (problem: RoundEnd | undefined) => void;
}

type Page = TablePage | ExchangeKeysReplyMessage;

interface FetchedPage {
  readonly page: Page;
  /** Slots that this page completes. */
  readonly ends: readonly number[];
  /** The slot of which the page holds only a part, because the page ends inside it. */
  readonly begins: number | undefined;
  /** The address range that the page covers in each of its slots. */
  readonly spans: readonly SlotSpan[];
}

/**
 * The requesting side of a rebuild. It fetches the slots page by page and never goes back to an earlier page. It
 * requests the next page before it merges the page that has just arrived.
 */
export class SlotRebuild implements Lane {
  readonly #context: AntiEntropyContext;
  readonly #plan: RebuildPlan;
  /**
   * Where the next page begins: the index of the slot, and the address after which to continue (empty for the start of
   * the slot).
   */
  #at = 0;
  #after: Uint8Array = NO_BYTES;
  /** The stream of the request in flight. 0: there is none. */
  #stream = 0;
  #fetched: FetchedPage | undefined;
  #isMerging = false;
  /** The index of the first slot that the merged pages have not completed. */
  #mergedUntil = 0;
  /**
   * A slot for which the merge of an earlier page has failed. The slot does not count as in sync, even after its last
   * page is merged.
   */
  #incomplete: number | undefined;
  #refusals = 0;
  #isOver = false;
  /** When to stop waiting for the requested page. */
  #limitMs: Millis = 0;
  /** When the page that is on its way was asked for. */
  #askedMs: Millis = 0;
  /** The earliest time to ask for the next page. It enforces the rate limit and lets client requests go first. */
  #paceMs: Millis = 0;
  #isPaced = false;

  constructor(context: AntiEntropyContext, plan: RebuildPlan) {
    this.#context = context;
    this.#plan = plan;
    for (const slot of plan.slots) context.rebuild.claimed.add(slot);
  }

  /** When `tick` is due. */
  get atMs(): Millis {
    return this.#isPaced ? this.#paceMs : this.#limitMs;
  }

  tick(): void {
    if (this.#isOver || this.#context.now < this.atMs) return;
    // Do not time out during a pause or a local merge, because the peer is not the cause of the delay. A timeout would
    // discard the next page, and make all later pages small.
    if (this.#isPaced || this.#isMerging) return this.next();
    const { rebuild } = this.#context;
    rebuild.windowBytes = Math.max(WINDOW_BYTES.min, rebuild.windowBytes / 4);
    this.end('timeout');
  }

  /** Starts fetching, or goes on with the next page. */
  next(): void {
    if (this.#isOver) return;
    const problem = this.#plan.problem();
    if (problem !== undefined && !(problem === 'epoch' && this.#arePagesValid)) return this.end(problem);
    const { options, alarm, now } = this.#context;
    this.#limitMs = now + options.replyTimeoutMs;
    alarm.set(this.#limitMs);
    const page = this.#isMerging ? undefined : this.#fetched;
    if (page !== undefined) this.#fetched = undefined;
    const mayAsk = problem === undefined && this.#stream === 0 && this.#fetched === undefined;
    this.#isPaced = mayAsk && this.#paceMs > now;
    if (this.#isPaced) alarm.set(this.#paceMs);
    else if (mayAsk) this.#ask();
    if (page !== undefined) this.#merge(page);
    else if (this.#stream === 0 && this.#fetched === undefined && !this.#isMerging && !this.#isPaced) this.end(problem);
  }

  /**
   * Whether the pages in flight are still valid under the current ring. A new ring ends the fetch, but valid pages are
   * merged first, so that the peer does not have to send them again.
   */
  get #arePagesValid(): boolean {
    return isStillShared(this.#context, this.#plan, this.#plan.slots.slice(this.#mergedUntil));
  }

  end(problem: RoundEnd | undefined): void {
    this.stop();
    this.#plan.ended(problem);
  }

  stop(): void {
    if (!this.#isOver) for (const slot of this.#plan.slots) this.#context.rebuild.claimed.delete(slot);
    this.#isOver = true;
  }

  receive(reply: LaneReply): void {
    if (this.#isOver || reply.stream !== this.#stream) return;
    if (reply.kind === 'exchange-table-reply') this.#received(reply.page);
    else if (reply.kind === 'exchange-keys-reply') this.#received(reply.status === 'ok' ? reply : undefined);
  }

  #received(page: Page | undefined): void {
    this.#stream = 0;
    if (page === undefined) {
      if (++this.#refusals >= REFUSALS_MAX) return this.end('refused');
      // The peer cannot send the current slot now, so count that slot as failed and skip it.
      this.#context.counters.slotsFailed++;
      this.#at++;
      this.#after = NO_BYTES;
      return this.next();
    }
    this.#refusals = 0;
    this.#fetched = this.#pageOf(page);
    if (this.#fetched === undefined) return this.end('protocol');
    const { deps, options, counters, rebuild, now } = this.#context;
    const tableBytes = 'table' in page ? page.table.length + page.derived.length : 0;
    const bytes = page.items.reduce((sum, { address, record }) => sum + address.length + record.length, tableBytes);
    counters.recordsReceived += page.items.length + ('table' in page ? page.records : 0);
    deps.onFetched?.({ bytes, slots: this.#fetched.ends.length });
    // After a quick page, grow the page size limit (`windowBytes`) fast. The timeout that shrank the limit may have
    // come from a busy peer, and small pages cost that peer more work.
    const isQuick = now - this.#askedMs < QUICK_SHARE * options.replyTimeoutMs;
    const growth = Math.max(WINDOW_BYTES.step, isQuick ? bytes : 0);
    rebuild.windowBytes = Math.min(WINDOW_BYTES.max, rebuild.windowBytes + growth);
    this.#pace(bytes);
    this.next();
  }

  #pace(bytes: number): void {
    const { deps, options, rebuild, now } = this.#context;
    const lateMs = Math.max(0, now - this.#askedMs - (deps.distanceMs?.(this.#plan.peer) ?? 0) - PAGE_MS);
    if (options.pauseMs > 0) this.#paceMs = Math.max(this.#paceMs, now + Math.min(lateMs, GIVE_WAY_MS_MAX));
    this.#paceMs = Math.max(this.#paceMs, rebuild.throttle.charge(bytes, this.#askedMs));
  }

  #ask(): void {
    const slots = this.#asked();
    const [slot] = slots;
    if (slot === undefined) return;
    const { peer, ringEpoch, group, share } = this.#plan;
    const { deps, rebuild } = this.#context;
    const { out, nextStream, tables, filling } = deps;
    this.#stream = nextStream();
    this.#askedMs = this.#context.now;
    const question = { stream: this.#stream, ringEpoch, group, after: this.#after };
    if (tables?.isSupported() && slots.every((each) => filling?.isWhole(peer, each))) {
      const windowBytes = Math.min(rebuild.windowBytes, rebuild.throttle.pieceBytesMax);
      out.send(peer, { kind: 'exchange-table', ...question, slots, bytesMax: Math.ceil(windowBytes * share) });
    } else
      out.send(peer, { kind: 'exchange-keys', ...question, slot, slots: slots.slice(1), until: NO_BYTES, keys: [] });
  }

  #asked(): readonly number[] {
    return this.#plan.slots.slice(this.#at, this.#at + SLOTS_PER_PAGE);
  }

  /**
   * Validates a received page, and moves the fetch position past it. Returns undefined if the page is malformed, makes
   * no progress, or has data that was not requested.
   */
  #pageOf(page: Page): FetchedPage | undefined {
    const { items, covered, slotsDone = covered.length === 0 ? 1 : 0 } = page;
    const asked = this.#asked();
    if (slotsDone > asked.length) return undefined;
    const next = asked[slotsDone];
    if (covered.length > 0) {
      if (next === undefined || !isOfSlot(covered, next)) return undefined;
      if (slotsDone === 0 && Buffer.compare(covered, this.#after) <= 0) return undefined;
    } else if (slotsDone === 0) return undefined;
    const slots = new Set(asked);
    if (!items.every(({ address }) => address.length >= 2 && slots.has(slotOfAddress(address)))) return undefined;
    const [ends, begins] = [asked.slice(0, slotsDone), covered.length > 0 ? next : undefined];
    const after = (i: number): Uint8Array => (i === 0 ? this.#after : NO_BYTES);
    const spans: SlotSpan[] = ends.map((slot, i) => ({ slot, after: after(i), until: NO_BYTES }));
    if (begins !== undefined) spans.push({ slot: begins, after: after(slotsDone), until: covered });
    this.#at += slotsDone;
    this.#after = covered;
    return { page, ends, begins, spans };
  }

  #merge({ page, ends, begins, spans }: FetchedPage): void {
    const merged = (error?: Error): void => {
      this.#isMerging = false;
      if (this.#isOver) return;
      this.#mergedUntil += ends.length;
      // Refresh the time, so that the duration of the merge does not count as the peer's delay when the next page
      // arrives.
      this.#context.now = this.#context.deps.now?.() ?? this.#context.now;
      if (error === undefined) {
        for (const slot of ends) {
          if (slot === this.#incomplete) this.#context.counters.slotsFailed++;
          else if (isStillShared(this.#context, this.#plan, [slot])) this.#plan.merged(slot);
        }
      } else {
        this.#context.counters.storeErrors++;
        this.#context.counters.slotsFailed += ends.length;
        this.#incomplete = begins;
      }
      this.next();
    };
    this.#isMerging = true;
    const { store, tables, filling } = this.#context.deps;
    const confirmed = spans.filter(({ slot }) => filling?.isWhole(this.#plan.peer, slot));
    if (!('table' in page)) store.merge(page.items, merged, confirmed);
    // Discard the table, because the peer has turned out not to be in sync. The next round asks for records instead.
    else if (confirmed.length < spans.length) this.end('refused');
    else tables?.merge(page, merged, spans);
  }
}

export type RebuildPage = Required<Pick<ExchangeKeysReplyMessage, 'items' | 'covered' | 'slotsDone'>>;

/**
 * Answers a rebuild request with the records of the named slots, up to the size of a page. Returns `undefined` if the
 * first slot cannot be read here.
 */
export function readRebuildPage(
  { slot, after, slots = [] }: ExchangeKeysMessage,
  store: ReplicaStore,
  bytesMax: number,
): RebuildPage | undefined {
  const items: ReplicaItem[] = [];
  let bytes = 0;
  let slotsDone = 0;
  for (const each of [slot, ...slots]) {
    if (slotsDone > 0 && (bytes >= bytesMax || items.length >= RECORDS_PER_PAGE)) break;
    try {
      const range = slotsDone === 0 && after.length > 0 ? { after } : {};
      const limits = { bytes: bytesMax - bytes, count: RECORDS_PER_PAGE - items.length };
      const page = store.readRecords(each, { ...range, ...limits });
      for (const item of page.items) {
        items.push(item);
        bytes += item.address.length + item.record.length;
      }
      if (!page.complete) return { items, slotsDone, covered: page.items.at(-1)?.address ?? NO_BYTES };
    } catch {
      if (slotsDone === 0) return undefined;
      break;
    }
    slotsDone++;
  }
  return { items, slotsDone, covered: NO_BYTES };
}
