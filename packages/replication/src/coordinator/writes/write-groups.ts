/**
 * Replication is grouped as commits are. Batches of writes that go to the same node share a message: the receiver merges
 * them together, syncs once, and answers once. At most a few messages are on their way; what comes up meanwhile leaves
 * with the next one.
 *
 *   write coordinator ── replicate (one batch) ──► add ─┐ end of the turn
 *                                                       ├─► replicate (many) ──► node
 *   write coordinator ◄── replicate-reply (one) ◄── answered ◄── replicate-reply (many)
 *
 * The writes of a message have the same purpose, durability and owner to keep a hint for. Each such kind has a lane with
 * its own messages in flight, so that alternating kinds do not wait for each other. States of one record may overtake
 * each other in two lanes: the receiver merges them in any order.
 *
 * A lone write waits for nothing. Each batch gets a reply as if it had travelled by itself, so a group never outlives
 * the timeouts of its writes. A group that is silently lost frees its place when they expire.
 */
import { Alarm } from '../../alarm.ts';
import { hasReceipt } from '../../records/bundle.ts';
import { remainingMs } from '../../deadline-queue.ts';
import type { Millis, Wakeups } from '../../effects.ts';
import {
  isStoredDespite,
  type NodeId,
  type RefusedItem,
  type ReplicaItem,
  type ReplicateMessage,
  type ReplicateReplyMessage,
  type RequestHeader,
} from '../../wire/messages.ts';
import { OVERRUN_STEP_MS } from '../waits.ts';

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
/**
 * The most messages with receipts in flight. What waits here when this node dies is on its disk and nowhere else, so no
 * other owner can tell its client what happened.
 */
const GROUPS_WITH_RECEIPTS = 64;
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
  /** Whether writes that have waited since that time are still sent, and waited for, after their deadline. */
  readonly mayOverrun?: (sinceMs: Millis, now: Millis) => boolean;
  /** @default for nodes that are near each other */
  readonly limits?: GroupLimits;
}

interface Waiting {
  readonly message: ReplicateMessage;
  readonly deadline: Millis;
  readonly bytes: number;
}

/** The items that one coordinator has added to a message. */
interface Member {
  readonly stream: number;
  readonly count: number;
}

interface Group {
  /** In the order of the message's items. */
  readonly members: readonly Member[];
  readonly sentMs: Millis;
  deadline: Millis;
}

/** Writes for one node that may share a message. */
interface Lane extends Pick<ReplicateMessage, 'purpose' | 'hintFor' | 'durability'> {
  /** The most messages in flight. */
  readonly groupsMax: number;
  readonly waiting: Waiting[];
  /** The groups in flight, by stream. */
  readonly groups: Map<number, Group>;
}

/** What is sent to one node. */
interface Receiver {
  readonly node: NodeId;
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

  /** Whether the records are small enough to share a message. */
  takes({ purpose, items }: ReplicateMessage): boolean {
    return purpose === 'write' && items.length <= this.#limits.writes && bytesOf(items) <= this.#limits.bytes;
  }

  /** Takes one batch for the node. False: too much waits for it. */
  add(to: NodeId, message: ReplicateMessage, now: Millis): boolean {
    const receiver = this.#receiver(to);
    if (receiver.waitingBytes >= WAITING_BYTES_MAX) return false;
    const isUrgent = message.purpose === 'write' && message.items.some(({ record }) => hasReceipt(record));
    const lane = laneOf(receiver, message, isUrgent ? GROUPS_WITH_RECEIPTS : this.#limits.groups);
    const bytes = bytesOf(message.items);
    lane.waiting.push({ message, deadline: now + message.header.remainingMs, bytes });
    receiver.waitingBytes += bytes;
    if (lane.groups.size < lane.groupsMax) this.#deps.out.flushSoon();
    return true;
  }

  /** Sends the waiting writes, up to the limit of messages in flight. */
  flush(now: Millis): void {
    for (const receiver of this.#receivers.values()) {
      for (const lane of receiver.lanes) {
        while (lane.waiting.length > 0 && lane.groups.size < lane.groupsMax) {
          this.#sendNext(receiver, lane, now);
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
    let first = 0;
    for (const member of group.members) {
      this.#deps.told(from, member.stream, replyFor(member, first, reply));
      first += member.count;
    }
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
        for (const [stream, group] of groups) {
          group.deadline = this.#extended(group.deadline, group.sentMs, now);
          if (group.deadline > now) continue;
          groups.delete(stream);
          this.#resize(receiver, 0);
        }
        if (waiting.length === 0) continue;
        if (groups.size < lane.groupsMax) this.#deps.out.flushSoon();
        else this.#alarm.set(firstDeadline(lane));
      }
      receiver.lanes = receiver.lanes.filter(({ groups, waiting }) => groups.size + waiting.length > 0);
    }
  }

  #extended(deadline: Millis, sinceMs: Millis, now: Millis): Millis {
    return deadline <= now && this.#deps.mayOverrun?.(sinceMs, now) ? now + OVERRUN_STEP_MS : deadline;
  }

  #receiver(node: NodeId): Receiver {
    let receiver = this.#receivers.get(node);
    if (receiver === undefined) {
      receiver = { node, lanes: [], waitingBytes: 0, bytesMax: this.#limits.bytes };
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
  #sendNext(receiver: Receiver, lane: Lane, now: Millis): void {
    const { node } = receiver;
    const { durability, hintFor, purpose } = lane;
    const { ringEpoch } = (lane.waiting[0] as Waiting).message.header;
    const { writes, answerMs = 0 } = this.#limits;
    let items: readonly ReplicaItem[] = [];
    const members: Member[] = [];
    let header: RequestHeader | undefined;
    let deadline = 0;
    let bytes = 0;
    let taken = 0;
    for (const { message, deadline: own, bytes: more } of lane.waiting) {
      const until = this.#extended(own, own, now);
      if (message.header.ringEpoch !== ringEpoch) break;
      if (items.length > 0 && (items.length + message.items.length > writes || bytes + more > receiver.bytesMax)) break;
      taken++;
      receiver.waitingBytes -= more;
      if (until - answerMs <= now) continue;
      header ??= message.header;
      deadline = Math.max(deadline, until);
      bytes += more;
      items = items.length === 0 ? message.items : items.concat(message.items);
      members.push({ stream: message.stream, count: message.items.length });
    }
    // The array keeps its memory for the next writes.
    for (lane.waiting.copyWithin(0, taken); taken > 0; taken--) lane.waiting.pop();
    if (header === undefined) return;
    if (answerMs > 0) {
      const [oldest] = lane.groups.values();
      const isLate = oldest !== undefined && now - oldest.sentMs > answerMs / 4;
      this.#resize(receiver, isLate ? 0.8 : 1.25);
    }
    const stream = this.#deps.nextStream();
    lane.groups.set(stream, { members, sentMs: now, deadline });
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
    for (const member of members) this.#deps.told(node, member.stream, undefined);
  }
}

/** There are few lanes, so a search is cheaper than building a key of the three fields for each write. */
function laneOf({ lanes }: Receiver, { purpose, hintFor, durability }: ReplicateMessage, groupsMax: number): Lane {
  for (const lane of lanes) {
    const isAlike = lane.hintFor === hintFor && lane.durability === durability && lane.purpose === purpose;
    if (isAlike && lane.groupsMax === groupsMax) return lane;
  }
  const lane: Lane = { purpose, hintFor, durability, groupsMax, waiting: [], groups: new Map() };
  lanes.push(lane);
  return lane;
}

/** The member's share of a group's reply. Its items begin at index `first`. */
function replyFor({ stream, count }: Member, first: number, reply: ReplicateReplyMessage): ReplicateReplyMessage {
  if (reply.refused.length === 0)
    return { kind: 'replicate-reply', stream, status: 'stored', reason: '', refused: reply.refused };
  const refused = reply.refused
    .filter(({ item }) => item >= first && item < first + count)
    .map(({ item, reason }): RefusedItem => ({ item: item - first, reason }));
  const reason = refused.findLast((each) => !isStoredDespite(each.reason))?.reason ?? '';
  return { kind: 'replicate-reply', stream, status: reason === '' ? 'stored' : 'refused', reason, refused };
}

function bytesOf(items: readonly ReplicaItem[]): number {
  let bytes = 0;
  for (let i = 0; i < items.length; i++) {
    const { address, record } = items[i] as ReplicaItem;
    bytes += address.length + record.length;
  }
  return bytes;
}

function firstDeadline({ groups }: Lane): Millis {
  let first = Infinity;
  for (const { deadline } of groups.values()) first = Math.min(first, deadline);
  return first;
}
