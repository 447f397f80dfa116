/**
 * Lets one connected owner at a time coordinate the conditional writes of a slot, so that a change of coordinator
 * delays them and causes no conflict (decision 0043). It is Ricart and Agrawala's mutual exclusion, with a majority in
 * place of all nodes:
 *
 *   write ─► no lease ─► claim, sent to the other owners ─► a majority and all rivals have answered ─► lease
 *
 * - Each owner remembers who has claimed a slot lately, and names these rivals in its answers. Two majorities meet, so
 *   the later claimant learns of the earlier one. A slow owner is waited for only if it is a rival.
 * - A node answers a claim only when it has given up its lease, and the claimant has stored its writes of the slots.
 *   Of two open claims, the one with the lower Lamport time goes first.
 * - A plain write needs a lease only while the slot has a rival.
 * - A primary that needs many leases claims whole blocks of slots, so that few writes pay for a round trip.
 *
 * No guarantee depends on a lease. Unreachable owners are not asked, and a write that is running out of time goes on
 * without one. Conflicts are then detected as usual (replica/conflicts.ts).
 */
import {
  type LeaseMessage,
  type LeaseReplyMessage,
  type Millis,
  type RequestHeader,
  restsOnHeld,
} from '@kvd/replication';
import { SLOT_COUNT } from '@kvd/ring';
import { STREAM_BACKGROUND } from '../../../cluster/driver/stream-ids.ts';
import type { Received, RequestEffects } from '../../requests/stages.ts';
import type { Fence } from '../routing/fence.ts';

/** A lease admits writes for this long after its claim was sent. */
const LEASE_MS = 2000;
/** A holder may stall with its last write. After 3 s of silence its connections are closed. */
const RIVAL_MS = LEASE_MS + 3500;
/** A write that has waited this long goes back to its entry node: no write may run long after it was sent. */
const WAIT_MS = 500;
/** With this share of its timeout left, a write goes on without a lease. */
const LAST_SHARE = 1 / 4;
/** How often a node looks whether it can answer the claims that wait. */
const POLL_MS = 2;
/**
 * A block is claimed as a whole once so many of its slots have needed a lease within RIVAL_MS. If this node pauses, writes
 * wait in all slots that it has claimed. By then they would wait in many of the block's slots anyway.
 */
const BLOCK = { slots: 64, busyFrom: 12 };

export interface WaitingWrite {
  readonly write: Received;
  readonly header: RequestHeader;
  readonly sinceMs: Millis;
}

export interface SlotLeasesDependencies
  extends Pick<RequestEffects, 'send' | 'wakeAt' | 'flushSoon' | 'nextStream' | 'mayOverrun'> {
  readonly self: string;
  readonly fence: Pick<Fence, 'wasTakenOver'>;
  readonly reachable: (node: string) => boolean;
  /** Whether this node is the current primary of the slot, with the same replicas as the write has. */
  readonly leadsAlike: (slot: number, write: Received) => boolean;
  /** Whether the node has yet to acknowledge a write of these slots. */
  readonly isReplicatingTo: (node: string, slots: ReadonlySet<number>) => boolean;
  /** The writes may run now. `ended` must follow for each. */
  readonly resume: (writes: readonly WaitingWrite[]) => void;
  /** The write has waited too long, and has not run. `ended` must follow. */
  readonly refuse: (write: Received) => void;
}

interface Claim {
  readonly owners: readonly string[];
  /** Its Lamport time; Infinity until it is sent. */
  time: number;
  sentMs: Millis;
  /** The writes that wait, by the slots that are not granted yet. */
  readonly slots: Map<number, WaitingWrite[]>;
  /** Owners that were asked, and have not answered. */
  readonly awaited: Set<string>;
  answers: number;
  /** By node, the slots for which an answer has named it as a rival. */
  readonly rivals: Map<string, Set<number>>;
}

interface ReceivedClaim {
  readonly from: string;
  readonly stream: number;
  readonly time: number;
  readonly slots: ReadonlySet<number>;
}

export class SlotLeases {
  readonly #deps: SlotLeasesDependencies;
  /** By slot, when this node's lease ends. */
  readonly #heldUntilMs = new Float64Array(SLOT_COUNT).fill(-Infinity);
  /** By slot, when a write last needed the lease. */
  readonly #neededMs = new Float64Array(SLOT_COUNT).fill(-Infinity);
  /** By slot, 1 if an answer to the last claim said that it was taken over. */
  readonly #wasTakenOver = new Uint8Array(SLOT_COUNT);
  /** By slot, the writes that were admitted and have no outcome. */
  readonly #running = new Uint32Array(SLOT_COUNT);
  /** By slot, when a write last ended here. */
  readonly #endedMs = new Float64Array(SLOT_COUNT).fill(-Infinity);
  /** By node and slot, until when that node is a rival. */
  readonly #rivalUntilMs = new Map<string, Float64Array>();
  /** The claims of this turn, by their owners. */
  readonly #unsent = new Map<readonly string[], Claim>();
  /** By stream. */
  readonly #sent = new Map<number, Claim>();
  readonly #claimOfSlot = new Map<number, Claim>();
  /** The writes whose wait has ended in this turn. */
  readonly #released: WaitingWrite[] = [];
  #received: ReceivedClaim[] = [];
  #time = 0;
  /** The time of the last turn with requests, or of the last tick. */
  #nowMs = 0;
  #wakeMs = Infinity;

  constructor(dependencies: SlotLeasesDependencies) {
    this.#deps = dependencies;
  }

  /** Whether the write may run now. If so, `ended` must follow. If not, `wait` may. */
  admits(write: Received, header: RequestHeader, owners: readonly string[], now: Millis): boolean {
    const { slot } = write;
    if (this.#needsLease(write, slot, owners, now)) {
      this.#neededMs[slot] = now;
      if (now >= (this.#heldUntilMs[slot] as number) && this.#timeToWait(write, header, now) > 0) return false;
    }
    this.#admit(write, slot);
    return true;
  }

  /** Claims the write's slot. `resume` or `refuse` follows. */
  wait(write: Received, header: RequestHeader, owners: readonly string[], now: Millis): void {
    const waiting = { write, header, sinceMs: now };
    if (!this.#claimOfSlot.has(write.slot)) this.#claimBlockIfBusy(write, owners, now);
    this.#claim(write.slot, owners).push(waiting);
    this.#wakeAt(this.#endOfWait(waiting, now));
  }

  /** Whether the other owners could fence the write. They cannot after a pre-read (fence.ts). */
  mustPreRead({ status, slot, operation }: Received): boolean {
    return status === 'admitted' && this.#wasTakenOver[slot] === 1 && restsOnHeld(operation);
  }

  /** Call it once for each write, when it has its outcome. */
  ended({ status, slot }: Received): void {
    if (status !== 'admitted') return;
    this.#running[slot] = (this.#running[slot] as number) - 1;
    this.#endedMs[slot] = this.#nowMs;
  }

  /** Starts the writes whose wait has ended in this turn, unless it was too long. They then share a commit. */
  start(now: Millis): void {
    this.#nowMs = now;
    if (this.#released.length === 0) return;
    const all = this.#released.splice(0);
    const isStale = ({ sinceMs }: WaitingWrite): boolean => now >= sinceMs + WAIT_MS;
    this.#deps.resume(all.filter((waiting) => !isStale(waiting)));
    for (const { write } of all.filter(isStale)) this.#deps.refuse(write);
  }

  /** Sends the claims of this turn. */
  flush(now: Millis): void {
    if (this.#unsent.size === 0) return;
    const { self, reachable, nextStream, send } = this.#deps;
    const claims = [...this.#unsent.values()];
    this.#unsent.clear();
    for (const claim of claims) {
      const stream = nextStream(STREAM_BACKGROUND);
      claim.time = ++this.#time;
      claim.sentMs = now;
      this.#sent.set(stream, claim);
      const message = { kind: 'lease', stream, time: claim.time, slots: [...claim.slots.keys()] } as const;
      for (const node of claim.owners) if (node !== self && reachable(node)) claim.awaited.add(node);
      for (const node of claim.awaited) send(node, message);
      this.#wakeAt(now + LEASE_MS);
      this.#grant(stream, claim, now);
    }
  }

  receive(from: string, message: LeaseMessage | LeaseReplyMessage, now: Millis): void {
    if (message.kind === 'lease-reply') return this.#answered(from, message, now);
    const { stream, time } = message;
    const claim = { from, stream, time, slots: new Set(message.slots.filter((slot) => slot < SLOT_COUNT)) };
    this.#time = Math.max(this.#time, time);
    this.#noteRival(claim, now);
    if (this.#answer(claim, now)) return;
    this.#received.push(claim);
    this.#wakeAt(now + POLL_MS);
  }

  unreachable(node: string, now: Millis): void {
    this.#rivalUntilMs.delete(node);
    this.#received = this.#received.filter(({ from }) => from !== node);
    for (const [stream, claim] of [...this.#sent]) if (claim.awaited.delete(node)) this.#grant(stream, claim, now);
  }

  tick(now: Millis): void {
    this.#nowMs = now;
    if (now < this.#wakeMs) return;
    this.#wakeMs = Infinity;
    for (const [stream, claim] of [...this.#sent]) if (now >= claim.sentMs + LEASE_MS) this.#repeat(stream, claim);
    const overdue: WaitingWrite[] = [];
    let nextMs = Infinity;
    for (const { slots, sentMs } of [...this.#sent.values(), ...this.#unsent.values()]) {
      nextMs = Math.min(nextMs, sentMs + LEASE_MS);
      for (const [slot, all] of slots) {
        const left: WaitingWrite[] = [];
        for (const waiting of all) (now >= this.#endOfWait(waiting, now) ? overdue : left).push(waiting);
        for (const waiting of left) nextMs = Math.min(nextMs, this.#endOfWait(waiting, now));
        slots.set(slot, left);
      }
    }
    this.#wakeAt(nextMs);
    this.#release(overdue);
    this.#answerWaiting(now);
  }

  /** Returns the writes that still wait. */
  stop(): readonly Received[] {
    const claims = [...this.#sent.values(), ...this.#unsent.values()];
    for (const table of [this.#sent, this.#unsent, this.#claimOfSlot]) table.clear();
    const waiting = claims.flatMap(({ slots }) => [...slots.values()].flat());
    return [...waiting, ...this.#released.splice(0)].map(({ write }) => write);
  }

  // Own claims.

  #needsLease(
    { operation, consistency, isDecision }: Received,
    slot: number,
    owners: readonly string[],
    now: Millis,
  ): boolean {
    if (owners.length === 1) return false;
    // With a lower W, the client has chosen not to wait for a majority.
    if (isDecision || (restsOnHeld(operation) && 2 * consistency.w > owners.length)) return true;
    return this.#hasRival(slot, now);
  }

  #hasRival(slot: number, now: Millis): boolean {
    for (const untilMs of this.#rivalUntilMs.values()) if (now < (untilMs[slot] as number)) return true;
    return false;
  }

  /** For how long the write can wait before it must go on without a lease. In a busy cluster its timeout starts again. */
  #timeToWait({ consistency: { timeoutMs } }: Received, { remainingMs }: RequestHeader, now: Millis): Millis {
    const leftMs = remainingMs - timeoutMs * LAST_SHARE;
    return leftMs < WAIT_MS && this.#deps.mayOverrun(now, timeoutMs, now) ? WAIT_MS : leftMs;
  }

  #endOfWait({ write, header, sinceMs }: WaitingWrite, now: Millis): Millis {
    return sinceMs + Math.min(WAIT_MS, this.#timeToWait(write, header, now));
  }

  #admit(write: Received, slot: number): void {
    write.status = 'admitted';
    this.#running[slot] = (this.#running[slot] as number) + 1;
  }

  #claimBlockIfBusy(write: Received, owners: readonly string[], now: Millis): void {
    const first = write.slot - (write.slot % BLOCK.slots);
    let needed = 0;
    for (let slot = first; slot < first + BLOCK.slots; slot++)
      if (now < (this.#neededMs[slot] as number) + RIVAL_MS) needed++;
    if (needed < BLOCK.busyFrom) return;
    for (let slot = first; slot < first + BLOCK.slots; slot++) {
      const isFree = now >= (this.#heldUntilMs[slot] as number) && !this.#hasRival(slot, now);
      if (isFree && this.#deps.leadsAlike(slot, write)) this.#claim(slot, owners);
    }
  }

  /** Claims the slot, unless it has an open claim. Returns the writes that wait for it. */
  #claim(slot: number, owners: readonly string[]): WaitingWrite[] {
    const open = this.#claimOfSlot.get(slot)?.slots.get(slot);
    if (open !== undefined) return open;
    let claim = this.#unsent.get(owners);
    if (claim === undefined) this.#unsent.set(owners, (claim = newClaim(owners)));
    const waiting: WaitingWrite[] = [];
    claim.slots.set(slot, waiting);
    this.#claimOfSlot.set(slot, claim);
    this.#wasTakenOver[slot] = 0;
    this.#deps.flushSoon();
    return waiting;
  }

  /** The owners will soon forget the claim, or it was lost. The writes that still wait get a new one. */
  #repeat(stream: number, { slots, owners }: Claim): void {
    this.#sent.delete(stream);
    for (const [slot, all] of slots) {
      this.#claimOfSlot.delete(slot);
      for (const waiting of all) this.#claim(slot, owners).push(waiting);
    }
  }

  #answered(from: string, { stream, rivals, takenOver }: LeaseReplyMessage, now: Millis): void {
    const claim = this.#sent.get(stream);
    if (claim === undefined || !claim.awaited.delete(from)) return;
    claim.answers++;
    for (const slot of takenOver) this.#wasTakenOver[slot] = 1;
    for (const { node, slots } of rivals)
      claim.rivals.set(node, new Set([...(claim.rivals.get(node) ?? []), ...slots]));
    const untilMs = this.#rivalUntilMs.get(from);
    if (untilMs !== undefined) for (const slot of claim.slots.keys()) untilMs[slot] = -Infinity;
    this.#grant(stream, claim, now);
  }

  /** Takes the leases of the slots for which no more answers are needed. */
  #grant(stream: number, claim: Claim, now: Millis): void {
    const { slots, owners, answers, rivals, sentMs } = claim;
    const awaited = [...claim.awaited];
    if (awaited.length > 0 && 2 * (answers + 1) <= owners.length) return;
    const granted: WaitingWrite[] = [];
    for (const [slot, all] of slots) {
      if (awaited.some((node) => rivals.get(node)?.has(slot) || this.#isRival(node, slot, now))) continue;
      slots.delete(slot);
      this.#claimOfSlot.delete(slot);
      this.#heldUntilMs[slot] = sentMs + LEASE_MS;
      for (const waiting of all) granted.push(waiting);
    }
    if (slots.size === 0) this.#sent.delete(stream);
    this.#release(granted);
    this.#answerWaiting(now);
  }

  #release(all: readonly WaitingWrite[]): void {
    for (const waiting of all) {
      this.#admit(waiting.write, waiting.write.slot);
      this.#released.push(waiting);
    }
    if (all.length > 0) this.#deps.flushSoon();
  }

  // The claims of other nodes.

  #isRival(node: string, slot: number, now: Millis): boolean {
    return now < (this.#rivalUntilMs.get(node)?.[slot] ?? -Infinity);
  }

  #noteRival({ from, slots }: ReceivedClaim, now: Millis): void {
    let untilMs = this.#rivalUntilMs.get(from);
    if (untilMs === undefined) this.#rivalUntilMs.set(from, (untilMs = new Float64Array(SLOT_COUNT).fill(-Infinity)));
    for (const slot of slots) untilMs[slot] = now + RIVAL_MS;
  }

  #answerWaiting(now: Millis): void {
    if (this.#received.length === 0) return;
    for (const claim of this.#received) this.#noteRival(claim, now);
    this.#received = this.#received.filter((claim) => !this.#answer(claim, now));
    if (this.#received.length > 0) this.#wakeAt(now + POLL_MS);
  }

  /** Gives up the leases of the slots. Returns false if the answer has to wait. */
  #answer(claim: ReceivedClaim, now: Millis): boolean {
    const { from, stream, slots } = claim;
    let [isInUse, wasUsed] = [false, false];
    for (const slot of slots) {
      this.#heldUntilMs[slot] = -Infinity;
      isInUse ||= this.#running[slot] !== 0 || this.#goesBefore(this.#claimOfSlot.get(slot), claim);
      wasUsed ||= now < (this.#endedMs[slot] as number) + RIVAL_MS;
    }
    if (isInUse || (wasUsed && this.#deps.isReplicatingTo(from, slots))) return false;
    const rivals = [...this.#rivalUntilMs.keys()]
      .filter((node) => node !== from)
      .map((node) => ({ node, slots: [...slots].filter((slot) => this.#isRival(node, slot, now)) }))
      .filter((rival) => rival.slots.length > 0);
    const takenOver = [...slots].filter((slot) => this.#deps.fence.wasTakenOver(slot, now));
    this.#deps.send(from, { kind: 'lease-reply', stream, rivals, takenOver });
    return true;
  }

  #goesBefore(own: Claim | undefined, { time, from }: ReceivedClaim): boolean {
    return own !== undefined && (own.time < time || (own.time === time && this.#deps.self < from));
  }

  #wakeAt(at: Millis): void {
    if (at >= this.#wakeMs) return;
    this.#wakeMs = at;
    this.#deps.wakeAt(at);
  }
}

function newClaim(owners: readonly string[]): Claim {
  return {
    owners,
    time: Infinity,
    sentMs: Infinity,
    slots: new Map(),
    awaited: new Set(),
    answers: 0,
    rivals: new Map(),
  };
}
