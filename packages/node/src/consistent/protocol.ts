/** The messages of a consistent database, and their bytes: docs/internals/protocol.md "Consistent databases". */
import { ARGUMENT_OVERHEAD_BYTES, type Command, errorOf, type RespProtocol } from '@kvd/redis';
import type { FailureCause } from '@kvd/replication';
import {
  entryBytes,
  fields,
  type LogPosition,
  type MemberId,
  type RaftMessage,
  type SnapshotRequest,
  raftFields,
} from '@kvd/replication/internal';
import { CAUSES_OF_PROTOCOL_8 } from '../database/failure-causes.ts';
import { BUFFER, COMMAND, type List, PackedList } from '../resources/packed-list.ts';
import { LOG_REQUEST, type LogRequest } from './history/log-messages.ts';
import { READS_BODIES, type ReadRequest, type ReadsBody } from './reads/messages.ts';
import { type Grant, STEP, type Step } from './transactions/steps.ts';

const { byte, flag, list, nodeId, number, optional, structure, text, variants, word } = fields;

export interface Transaction {
  readonly commands: List<Command>;
  /** The keys that the client watches, each with the version that a `watch` request has returned for it. */
  readonly watched: readonly { readonly key: Buffer; readonly version: string }[];
  /** Whether the leader may return a long reply in pieces, as results with the status `partial`. */
  readonly takesPieces?: boolean | undefined;
}

export interface WaitRequest {
  readonly kind: 'wait';
  readonly protocol: RespProtocol;
  /** The name of the queue in which the blocked client waits. Clients in one queue compete for the same elements. */
  readonly queue: string | undefined;
  /**
   * For each key that the client waits for, the command to run when that key changes. The wait ends once a command
   * finds something. An empty command stands for the command that the client ran before it blocked.
   */
  readonly attempts: readonly { readonly key: Buffer; readonly command: Command }[];
}

interface RunRequest<Kind> {
  readonly kind: Kind;
  readonly protocol: RespProtocol;
  /**
   * The transactions to run, in order. The leader may answer only the first few, in which case the others have not run.
   */
  readonly transactions: readonly Transaction[];
}

export type TransactionsRequest = RunRequest<'read'> | RunRequest<'write'>;

export type Request =
  | TransactionsRequest
  | { readonly kind: 'step'; readonly step: Step }
  | WaitRequest
  | LogRequest
  /** Cancels the request with the same id. The answer has a result only if that request has already run. */
  | { readonly kind: 'cancel' }
  /** Fetches or drops the rest of a `partial` result. */
  | { readonly kind: 'piece'; readonly name: string; readonly isWanted: boolean }
  | { readonly kind: 'watch'; readonly keys: readonly Buffer[] }
  /** Announces a large request. The request follows under the same id once the leader has memory for it. */
  | { readonly kind: 'offer'; readonly bytes: number };

export interface Result {
  /**
   * How the transaction has ended.
   * - `changed`: a watched key has changed. The transaction has had no effect.
   * - `aborted`: the transaction has had no effect. `replies` holds the error, and its cause if it has one.
   * - `partial`: `replies` holds a piece of the only reply, and the name of the next piece.
   * - `trace`: an extra result, which follows the results of a request across shards.
   *
   * For a blocked client, `changed` names the key that has woken the client. The entry node must then run the blocking
   * command again.
   */
  readonly status: 'ok' | 'changed' | 'aborted' | 'partial' | 'trace';
  readonly replies: List<Buffer>;
  /**
   * The unencoded answer to a lock request. It replaces the encoded answer if one node leads both the requesting shard
   * and the answering shard.
   */
  readonly grant?: Grant;
}

export const CHANGED: Result = { status: 'changed', replies: [] };
/** The result of a pipeline that cannot run as one transaction across shards. */
export const ONE_BY_ONE: Result = aborted(
  Buffer.from('-TRYAGAIN kvd: send these commands one by one\r\n'),
  'one-by-one',
);

/** Builds the result of an aborted transaction. `error` is an encoded error reply. */
export function aborted(error: Buffer, cause: FailureCause | undefined): Result {
  return { status: 'aborted', replies: cause === undefined ? [error] : [error, Buffer.from(cause)] };
}

/** The cause of an aborted transaction's error, if it has one. */
export function causeOf({ replies }: Result): string | undefined {
  if (replies.length > 1) return String(replies.at(1));
  return CAUSES_OF_PROTOCOL_8.get(errorOf({ kind: 'encoded', bytes: replies.at(0) as Buffer }));
}

export interface Answer {
  readonly id: number;
  /**
   * The request's results. Undefined if the client is now blocked, or if the leader is ready for a large request that
   * was offered. In both cases another answer follows.
   */
  readonly results: readonly Result[] | undefined;
  /** The size of `results` in bytes, if known. The leader uses this field locally, and does not encode it. */
  readonly replyBytes?: number;
}

/**
 * The common fields of the messages between an entry node and a leader. A session lasts from one start of the entry
 * node until that node stops. A message is valid only in the term that it names.
 */
interface OfSession<Type> {
  readonly type: Type;
  readonly session: number;
  readonly term: number;
}

export interface Requests extends OfSession<'requests'> {
  readonly requests: readonly { readonly id: number; readonly request: Request }[];
}

/**
 * Lists the requests whose answers the entry node still waits for. Every other request below `nextId` has been answered
 * or abandoned.
 */
export interface OpenRequests extends OfSession<'open'> {
  readonly nextId: number;
  readonly ids: readonly number[];
}

/**
 * The leader's answers to an entry node's requests. An empty list means that the leader is working on a large request.
 */
export interface Answers extends OfSession<'answers'> {
  /** The answers do not depend on any log entry after this index. */
  readonly index: number;
  readonly answers: readonly Answer[];
}

export interface AnnouncedMember {
  readonly member: MemberId;
  readonly isVoter: boolean;
  readonly matchIndex: number;
  readonly isResponsive: boolean;
}

/** The state of a shard, which its leader sends to all nodes. `index` is the leader's commit index. */
export interface Announcement extends LogPosition {
  readonly type: 'announcement';
  readonly isServing: boolean;
  /** Whether the list in `members` is committed in the Raft log. */
  readonly isSettled: boolean;
  readonly members: readonly AnnouncedMember[];
  /** The nodes that should be the voters. */
  readonly wanted: readonly string[];
  readonly keys: number;
  readonly expiring: number;
  /** The approximate size of a snapshot on disk. */
  readonly dataBytes: number;
}

/**
 * Describes a replica that a node can read from its disk. `index` and `term` are those of the replica's last log entry.
 */
export interface StoredReplica extends LogPosition {
  readonly epoch: number;
  readonly voters: readonly MemberId[];
}

/**
 * Describes the replica that a node holds. A node sends a report in answer to a `survey` message, or (with round 0) to
 * the leader's announcement.
 */
export interface Report {
  readonly type: 'report';
  readonly round: number;
  readonly ringEpoch: number;
  /**
   * The Raft member id of the node's replica. Undefined if the node has no replica that takes part in the Raft group.
   */
  readonly member: MemberId | undefined;
  readonly stored: StoredReplica | undefined;
  /**
   * The health of the replica. `oversized` means that the replica has no disk space to catch up, but a new replica
   * would fit in its place.
   */
  readonly condition: 'ok' | 'stopping' | 'stalled' | 'full' | 'corrupted' | 'oversized';
}

export interface SnapshotChunk {
  readonly type: 'chunk';
  readonly transfer: number;
  readonly number: number;
  /** The chunk's records, in the format of an engine table file. Empty if no records were left to send. */
  readonly table: Buffer;
  readonly isLast: boolean;
  /** The receiver passes this message to its Raft machine once all chunks are stored. */
  readonly message: RaftMessage;
}

/** A busy leader asks a follower to send the snapshot that another member needs. */
export interface SendSnapshot extends SnapshotRequest {
  readonly type: 'send-snapshot';
  readonly transfer: number;
  /** The leader's log begins after this index, so the snapshot must include all entries up to this index. */
  readonly baseIndex: number;
}

export interface RaftBody {
  readonly type: 'raft';
  /** The sender's log begins after this index. */
  readonly baseIndex: number;
  /** The sender's disk space for new data. A leader sends the value for the whole group. */
  readonly spareBytes: number;
  /**
   * The receiver is known to have held the log up to this index. If its log is shorter now, its directory is an old
   * copy.
   */
  readonly heldIndex: number;
  readonly message: RaftMessage;
}

export type Body =
  | RaftBody
  | ReadsBody
  | Requests
  | OpenRequests
  | Answers
  | Announcement
  | Report
  | { readonly type: 'survey'; readonly round: number }
  /**
   * An operator allows a shard that has lost its majority to recover. With `mayBeEmpty`, it may do so even if no
   * replica is left.
   */
  | { readonly type: 'recover'; readonly mayBeEmpty: boolean }
  /** The sender repeats this message to all nodes while its replica cannot keep up for lack of space. */
  | { readonly type: 'disk-full' }
  | SnapshotChunk
  | { readonly type: 'chunk-stored'; readonly transfer: number }
  | SendSnapshot
  /** The follower's answer to `send-snapshot`, after each chunk and at the end. */
  | { readonly type: 'snapshot-progress'; readonly transfer: number; readonly isOver: boolean }
  /** A host sends this message to all other hosts. It lists the shards that the host leads (host/heartbeats.ts). */
  | { readonly type: 'host-heartbeat'; readonly led: Buffer }
  /** Keeps the leader of a shard from going idle. */
  | { readonly type: 'wake' };

export interface Envelope {
  /** The number that identifies the shard's Raft group (group/survey.ts). 0 if the sender knows of no group. */
  readonly epoch: number;
  readonly body: Body;
  /** Set if a third node passes the message on (group/routes.ts). */
  readonly relayed?: { readonly from: string; readonly to: string } | undefined;
}

const STEP_BYTES_PER_COST = 1024;
const protocol = byte as fields.Field<RespProtocol>;
const { member, message } = raftFields;

export const RESULT = structure<Omit<Result, 'grant'>>({
  status: word(['ok', 'changed', 'aborted', 'partial', 'trace']),
  replies: PackedList.field(BUFFER),
});

const transactions = list(
  structure<Transaction>({
    commands: PackedList.field(COMMAND),
    watched: list(structure({ key: BUFFER, version: text })),
    takesPieces: flag,
  }),
);
const request = variants<Request, 'kind'>('kind', {
  read: { protocol, transactions },
  write: { protocol, transactions },
  wait: { protocol, queue: optional(text), attempts: list(structure({ key: BUFFER, command: COMMAND })) },
  cancel: {},
  watch: { keys: list(BUFFER) },
  piece: { name: text, isWanted: flag },
  offer: { bytes: number },
  step: { step: STEP },
  log: LOG_REQUEST,
});
const ofSession = { session: number, term: number };
const position = { index: number, term: number };

export const ENVELOPE = structure<Envelope>({
  epoch: number,
  relayed: optional(structure({ from: nodeId, to: nodeId })),
  body: variants<Body, 'type'>('type', {
    raft: { baseIndex: number, spareBytes: number, heldIndex: number, message },
    requests: { ...ofSession, requests: list(structure({ id: number, request })) },
    open: { ...ofSession, nextId: number, ids: list(number) },
    answers: { ...ofSession, index: number, answers: list(structure({ id: number, results: optional(list(RESULT)) })) },
    announcement: {
      ...position,
      isServing: flag,
      isSettled: flag,
      members: list(structure({ member, isVoter: flag, matchIndex: number, isResponsive: flag })),
      wanted: list(nodeId),
      keys: number,
      expiring: number,
      dataBytes: number,
    },
    report: {
      round: number,
      ringEpoch: number,
      member: optional(member),
      stored: optional(structure({ ...position, epoch: number, voters: list(member) })),
      condition: word(['ok', 'stopping', 'stalled', 'full', 'corrupted', 'oversized']),
    },
    survey: { round: number },
    recover: { mayBeEmpty: flag },
    chunk: {
      transfer: number,
      number,
      table: BUFFER,
      isLast: flag,
      message,
    },
    'chunk-stored': { transfer: number },
    'disk-full': {},
    'host-heartbeat': { led: BUFFER },
    wake: {},
    ...READS_BODIES,
    'send-snapshot': { transfer: number, from: member, to: member, term: number, baseIndex: number },
    'snapshot-progress': { transfer: number, isOver: flag },
  }),
});

/** Estimates the memory of a decoded request. Returns 0 for the kinds that are always small. */
export function bytesOfRequest(request: Request, overheadBytes = ARGUMENT_OVERHEAD_BYTES): number {
  if (request.kind === 'watch') return bytesOfAll(request.keys, overheadBytes);
  if (request.kind === 'step') {
    const step = request.step.kind === 'stamped' ? request.step.step : request.step;
    return step.kind === 'prepare' ? (step.writes?.length ?? 0) : 0;
  }
  if (request.kind !== 'read' && request.kind !== 'write') return 0;
  let bytes = 0;
  for (let i = 0; i < request.transactions.length; i++) {
    const { commands, watched } = request.transactions[i] as Transaction;
    bytes += bytesOfCommands(commands, overheadBytes);
    if (watched.length > 0)
      for (const { key, version } of watched) bytes += 2 * overheadBytes + key.length + version.length;
  }
  return bytes;
}

/** Converts the size of a value to a scheduler cost: each 4 KiB costs as much as a short command. */
const VALUE_SHIFT = 12;

/** Returns the cost of a request for the scheduler. A short command costs 1. */
export function costOfRequest(request: Request): number {
  if (request.kind === 'watch') return request.keys.length;
  if (request.kind === 'step') {
    const { step } = request;
    return 1 + (step.kind === 'lock' ? step.reads.length : Math.floor(bytesOfRequest(request) / STEP_BYTES_PER_COST));
  }
  if (request.kind !== 'read' && request.kind !== 'write') return 1;
  let cost = 0;
  for (let i = 0; i < request.transactions.length; i++) {
    const { commands } = request.transactions[i] as Transaction;
    const lone = commands.length === 1 ? (commands.at(0) as Command) : undefined;
    if (lone === undefined) cost += commands.length;
    // Look only at the third and the last argument, because a large value is usually one of the two.
    else
      cost +=
        1 +
        (lone.length >>> 3) +
        (Math.max(lone[2]?.length ?? 0, (lone[lone.length - 1] as Buffer).length) >>> VALUE_SHIFT);
  }
  return cost;
}

/** Estimates the encoded size of a message, so that a large message need not be copied while its buffer grows. */
export function sizeHintOf(body: Body): number {
  if (body.type === 'raft' && body.message.body.type === 'append')
    return body.message.body.entries.reduce((sum, entry) => sum + entryBytes(entry), 256);
  if (body.type === 'read-answers')
    return body.answers.reduce((sum, { replies = [] }) => sum + 32 + bytesOfAll(replies), 64);
  if (body.type === 'reads') return body.requests.reduce((sum, request) => sum + bytesOfReads(request), 64);
  if (body.type === 'requests')
    return body.requests.reduce((sum, { request }) => sum + bytesOfRequest(request, 4), 256);
  return body.type === 'answers' ? body.answers.reduce((sum, { replyBytes = 0 }) => sum + 8 + replyBytes, 256) : 256;
}

function bytesOfReads(request: ReadRequest): number {
  if (request.kind === 'validate') return 32 + 3 * request.readSet.buckets.length;
  return request.reads.reduce((sum, { command }) => sum + bytesOfAll(command), 16);
}

export function bytesOfCommands(commands: List<Command>, overheadBytes = 8): number {
  let bytes = 0;
  for (let i = 0; i < commands.length; i++) bytes += bytesOfAll(commands.at(i) as Command, overheadBytes);
  return bytes;
}

/**
 * Returns the total size of the buffers, plus `overheadBytes` for each. It uses an indexed loop, because there are
 * several kinds of list and `for … of` would allocate at each step.
 */
export function bytesOfAll(buffers: List<Buffer>, overheadBytes = 4): number {
  let bytes = 0;
  for (let i = 0; i < buffers.length; i++) bytes += overheadBytes + (buffers.at(i) as Buffer).length;
  return bytes;
}

/** The extra time that a large message may need in transit, at 10 MB a second. It is not resent during that time. */
export function transferMs(bytes: number): number {
  return Math.floor(bytes / 10_000);
}
