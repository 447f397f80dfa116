/** What rounds and the answering side share with AntiEntropy: its collaborators, its counters, and the latest time. */
import type { Alarm } from '../alarm.ts';
import type { RecordSenderDependencies } from '../background.ts';
import type { Millis, Reachability } from '../effects.ts';
import type { SlotSpan } from '../replica-store.ts';
import type { TransferThrottle } from '../transfer-throttle.ts';
import type { ExchangeTableMessage, NodeId, TablePage } from '../wire/messages.ts';
import type { SharedSlots, SlotRun } from './merkle-leaves.ts';
import type { AntiEntropyOptions } from './options.ts';

export interface AntiEntropyDependencies extends RecordSenderDependencies {
  readonly self: NodeId;
  /**
   * Returns the slots that this node shares with each other owner in the current ring, one entry per owner and replica
   * group.
   */
  readonly peers: () => Iterable<SharedSlots>;
  readonly ringEpoch: () => number;
  /**
   * Returns all slots that this node owns. If absent, the node does not answer peers that compare slots which they no
   * longer own.
   */
  readonly ownSlots?: () => Iterable<SlotRun>;
  readonly reach: Reachability;
  /**
   * Whether the peer is in another data centre: a comparison with it may take minutes.
   * @default none is
   */
  readonly isFar?: (peer: NodeId) => boolean;
  /**
   * Whether the slot's holders in this data centre have changed since the ring of that epoch.
   * @default they change with every ring
   */
  readonly hasMoved?: (slot: number, ringEpoch: number) => boolean;
  /**
   * Called when this node holds everything that `peer` held when it was asked, in every slot from `fromSlot` to
   * `toSlot` (inclusive). Either the leaves were equal, or the slot was exchanged without any error.
   */
  readonly onAgreed?: (agreed: Agreement) => void;
  /**
   * Called when all slots that are shared with the peer were compared, and none has failed. This node then holds
   * everything that the peer held at `sinceMs`.
   */
  readonly onCompared?: (peer: NodeId, sinceMs: Millis) => void;
  /**
   * Whether some local replica needs a comparison before it counts as in sync. If so, a round that a peer has refused
   * is repeated soon.
   */
  readonly awaitsComparison?: () => boolean;
  /** Describes the local replicas that must be rebuilt. If absent, there are none. */
  readonly filling?: Filling;
  /** Called when a page of a rebuild has arrived. `slots` is the number of slots that the page completes. */
  readonly onFetched?: (page: { readonly bytes: number; readonly slots: number }) => void;
  /** Absent: slots are fetched and sent only as records. */
  readonly tables?: TableTransfer;
  /** The most bytes per second that are fetched to rebuild replicas. 0 or absent: no limit. */
  readonly rebuildBytesPerSecond?: () => number;
  /** A limit that other transfers of the node share. It replaces `rebuildBytesPerSecond`. */
  readonly throttle?: Pick<TransferThrottle, 'pieceBytesMax' | 'charge'>;
  /**
   * How many requests about slots may be in flight to the peer at once. More requests make better use of a link with
   * high latency.
   * @default 1
   */
  readonly lanesTo?: (peer: NodeId) => number;
  /**
   * Returns the current time, for use in callbacks of the store.
   * @default the latest time that the caller has passed in
   */
  readonly now?: () => Millis;
  /**
   * The round-trip time to the peer when both nodes are idle.
   * @default 0
   */
  readonly distanceMs?: (peer: NodeId) => Millis;
  readonly options?: AntiEntropyOptions;
}

export type TableRequest = Pick<ExchangeTableMessage, 'slots' | 'after' | 'bytesMax'>;

/** Moves pages of whole slots as storage files. */
export interface TableTransfer {
  /** Whether all peers answer `exchange-table`. */
  isSupported(): boolean;
  /** Reads a page. `done` gets undefined if the first slot cannot be read. */
  read(request: TableRequest, done: (page: TablePage | undefined) => void): void;
  /** Has the effect of `ReplicaStore.merge` on all records of the page. */
  merge(page: TablePage, done: (error?: Error) => void, spans: readonly SlotSpan[]): void;
}

/** Describes the replicas that are not in sync. They are fetched slot by slot before any comparison of keys. */
export interface Filling {
  /** Whether the local replica of the slot is not in sync, and lacks what the peer holds. */
  lacks(peer: NodeId, slot: number): boolean;
  /**
   * Whether the replica has everything that one in-sync owner held. Other in-sync owners then need to send only their
   * differences.
   */
  isConfirmed?(slot: number): boolean;
  /** Whether the peer is only a future owner, and would send the same data that a current owner has yet to send. */
  comesLater?(peer: NodeId, slot: number): boolean;
  /** Whether any local replica lacks data that some peer holds. */
  isAnyMissing(): boolean;
  /**
   * Whether the peer's replicas are in sync. With a slot: whether the peer has an in-sync replica of that slot. A
   * future owner has none.
   */
  isWhole(peer: NodeId, slot?: number): boolean;
  /** Whether some local replicas lack data that the peer holds. */
  waitsFor(peer: NodeId): boolean;
  /**
   * Whether the entire replica is being fetched, from this peer or nearer ones. Sending it key by key as well would
   * slow the fetch.
   */
  isFetched(peer: NodeId, slot: number): boolean;
}

export interface Agreement {
  readonly peer: NodeId;
  readonly group: number;
  readonly fromSlot: number;
  readonly toSlot: number;
  /** A time before the peer was asked. This node holds all that the peer held then. */
  readonly sinceMs: Millis;
}

/** How a round ended. */
export type RoundEnd = 'complete' | 'refused' | 'timeout' | 'unreachable' | 'epoch' | 'protocol';

export interface AntiEntropyCounters extends ReturnType<typeof newCounters> {}

export function newCounters() {
  return {
    /** Rounds begun here, and how they ended. */
    rounds: 0,
    ends: { complete: 0, refused: 0, timeout: 0, unreachable: 0, epoch: 0, protocol: 0 },
    /** Leaves (not zero) sent to be compared. */
    leavesSent: 0,
    slotsDiffering: 0,
    /** Slots whose leaves differed although all their keys matched. A write was in flight, or a leaf is wrong. */
    slotsPhantom: 0,
    /** Slots given up in a round after an error or a refusal. */
    slotsFailed: 0,
    keysListed: 0,
    recordsSent: 0,
    recordsReceived: 0,
    /** Reads and merges that the local store failed. */
    storeErrors: 0,
    /** The next three counters concern other nodes' rounds: requests answered, requests refused, and records sent. */
    answered: 0,
    refused: 0,
    recordsAnswered: 0,
  };
}

/** What the fetches of all rounds share. */
export interface RebuildState {
  /** The slots that are being fetched. No two peers send the same one. */
  readonly claimed: Set<number>;
  readonly throttle: NonNullable<AntiEntropyDependencies['throttle']>;
  /** The bytes of tables that may be on their way from one peer. It shrinks if a link is too slow for them. */
  windowBytes: number;
}

export interface AntiEntropyContext {
  readonly deps: AntiEntropyDependencies;
  readonly options: Required<AntiEntropyOptions>;
  readonly counters: AntiEntropyCounters;
  readonly alarm: Alarm;
  readonly rebuild: RebuildState;
  /** The latest time passed in. Callbacks of the store use it. */
  now: Millis;
}

/**
 * Whether a page with these slots, which was requested under `ringEpoch`, is still valid. It is if the ring is
 * unchanged, or if the peer is in this data centre and none of the slots has moved.
 */
export function isStillShared(
  { deps }: AntiEntropyContext,
  { peer, ringEpoch }: { readonly peer: NodeId; readonly ringEpoch: number },
  slots: readonly number[],
): boolean {
  if (deps.ringEpoch() === ringEpoch) return true;
  return deps.isFar?.(peer) !== true && slots.every((slot) => deps.hasMoved?.(slot, ringEpoch) === false);
}
