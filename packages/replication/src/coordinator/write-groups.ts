/**
 * Replication is grouped as commits are. States of writes that go to the same node share a message: the receiver merges them in one batch,
 * syncs once, and answers once. At most a few messages are on their way; what comes up meanwhile leaves with the next one.
 *
 *   write coordinator ── replicate (one state) ──► add ─┐ end of the turn
 *                                                       ├─► replicate (many) ──► node
 *   write coordinator ◄── replicate-reply (one) ◄── answered ◄── replicate-reply (many)
 *
 * The writes of a message are of one kind: they have the same purpose, durability and owner to keep a hint for. Each kind has a lane, with messages
 * of its own on their way, so that kinds which come by turns do not wait for each other. States of one record may overtake each other in two
 * lanes: the receiver merges them, in whatever order they come.
 *
 * A write that is alone waits for nothing. What becomes of each write is told to its coordinator as if it had travelled
 * by itself, so a group never outlives the timeouts of its writes. A group that is silently lost frees its room when
 * they expire.
 */
import { Alarm } from '../alarm.ts';
import { remainingMs } from '../deadline-queue.ts';
import type { Millis, Wakeups } from '../effects.ts';
import {
  type NodeId,
  OVERTAKEN,
  type RefusedItem,
  type ReplicaItem,
  type ReplicateMessage,
  type ReplicateReplyMessage,
  type RequestHeader,
} from '../messages.ts';

export interface GroupLimits {
  /** The most messages in flight in one lane. */
  readonly groups: number;
  /** Most writes that share one message. */
  readonly writes: number;
  /** The approximate size limit of one message, in bytes. */
  readonly bytes: number;
  /**
   * For nodes that are far away: a write with less time left than this is not sent, since its answer would come too late. Messages become smaller while answers take
   * a good part of it.
   * @default none
   */
  readonly answerMs?: Millis;
}

const WITHIN_A_DATACENTER: GroupLimits = { groups: 2, writes: 256, bytes: 128 * 1024 };
/**
 * When this many bytes wait for one node, the coordinator turns to another node or keeps a hint. One write of any size
 * may exceed the limit.
 */
const WAITING_BYTES_MAX = 32 * 1024 * 1024;
/** The smallest messages for a slow link, as a share of the largest. */
const LEAST_SHARE = 1 / 64;

export interface WriteGroupsDependencies {
  readonly out: Wakeups & {
    /** False: it was not sent. */
    send(to: NodeId, message: ReplicateMessage): boolean;
    /** Asks for `flush` at the end of the turn. */
    flushSoon(): void;
  };
  readonly nextStream: () => number;
  /** What the node says of one write. `undefined`: it was not sent there. */
  readonly told: (from: NodeId, stream: number, reply: ReplicateReplyMessage | undefined) => void;
  /** @default for nodes that are near each other */
  readonly limits?: GroupLimits;
}

interface Waiting {
  readonly message: ReplicateMessage;
  readonly deadline: Millis;
}

interface Group {
  /** Streams of the writes, in the order of the message's items. */
  readonly streams: readonly number[];
  readonly sentMs: Millis;
  readonly deadline: Millis;
}

/** Writes for one node that may share a message. */
interface Lane extends Pick<ReplicateMessage, 'purpose' | 'hintFor' | 'durability'> {
  waiting: Waiting[];
  /** The groups in flight, by stream. */
  readonly groups: Map<number, Group>;
}

/** What is sent to one node. */
interface Receiver {
  lanes: Lane[];
  waitingBytes: number;
  /** The approximate size limit of the next message, in bytes. */
  bytesMax: number;
}

export class WriteGroups {
  readonly #deps: WriteGroupsDependencies;
  readonly #limits: GroupLimits;
  readonly #receivers = new Map<NodeId, Receiver>();
  /** One alarm serves all messages. A timer for each would mean thousands of timers. */
  readonly #alarm: Alarm;

  constructor(dependencies: WriteGroupsDependencies) {
    this.#deps = dependencies;
    this.#alarm = new Alarm(dependencies.out);
    this.#limits = dependencies.limits ?? WITHIN_A_DATACENTER;
  }

  /** Whether the state is small enough to share a message. */
  takes({ purpose, items }: ReplicateMessage): boolean {
    return purpose === 'write' && items.length === 1 && bytesOf(items[0]) <= this.#limits.bytes;
  }

  /** Takes one write for the node. False: too much waits for it. */
  add(to: NodeId, message: ReplicateMessage, now: Millis): boolean {
    const receiver = this.#receiver(to);
    if (receiver.waitingBytes >= WAITING_BYTES_MAX) return false;
    const lane = laneOf(receiver, message);
    lane.waiting.push({ message, deadline: now + message.header.remainingMs });
    receiver.waitingBytes += bytesOf(message.items[0]);
    if (lane.groups.size < this.#limits.groups) this.#deps.out.flushSoon();
    return true;
  }

  /** Sends the waiting writes, up to the limit of messages in flight. */
  flush(now: Millis): void {
    for (const [node, receiver] of this.#receivers) {
      for (const lane of receiver.lanes) {
        while (lane.waiting.length > 0 && lane.groups.size < this.#limits.groups) {
          this.#sendNext(node, receiver, lane, now);
        }
        if (lane.waiting.length > 0) this.#alarm.set(firstDeadline(lane));
      }
    }
  }

  /** The answer to a group. */
  receive(from: NodeId, reply: ReplicateReplyMessage): void {
    const lane = this.#laneOnWhich(from, reply.stream);
    const group = lane?.groups.get(reply.stream);
    if (lane === undefined || group === undefined) return;
    lane.groups.delete(reply.stream);
    if (lane.waiting.length > 0) this.#deps.out.flushSoon();
    const isOvertaken = ({ reason }: RefusedItem): boolean => reason === OVERTAKEN;
    const reasons = new Map(
      reply.refused.filter((each) => !isOvertaken(each)).map(({ item, reason }) => [item, reason]),
    );
    const overtaken = new Set(reply.refused.filter(isOvertaken).map(({ item }) => item));
    group.streams.forEach((stream, item) => {
      const reason = reasons.get(item) ?? '';
      const status = reason === '' ? 'stored' : 'refused';
      const refused = overtaken.has(item) ? [{ item: 0, reason: OVERTAKEN }] : [];
      this.#deps.told(from, stream, { kind: 'replicate-reply', stream, status, reason, refused });
    });
  }

  /** The connection to the node is lost. The coordinator is told separately. */
  unreachable(node: NodeId): void {
    this.#receivers.delete(node);
  }

  /** Frees the room of groups that were silently lost, and removes lanes that have no writes. */
  tick(now: Millis): void {
    this.#alarm.rang(now);
    for (const receiver of this.#receivers.values()) {
      for (const lane of receiver.lanes) {
        const { groups, waiting } = lane;
        for (const [stream, { deadline }] of groups) {
          if (deadline > now) continue;
          groups.delete(stream);
          this.#resize(receiver, 0);
        }
        if (waiting.length === 0) continue;
        if (groups.size < this.#limits.groups) this.#deps.out.flushSoon();
        else this.#alarm.set(firstDeadline(lane));
      }
      receiver.lanes = receiver.lanes.filter(({ groups, waiting }) => groups.size + waiting.length > 0);
    }
  }

  #receiver(node: NodeId): Receiver {
    let receiver = this.#receivers.get(node);
    if (receiver === undefined) {
      receiver = { lanes: [], waitingBytes: 0, bytesMax: this.#limits.bytes };
      this.#receivers.set(node, receiver);
    }
    return receiver;
  }

  #laneOnWhich(node: NodeId, stream: number): Lane | undefined {
    for (const lane of this.#receivers.get(node)?.lanes ?? []) if (lane.groups.has(stream)) return lane;
    return undefined;
  }

  /**
   * Limits the bytes in flight to a far node to what the link carries in time. Factor 0 resets to the smallest size.
   */
  #resize(receiver: Receiver, factor: number): void {
    const { bytes, answerMs } = this.#limits;
    if (answerMs === undefined) return;
    receiver.bytesMax = Math.min(bytes, Math.max(bytes * LEAST_SHARE, receiver.bytesMax * factor));
  }

  /**
   * Sends the first waiting writes that were routed by the same ring. Skips expired ones: their coordinator handles
   * them.
   */
  #sendNext(node: NodeId, receiver: Receiver, lane: Lane, now: Millis): void {
    const { durability, hintFor, purpose } = lane;
    const { ringEpoch } = (lane.waiting[0] as Waiting).message.header;
    const { writes, answerMs = 0 } = this.#limits;
    const items: ReplicaItem[] = [];
    const streams: number[] = [];
    let header: RequestHeader | undefined;
    let deadline = 0;
    let bytes = 0;
    let taken = 0;
    for (const { message, deadline: until } of lane.waiting) {
      const item = message.items[0] as ReplicaItem;
      if (message.header.ringEpoch !== ringEpoch || items.length === writes) break;
      if (bytes > 0 && bytes + bytesOf(item) > receiver.bytesMax) break;
      taken++;
      receiver.waitingBytes -= bytesOf(item);
      if (until - answerMs <= now) continue;
      header ??= message.header;
      deadline = Math.max(deadline, until);
      bytes += bytesOf(item);
      items.push(item);
      streams.push(message.stream);
    }
    lane.waiting = lane.waiting.slice(taken);
    if (header === undefined) return;
    if (answerMs > 0) {
      const [oldest] = lane.groups.values();
      const isLate = oldest !== undefined && now - oldest.sentMs > answerMs / 4;
      this.#resize(receiver, isLate ? 0.8 : 1.25);
    }
    const stream = this.#deps.nextStream();
    lane.groups.set(stream, { streams, sentMs: now, deadline });
    const message: ReplicateMessage = {
      kind: 'replicate',
      stream,
      header: { ...header, remainingMs: remainingMs(deadline, now), traceId: 0 },
      purpose,
      hintFor,
      durability,
      items,
    };
    if (this.#deps.out.send(node, message)) return;
    lane.groups.delete(stream);
    for (const each of streams) this.#deps.told(node, each, undefined);
  }
}

/** There are few lanes, so a search is cheaper than building a key of the three fields for each write. */
function laneOf({ lanes }: Receiver, { purpose, hintFor, durability }: ReplicateMessage): Lane {
  for (const lane of lanes) {
    if (lane.hintFor === hintFor && lane.durability === durability && lane.purpose === purpose) return lane;
  }
  const lane: Lane = { purpose, hintFor, durability, waiting: [], groups: new Map() };
  lanes.push(lane);
  return lane;
}

function bytesOf(item: ReplicaItem | undefined): number {
  return item === undefined ? 0 : item.address.length + item.record.length;
}

function firstDeadline({ groups }: Lane): Millis {
  let first = Infinity;
  for (const { deadline } of groups.values()) first = Math.min(first, deadline);
  return first;
}
