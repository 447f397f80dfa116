/**
 * The dependencies, counters and latest time that `AntiEntropy` shares with its rounds (comparisons with one peer) and
 * with the code that answers the rounds of peers.
 */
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
   * Returns the slots that this node shares with each other owner in the current ring. There is one entry for each
   * owner and each replica count N.
   */
  readonly peers: () => Iterable<SharedSlots>;
  readonly ringEpoch: () => number;
  /**
   * Returns all slots that this node owns. If absent, this node does not answer a peer that asks to compare slots which
   * that peer no longer owns.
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
   * Whether some local replica needs a comparison before it counts as in sync. If so, a comparison that a peer has
   * refused is retried soon.
   */
  readonly awaitsComparison?: () => boolean;
  /**
   * Whether hints are being delivered that may remove differences from the peer. A round then waits before it lists keys,
   * for at most one interval.
   */
  readonly areHintsMoving?: (peer: NodeId) => boolean;
  /** Describes the local replicas that must be rebuilt. If absent, there are none. */
  readonly filling?: Filling;
  /**
   * Called when a page of records for a rebuild has arrived. `slots` is the number of slots that the page completes.
   */
  readonly onFetched?: (page: { readonly bytes: number; readonly slots: number }) => void;
  /** Transfers whole slots as storage files. If absent, slots are fetched and sent only as individual records. */
  readonly tables?: TableTransfer;
  /** The most bytes per second that are fetched to rebuild replicas. 0 or absent: no limit. */
  readonly rebuildBytesPerSecond?: () => number;
  /** A bandwidth limit that rebuilds share with the node's other transfers. It replaces `rebuildBytesPerSecond`. */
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

/**
 * Transfers the records of whole slots between nodes as storage files, one page (a piece of limited size) at a time.
 */
export interface TableTransfer {
  /** Whether all peers answer `exchange-table`. */
  isSupported(): boolean;
  /** Reads one page of the requested slots' records. `done` gets undefined if the first slot cannot be read. */
  read(request: TableRequest, done: (page: TablePage | undefined) => void): void;
  /** Has the effect of `ReplicaStore.merge` on all records of the page. */
  merge(page: TablePage, done: (error?: Error) => void, spans: readonly SlotSpan[]): void;
}

/** Describes the replicas that are not in sync. They are fetched slot by slot before any comparison of keys. */
export interface Filling {
  /** Whether the local replica of the slot is not in sync, and lacks what the peer holds. */
  lacks(peer: NodeId, slot: number): boolean;
  /**
   * Whether the local replica of the slot has everything that one in-sync owner held. The other in-sync owners then
   * need to send only the records that differ.
   */
  isConfirmed?(slot: number): boolean;
  /**
   * Whether fetching the slot from this peer should wait. That is so if the peer is only a future owner, and would send
   * the same data that a current owner has yet to send.
   */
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
   * Whether the entire replica of the slot is being fetched, from this peer or from nearer peers. Exchanging the slot
   * key by key as well would slow the fetch.
   */
  isFetched(peer: NodeId, slot: number): boolean;
}

export interface Agreement {
  readonly peer: NodeId;
  readonly group: number;
  readonly fromSlot: number;
  readonly toSlot: number;
  /**
   * A time before the peer was asked for the comparison. This node holds everything that the peer held at that time.
   */
  readonly sinceMs: Millis;
}

/** The outcome of a round, which is one comparison of the slots that this node shares with a peer. */
export type RoundEnd = 'complete' | 'refused' | 'timeout' | 'unreachable' | 'epoch' | 'protocol';

export interface AntiEntropyCounters extends ReturnType<typeof newCounters> {}

export function newCounters() {
  return {
    /** The number of comparison rounds that this node has begun. `ends` counts them by outcome. */
    rounds: 0,
    ends: { complete: 0, refused: 0, timeout: 0, unreachable: 0, epoch: 0, protocol: 0 },
    /** The number of non-zero leaves that were sent to peers for comparison. */
    leavesSent: 0,
    slotsDiffering: 0,
    /** Slots whose leaves differed although all their keys matched. A write was in flight, or a leaf is wrong. */
    slotsPhantom: 0,
    /** The number of slots whose comparison was abandoned after an error or a refusal. */
    slotsFailed: 0,
    keysListed: 0,
    recordsSent: 0,
    recordsReceived: 0,
    /** The number of reads and merges that failed in the local store. */
    storeErrors: 0,
    /** The next three counters concern other nodes' rounds: requests answered, requests refused, and records sent. */
    answered: 0,
    refused: 0,
    recordsAnswered: 0,
  };
}

/** The state that is shared by all concurrent fetches of missing replicas. */
export interface RebuildState {
  /** The slots that are being fetched. A slot is fetched from only one peer at a time. */
  readonly claimed: Set<number>;
  readonly throttle: NonNullable<AntiEntropyDependencies['throttle']>;
  /** The most bytes of tables that may be in flight from one peer. The limit shrinks if a link is too slow. */
  windowBytes: number;
}

export interface AntiEntropyContext {
  readonly deps: AntiEntropyDependencies;
  readonly options: Required<AntiEntropyOptions>;
  readonly counters: AntiEntropyCounters;
  readonly alarm: Alarm;
  readonly rebuild: RebuildState;
  /** The latest time that the caller has passed to `AntiEntropy`. Callbacks of the store use it as the current time. */
  now: Millis;
}

/**
 * Whether a page of records from these slots, requested under `ringEpoch`, is still valid. The page is valid if the
 * ring is unchanged, or if the peer is in this data centre and none of the slots has moved.
 */
export function isStillShared(
  { deps }: AntiEntropyContext,
  { peer, ringEpoch }: { readonly peer: NodeId; readonly ringEpoch: number },
  slots: readonly number[],
): boolean {
  if (deps.ringEpoch() === ringEpoch) return true;
  return deps.isFar?.(peer) !== true && slots.every((slot) => deps.hasMoved?.(slot, ringEpoch) === false);
}
