/**
 * Everything nodes say to each other. Plain data; message-codec.ts gives the bytes (docs/internals/protocol.md
 * "Messages").
 *
 * A request carries `stream`, chosen by the sender and unique among its requests in flight to anybody; the reply repeats it.
 * Every message travels with the sender's hybrid time (in the envelope, not here). Every handler is idempotent: messages may
 * be lost, repeated, reordered, and arrive late.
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
  /** The version of the prefix's entry that the entry node used for the request. 0: nothing is set. */
  readonly keyspaceVersion: number;
  /** 0: not traced. */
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
   * Where the counts must be met. `local` means in the coordinator's data centre. `each` requires more than half of the
   * replicas in each data centre, and `all` more than half of all replicas. The default is `all` in strict mode, and
   * `local` otherwise. Without data centres there is no difference.
   */
  readonly datacenters?: DatacenterScope;
  /**
   * `local`: each side of a partition and each data centre decides for itself, and the results merge later. Absent: `exact`.
   * Only the entry node needs it, so no message carries it.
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

/** A record and where it belongs. `address`: canonical bytes, see address.ts. `record`: see record-codec.ts. */
export interface ReplicaItem {
  readonly address: Uint8Array;
  readonly record: Uint8Array;
}

/**
 * The write is stored, but it has not seen a write of another coordinator that the owner held already. Reported only
 * for client writes.
 */
export const OVERTAKEN = 'overtaken';

/**
 * The reason that a replica reports if the sender was skipped as slow, and another node has coordinated writes of the
 * slot in its place. The replica still stores the write or returns the records. A sender that has not done a pre-read
 * cannot trust its own result.
 */
export const FENCED = 'fenced';

/** Whether an item with this reason was stored all the same. */
export function isStoredDespite(reason: string): boolean {
  return reason === OVERTAKEN || reason === FENCED;
}

/** An item of a message that was refused, or that was OVERTAKEN or FENCED. */
export interface RefusedItem {
  /** Its place in the message. */
  readonly item: number;
  /** As in ReplicateReplyMessage. */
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
 * was another coordinator.
 */
export interface Sending {
  readonly since: HybridTime;
  readonly repeated: boolean;
  /** Whether the slot's deciders must commit the write as a decision. Sent from protocol 9 on. */
  readonly isDecision?: boolean;
}

/** One write of a `forward-batch`. */
export interface ForwardedWrite {
  /** The number in its request id. The rest of the id is that of the message. */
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
   * The contexts that the sender knows for the keys, with one entry for each request. For a read that an in-sync owner
   * sends, the entry is the context of that owner's record of the key, and replaces that owner's answer to a pre-read.
   * Nodes before protocol 7 ignore it. For a decision from another data centre, the entry holds the contexts that the
   * decision's keys have in that data centre, one after the other.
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

/** The position of a word is its number on the wire. */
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
  /** Values in that record, tombstones too. */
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
  /** If all items are stored, this list has only those that were OVERTAKEN or FENCED. */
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
  /** The receiver may answer with outlines (records/outline.ts). */
  readonly takesOutlines?: true;
}

/**
 * Why a batch of reads is refused: the receiver would not treat all of them alike, or the records are too large for one
 * reply. The sender asks for each read by itself.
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
  /** One per address, `undefined` = absent. Empty when refused. */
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
  /** Failure state of the node itself: 'OK', 'FAILED', … */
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
   * The latest time that the sender has reported for its last stability step, or has learned to be stable. If a
   * member's stable time is later than this, the sender's directory is an old copy.
   */
  readonly said?: HybridTime;
}

export type GossipReplyMessage = Omit<GossipMessage, 'kind'> & { readonly kind: 'gossip-reply' };

/** Carries the sender's entire keyspace table. The receiver merges it, and answers once the result is durable. */
export interface KeyspacesMessage extends BaseMessage<'keyspaces'> {
  /** Encoded; see keyspaces/table.ts. */
  readonly table: Uint8Array;
}

export interface KeyspacesReplyMessage extends BaseMessage<'keyspaces-reply'> {
  /** `stored` means that all entries of the received table are durable at the answering node. */
  readonly status: 'stored' | 'refused';
  /** The table of the answering node, if it knows more. */
  readonly table: Uint8Array | undefined;
}

/** The body of a Lua script. */
export interface SharedScript {
  readonly body: Uint8Array;
  readonly storedAt: HybridTime;
  /** True if it came by SCRIPT LOAD. */
  readonly isLoaded: boolean;
}

/**
 * Shares Lua scripts between nodes. It carries script bodies, the digests of scripts that the sender offers, and the
 * digests of those that it wants. Digests are SHA-1 in hex. Sent only to peers with the capability for scripts.
 */
export interface ScriptsMessage extends BaseMessage<'scripts'> {
  /** The scripts that were stored until this time are to be forgotten. */
  readonly flushedAt: HybridTime;
  readonly scripts: readonly SharedScript[];
  readonly offered: readonly string[];
  readonly wanted: readonly string[];
}

export interface ScriptsReplyMessage extends BaseMessage<'scripts-reply'> {
  readonly flushedAt: HybridTime;
  /** The wanted scripts that the sender has. */
  readonly scripts: readonly SharedScript[];
}

/** 128 bits as four u32; see anti-entropy/record-hash.ts. */
export type Hash128 = readonly [number, number, number, number];

/**
 * Carries sums of record hashes. Each sum covers one slot, or the shared slots of one span (anti-entropy/spans.ts). Any
 * sum in [fromSlot, toSlot] that the message omits is zero.
 */
export interface ExchangeLeavesMessage extends BaseMessage<'exchange-leaves'> {
  readonly ringEpoch: number;
  /** The N of the replica group. */
  readonly group: number;
  readonly fromSlot: number;
  readonly toSlot: number;
  /** How many slots a leaf covers: 1, or a whole span. `slot` is the first of them. */
  readonly width: number;
  readonly leaves: readonly { readonly slot: number; readonly leaf: Hash128 }[];
}

export interface ExchangeLeavesReplyMessage extends BaseMessage<'exchange-leaves-reply'> {
  readonly status: 'ok' | 'refused';
  /** The parts of the asked range that both nodes own and whose leaves differ, by first slot, ascending. */
  readonly differing: readonly number[];
}

/**
 * What the sender holds in one slot, from `after` (exclusive, empty = start) to `until` (inclusive, empty = end of slot), by
 * address.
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
  /** Addresses whose records the answering node lacks or holds differently: send them. */
  readonly wanted: readonly Uint8Array[];
  /**
   * The answering node's records in the range that differ or that the requester lacks. Their number is limited: see
   * `covered`.
   */
  readonly items: readonly ReplicaItem[];
  /** The range is answered up to this address (inclusive); empty = the whole range. */
  readonly covered: Uint8Array;
  /** When whole slots are fetched: how many are answered completely. `covered` refers to the slot after them. */
  readonly slotsDone?: number;
}

/** Asks for the next page of whole slots as a table, from protocol 5 on. See anti-entropy/rebuild.ts. */
export interface ExchangeTableMessage extends BaseMessage<'exchange-table'> {
  readonly ringEpoch: number;
  readonly group: number;
  /** Ascending. The page begins in the first one, after the address `after`. */
  readonly slots: readonly number[];
  readonly after: Uint8Array;
  /** The approximate limit on the size of the page. */
  readonly bytesMax: number;
}

/** Each record of the page is either in `table` or in `items`. */
export interface TablePage extends Required<Pick<ExchangeKeysReplyMessage, 'items' | 'covered' | 'slotsDone'>> {
  readonly table: Uint8Array;
  /** The number of records in the table. */
  readonly records: number;
  /** The encoded data that is derived from the table's records: their hash sums, counts and index entries. */
  readonly derived: Uint8Array;
}

export interface ExchangeTableReplyMessage extends BaseMessage<'exchange-table-reply'> {
  /** Undefined: refused. */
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
  /** The first range begins after this bound; empty: at the start of the slot. */
  readonly after: Uint8Array;
  /** The sender has at most this many records in each range. */
  readonly recordsMax: number;
  /**
   * A range ends at a bound (inclusive; empty: the end of the slot), which is the first `shared` bytes of the bound
   * before it, and then `rest`.
   */
  readonly ranges: readonly { readonly shared: number; readonly rest: Uint8Array; readonly sum: Hash128 }[];
}

export interface ExchangeRangesReplyMessage extends BaseMessage<'exchange-ranges-reply'> {
  readonly status: 'ok' | 'refused';
  /** The indexes of the ranges that differ, ascending. */
  readonly differing: readonly number[];
}

/** Asks another data centre what it holds of a record. */
export interface ConsultMessage extends BaseMessage<'consult'> {
  readonly header: RequestHeader;
  readonly address: Uint8Array;
  readonly mode: Consistency['mode'];
}

export interface ConsultReplyMessage extends BaseMessage<'consult-reply'> {
  readonly status: 'ok' | 'refused';
  readonly reason: string;
  /** The merge of what more than half of the owners there hold; undefined: absent. */
  readonly record: Uint8Array | undefined;
}

/** Asks an owner for a page of what it holds in a range of slots: SCAN, KEYS, DBSIZE. */
export interface ScanMessage extends BaseMessage<'scan'> {
  readonly header: RequestHeader;
  readonly fromSlot: number;
  readonly toSlot: number;
  /** Exclusive, in the order of addresses; empty: from the first of the range. Any bytes will do, not only an address. */
  readonly after: Uint8Array;
  /** The most records to return. A shorter answer does not mean the end. */
  readonly limit: number;
  /** Number of the database; the page has only its keys. */
  readonly database: number;
  /** The sender's generation of the database. A node in another generation refuses. */
  readonly generation: number;
  /** Asks for the number of keys in these runs of slots, instead of a page. */
  readonly counted?: readonly SlotsOfRun[];
  /** Leaves out the keys that do not match this glob. They count towards `limit` all the same. */
  readonly pattern?: Uint8Array | undefined;
}

/** A run of slots, both ends included. */
export interface SlotsOfRun {
  readonly from: number;
  readonly to: number;
}

/** One record of a page, live or not. The node that merges pages must know of deletes too. */
export interface ScannedRecord {
  readonly address: Uint8Array;
  readonly hash: Hash128;
  /** GET would find a value now, by the time that the answering node goes by. */
  readonly live: boolean;
  readonly expires: boolean;
  /** The key's type, as an index into KEY_TYPES. */
  readonly type: number;
}

export interface ScanReplyMessage extends BaseMessage<'scan-reply'> {
  readonly status: 'ok' | 'refused';
  /** Why the scan was refused, if the reason is 'generation', 'epoch' or 'corrupt'. Empty in all other cases. */
  readonly reason: string;
  /** As in FetchReplyMessage. */
  readonly doubt: boolean;
  /** Ascending by address. */
  readonly records: readonly ScannedRecord[];
  /** The page is complete up to and including this address. Empty if the page covers the whole range. */
  readonly covered: Uint8Array;
  /** Keys in the runs that were asked for. */
  readonly count?: number;
}

/** A published message or a wake-up, for the receiver's clients that are interested in one of the topics. */
export interface Notice {
  readonly topics: readonly Uint8Array[];
  readonly args: readonly Uint8Array[];
}

/** Changes of the sender's interests, and notices for the receiver. None of it is stored. */
export interface NotifyMessage extends BaseMessage<'notify'> {
  /** The receiver first forgets all earlier interests of the sender. */
  readonly isFirst: boolean;
  /** A value of 0 withdraws the interest. */
  readonly interests: readonly { readonly topic: Uint8Array; readonly value: number }[];
  readonly notices: readonly Notice[];
}

export interface NotifyReplyMessage extends BaseMessage<'notify-reply'> {}

/** A probe, and a report of the members that the sender finds slow. It is answered once the receiver's log is synced. */
export interface HealthMessage extends BaseMessage<'health'> {
  /** The members that the sender finds slow. The list also names the receiver if any other node finds it slow. */
  readonly slow: readonly NodeId[];
  /**
   * For the sender or the receiver: how many portions of the slots that node leaves to other owners to coordinate,
   * although it is not slow. A portion is a seventh of the slots: see docs/internals/protocol.md "Ceded portions".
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
  /** A Lamport time. Of two open claims, the earlier one goes first. */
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

/** The notes that the sender produces as a decider in one turn, from protocol 9 on. The message gets no reply. */
export interface DecideMessage extends BaseMessage<'decide'> {
  readonly ringEpoch: number;
  /** The sender knows that all members speak protocol 9. */
  readonly areAllUpgraded: boolean;
  /** Encoded: see decisions/notes.ts. */
  readonly notes: Uint8Array;
}

/** Reports which ring the sender uses, and asks for the receiver's progress. */
export interface RingMessage extends BaseMessage<'ring'> {
  readonly epoch: number;
  /** An encoded ring. The receiver adopts it, unless it has a later one, and then answers. */
  readonly ring: Uint8Array | undefined;
  /**
   * The nodes that the current change waits for. The member that drives it sends them, so any node can tell an
   * operator.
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

/** Reports a node's progress with its current ring. */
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
  /** The node has lost its votes, and may not vote before a ring names its directory. */
  readonly hasForgotten: boolean;
}

/** An attempt to have a ring decided. Ballots are ordered by round, then by node. */
export interface Ballot {
  readonly round: number;
  /** The node that makes the attempt. */
  readonly by: NodeId;
}

/** A ring, encoded, that a node has voted for, and the ballot in which it did. */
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
  /** The highest ballot that it has promised for the ring that was asked about. */
  readonly promised: Ballot | undefined;
  /** With a promise: what the node accepted last, if it has accepted a ring of this epoch. */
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
       * What the writer has now seen, encoded by encodeSeen: the record after the write, without the siblings that the
       * write left in place.
       */
      readonly context: Uint8Array;
      /** Distinct nodes that hold it to the durability asked for. */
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
      /** The merge of all answers, `undefined` = absent everywhere asked. */
      readonly record: Uint8Array | undefined;
      /** If the read has named elements of the key's collection: the merge for each, like `record`. */
      readonly elements?: readonly (Uint8Array | undefined)[] | undefined;
      readonly answered: number;
      /** A fallback's answer was needed: what owners hold may be newer. */
      readonly degraded: boolean;
    }
  | ({ readonly status: 'failed' } & Failure);

export interface Failure {
  readonly reason: FailureReason;
  /** The text for people. */
  readonly detail: string;
  readonly cause?: FailureCause | undefined;
}

/** The failures that an entry node handles specially. The order is part of the wire format. */
export const FAILURE_CAUSES = [
  'memory-in-use', // other requests hold the coordinator's memory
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
  | 'busy' // the engine must first write out what it has accepted
  | 'engine'
  | 'limit'
  | 'rejected' // the operation does not fit the stored value; the detail is the error for the client
  | 'stopping'
  | 'outdated' // a node has another generation or ring; the nodes exchange them, and a retry then succeeds
  | 'late' // another coordinator has written since the write was sent, so it must be sent again
  | 'unclear' // an earlier coordinator may have run the write, and the record does not show it
  | 'filling'; // enough owners can be reached, but some are still being rebuilt

/** Whether a node refused because its database generation or its ring differs from the sender's. */
export function isOutdated(reason: string): boolean {
  return reason === 'generation' || reason === 'epoch';
}
