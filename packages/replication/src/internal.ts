/** What other kvd packages need from this one. Any release may change or remove these exports. */

export type { TableRequest, TableTransfer } from './anti-entropy/context.ts';
export { addPlainHash, plainHash } from './anti-entropy/record-hash.ts';
export { ReadBatches } from './coordinator/reads/read-batches.ts';
export type { BatchedRead } from './coordinator/reads/read-entry.ts';
export { headerToCheck, unlessHeld } from './coordinator/reads/version-checks.ts';
export { OVERRUN_STEP_MS } from './coordinator/waits.ts';
export { PreReads } from './coordinator/writes/pre-reads.ts';
export {
  type BatchedOperation,
  type Holders,
  MADE,
  NOT_RUN,
  type PreRead,
  type WriteBatchRequest,
  type WriteEffect,
} from './coordinator/writes/write-batch.ts';
export { WriteBatches } from './coordinator/writes/write-batches.ts';
export { WHY_OVERTAKEN, WHY_UNCHECKED } from './coordinator/writes/write-failure.ts';
export { localDurability } from './coordinator/writes/write-plan.ts';
export { formatDecimal, parseDecimal } from './crdt/decimal.ts';
export { LIBRARIES_BYTES_MAX } from './keyspaces/libraries.ts';
export { PauseDetector } from './pause-detector.ts';
export type { DataLoser, RaftEffects, SnapshotRequest } from './raft/context.ts';
export * as raftFields from './raft/fields.ts';
export { type MemberId, type Membership, type MembershipChange, memberId, nodeOf } from './raft/membership.ts';
export type { RaftMessage } from './raft/messages.ts';
export type { RaftOptions } from './raft/options.ts';
export { Raft } from './raft/raft.ts';
export {
  EMPTY_BASE,
  entryBytes,
  type LogPosition,
  type RaftEntry,
  type RaftStorage,
  type RaftVote,
  type SnapshotPoint,
} from './raft/storage.ts';
export { addressOfKey, hasShortKey, transientKey } from './records/address.ts';
export { firstAddressOf, sizeOfBundle } from './records/bundle.ts';
export { ID_REUSED, mayExpire, timeOfWrite } from './records/operation.ts';
export { REQUEST_ID_BYTES, REQUEST_WINDOW_MS } from './records/request-runs.ts';
export type { DocumentPut } from './records/operation-types.ts';
export {
  hasOmitted,
  isOmitted,
  isOutline,
  lengthOfValue,
  NO_VALUE,
  needsNoValue,
  outlineIn,
  withValuesOf,
} from './records/outline.ts';
export { PlainRecord } from './records/plain-record.ts';
export { hasLaterDeadline, isString } from './records/record.ts';
export { decodeOutline, expiringValue, OMITTED_BYTES_MIN, verifiedBeside } from './records/record-codec.ts';
export { TransferThrottle } from './transfer-throttle.ts';
export { compactCommands, compactSeenKeys } from './wire/compact-lists.ts';
export { asBuffer, ByteReader, ByteWriter, uint32At, viewOf, writeUint32, writeUint64 } from './wire/encoding.ts';
export * as fields from './wire/fields.ts';
export { valueBytesOf } from './wire/message-size.ts';
export {
  FENCED,
  isStoredDespite,
  type LoadKeysMessage,
  type LoadMessage,
  type LoadOutcome,
  type LoadTable,
  type LoadTableMessage,
  MIXED,
  type TablePage,
} from './wire/messages.ts';
export { SlotPulls } from './anti-entropy/slot-pulls.ts';
export * as decisions from './decisions/index.ts';
export { Alarm } from './alarm.ts';
export type { DecideMessage } from './wire/messages.ts';
export {
  changesOnlyDeadline,
  keptOrigin,
  UNKNOWN_DEADLINE,
} from './records/collection-deadline.ts';
export { rankingTimeOf } from './records/joint-time.ts';
export { withSharedDeadline } from './records/shared-deadline.ts';
export { NO_OWNER as WHY_NO_COPY } from './coordinator/reads/read-batches.ts';
export { FETCHED_SLOTS } from './anti-entropy/merkle-leaves.ts';
