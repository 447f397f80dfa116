/**
 * One pre-read in flight: who was asked for their records, and whether their answers are enough (pre-reads.ts).
 *
 * All reachable owners are asked at once, and R answers are enough. The coordinator's own copy is one of them unless it
 * lacks data, and in strict mode only if it is in sync. Suspects are nodes that may hold what none of those R holds.
 * They are waited for too, but never beyond `patientUntil`. A slow owner is not waited for if R answers show all its
 * acknowledged writes.
 *
 * R must be met in strict mode, for reads, and for a write that another coordinator may have run. Otherwise the
 * reachable owners are enough, but none of them is skipped for being slow: even a plain SET would leave the additions
 * to a counter that it has not seen.
 */
import { encodeBundle } from '../../records/bundle.ts';
import { remainingMs } from '../../deadline-queue.ts';
import type { Millis, Reachability } from '../../effects.ts';
import {
  FENCED,
  type FetchMessage,
  type FetchReplyMessage,
  isOutdated,
  MIXED,
  type NodeId,
} from '../../wire/messages.ts';
import { ReadTally } from '../../quorum.ts';
import { isSoundRecord } from '../reads/merge-answers.ts';
import type { BatchedOperation, PreRead, WriteBatchRequest } from './write-batch.ts';

/** The delay that a busy event loop may add to `preReadTimeoutMs`. */
const LATE_MS = 200;
/** How long R answers are waited for. Less than the 3 s after which the entry node closes a silent connection. */
const READ_MAX_MS = 2000;
/** A link that comes and goes must not keep a request for ever. */
const READS_AGAIN_MAX = 8;

export type PreReadState = 'wait' | 'enough' | 'too-few';

export class PreReadEntry<Item extends BatchedOperation> {
  readonly request: WriteBatchRequest<Item>;
  readonly startedAt: Millis;
  readonly deadline: Millis;
  /** Later answers are useless: the client may have had the request run by another node, and written again. */
  readonly readBy: Millis;
  /** Whether the request may go on without R answers when nobody else can be asked. */
  readonly isLenient: boolean;
  readonly tally = new ReadTally();
  patientUntil: Millis;
  /** The one deadline that is in force; see DeadlineQueue. */
  wakeAt: Millis = Infinity;
  /** An owner is in another generation of the database, or uses another ring. */
  isOutdated = false;
  /** A replica has answered with FENCED. */
  isFenced = false;
  /** The owners that do not answer because they are being rebuilt. This node may be one of them. */
  filling: number;
  /** The owners that answer reads: while the slot moves, only those from before. */
  readonly #owners: readonly NodeId[];
  readonly #self: NodeId;
  /** Those that have not answered. */
  #suspects: readonly NodeId[];
  #readAgain = 0;
  #held: FetchMessage['held'];
  readonly #isNeeded: (suspect: NodeId) => boolean;

  constructor(
    request: WriteBatchRequest<Item>,
    self: NodeId,
    startedAt: Millis,
    patienceMs: Millis,
    reach: Reachability,
  ) {
    const { header, consistency, holders } = request;
    const { n, r, w, mode } = consistency;
    const { isRequired, ownCopy, suspects } = request.preRead as PreRead;
    const timeoutMs = Math.min(header.remainingMs, consistency.timeoutMs);
    const patientMs = Math.min(patienceMs, timeoutMs / 4);
    this.request = request;
    this.startedAt = startedAt;
    this.deadline = startedAt + timeoutMs;
    this.isLenient = mode === 'sloppy' && !isRequired;
    this.readBy = Math.min(this.deadline, startedAt + (this.isLenient ? patientMs + LATE_MS : READ_MAX_MS));
    this.patientUntil = this.isLenient || suspects !== undefined ? startedAt + patientMs : this.readBy;
    this.filling = ownCopy === 'rebuilding' ? 1 : 0;
    this.#owners = [...new Set(holders.rows?.[0] ?? holders.row)];
    this.#self = self;
    this.#suspects = suspects?.filter((node) => node !== self) ?? [];
    const maySkip = r + w > n;
    const isNeeded = (suspect: NodeId): boolean =>
      !(maySkip && reach.isSlow?.(suspect) === true && this.#owners.includes(suspect));
    // Assigned directly, the function would be allocated in V8's old heap, and keep the batch alive.
    this.#isNeeded = isNeeded;
    // While the slot gets more owners than it had, those from before may be fewer than R.
    this.tally.reset({ r: n > this.#owners.length ? Math.min(r, this.#owners.length) : r, pr: 0, mode });
    if (ownCopy === 'rebuilding' || !this.#owners.includes(self)) return;
    this.tally.expect(self, 'owner');
    this.tally.answer(self, 'owner', ownCopy !== 'in-sync');
  }

  get state(): PreReadState {
    const verdict = this.tally.verdict();
    if (verdict === 'met') return this.#suspects.some(this.#isNeeded) ? 'wait' : 'enough';
    // An owner with another generation or ring may hold what the write must see, and can soon show it.
    if (this.isOutdated && verdict !== 'pending') return 'too-few';
    const isAlone = this.filling > 0 && this.tally.answered + this.tally.open < 2;
    if (isAlone && this.request.preRead?.isExact) return 'too-few';
    // Wait for all that can answer, even if they are fewer than R. Each known record saves a sibling.
    if (this.isLenient) return this.tally.open > 0 || this.#suspects.length > 0 ? 'wait' : 'enough';
    return verdict === 'pending' ? 'wait' : 'too-few';
  }

  /** Whether R owners and all needed suspects have answered. */
  get isComplete(): boolean {
    return this.tally.verdict() === 'met' && !this.#suspects.some(this.#isNeeded);
  }

  /** Expects answers from the reachable owners. Returns everybody to ask: the suspects too, who may be fallbacks. */
  chooseSources(reach: Reachability): readonly NodeId[] {
    const others = this.request.holders.row.filter((node) => node !== this.#self && reach.reachable(node));
    for (const node of others) if (this.#owners.includes(node)) this.tally.expect(node, 'owner');
    return [...new Set([...this.#suspects, ...others])];
  }

  /** Owners that have become reachable since. A write will go to them, so it must not be made without what they hold. */
  chooseNewSources(reach: Reachability): readonly NodeId[] {
    if (++this.#readAgain > READS_AGAIN_MAX) return [];
    return this.#owners.filter((node) => node !== this.#self && reach.reachable(node) && this.tally.expectAgain(node));
  }

  fetchMessage(now: Millis, headerToCheck?: (address: Uint8Array) => Uint8Array | undefined): FetchMessage {
    const { stream, writes, preRead } = this.request;
    const header = { ...this.request.header, remainingMs: remainingMs(this.deadline, now) };
    const addresses = writes.flatMap(addressesOf);
    const hasCopy = preRead?.ownCopy === 'in-sync' && this.#owners.includes(this.#self);
    const held = (this.#held ??= headerToCheck && hasCopy && header.traceId === 0 ? addresses.map(headerToCheck) : []);
    const fetch = { kind: 'fetch', stream, header, addresses, ...(held.some(Boolean) && { held }) } as const;
    return writes.length > 1 ? { ...fetch, isBatch: true } : fetch;
  }

  /**
   * Adds the records of a reply to what each request has `seen`. A record that cannot be decoded is a refusal: it must
   * never be merged. Returns false, and changes nothing, if the reply does not hold for all requests alike.
   */
  take(from: NodeId, reply: FetchReplyMessage): boolean {
    const { writes } = this.request;
    const asked = writes.reduce((sum, { parts }) => sum + 1 + (parts?.length ?? 0), 0);
    // A confirmed record adds nothing to the local copy.
    const records = reply.records.map((record, at) => (record?.length === 0 && this.#held?.[at] ? undefined : record));
    const isSound = records.every((record) => record === undefined || isSoundRecord(record));
    if (writes.length > 1 && (reply.reason === MIXED || !isSound)) return false;
    const wasSuspect = this.#dropSuspect(from);
    if (reply.status === 'refused' || reply.records.length !== asked || !isSound) {
      if (isOutdated(reply.reason)) this.isOutdated = true;
      if (reply.reason === 'filling') this.filling++;
      this.tally.withdraw(from);
      return true;
    }
    if (!this.tally.answer(from, reply.role, reply.doubt) && !wasSuspect) return true;
    this.isFenced ||= reply.reason === FENCED;
    let next = 0;
    for (const write of writes) {
      const addresses = addressesOf(write);
      const items = addresses.flatMap((address) => {
        const record = records[next++];
        return record === undefined ? [] : [{ address, record }];
      });
      const [first] = items;
      if (first !== undefined)
        write.seen = [...write.seen, addresses.length === 1 ? first.record : encodeBundle(items)];
    }
    return true;
  }

  /** The node will not answer. */
  lose(node: NodeId): void {
    this.tally.lose(node);
    this.#dropSuspect(node);
  }

  /** Ends the wait for suspects, or the whole wait. R answers are still waited for while R nodes are reachable. */
  endPatience(now: Millis): PreReadState {
    this.patientUntil = now < this.readBy ? this.readBy : Infinity;
    if (this.tally.verdict() === 'met') return 'enough';
    // The entry node relies on this: a write never runs much later than it was sent.
    if (this.isLenient || now >= this.readBy) return 'too-few';
    this.#suspects = [];
    return this.state;
  }

  #dropSuspect(node: NodeId): boolean {
    const isSuspect = this.#suspects.includes(node);
    if (isSuspect) this.#suspects = this.#suspects.filter((each) => each !== node);
    return isSuspect;
  }
}

function addressesOf({ address, parts = [] }: BatchedOperation): readonly Uint8Array[] {
  return [address, ...parts];
}
