/**
 * Encodes and decodes messages. A message is the payload of a frame, and the frame's type gives its kind. See
 * docs/internals/protocol.md "Messages".
 *
 *   hybrid time u64 | fields of the message | extensions: count, count × (tag, length, bytes)
 *
 * A receiver skips extensions that it does not know. Anything that it must understand needs a capability in the
 * handshake. The decoder checks every count and length against the available bytes, and every enumerated value against
 * its list. No bytes may be left over.
 */
import { ByteReader, ByteWriter } from './encoding.ts';
import { ReplicationError } from '../errors.ts';
import {
  acceptedValue,
  ballot,
  byte,
  bytes,
  constant,
  type Field,
  flag,
  hash,
  list,
  milliseconds,
  nodeId,
  number,
  optional,
  short,
  structure,
  text,
  time,
  type Variants,
  word,
  encode,
} from './fields.ts';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import { sizeHint } from './message-size.ts';
import {
  type Consistency,
  FAILURE_CAUSES,
  type FailureCause,
  type FetchMessage,
  type ForwardBatchMessage,
  type ForwardBatchReplyMessage,
  type HealthMessage,
  type ForwardedOutcome,
  type ForwardedWrite,
  type MemberDigest,
  type Message,
  type Notice,
  type RefusedItem,
  type ReplicaItem,
  type RequestHeader,
  type ScannedRecord,
  type Sending,
  type SharedScript,
  type SlotsOfRun,
  TRACE_WORDS,
  type TraceStep,
  type ScanMessage,
} from './messages.ts';
import { operation, outcome } from './operation-codec.ts';

const durability = word(['memory', 'os', 'sync', 'interval']);
const status = word(['ok', 'refused']);
const storeStatus = word(['stored', 'refused']);

const header = structure<RequestHeader>({
  id: structure({ entry: nodeId, incarnation: number, n: number }),
  remainingMs: milliseconds,
  ringEpoch: number,
  slotPhase: number,
  keyspace: short,
  keyspaceVersion: number,
  traceId: number,
});

const mode = word(['sloppy', 'strict']);

/** The possible values of `Consistency.datacenters`. One byte on the wire encodes this scope together with the mode. */
const SCOPES = [undefined, 'local', 'each', 'all'] as const;
const MODES = SCOPES.flatMap((datacenters) =>
  (['sloppy', 'strict'] as const).map((each) => ({ mode: each, datacenters })),
);

const counts = structure<Omit<Consistency, 'mode' | 'datacenters' | 'decisions' | 'durability' | 'timeoutMs'>>({
  n: number,
  r: number,
  w: number,
  pr: number,
  pw: number,
  dw: number,
});
const patience = structure<Pick<Consistency, 'durability' | 'timeoutMs'>>({ durability, timeoutMs: milliseconds });

const consistency: Field<Consistency> = {
  bytesMin: counts.bytesMin + 1 + patience.bytesMin,
  write(writer, value) {
    counts.write(writer, value);
    writer.uint8(SCOPES.indexOf(value.datacenters) * 2 + (value.mode === 'strict' ? 1 : 0));
    patience.write(writer, value);
  },
  read(reader) {
    const { n, r, w, pr, pw, dw } = counts.read(reader);
    const index = reader.uint8();
    const asked = MODES[index] ?? reader.fail(`choice ${index} of ${MODES.length}`);
    const { durability, timeoutMs } = patience.read(reader);
    const { mode, datacenters } = asked;
    const read = { n, r, w, pr, pw, dw, mode, durability, timeoutMs };
    return datacenters === undefined ? read : { ...read, datacenters };
  },
};

const [REPEATED, DECISION] = [1, 2];
const sending: Field<Sending> = {
  bytesMin: time.bytesMin + 1,
  write(writer, { since, repeated, isDecision }) {
    time.write(writer, since);
    writer.uint8((repeated ? REPEATED : 0) | (isDecision ? DECISION : 0));
  },
  read(reader) {
    const since = time.read(reader);
    const bits = reader.uint8();
    if (bits > (REPEATED | DECISION)) reader.fail(`sending ${bits}`);
    const repeated = (bits & REPEATED) !== 0;
    return bits & DECISION ? { since, repeated, isDecision: true } : { since, repeated };
  },
};

const items = list(structure<ReplicaItem>({ address: bytes, record: bytes }));

const scripts = list(structure<SharedScript>({ body: bytes, storedAt: time, isLoaded: flag }));

const member = structure<MemberDigest>({
  id: nodeId,
  host: text,
  port: short,
  peerPort: short,
  incarnation: number,
  life: number,
  heartbeat: number,
  state: word(['alive', 'suspect', 'dead', 'left']),
  suspectedBy: list(nodeId),
  health: text,
});

const gossip = {
  stream: number,
  members: list(member),
  keeping: list(nodeId),
  keyspaces: text,
  ringEpoch: number,
  steps: list(number),
  stable: number,
  said: optional(number),
};

const step = structure<TraceStep>({
  atUs: number,
  word: word(TRACE_WORDS),
  node: nodeId,
  role: word(['none', 'owner', 'fallback']),
  context: optional(bytes),
  siblings: number,
  note: text,
});

/** The codecs of the fields with which every anti-entropy request (`exchange-*`) begins. */
const exchange = { stream: number, ringEpoch: number, group: number };
const runs = list(structure<SlotsOfRun>({ from: short, to: short }));

const scanned = structure<ScannedRecord>({ address: bytes, hash, live: flag, expires: flag, type: byte });

/** The field codecs of each kind of message. The order determines the type numbers, so new kinds must be appended. */
const MESSAGES: Variants<
  | Exclude<Message, FetchMessage | ForwardBatchMessage | HealthMessage | ScanMessage>
  | Omit<HealthMessage, 'ceded'>
  | Omit<ScanMessage, 'pattern' | 'onlyConflicts'>
  | Omit<FetchMessage, 'held' | 'takesOutlines'>
  | Omit<ForwardBatchMessage, 'held'>,
  'kind'
> = {
  replicate: {
    stream: number,
    header,
    purpose: word(['write', 'repair', 'handoff', 'exchange', 'datacenter', 'datacenter-strict']),
    hintFor: optional(nodeId),
    durability,
    items,
  },
  'replicate-reply': {
    stream: number,
    status: storeStatus,
    reason: text,
    refused: list(structure<RefusedItem>({ item: number, reason: text })),
  },
  fetch: {
    stream: number,
    header,
    addresses: list(bytes),
    durability: optional(durability),
    isBatch: optional(constant(true as const)),
  },
  'fetch-reply': {
    stream: number,
    status,
    reason: text,
    role: word(['owner', 'fallback']),
    doubt: flag,
    records: list(optional(bytes)),
  },
  gossip,
  'gossip-reply': gossip,
  'exchange-leaves': {
    ...exchange,
    fromSlot: short,
    toSlot: short,
    width: short,
    leaves: list(structure({ slot: short, leaf: hash })),
  },
  'exchange-leaves-reply': { stream: number, status, differing: list(short) },
  'exchange-keys': {
    ...exchange,
    slot: short,
    after: bytes,
    until: bytes,
    keys: list(structure({ address: bytes, hash })),
    slots: optional(list(short)),
  },
  'exchange-keys-reply': {
    stream: number,
    status,
    wanted: list(bytes),
    items,
    covered: bytes,
    slotsDone: optional(short),
  },
  scan: {
    stream: number,
    header,
    fromSlot: short,
    toSlot: short,
    after: bytes,
    limit: number,
    database: short,
    generation: number,
    counted: optional(runs),
  },
  'scan-reply': {
    stream: number,
    status,
    reason: text,
    doubt: flag,
    records: list(scanned),
    covered: bytes,
    count: optional(number),
  },
  keyspaces: { stream: number, table: bytes },
  'keyspaces-reply': { stream: number, status: storeStatus, table: optional(bytes) },
  'ring-vote': { stream: number, epoch: number, ballot, value: optional(bytes) },
  'ring-vote-reply': {
    stream: number,
    status: word(['granted', 'refused', 'forgotten']),
    epoch: number,
    promised: optional(ballot),
    accepted: optional(acceptedValue),
  },
  ring: { stream: number, epoch: number, ring: optional(bytes), waitsFor: list(nodeId) },
  'ring-reply': {
    stream: number,
    epoch: number,
    ring: optional(bytes),
    filled: runs,
    isEmptied: flag,
    directory: number,
    mayVote: flag,
    hasForgotten: flag,
  },
  consult: { stream: number, header, address: bytes, mode },
  'consult-reply': { stream: number, status, reason: text, record: optional(bytes) },
  force: { stream: number, generation: number, ring: bytes },
  'exchange-ranges': {
    ...exchange,
    slot: short,
    after: bytes,
    recordsMax: number,
    ranges: list(structure({ shared: number, rest: bytes, sum: hash })),
  },
  'exchange-ranges-reply': { stream: number, status, differing: list(number) },
  'forward-batch': {
    stream: number,
    header,
    consistency,
    writes: list(structure<ForwardedWrite>({ n: number, address: bytes, operation, sending })),
  },
  'forward-batch-reply': {
    stream: number,
    outcomes: list(structure<ForwardedOutcome>({ item: number, outcome })),
    isLast: flag,
    trace: optional(list(step)),
  },
  notify: {
    stream: number,
    isFirst: flag,
    interests: list(structure({ topic: bytes, value: time })),
    notices: list(structure<Notice>({ topics: list(bytes), args: list(bytes) })),
  },
  'notify-reply': { stream: number },
  scripts: { stream: number, flushedAt: time, scripts, offered: list(text), wanted: list(text) },
  'scripts-reply': { stream: number, flushedAt: time, scripts },
  health: { stream: number, slow: list(nodeId) },
  'health-reply': { stream: number },
  consistent: { stream: number, payload: bytes },
  'exchange-table': { ...exchange, slots: list(short), after: bytes, bytesMax: number },
  'exchange-table-reply': {
    stream: number,
    page: optional(
      structure({ items, covered: bytes, slotsDone: short, records: number, derived: bytes, table: bytes }),
    ),
  },
  lease: { stream: number, time: number, slots: list(short) },
  'lease-reply': {
    stream: number,
    rivals: list(structure({ node: nodeId, slots: list(short) })),
    takenOver: list(short),
  },
  'load-keys': { stream: number, generations: list(number), keys: bytes },
  'load-table': { stream: number, ringEpoch: number, keys: list(bytes), derived: bytes, table: bytes },
  'load-reply': {
    stream: number,
    status: word(['ok', 'refused', 'busy', 'uncertain']),
    reason: text,
    skipped: list(number),
  },
  decide: { stream: number, ringEpoch: number, areAllUpgraded: flag, notes: bytes },
};

/** The frame type of the first message kind. Types 1 to 17 are unused, and the connection uses types from 0xF0 on. */
const FIRST_TYPE = 18;
const KINDS = Object.keys(MESSAGES) as Message['kind'][];
/** The kinds with a fixed type number. All other kinds are numbered in the order of MESSAGES. */
const FIXED_TYPES: ReadonlyMap<Message['kind'], number> = new Map([
  ['scripts', 50],
  ['scripts-reply', 51],
  ['lease', 52],
  ['lease-reply', 53],
  ['load-keys', 54],
  ['load-table', 55],
  ['load-reply', 56],
  ['decide', 57],
]);
const TYPES = new Map([
  ...KINDS.filter((kind) => !FIXED_TYPES.has(kind)).map((kind, index) => [kind, FIRST_TYPE + index] as const),
  ...FIXED_TYPES,
]);
/** The codecs by message type. */
const CODECS = new Map(
  KINDS.map((kind) => {
    const codec = structure({ kind: constant(kind), ...MESSAGES[kind] } as never) as Field<Message>;
    return [TYPES.get(kind) as number, codec];
  }),
);
const EXTENSION_BYTES_MIN = 2;
/** The tag of the message extension that carries the field `held` of a `fetch` or `forward-batch` message. */
const HELD_TAG = 1;
/** The tag of the empty message extension whose presence sets `takesOutlines` in a `fetch` message. */
const OUTLINES_TAG = 2;
/** The tag of the extension with the `pattern` of a scan. */
const PATTERN_TAG = 3;
/** The tag of the message extension that carries the field `ceded` of a `health` message. */
const CEDED_TAG = 4;
/** The tag of the extension with the causes of the failures in a forwarded batch's reply. */
const CAUSES_TAG = 5;
/** The tag of the empty message extension whose presence sets `onlyConflicts` in a `scan` message. */
const CONFLICTS_TAG = 6;
const causes = list(optional(word<FailureCause>(FAILURE_CAUSES)));
const held = list(optional(bytes));
const ceded = list(structure<{ node: string; portions: number }>({ node: nodeId, portions: number }));

/** The type of the frame that carries this message. */
export function messageType(message: Message): number {
  return TYPES.get(message.kind) as number;
}

/** Returns the payload of the message's frame. `hybridTime` is the sender's current hybrid time. */
export function encodeMessage(message: Message, hybridTime: HybridTime): Buffer {
  const writer = new ByteWriter(sizeHint(message));
  writer.uint64(hybridTime);
  (CODECS.get(messageType(message)) as Field<Message>).write(writer, message);
  const headers = message.kind === 'fetch' || message.kind === 'forward-batch' ? message.held : undefined;
  const takesOutlines = message.kind === 'fetch' && message.takesOutlines === true;
  const pattern = message.kind === 'scan' ? message.pattern : undefined;
  const onlyConflicts = message.kind === 'scan' && message.onlyConflicts === true;
  const portions = message.kind === 'health' ? message.ceded : undefined;
  const outcomes = message.kind === 'forward-batch-reply' && hasCauses(message) ? message.outcomes : undefined;
  // Write the number of extensions. A `fetch` or `scan` message can have two, and any other message at most one.
  writer.varint(
    Number((headers ?? pattern ?? portions ?? outcomes) !== undefined) + Number(takesOutlines || onlyConflicts),
  );
  if (headers !== undefined) {
    writer.varint(HELD_TAG);
    writer.sized(encode(held, headers));
  }
  if (takesOutlines) {
    writer.varint(OUTLINES_TAG);
    writer.varint(0);
  }
  if (pattern !== undefined) {
    writer.varint(PATTERN_TAG);
    writer.sized(pattern);
  }
  if (onlyConflicts) {
    writer.varint(CONFLICTS_TAG);
    writer.varint(0);
  }
  if (portions !== undefined) {
    writer.varint(CEDED_TAG);
    writer.sized(encode(ceded, portions));
  }
  if (outcomes !== undefined) {
    writer.varint(CAUSES_TAG);
    writer.sized(encode(causes, outcomes.map(causeOf)));
  }
  return writer.finish();
}

function hasCauses({ outcomes }: ForwardBatchReplyMessage): boolean {
  for (const { outcome } of outcomes) if (outcome.status !== 'ok' && outcome.cause !== undefined) return true;
  return false;
}

function causeOf({ outcome }: ForwardedOutcome): FailureCause | undefined {
  return outcome.status === 'ok' ? undefined : outcome.cause;
}

function withCause({ item, outcome }: ForwardedOutcome, cause: FailureCause | undefined): ForwardedOutcome {
  return { item, outcome: outcome.status === 'ok' || cause === undefined ? outcome : { ...outcome, cause } };
}

/**
 * Decodes the message in a frame's payload. The message's byte strings are views into the payload, so the payload must
 * not be reused while the message is in use. Throws REPLICATION_BAD_MESSAGE if the payload is malformed or `type` is
 * not a message type.
 */
export function decodeMessage(type: number, payload: Uint8Array): { message: Message; hybridTime: HybridTime } {
  const codec = CODECS.get(type);
  if (codec === undefined)
    throw new ReplicationError('REPLICATION_BAD_MESSAGE', `frame type ${type} is not a message type`);
  const reader = new ByteReader(payload, 'REPLICATION_BAD_MESSAGE');
  const hybridTime = reader.uint64();
  let message = codec.read(reader);
  for (let left = reader.count(EXTENSION_BYTES_MIN); left > 0; left--) {
    const [tag, extension] = [reader.varint(), new ByteReader(reader.sized(), 'REPLICATION_BAD_MESSAGE')];
    if (tag === HELD_TAG && (message.kind === 'fetch' || message.kind === 'forward-batch'))
      message = { ...message, held: held.read(extension) };
    else if (tag === OUTLINES_TAG && message.kind === 'fetch') message = { ...message, takesOutlines: true };
    else if (tag === PATTERN_TAG && message.kind === 'scan') message = { ...message, pattern: extension.bytes };
    else if (tag === CONFLICTS_TAG && message.kind === 'scan') message = { ...message, onlyConflicts: true };
    else if (tag === CEDED_TAG && message.kind === 'health') message = { ...message, ceded: ceded.read(extension) };
    else if (tag === CAUSES_TAG && message.kind === 'forward-batch-reply') {
      const sent = causes.read(extension);
      message = { ...message, outcomes: message.outcomes.map((each, i) => withCause(each, sent[i])) };
    }
  }
  reader.end();
  return { message, hybridTime };
}
