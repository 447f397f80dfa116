/**
 * Encodes and decodes operations and their outcomes. See docs/internals/protocol.md "Messages", "Operations". New
 * variants and enumerated values must be appended.
 */
import { Buffer } from 'node:buffer';
import { REQUEST_ID_BYTES } from '../records/request-runs.ts';
import { commandList, seenKeyList } from './compact-lists.ts';
import {
  byte,
  bytes,
  constant,
  type Field,
  flag,
  list,
  number,
  optional,
  structure,
  text,
  type Variants,
  variants,
  word,
} from './fields.ts';
import type {
  AddOperation,
  DeleteOperation,
  Failure,
  FailureReason,
  Joint,
  PutOperation,
  SingleOperation,
  Supersedes,
  WriteOperation,
  WriteOutcome,
} from './messages.ts';

const INT64_TEXT_BYTES_MAX = 20;
const INT64_TEXT = /^-?\d+$/;

const REASONS: readonly FailureReason[] = [
  'quorum',
  'unreachable',
  'refused',
  'overload',
  'engine',
  'limit',
  'stopping',
  'rejected',
  'outdated',
  'late',
  'unclear',
  'busy',
  'filling',
];

const SUPERSEDES: readonly Supersedes[] = ['held', 'nothing'];
const SUPERSEDES_CONTEXT = 2;

const supersedes: Field<Supersedes> = {
  bytesMin: 1,
  write(writer, value) {
    writer.uint8(typeof value === 'string' ? SUPERSEDES.indexOf(value) : SUPERSEDES_CONTEXT);
    if (typeof value !== 'string') writer.sized(value);
  },
  read(reader) {
    const what = reader.uint8();
    return what === SUPERSEDES_CONTEXT ? reader.sized() : (SUPERSEDES[what] ?? reader.fail(`supersedes ${what}`));
  },
};

const DEADLINE_NONE = 0;
const DEADLINE_KEEP = 1;
const DEADLINE_AT = 2;

const deadline: Field<PutOperation['deadline']> = {
  bytesMin: 1,
  write(writer, value) {
    writer.uint8(value === undefined ? DEADLINE_NONE : value === 'keep' ? DEADLINE_KEEP : DEADLINE_AT);
    if (typeof value === 'number') writer.varint(value);
  },
  read(reader) {
    const what = reader.uint8();
    if (what === DEADLINE_NONE) return undefined;
    if (what === DEADLINE_KEEP) return 'keep';
    return what === DEADLINE_AT ? reader.varint() : reader.fail(`deadline ${what}`);
  },
};

/** The codec of a signed 64-bit integer, which is sent as decimal text. */
const int64: Field<bigint> = {
  bytesMin: 2,
  write: (writer, value) => writer.text(value.toString()),
  read(reader) {
    const digits = reader.text();
    if (digits.length > INT64_TEXT_BYTES_MAX || !INT64_TEXT.test(digits)) reader.fail('an invalid integer');
    const value = BigInt(digits);
    return BigInt.asIntN(64, value) === value ? value : reader.fail('an integer of more than 64 bits');
  },
};

const answer = optional(constant('presence' as const));
const once: Pick<Variants<SingleOperation, 'type'>['add'], keyof Omit<AddOperation, 'type' | 'delta'>> = {
  requestToken: optional(bytes),
  repeated: optional(flag),
};

type Plain = Omit<PutOperation, 'joint' | 'requestId'> | Omit<DeleteOperation, 'requestId'>;
type SentSingle = Exclude<SingleOperation, PutOperation | DeleteOperation> | Plain;

const SINGLE: Variants<SentSingle, 'type'> = {
  put: { value: bytes, supersedes, deadline, condition: optional(word(['absent', 'present'])), answer },
  delete: { supersedes, answer },
  expire: { atMs: number, condition: optional(word(['NX', 'XX', 'GT', 'LT', 'XX-LT'])), answer },
  append: { value: bytes },
  'set-range': { offset: number, value: bytes },
  add: { delta: int64, ...once },
  'add-float': { delta: text, ...once },
};

const single = variants<SentSingle, 'type'>('type', SINGLE);
const operations = list(single);

/**
 * The wire form of a put that is part of a write to several slots (`joint`). It is a separate variant, so that the
 * encoding of other puts does not change.
 */
interface JointPut extends Joint {
  readonly type: 'joint-put';
  readonly value: Uint8Array;
}

/** The wire form of a put or delete with a client's request id. */
interface WithId {
  readonly type: 'with-id';
  readonly id: Uint8Array;
  readonly operation: SentSingle;
}

type Sent = Exclude<WriteOperation, SingleOperation> | SentSingle | JointPut | WithId;

const sentOperation = variants<Sent, 'type'>('type', {
  ...SINGLE,
  sequence: {
    operations: {
      ...operations,
      read(reader) {
        const read = operations.read(reader);
        return read.length > 0 ? read : reader.fail('a sequence of no operations');
      },
    },
  },
  merge: { record: bytes },
  commands: {
    commands: commandList,
    protocol: byte,
    isReadOnly: flag,
    watched: seenKeyList,
  },
  'joint-put': { value: bytes, time: number, firstTime: number },
  'with-id': { id: bytes, operation: single },
});

export const operation: Field<WriteOperation> = {
  bytesMin: sentOperation.bytesMin,
  write(writer, value) {
    if ('requestId' in value)
      return sentOperation.write(writer, {
        type: 'with-id',
        id: Buffer.from(value.requestId, 'latin1'),
        operation: value,
      });
    const isJoint = value.type === 'put' && value.joint !== undefined;
    sentOperation.write(writer, isJoint ? { type: 'joint-put', value: value.value, ...value.joint } : value);
  },
  read(reader) {
    const sent = sentOperation.read(reader);
    if (sent.type === 'with-id') return withId(sent) ?? reader.fail('an invalid request id');
    if (sent.type !== 'joint-put') return sent;
    const { value, time, firstTime } = sent;
    return { type: 'put', value, supersedes: 'held', answer: 'presence', joint: { time, firstTime } };
  },
};

function withId({ id, operation }: WithId): WriteOperation | undefined {
  const isValid = id.length === REQUEST_ID_BYTES.all && (operation.type === 'put' || operation.type === 'delete');
  return isValid ? { ...operation, requestId: Buffer.from(id).toString('latin1') } : undefined;
}

const failure = { reason: word(REASONS), detail: text };

/**
 * A write's outcome as it is encoded. It omits the cause of a failure, which is sent in an extension of the message.
 */
type SentOutcome = Extract<WriteOutcome, { status: 'ok' }> | SentFailure<'failed'> | SentFailure<'indeterminate'>;
type SentFailure<Status> = { readonly status: Status } & Omit<Failure, 'cause'>;

export const outcome: Field<WriteOutcome> = variants<SentOutcome, 'status'>('status', {
  ok: {
    context: bytes,
    acknowledged: number,
    hinted: number,
    result: structure({ applied: flag, value: optional(bytes) }),
  },
  failed: failure,
  indeterminate: failure,
});
