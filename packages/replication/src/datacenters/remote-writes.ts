/**
 * Brings writes to the other data centres. Of each write one copy crosses to each of them, to an owner there. That one runs it like a write of a client there (a
 * `merge`): it gives it to the other owners of its data centre, and answers once a quorum of them holds it.
 *
 *   coordinator ── spread ─┐ end of the turn
 *                          ├─► replicate, purpose 'datacenter' (many writes) ──► an owner there ──► the others there
 *   coordinator ◄── told ──┴── replicate-reply ◄───────────────────────────────────────┘
 *
 * Messages grow with the distance: at most a few are on their way to a node, and what comes up meanwhile leaves with the next one.
 *
 * Invariant: what has not been acknowledged in time has a hint here, for the data centre as a whole, unless this node is lost before: then anti-entropy finds it.
 */
import { slotOfAddress } from '../records/address.ts';
import { WriteGroups } from '../coordinator/writes/write-groups.ts';
import { DeadlineQueue } from '../deadline-queue.ts';
import type { Millis, Wakeups } from '../effects.ts';
import type { Consistency, NodeId, ReplicateMessage, ReplicateReplyMessage, RequestHeader } from '../wire/messages.ts';

/** How long to wait for an answer. After that a hint is kept, and the write may be sent a second time. */
const TIMEOUT_MS = 5000;
/**
 * Limits of unacknowledged data in flight to a node: 50 MiB a second at a round trip of 80 ms. When more is written
 * than the link carries, a write that has waited for 3 s is not sent. Its answer would come after its hint was kept,
 * and it would be sent twice.
 */
const LIMITS = { groups: 4, writes: 4096, bytes: 1024 * 1024, answerMs: 2000 };

const SIGN = '@';

/** The target of a hint that may be delivered to any node of the data centre. No node has such a name. */
export function hintTargetOf(datacenter: string): string {
  return SIGN + datacenter;
}

/** The data centre for which such a hint is kept; undefined: the target is a node. */
export function datacenterOf(target: string): string | undefined {
  return target.startsWith(SIGN) ? target.slice(SIGN.length) : undefined;
}

export interface RemoteWritesDependencies {
  readonly out: Wakeups & {
    /** False: it was not sent. */
    send(to: NodeId, message: ReplicateMessage): boolean;
    /** Asks for `flush` at the end of the turn. */
    flushSoon(): void;
  };
  readonly nextStream: () => number;
  readonly header: (remainingMs: Millis) => RequestHeader;
  /** The node that now takes writes of the slot for that data centre. Undefined if none there is reachable. */
  readonly gatewayOf: (datacenter: string, slot: number) => NodeId | undefined;
  /** Keep a durable hint for the data centre here. */
  readonly keepHint: (datacenter: string, address: Uint8Array, record: Uint8Array) => void;
}

/** Is told once whether a quorum of the data centre holds the write. */
export type HeldThere = (datacenter: string, isHeld: boolean) => void;

/** A request that waits for other data centres. */
export interface WaitingHere {
  /** Strict: only owners count for the quorum there. */
  readonly mode: Consistency['mode'];
  readonly told: HeldThere;
}

interface OnItsWay {
  readonly to: NodeId;
  readonly datacenter: string;
  readonly address: Uint8Array;
  readonly record: Uint8Array;
  readonly untilMs: Millis;
  readonly told: HeldThere | undefined;
}

/** The writes of one slot that are on their way to one data centre. */
interface Line {
  /** Their streams, oldest first, each with the callbacks that wait for it and for all before it. */
  readonly open: Map<number, (() => void)[]>;
  /** The callbacks of the latest write. */
  last: (() => void)[];
  /** Streams in `open` that have ended before an older one. */
  readonly ended: Set<number>;
}

export class RemoteWrites {
  readonly counters = { sent: 0, sentBytes: 0, acknowledged: 0, hinted: 0 };
  readonly #deps: RemoteWritesDependencies;
  /** Groups are kept by mode. Writes that nobody waits for can be many, and must not take room from strict ones. */
  readonly #groups: Readonly<Record<Consistency['mode'], WriteGroups>>;
  readonly #onTheirWay = new Map<number, OnItsWay>();
  /** By `lineOf`. */
  readonly #lines = new Map<string, Line>();
  readonly #deadlines: DeadlineQueue;

  constructor(dependencies: RemoteWritesDependencies) {
    const { out, nextStream } = dependencies;
    this.#deps = dependencies;
    this.#deadlines = new DeadlineQueue(out, (stream, at) => this.#onTheirWay.get(stream)?.untilMs === at);
    const told = (_: NodeId, stream: number, reply: ReplicateReplyMessage | undefined): void =>
      this.#end(stream, reply?.status === 'stored');
    const newGroups = (): WriteGroups => new WriteGroups({ out, nextStream, told, limits: LIMITS });
    this.#groups = { sloppy: newGroups(), strict: newGroups() };
  }

  /** Writes that are on their way. */
  get inFlight(): number {
    return this.#onTheirWay.size;
  }

  inFlightTo(datacenter: string): number {
    let count = 0;
    for (const write of this.#onTheirWay.values()) if (write.datacenter === datacenter) count++;
    return count;
  }

  /** Gives the state of a record to the data centre. `waiting`: nobody, by default. */
  spread(datacenter: string, address: Uint8Array, record: Uint8Array, now: Millis, waiting?: WaitingHere): void {
    const to = this.#deps.gatewayOf(datacenter, slotOfAddress(address));
    const write = { datacenter, address, record, told: waiting?.told, untilMs: now + TIMEOUT_MS };
    if (to === undefined) return this.#hint(write);
    const mode = waiting?.mode ?? 'sloppy';
    const stream = this.#deps.nextStream();
    const message: ReplicateMessage = {
      kind: 'replicate',
      stream,
      header: this.#deps.header(TIMEOUT_MS),
      purpose: mode === 'strict' ? 'datacenter-strict' : 'datacenter',
      hintFor: undefined,
      durability: 'sync',
      items: [{ address, record }],
    };
    this.#onTheirWay.set(stream, { ...write, to });
    const line = this.#lines.getOrInsertComputed(lineOf(datacenter, address), newLine);
    line.open.set(stream, (line.last = []));
    this.#deadlines.schedule(write.untilMs, stream);
    this.counters.sent++;
    this.counters.sentBytes += address.length + record.length;
    if (!this.#groups[mode].add(to, message, now)) this.#end(stream, false);
  }

  /** Calls `done` once each write of the address's slot that is on its way to the data centre is held there, or has a hint. */
  afterWrites(datacenter: string, address: Uint8Array, done: () => void): void {
    if (this.#lines.get(lineOf(datacenter, address))?.last.push(done) === undefined) done();
  }

  /** Sends the waiting writes, up to the limit of messages in flight. */
  flush(now: Millis): void {
    this.#groups.sloppy.flush(now);
    this.#groups.strict.flush(now);
  }

  /** Ignores replies that do not answer a message of this machine. */
  receive(from: NodeId, reply: ReplicateReplyMessage): void {
    this.#groups.sloppy.receive(from, reply);
    this.#groups.strict.receive(from, reply);
  }

  unreachable(node: NodeId): void {
    this.#groups.sloppy.unreachable(node);
    this.#groups.strict.unreachable(node);
    for (const [stream, { to }] of this.#onTheirWay) if (to === node) this.#end(stream, false);
  }

  tick(now: Millis): void {
    this.#groups.sloppy.tick(now);
    this.#groups.strict.tick(now);
    this.#deadlines.drain(now, (stream) => this.#end(stream, false));
  }

  /** Keeps hints for all writes in flight. */
  stop(): void {
    for (const stream of [...this.#onTheirWay.keys()]) this.#end(stream, false);
  }

  #end(stream: number, isHeld: boolean): void {
    const write = this.#onTheirWay.get(stream);
    if (write === undefined) return;
    this.#onTheirWay.delete(stream);
    this.#release(lineOf(write.datacenter, write.address), stream);
    if (!isHeld) return this.#hint(write);
    this.counters.acknowledged++;
    write.told?.(write.datacenter, true);
  }

  #release(name: string, stream: number): void {
    const { open, ended } = this.#lines.get(name) as Line;
    ended.add(stream);
    for (const [oldest, waiting] of open) {
      if (!ended.delete(oldest)) return;
      open.delete(oldest);
      if (open.size === 0) this.#lines.delete(name);
      for (const done of waiting) done();
    }
  }

  #hint({ datacenter, address, record, told }: Omit<OnItsWay, 'to'>): void {
    this.counters.hinted++;
    this.#deps.keepHint(datacenter, address, record);
    told?.(datacenter, false);
  }
}

function lineOf(datacenter: string, address: Uint8Array): string {
  return `${slotOfAddress(address)} ${datacenter}`;
}

function newLine(): Line {
  return { open: new Map(), last: [], ended: new Set() };
}
