/**
 * Reads a page of keys of one database from R owners: a machine, driven as the others are. It is asked for one page after another by SCAN, KEYS,
 * DBSIZE and RANDOMKEY, and answers what the merge of R owners' pages shows.
 *
 *   owners, reachable ones first ─► scan to R of them ─► R pages ─► cut at the shortest ─► merge by address
 *                     a refusal, a lost connection or silence ─► the next owner, from the start of the page
 *
 * Invariants: an answer rests on R distinct owners of every slot of its range (in strict mode none in doubt); a key is `live` or
 * `dead` only when all R hold the very same record; else it `differs`, and is to be read. Fallbacks are not asked: what only
 * they hold comes once it has been handed off.
 */
import { Buffer } from 'node:buffer';
import {
  type Consistency,
  decodeAddress,
  type FailureReason,
  isOutdated,
  KEY_TYPES,
  type KeyType,
  type Millis,
  type ScannedRecord,
  type ScanReplyMessage,
  SLOT_MAX,
  slotOfAddress,
} from '@kvd/replication';
import { type MachineDependencies, slowLast } from '../../../cluster/driver/effects.ts';

/** If an owner is silent for this long, another one is asked. */
const TIMEOUT_MS = 500;
const NOTHING = Buffer.alloc(0);

export interface ScannedKey {
  readonly key: Buffer;
  readonly address: Uint8Array;
  readonly state: 'live' | 'dead' | 'differs';
  readonly expires: boolean;
  /** The type, if the key is `live`. */
  readonly type: KeyType;
}

/** Where to go on: after this address, or at the start of the slot when there is none. */
export interface ScanPlace {
  readonly slot: number;
  readonly after: Uint8Array;
}

export type ScanOutcome =
  | { readonly status: 'ok'; readonly keys: readonly ScannedKey[]; readonly next: ScanPlace | undefined }
  | { readonly status: 'failed'; readonly reason: FailureReason; readonly detail: string };

export interface ScanRequest {
  readonly place: ScanPlace;
  /** @default the last slot */
  readonly toSlot?: number;
  readonly limit: number;
  /** The owners leave out the keys that do not match this glob. */
  readonly pattern?: Uint8Array | undefined;
  /** A key is `live` only if it has a conflict, and `dead` if none of the owners finds one. */
  readonly onlyConflicts?: true | undefined;
  readonly consistency: Consistency;
}

/** The request, and what it is about. */
export interface DatabaseScan extends ScanRequest {
  readonly database: number;
  readonly generation: number;
}

interface Page {
  readonly request: DatabaseScan;
  readonly toSlot: number;
  readonly needed: number;
  readonly untilMs: Millis;
  /** Owners of the first slot, in the order in which they are asked. */
  readonly candidates: readonly string[];
  /** Nodes that refused or were lost. */
  readonly excluded: ReadonlySet<string>;
  /** One of the excluded nodes has another generation of the database, or another ring. */
  readonly isOutdated: boolean;
  /** The last node that refused because its data is corrupt, or ''. */
  readonly corruptAt: string;
  readonly asked: Map<string, Millis>;
  readonly pages: Map<string, ScanReplyMessage>;
  readonly done: (outcome: ScanOutcome) => void;
}

type StartOfPage = Pick<Page, 'request' | 'untilMs' | 'excluded' | 'isOutdated' | 'corruptAt' | 'done'>;

export class ScanReader {
  readonly #deps: MachineDependencies;
  readonly #pages = new Map<number, Page>();

  constructor(dependencies: MachineDependencies) {
    this.#deps = dependencies;
  }

  start(request: DatabaseScan, now: Millis, done: (outcome: ScanOutcome) => void): void {
    const untilMs = now + request.consistency.timeoutMs;
    this.#deps.out.wakeAt(untilMs);
    this.#begin({ request, untilMs, excluded: new Set(), isOutdated: false, corruptAt: '', done }, now);
  }

  /** The page covers only the slots that all of the first-choice owners own. */
  #begin(start: StartOfPage, now: Millis): void {
    const { consistency, place, toSlot: last = SLOT_MAX } = start.request;
    const wanted = Math.max(1, consistency.r, consistency.pr);
    const needed = Math.min(wanted, this.#deps.ring().row(place.slot).length);
    const candidates = this.#candidates(place.slot).filter((node) => !start.excluded.has(node));
    const alike = this.#alikeRange(wanted, place.slot, last);
    const toSlot = this.#commonRange(candidates.slice(0, needed), place.slot, alike);
    const stream = this.#deps.nextStream();
    const page = { ...start, toSlot, needed, candidates, asked: new Map(), pages: new Map() };
    this.#pages.set(stream, page);
    const why = page.isOutdated ? 'outdated' : page.corruptAt === '' ? 'unreachable' : 'refused';
    if (candidates.length < needed) this.#fail(stream, page, why, '');
    else this.#ask(stream, page, now);
  }

  receive(from: string, message: ScanReplyMessage, now: Millis): void {
    const page = this.#pages.get(message.stream);
    if (page === undefined || !page.asked.has(from)) return;
    const counts = message.status === 'ok' && !(page.request.consistency.mode === 'strict' && message.doubt);
    if (!counts) return this.#lost(message.stream, page, from, now, message.reason);
    page.pages.set(from, message);
    if (page.pages.size < page.needed) return;
    this.#pages.delete(message.stream);
    page.done(merge(page));
  }

  unreachable(node: string, now: Millis): void {
    for (const stream of [...this.#pages.keys()]) this.undelivered(stream, node, now);
  }

  /** The question was dropped on its way out, or its answer cannot come any more. */
  undelivered(stream: number, node: string, now: Millis): void {
    const page = this.#pages.get(stream);
    if (page?.asked.has(node) && !page.pages.has(node)) this.#lost(stream, page, node, now);
  }

  tick(now: Millis): void {
    for (const [stream, page] of [...this.#pages]) {
      if (now >= page.untilMs) this.#fail(stream, page, 'quorum', `in ${page.request.consistency.timeoutMs} ms`);
      else this.#ask(stream, page, now);
    }
  }

  stop(): void {
    for (const [stream, page] of [...this.#pages]) this.#fail(stream, page, 'stopping', 'and the node is stopping');
  }

  /** Owners of the slot that can be reached: this node first, then in ring order, and slow ones last. */
  #candidates(slot: number): readonly string[] {
    const { self, reachable, ring } = this.#deps;
    const owners = slowLast(ring().row(slot).filter(reachable), this.#deps);
    return owners.includes(self) ? [self, ...owners.filter((node) => node !== self)] : owners;
  }

  /** The last slot up to which the same number of owners is needed. While a cluster grows, some slots have fewer. */
  #alikeRange(wanted: number, from: number, toAtMost: number): number {
    const ring = this.#deps.ring();
    const needed = Math.min(wanted, ring.row(from).length);
    const next = ring.runs().find((run) => run.from > from && Math.min(wanted, run.row.length) !== needed);
    return Math.min(toAtMost, (next?.from ?? SLOT_MAX + 1) - 1);
  }

  /** The last slot up to which all the nodes own every slot. */
  #commonRange(nodes: readonly string[], from: number, toAtMost: number): number {
    let to = from - 1;
    for (const run of this.#deps.ring().runs()) {
      if (run.to < from) continue;
      if (run.from > toAtMost || !nodes.every((node) => run.row.includes(node))) break;
      to = run.to;
    }
    return Math.min(Math.max(to, from), toAtMost);
  }

  /** Asks as many owners as there are answers missing. A late answer counts as missing. */
  #ask(stream: number, page: Page, now: Millis): void {
    const { out, header } = this.#deps;
    const waiting = [...page.asked].filter(([node, at]) => !page.pages.has(node) && now - at < TIMEOUT_MS).length;
    let missing = page.needed - page.pages.size - waiting;
    const { place, limit, database, generation, pattern, onlyConflicts } = page.request;
    const range = { fromSlot: place.slot, toSlot: page.toSlot, after: place.after, limit, database, generation };
    for (const node of page.candidates) {
      if (missing <= 0) break;
      if (page.asked.has(node) || !this.#owns(node, page)) continue;
      page.asked.set(node, now);
      missing--;
      out.wakeAt(now + TIMEOUT_MS);
      out.send(node, {
        kind: 'scan',
        stream,
        header: header(page.untilMs - now),
        ...range,
        ...(pattern && { pattern }),
        ...(onlyConflicts && { onlyConflicts }),
      });
    }
  }

  /**
   * The range was chosen for the first-choice owners. If another owner has only a part of it, the late owners are
   * waited for instead.
   */
  #owns(node: string, { request, toSlot }: Page): boolean {
    return this.#commonRange([node], request.place.slot, toSlot) === toSlot;
  }

  #lost(stream: number, page: Page, node: string, now: Millis, why = ''): void {
    this.#pages.delete(stream);
    const isBehind = page.isOutdated || isOutdated(why);
    const corruptAt = why === 'corrupt' ? node : page.corruptAt;
    this.#begin({ ...page, isOutdated: isBehind, corruptAt, excluded: new Set([...page.excluded, node]) }, now);
  }

  #fail(stream: number, page: Page, reason: FailureReason, when: string): void {
    if (!this.#pages.delete(stream)) return;
    const { request, needed, pages, candidates, corruptAt } = page;
    const isShort = reason !== 'quorum' && reason !== 'stopping';
    const has = isShort ? `can reach ${candidates.length}` : `read ${pages.size}`;
    const where = `of slots ${request.place.slot} to ${page.toSlot}`;
    const damage = corruptAt === '' ? '' : `; the data of ${corruptAt} there is corrupt`;
    const detail = `${has} of R=${needed} owners ${where}${when === '' ? '' : ` ${when}`}${damage}`;
    page.done({ status: 'failed', reason, detail });
  }
}

/** What all pages cover, by address. */
function merge({ pages, toSlot, needed, request }: Page): ScanOutcome {
  const all = [...pages.values()];
  const ends = all.map(({ covered }) => covered).filter(({ length }) => length > 0);
  const [covered = NOTHING] = ends.sort(Buffer.compare);
  // Each page is in order, so their least remaining address comes next.
  const rests = all.map((page) => page.records.toReversed());
  const keys: ScannedKey[] = [];
  for (let least = withLeastAddress(rests); least.length > 0; least = withLeastAddress(rests)) {
    const records = least.map((rest) => rest.pop() as ScannedRecord);
    if (covered.length > 0 && Buffer.compare((records[0] as ScannedRecord).address, covered) > 0) break;
    const key = keyOf(records, needed);
    keys.push(request.onlyConflicts && !records.some(({ live }) => live) ? { ...key, state: 'dead' } : key);
  }
  return { status: 'ok', keys, next: nextPlace(covered, toSlot, request.toSlot ?? SLOT_MAX) };
}

/** The lists that end with the least address. */
function withLeastAddress(lists: readonly ScannedRecord[][]): readonly ScannedRecord[][] {
  let least: ScannedRecord[][] = [];
  for (const list of lists) {
    const [own, other] = [list.at(-1), least[0]?.at(-1)];
    if (own === undefined) continue;
    const order = other === undefined ? -1 : Buffer.compare(own.address, other.address);
    if (order < 0) least = [list];
    else if (order === 0) least.push(list);
  }
  return least;
}

function keyOf(records: readonly ScannedRecord[], needed: number): ScannedKey {
  const [first] = records as [ScannedRecord];
  const isAgreed = records.length === needed && records.every((record) => isSame(record, first));
  const key = Buffer.from(decodeAddress(first.address).key);
  const state = !isAgreed ? 'differs' : first.live ? 'live' : 'dead';
  return { key, address: first.address, state, expires: first.expires, type: KEY_TYPES[first.type] ?? 'string' };
}

function isSame(left: ScannedRecord, right: ScannedRecord): boolean {
  return left.live === right.live && left.hash.every((word, i) => word === right.hash[i]);
}

function nextPlace(covered: Uint8Array, toSlot: number, last: number): ScanPlace | undefined {
  if (covered.length > 0) return { slot: slotOfAddress(covered), after: covered };
  return toSlot < last ? { slot: toSlot + 1, after: NOTHING } : undefined;
}
