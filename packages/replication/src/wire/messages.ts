/**
 * Defines all messages that nodes send to each other. They are plain data, which message-codec.ts encodes
 * (docs/internals/protocol.md "Messages").
 *
 * A request carries a `stream` number, which the reply repeats. The sender chooses a number that is unique among all of
 * its requests in flight. Every message travels with the sender's hybrid time, which is in the envelope and not in
 * these types. Every handler is idempotent, because messages may be lost, repeated, reordered or late.
 */
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import type { OperationResult, WriteOperation } from '../records/operation-types.ts';

/** A node's name, unique in the cluster: 1-32 characters of [A-Za-z0-9._-]. */
export type NodeId = string;

/** The fields that every message has. */
interface BaseMessage<Kind extends string> {
  readonly kind: Kind;
  readonly stream: number;
}

/**
 * Identifies a client request by its entry node, that node's incarnation, and a number that is unique within the
 * incarnation.
 */
export interface RequestId {
  readonly entry: NodeId;
  readonly incarnation: number;
  readonly n: number;
}

/** What every request about data carries. */
export interface RequestHeader {
  readonly id: RequestId;
  /** Milliseconds left until the sender gives up. */
  readonly remainingMs: number;
  readonly ringEpoch: number;
  /** The phase of the slot's move to other owners. 0 means that the slot is not moving. */
  readonly slotPhase: number;
  /** The database of the key, as in its address. */
  readonly keyspace: number;
  /** The version of the keyspace settings that the entry node used for the request. 0 if the keyspace has none set. */
  readonly keyspaceVersion: number;
  /** The id of the trace that records the request's steps, or 0 if the request is not traced. */
  readonly traceId: number;
}

export type Durability = 'memory' | 'os' | 'sync' | 'interval';

/**
 * The N, R and W of one request. `pr` and `pw` say how many of R and W must be owners. `dw` says how many of W must be
 * durable. 0 means no requirement.
 */
export interface Consistency {
  readonly n: number;
  readonly r: number;
  readonly w: number;
  readonly pr: number;
  readonly pw: number;
  readonly dw: number;
  readonly mode: 'sloppy' | 'strict';
  readonly durability: Durability;
  readonly timeoutMs: number;
  /**
   * Which data centres must supply the read or write quorum. `local` means the coordinator's data centre. `each`
   * requires more than half of the replicas in each data centre, and `all` more than half of all replicas. The default
   * is `all` in strict mode, and `local` otherwise. Without data centres there is no difference.
   */
  readonly datacenters?: DatacenterScope;
  /**
   * How decisions are committed. The default is `exact`. With `local`, each side of a partition and each data centre
   * decides for itself, and the results merge later. Only the entry node needs this setting, so no message carries it.
   */
  readonly decisions?: 'exact' | 'local';
}

export type DatacenterScope = 'local' | 'each' | 'all';

export type {
  AddFloatOperation,
  AddOperation,
  CommandsOperation,
  DeleteOperation,
  ExpireOperation,
  OperationResult,
  Joint,
  PutOperation,
  SeenKey,
  SequenceOperation,
  SetRangeOperation,
  SingleOperation,
  Supersedes,
  WriteOperation,
} from '../records/operation-types.ts';

/** A record with its address, both encoded: see address.ts for the canonical address, and record-codec.ts. */
export interface ReplicaItem {
  readonly address: Uint8Array;
  readonly record: Uint8Array;
}

/**
 * The reason that an owner reports when it has stored a write, but already held another coordinator's write that the
 * new write has not seen. Reported only for client writes.
 */
export const OVERTAKEN = 'overtaken';

/**
 * The reason that a replica reports if the sender was skipped as slow, and another node has coordinated writes of the
 * slot in the sender's place. The replica still stores the write or returns the records. The sender may have missed
 * those writes, so it cannot trust its own result unless it has done a pre-read.
 */
export const FENCED = 'fenced';

/** Whether a replica that reports this reason for an item has nevertheless stored the item. */
export function isStoredDespite(reason: string): boolean {
  return reason === OVERTAKEN || reason === FENCED;
}

/** An item of a message that was refused, or that was OVERTAKEN or FENCED. */
export interface RefusedItem {
  /** The item's index in the `replicate` message. */
  readonly item: number;
  /** Why the item was refused (the values of `ReplicateReplyMessage.reason`), or OVERTAKEN or FENCED. */
  readonly reason: string;
}

/**
 * Why a record is sent: a client's write, read repair, the delivery of a hint, or anti-entropy. All are merged in the
 * same way. `datacenter` means that the record comes from another data centre, and the receiver passes it to the owners
 * in its own. `datacenter-strict` is like `datacenter`, but only owners count for the quorum there.
 */
export type ReplicatePurpose = 'write' | 'repair' | 'handoff' | 'exchange' | 'datacenter' | 'datacenter-strict';

/**
 * What a coordinator must know so that a write takes effect only once (repeated-write.ts). `since` is when the write
 * was first sent to a coordinator that may have run it, by the entry node's hybrid clock. `repeated` is true if that
 * first coordinator was a different node from the current one.
 */
export interface Sending {
  readonly since: HybridTime;
  readonly repeated: boolean;
  /** Whether the slot's deciders must commit the write as a decision. Sent from protocol 9 on. */
  readonly isDecision?: boolean;
}

/** One write of a `forward-batch`. */
export interface ForwardedWrite {
  /** The `n` of this write's RequestId. The other fields of the id are in the message's header. */
  readonly n: number;
  readonly address: Uint8Array;
  readonly operation: WriteOperation;
  readonly sending: Sending;
}

/** Writes that the receiver is asked to coordinate. */
export interface ForwardBatchMessage extends BaseMessage<'forward-batch'> {
  readonly header: RequestHeader;
  readonly consistency: Consistency;
  readonly writes: readonly ForwardedWrite[];
  /**
   * The contexts that the sender knows for the keys, with one entry for each request. If the sender is an in-sync owner
   * and the request is a read, the entry is the context of the sender's record, and replaces the sender's answer to a
   * pre-read. Nodes before protocol 7 ignore such an entry. For a decision from another data centre, the entry holds
   * the contexts that the decision's keys have in that data centre, one after the other.
   */
  readonly held?: readonly (Uint8Array | undefined)[];
}

export interface ForwardedOutcome {
  /** The write's index in the `forward-batch`. */
  readonly item: number;
  readonly outcome: WriteOutcome;
}

/** The outcomes that are known so far. A slow write does not hold up the others, so a batch may get several replies. */
export interface ForwardBatchReplyMessage extends BaseMessage<'forward-batch-reply'> {
  readonly outcomes: readonly ForwardedOutcome[];
  readonly isLast: boolean;
  /** What the coordinator did, if the request's header named a trace. */
  readonly trace?: readonly TraceStep[] | undefined;
}

/**
 * The kind of a step in a traced request. `asked` and `answered`: a node was asked for a record, and has answered.
 * `sent` and `stored`: a node was sent a record, and has stored it. `refused`: a node has refused either request.
 * `lost`: the connection was lost. `merged`: the coordinator's own replica has the operation. `hint`: a hint is kept
 * for the node. `repaired`: an owner that was behind is sent the newer record. `ended`: the request is over, and the
 * note has its outcome.
 */
export type TraceWord = (typeof TRACE_WORDS)[number];

/** The kinds of steps in a traced request. A kind's index in this list is its number on the wire. */
export const TRACE_WORDS = [
  'forwarded',
  'coordinates',
  'asked',
  'answered',
  'merged',
  'sent',
  'stored',
  'refused',
  'lost',
  'hint',
  'repaired',
  'ended',
] as const;

/** One step of a traced request, as one node saw it. */
export interface TraceStep {
  /** Microseconds since the reporting node began to work on the request. */
  readonly atUs: number;
  readonly word: TraceWord;
  /** The node that the step is about. */
  readonly node: NodeId;
  /** The node's role, or `none` if a role does not apply to the step. */
  readonly role: 'none' | 'owner' | 'fallback';
  /**
   * The encoded version vector of the step's record. Undefined if the record is absent, or if the step has no record.
   */
  readonly context: Uint8Array | undefined;
  /** The number of values in the step's record, including tombstones. */
  readonly siblings: number;
  /** A note for human readers. */
  readonly note: string;
}

export interface ReplicateMessage extends BaseMessage<'replicate'> {
  readonly header: RequestHeader;
  readonly purpose: ReplicatePurpose;
  /** Set when the receiver is a fallback: keep the items as hints for this owner. */
  readonly hintFor: NodeId | undefined;
  /** The receiver answers once it has stored the items with this durability. */
  readonly durability: Durability;
  readonly items: readonly ReplicaItem[];
}

export interface ReplicateReplyMessage extends BaseMessage<'replicate-reply'> {
  readonly status: 'stored' | 'refused';
  /**
   * Empty if all items are stored. Otherwise the reason why one was not: 'not-owner' | 'failed' | 'expired' | 'phase' |
   * 'overload' | 'corrupt' | 'generation' | 'epoch'.
   */
  readonly reason: string;
  /** The items that were refused, OVERTAKEN or FENCED. OVERTAKEN and FENCED items are stored nevertheless. */
  readonly refused: readonly RefusedItem[];
}

export interface FetchMessage extends BaseMessage<'fetch'> {
  readonly header: RequestHeader;
  readonly addresses: readonly Uint8Array[];
  /** The receiver answers once the records that it returns have this durability. If absent, it answers at once. */
  readonly durability?: Durability | undefined;
  /** The addresses belong to several requests, so the receiver may refuse with MIXED. */
  readonly isBatch?: true | undefined;
  /**
   * For each address, the header of a large record that the sender already holds. If the receiver's record has the same
   * header, the receiver may answer with an empty record.
   */
  readonly held?: readonly (Uint8Array | undefined)[];
  /** Allows the receiver to answer with outlines: records without the bytes of a large value (records/outline.ts). */
  readonly takesOutlines?: true;
}

/**
 * Why a batch of reads is refused: the receiver would not treat all of them alike, or the records are too large for one
 * reply. The sender asks for each read by itself.
 *
 * If only some of the reads wait for a slow disk, the refusal has an empty record for each of the others. The sender then
 * makes two batches.
 */
export const MIXED = 'mixed';

export interface FetchReplyMessage extends BaseMessage<'fetch-reply'> {
  readonly status: 'ok' | 'refused';
  readonly reason: string;
  /** `fallback` means that the sender is not in the replica set, and has answered from its hints. */
  readonly role: 'owner' | 'fallback';
  /**
   * True if the replica is possibly stale: it may have lost the end of its log, and has not been compared since. Its
   * answer does not count for a strict quorum.
   */
  readonly doubt: boolean;
  /** The encoded record for each requested address, or undefined if it is absent. For a refusal, see MIXED. */
  readonly records: readonly (Uint8Array | undefined)[];
}

/** One line of the membership table; see membership/member.ts. */
export interface MemberDigest {
  readonly id: NodeId;
  readonly host: string;
  readonly port: number;
  readonly peerPort: number;
  readonly incarnation: number;
  /**
   * A random number that identifies one start of the node, or 0 if unknown. If two starts have the same incarnation,
   * one of them runs from a copy of the other's directory.
   */
  readonly life: number;
  readonly heartbeat: number;
  readonly state: 'alive' | 'suspect' | 'dead' | 'left';
  /** The distinct nodes that have independently reported the member as silent in this incarnation, sorted. */
  readonly suspectedBy: readonly NodeId[];
  /** The health state that the member reports about itself, such as 'OK' or 'FAILED'. */
  readonly health: string;
}

export interface GossipMessage extends BaseMessage<'gossip'> {
  readonly members: readonly MemberDigest[];
  /** The nodes for which the sender keeps hints. */
  readonly keeping: readonly NodeId[];
  /** Digest of the sender's keyspace table; see keyspaces/table.ts. */
  readonly keyspaces: string;
  /** The epoch of the sender's ring. */
  readonly ringEpoch: number;
  /**
   * For each of the steps that advance the stable time, the time up to which the sender has completed that step. See
   * membership/stability.ts.
   */
  readonly steps: readonly HybridTime[];
  /** The sender's stable time. Everything written before it is on all owners, and nowhere else. */
  readonly stable: HybridTime;
  /**
   * The latest time that the sender has reported for the final entry of `steps`, or has learned to be stable. If any
   * member's stable time is later than this time, the sender's directory is an old copy.
   */
  readonly said?: HybridTime;
}

export type GossipReplyMessage = Omit<GossipMessage, 'kind'> & { readonly kind: 'gossip-reply' };

/** Carries the sender's entire keyspace table. The receiver merges it, and answers once the result is durable. */
export interface KeyspacesMessage extends BaseMessage<'keyspaces'> {
  /** The encoded keyspace table. See keyspaces/table.ts. */
  readonly table: Uint8Array;
}

export interface KeyspacesReplyMessage extends BaseMessage<'keyspaces-reply'> {
  /** `stored` means that all entries of the received table are durable at the answering node. */
  readonly status: 'stored' | 'refused';
  /** The answering node's encoded keyspace table, if that table has changes that the received one lacks. */
  readonly table: Uint8Array | undefined;
}

/** The body of a Lua script. */
export interface SharedScript {
  readonly body: Uint8Array;
  readonly storedAt: HybridTime;
  /** Whether the script was stored by SCRIPT LOAD. */
  readonly isLoaded: boolean;
}

/**
 * Shares Lua scripts between nodes. It carries script bodies, the digests of scripts that the sender offers, and the
 * digests of those that it wants. Digests are SHA-1 in hex. Sent only to peers with the capability for scripts.
 */
export interface ScriptsMessage extends BaseMessage<'scripts'> {
  /** The time of the latest flush of the script cache. The receiver drops the scripts that were stored up to then. */
  readonly flushedAt: HybridTime;
  readonly scripts: readonly SharedScript[];
  readonly offered: readonly string[];
  readonly wanted: readonly string[];
}

export interface ScriptsReplyMessage extends BaseMessage<'scripts-reply'> {
  readonly flushedAt: HybridTime;
  /** The scripts that the request listed in `wanted`, as far as the answering node has them. */
  readonly scripts: readonly SharedScript[];
}

/** A 128-bit hash, as four unsigned 32-bit integers. See anti-entropy/record-hash.ts. */
export type Hash128 = readonly [number, number, number, number];

/**
 * Carries sums of record hashes, for the receiver to compare with its own. Each sum covers one slot, or the slots that
 * both nodes own in one span of 256 slots (anti-entropy/spans.ts). Any sum in [fromSlot, toSlot] that the message omits
 * is zero.
 */
export interface ExchangeLeavesMessage extends BaseMessage<'exchange-leaves'> {
  readonly ringEpoch: number;
  /** The replication factor (N) of the replicas that are compared. */
  readonly group: number;
  readonly fromSlot: number;
  readonly toSlot: number;
  /** How many slots each entry of `leaves` covers, starting at its `slot`: 1, or a whole span (SPAN_SLOTS). */
  readonly width: number;
  readonly leaves: readonly { readonly slot: number; readonly leaf: Hash128 }[];
}

export interface ExchangeLeavesReplyMessage extends BaseMessage<'exchange-leaves-reply'> {
  readonly status: 'ok' | 'refused';
  /** The first slot of each leaf that differs, in ascending order. Only slots that both nodes own are compared. */
  readonly differing: readonly number[];
}

/**
 * Lists the address and hash of each record that the sender holds in one range of a slot. The range begins after the
 * address `after`, and ends with the address `until`. An empty bound means the start or the end of the slot.
 */
export interface ExchangeKeysMessage extends BaseMessage<'exchange-keys'> {
  readonly ringEpoch: number;
  readonly group: number;
  readonly slot: number;
  readonly after: Uint8Array;
  readonly until: Uint8Array;
  readonly keys: readonly { readonly address: Uint8Array; readonly hash: Hash128 }[];
  /**
   * Set if the sender fetches whole slots for a rebuild. It asks for `slot`, starting after the address `after`, and
   * then for these slots in ascending order. `keys` is empty. See anti-entropy/rebuild.ts.
   */
  readonly slots?: readonly number[];
}

export interface ExchangeKeysReplyMessage extends BaseMessage<'exchange-keys-reply'> {
  readonly status: 'ok' | 'refused';
  /** The addresses of the records that the requester should send, because they are absent or differ at the receiver. */
  readonly wanted: readonly Uint8Array[];
  /**
   * The answering node's records in the range that differ or that the requester lacks. Their number is limited: see
   * `covered`.
   */
  readonly items: readonly ReplicaItem[];
  /** The last address that this reply covers. Empty if the reply covers the whole requested range. */
  readonly covered: Uint8Array;
  /** In a rebuild: how many of the requested slots this reply completes. `covered` then refers to the next slot. */
  readonly slotsDone?: number;
}

/** Asks for the next page of whole slots as a table, from protocol 5 on. See anti-entropy/rebuild.ts. */
export interface ExchangeTableMessage extends BaseMessage<'exchange-table'> {
  readonly ringEpoch: number;
  readonly group: number;
  /** The slots to fetch, in ascending order. The page begins in the first slot, after the address `after`. */
  readonly slots: readonly number[];
  readonly after: Uint8Array;
  /** The approximate limit on the size of the page. */
  readonly bytesMax: number;
}

/** One page of the records that a rebuild fetches. Each record is either in the table file `table` or in `items`. */
export interface TablePage extends Required<Pick<ExchangeKeysReplyMessage, 'items' | 'covered' | 'slotsDone'>> {
  readonly table: Uint8Array;
  /** The number of records in the table. */
  readonly records: number;
  /** The encoded data that is derived from the table's records: their hash sums, counts and index entries. */
  readonly derived: Uint8Array;
}

export interface ExchangeTableReplyMessage extends BaseMessage<'exchange-table-reply'> {
  /** The requested page, or undefined if the request was refused. */
  readonly page: TablePage | undefined;
}

/**
 * Sends a page of keys of a bulk load to the slot's primary, which coordinates their writes. Sent from protocol 6 on.
 */
export interface LoadKeysMessage extends BaseMessage<'load-keys'> {
  /** The sender's generation of each database, indexed by database number. */
  readonly generations: readonly number[];
  readonly keys: Uint8Array;
}

export interface LoadTable extends Pick<TablePage, 'table' | 'derived'> {
  /** The addresses of the table's keys, ascending. */
  readonly keys: readonly Uint8Array[];
}

export interface LoadTableMessage extends BaseMessage<'load-table'>, LoadTable {
  readonly ringEpoch: number;
}

export interface LoadOutcome {
  readonly status: 'ok' | 'refused' | 'busy' | 'uncertain';
  readonly reason: string;
  /** The indexes of the keys that were not loaded. */
  readonly skipped: readonly number[];
}

export interface LoadReplyMessage extends BaseMessage<'load-reply'>, LoadOutcome {}

export type LoadMessage = LoadKeysMessage | LoadTableMessage | LoadReplyMessage;

/** Sums of the record hashes in consecutive ranges of one large slot. See anti-entropy/merkle-ranges.ts. */
export interface ExchangeRangesMessage extends BaseMessage<'exchange-ranges'> {
  readonly ringEpoch: number;
  readonly group: number;
  readonly slot: number;
  /** The exclusive lower bound of the first range. Empty if that range begins at the start of the slot. */
  readonly after: Uint8Array;
  /** The sender has at most this many records in each range. */
  readonly recordsMax: number;
  /**
   * The ranges, each with its inclusive upper bound and the sum of its record hashes. Bounds are prefix-compressed: a
   * bound is the first `shared` bytes of the previous bound, followed by `rest`. An empty bound is the end of the slot.
   */
  readonly ranges: readonly { readonly shared: number; readonly rest: Uint8Array; readonly sum: Hash128 }[];
}

export interface ExchangeRangesReplyMessage extends BaseMessage<'exchange-ranges-reply'> {
  readonly status: 'ok' | 'refused';
  /** The indexes of the ranges that differ, ascending. */
  readonly differing: readonly number[];
}

/** Asks another data centre for its copy of a record. */
export interface ConsultMessage extends BaseMessage<'consult'> {
  readonly header: RequestHeader;
  readonly address: Uint8Array;
  readonly mode: Consistency['mode'];
}

export interface ConsultReplyMessage extends BaseMessage<'consult-reply'> {
  readonly status: 'ok' | 'refused';
  readonly reason: string;
  /** The merged record of more than half of the owners in the answering data centre. Undefined if it is absent. */
  readonly record: Uint8Array | undefined;
}

/** Asks an owner for one page of its records in a range of slots. SCAN, KEYS and DBSIZE use this message. */
export interface ScanMessage extends BaseMessage<'scan'> {
  readonly header: RequestHeader;
  readonly fromSlot: number;
  readonly toSlot: number;
  /**
   * The page begins after this bound in address order, or at the start of the slot range if the bound is empty. The
   * bound may be any bytes, and need not be a valid address.
   */
  readonly after: Uint8Array;
  /** The most records to return. A reply with fewer records does not mean that the scan is complete. */
  readonly limit: number;
  /** Number of the database; the page has only its keys. */
  readonly database: number;
  /** The sender's generation of the database. A node in another generation refuses. */
  readonly generation: number;
  /** If set, the receiver returns the number of keys in these slot ranges instead of a page. */
  readonly counted?: readonly SlotsOfRun[];
  /** Leaves out the keys that do not match this glob. They count towards `limit` all the same. */
  readonly pattern?: Uint8Array | undefined;
  /** Counts or lists only the keys with a conflict (records/conflict.ts). Other records in the page are not `live`. */
  readonly onlyConflicts?: true | undefined;
}

/** A range of consecutive slots, with both ends included. */
export interface SlotsOfRun {
  readonly from: number;
  readonly to: number;
}

/** One record in a page of a scan. Deleted records are listed too, because the node that merges pages needs them. */
export interface ScannedRecord {
  readonly address: Uint8Array;
  readonly hash: Hash128;
  /** Whether GET would find a value now, according to the answering node's clock. */
  readonly live: boolean;
  readonly expires: boolean;
  /** The key's type, as an index into KEY_TYPES. */
  readonly type: number;
}

export interface ScanReplyMessage extends BaseMessage<'scan-reply'> {
  readonly status: 'ok' | 'refused';
  /** Why the scan was refused, if the reason is 'generation', 'epoch' or 'corrupt'. Empty in all other cases. */
  readonly reason: string;
  /** True if the replica is possibly stale, like `FetchReplyMessage.doubt`. */
  readonly doubt: boolean;
  /** The records of the page, in ascending order of address. */
  readonly records: readonly ScannedRecord[];
  /** The page is complete up to and including this address. Empty if the page covers the whole range. */
  readonly covered: Uint8Array;
  /** The number of keys in the slot ranges that the request listed in `counted`. */
  readonly count?: number;
}

/**
 * A notification, such as a pub/sub message or a wake-up for blocked clients. It is meant for the receiver's clients
 * that are interested in one of its topics.
 */
export interface Notice {
  readonly topics: readonly Uint8Array[];
  readonly args: readonly Uint8Array[];
}

/**
 * Tells the receiver of changes in the topics that the sender subscribes to (its interests), and delivers notices to
 * the receiver. Neither the interests nor the notices are stored on disk.
 */
export interface NotifyMessage extends BaseMessage<'notify'> {
  /** If true, the receiver forgets the topics that the sender has subscribed to before it applies `interests`. */
  readonly isFirst: boolean;
  /** Changes to the topics that the sender subscribes to. A `value` of 0 unsubscribes from the topic. */
  readonly interests: readonly { readonly topic: Uint8Array; readonly value: number }[];
  readonly notices: readonly Notice[];
}

export interface NotifyReplyMessage extends BaseMessage<'notify-reply'> {}

/**
 * Probes the receiver, and reports the members that the sender finds slow. The receiver answers once its log is synced.
 */
export interface HealthMessage extends BaseMessage<'health'> {
  /**
   * The members that the sender finds slow. The list also names the receiver if any other node finds the receiver slow.
   */
  readonly slow: readonly NodeId[];
  /**
   * How many portions of its slots `node` lets other owners coordinate, although `node` is not slow. `node` is the
   * sender or the receiver. A portion is a seventh of the slots: see docs/internals/protocol.md "Ceded portions".
   */
  readonly ceded?: readonly { readonly node: NodeId; readonly portions: number }[];
}

/** A message of a consistent database, which @kvd/node encodes. It gets no reply. */
export interface ConsistentMessage extends BaseMessage<'consistent'> {
  readonly payload: Uint8Array;
}

export interface HealthReplyMessage extends BaseMessage<'health-reply'> {}

/** Claims the right to coordinate the writes of these slots. */
export interface LeaseMessage extends BaseMessage<'lease'> {
  /** The Lamport timestamp of the claim. Of two claims that are not yet granted, the earlier one has priority. */
  readonly time: number;
  readonly slots: readonly number[];
}

/**
 * Grants a claim to coordinate slots. The sender has stopped coordinating them, and the claiming node has stored the
 * sender's writes.
 */
export interface LeaseReplyMessage extends BaseMessage<'lease-reply'> {
  /** Other nodes that have lately claimed some of the slots. */
  readonly rivals: readonly { readonly node: NodeId; readonly slots: readonly number[] }[];
  /** The slots in which a node other than the primary has written lately. */
  readonly takenOver: readonly number[];
}

/**
 * Carries the messages between deciders (notes) that the sender has produced in one turn. It is sent from protocol 9
 * on, and gets no reply.
 */
export interface DecideMessage extends BaseMessage<'decide'> {
  readonly ringEpoch: number;
  /** The sender knows that all members speak protocol 9. */
  readonly areAllUpgraded: boolean;
  /** The encoded messages from one decider to another. See decisions/notes.ts. */
  readonly notes: Uint8Array;
}

/** Reports which ring the sender uses, and asks how far the receiver is with the current ring change. */
export interface RingMessage extends BaseMessage<'ring'> {
  readonly epoch: number;
  /** An encoded ring. The receiver adopts this ring before it answers, unless the receiver already has a later ring. */
  readonly ring: Uint8Array | undefined;
  /**
   * The nodes that the current ring change waits for. The member that drives the change sends this list, so that any
   * node can show it to an operator.
   */
  readonly waitsFor: readonly NodeId[];
}

/**
 * Orders the receiver to continue with only the members of this ring, as a new generation of the cluster. There is no
 * reply. The sender moves to the new generation a moment later, and the nodes of one generation then find each other.
 */
export interface ForceMessage extends BaseMessage<'force'> {
  readonly generation: number;
  /** The encoded ring. */
  readonly ring: Uint8Array;
}

/** Answers a `ring` message with the node's progress in moving data for its current ring. */
export interface RingReplyMessage extends BaseMessage<'ring-reply'> {
  readonly epoch: number;
  /** The node's encoded ring, if it is later than the asker's. */
  readonly ring: Uint8Array | undefined;
  /**
   * The slots that the node will own and has all data of. From protocol 9 on, the list also has the slots that the node
   * has taken over and may vote in as a decider (decisions/enrolment.ts).
   */
  readonly filled: readonly SlotsOfRun[];
  /** True if the node keeps no hints, and no replicas of slots that it has left. */
  readonly isEmptied: boolean;
  /** The number that identifies the node's data directory. */
  readonly directory: number;
  /** False if the ring names another data directory for this node. */
  readonly mayVote: boolean;
  /**
   * Whether the node has lost its stored votes on rings. It may then not vote until a ring names its data directory.
   */
  readonly hasForgotten: boolean;
}

/** Identifies one Paxos attempt to agree on the next ring. Ballots are ordered by round, then by node. */
export interface Ballot {
  readonly round: number;
  /** The node that makes the attempt. */
  readonly by: NodeId;
}

/** An encoded ring that a node has voted for, and the ballot in which the node cast that vote. */
export interface AcceptedValue {
  readonly ballot: Ballot;
  readonly value: Uint8Array;
}

/** Asks for a vote on the next ring. See consensus/ring-decision.ts. */
export interface RingVoteMessage extends BaseMessage<'ring-vote'> {
  /** The epoch of the ring that is to be decided. */
  readonly epoch: number;
  readonly ballot: Ballot;
  /** The ring to accept. If absent, the sender asks only for a promise to accept nothing in a lower ballot. */
  readonly value: Uint8Array | undefined;
}

export interface RingVoteReplyMessage extends BaseMessage<'ring-vote-reply'> {
  /**
   * `granted` means that the promise or the acceptance is durable. `forgotten` means that the node has lost its votes,
   * and no longer votes on this ring.
   */
  readonly status: 'granted' | 'refused' | 'forgotten';
  /** The epoch of the answering node's ring. */
  readonly epoch: number;
  /** The highest ballot that the answering node has promised in the vote on the requested ring. */
  readonly promised: Ballot | undefined;
  /** In the reply to a request for a promise: the ring of this epoch that the node accepted last, if any. */
  readonly accepted: AcceptedValue | undefined;
}

export type Message =
  | ScanMessage
  | ScanReplyMessage
  | ForwardBatchMessage
  | ForwardBatchReplyMessage
  | ReplicateMessage
  | ReplicateReplyMessage
  | FetchMessage
  | FetchReplyMessage
  | GossipMessage
  | GossipReplyMessage
  | KeyspacesMessage
  | KeyspacesReplyMessage
  | ScriptsMessage
  | ScriptsReplyMessage
  | ExchangeLeavesMessage
  | ExchangeLeavesReplyMessage
  | ExchangeKeysMessage
  | ExchangeKeysReplyMessage
  | ExchangeTableMessage
  | LoadMessage
  | ExchangeTableReplyMessage
  | ExchangeRangesMessage
  | ExchangeRangesReplyMessage
  | RingVoteMessage
  | RingVoteReplyMessage
  | RingMessage
  | RingReplyMessage
  | ConsultMessage
  | ConsultReplyMessage
  | NotifyMessage
  | NotifyReplyMessage
  | HealthMessage
  | HealthReplyMessage
  | LeaseMessage
  | LeaseReplyMessage
  | ConsistentMessage
  | DecideMessage
  | ForceMessage;

/**
 * How a request ended. `failed` means that it certainly had no effect anywhere. `indeterminate` means that it may have
 * taken effect, or may still do so. Clients must not treat the two alike.
 */
export type WriteOutcome =
  | {
      readonly status: 'ok';
      /**
       * The context that the writer has now seen, encoded by encodeSeen. It covers the record after the write, except
       * for the siblings that the write left in place.
       */
      readonly context: Uint8Array;
      /** The number of distinct nodes that have stored the write with the requested durability. */
      readonly acknowledged: number;
      /** How many of the acknowledging nodes are fallbacks, which hold the write as a hint. */
      readonly hinted: number;
      readonly result: OperationResult;
    }
  | ({ readonly status: 'failed' } & Failure)
  | ({ readonly status: 'indeterminate' } & Failure);

export type ReadOutcome =
  | {
      readonly status: 'ok';
      /**
       * The record that results from merging all answers. Undefined if none of the nodes that answered has the record.
       */
      readonly record: Uint8Array | undefined;
      /** The merged record of each collection element that the read asked for. An absent element is undefined. */
      readonly elements?: readonly (Uint8Array | undefined)[] | undefined;
      readonly answered: number;
      /** Whether the quorum needed a fallback's answer. If so, the owners may hold a newer record. */
      readonly degraded: boolean;
    }
  | ({ readonly status: 'failed' } & Failure);

export interface Failure {
  readonly reason: FailureReason;
  /** A human-readable description of the failure. */
  readonly detail: string;
  readonly cause?: FailureCause | undefined;
}

/** The failures that an entry node handles specially. The order is part of the wire format. */
export const FAILURE_CAUSES = [
  'memory-in-use', // other requests are using the coordinator's memory budget
  'script-unknown', // the coordinator needs the script's body
  'passed-over', // another owner coordinates the slot now
  'comparing', // the coordinator is comparing a large collection with the other owners
  'conflict', // another coordinator may have written the key at the same time
  'no-copy', // neither an owner nor a copy of the key was reached
  'one-by-one', // a pipeline cannot run as one transaction across shards
] as const;
export type FailureCause = (typeof FAILURE_CAUSES)[number];

export type FailureReason =
  | 'quorum' // too few replicas answered in time
  | 'unreachable' // too few replicas can be reached
  | 'refused'
  | 'overload'
  | 'busy' // the engine must first write its buffered data to disk
  | 'engine'
  | 'limit'
  | 'rejected' // the operation does not fit the stored value; the detail is the error for the client
  | 'stopping'
  | 'outdated' // a node has another generation or ring; a retry succeeds once the nodes have updated each other
  | 'late' // the write must be sent again, because another coordinator has written since it was sent
  | 'unclear' // an earlier coordinator may have run the write, and the record does not show whether it did
  | 'filling'; // enough owners can be reached, but some are still being rebuilt

/** Whether a node refused because its database generation or its ring differs from the sender's. */
export function isOutdated(reason: string): boolean {
  return reason === 'generation' || reason === 'epoch';
}
