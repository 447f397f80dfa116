/** The public surface of @kvd/replication, and nothing else. */

export type { AntiEntropyDependencies, Filling } from './anti-entropy/context.ts';
export { AntiEntropy } from './anti-entropy/exchange.ts';
export type { SharedSlots } from './anti-entropy/merkle-leaves.ts';
export {
  addHashes,
  type HashedRecord,
  hashedRecord,
  hashesEqual,
  hashOfCluster,
  LEAF_BYTES,
  leafBytes,
  leafOfBytes,
  murmur3,
  recordHash,
  ZERO_HASH,
} from './anti-entropy/record-hash.ts';
export type { BackgroundDependencies } from './background.ts';
export { CounterLease, decodeLease, encodeLease } from './clocks/counter-lease.ts';
export { type Actor, compareDots, type Dot, formatDot, makeActor, memberNumberOf } from './clocks/dot.ts';
export { HYBRID_STEPS_PER_MS, HybridClock, type HybridTime, hybridTimeOf, wallMsOf } from './clocks/hybrid-clock.ts';
export { type TenureReason, TenureTable } from './clocks/tenure.ts';
export { VersionVector } from './clocks/version-vector.ts';
export { isBehind } from './coordinator/reads/read-batches.ts';
export { RingDecision } from './consensus/ring-decision.ts';
export { type Answer, mergeAnswers } from './coordinator/reads/merge-answers.ts';
export { holdsState } from './coordinator/reads/read-repair.ts';
export { WriteGroups } from './coordinator/writes/write-groups.ts';
export type { Bound } from './crdt/bound.ts';
export { isCounter } from './crdt/counter.ts';
export { referToAdditions } from './crdt/counter-absorption.ts';
export { DatacenterTally } from './datacenters/quorum.ts';
export {
  datacenterOf,
  type HeldThere,
  hintTargetOf,
  RemoteWrites,
  type RemoteWritesDependencies,
  type WaitingHere,
} from './datacenters/remote-writes.ts';
export { DeadlineQueue } from './deadline-queue.ts';
export type {
  Millis,
  Reachability,
  Sender,
  Wakeups,
} from './effects.ts';
export { ReplicationError } from './errors.ts';
export { type HandoffDependencies, HintedHandoff } from './handoff/hinted-handoff.ts';
export { latestTimeOf, reduceRecord } from './keyspaces/conflict-rule.ts';
export type { Keyspace } from './keyspaces/keyspace.ts';
export type { LibraryEntry } from './keyspaces/libraries.ts';
export { CONFLICT_RULES, type ConflictRule, type KeyspaceSettings } from './keyspaces/settings.ts';
export { DATABASES, type KeyspaceStamp, KeyspaceTable } from './keyspaces/table.ts';
export type { UserEntry } from './keyspaces/users.ts';
export { Membership } from './membership/gossip.ts';
export type { MemberAddress, MemberView } from './membership/member.ts';
export { type KeptStability, type ReportedStability, Stability } from './membership/stability.ts';
export { applyPreset, checkConsistency, isPresetName, PRESETS, type PresetName } from './options.ts';
export {
  addressOfStorageKey,
  databaseOfAddress,
  decodeAddress,
  elementAddress,
  encodeAddress,
  FAMILY,
  type Family,
  familyPrefix,
  generationOfAddress,
  hintKey,
  hintKeyEnd,
  hintPrefix,
  isElement,
  isRecordAddress,
  KEY_TYPES,
  type KeyType,
  keyAddressOf,
  LOCAL_SLOT,
  localKey,
  NO_KEYSPACE,
  parseHintKey,
  prefixEnd,
  SLOT_MAX,
  STREAM_ENTRY,
  slotHashKey,
  slotOfAddress,
  slotPrefix,
  slotStateKey,
  storageKey,
} from './records/address.ts';
export { decodeBundle, encodeBundle, isBundle, itemsOf, type Receipt, type WatchedState } from './records/bundle.ts';
export { conflictUntilMs, hasConflict, hasSeveralTypes, valuesToCopy } from './records/conflict.ts';
export { applyOperation, buildsOnHeld, restsOnHeld, UNCLEAR } from './records/operation.ts';
export type { Applied, Stamp } from './records/operation-context.ts';
export {
  applyDeadline,
  applyWrite,
  areOneWrite,
  type Deadline,
  deadlineMsOf,
  endOf,
  expiryDueMs,
  FOREVER_MS,
  isForgotten,
  isLive,
  mergeRecords,
  shownUntilMs,
  siblings,
  siblingsBytesMax,
  stripExpired,
  typeOfValue,
  visibleElement,
  winner,
  withoutFormerActors,
  withoutRemoved,
} from './records/record.ts';
export {
  decodeRecord,
  decodeRecordContext,
  decodeTrustedRecord,
  encodeRecord,
  plainValue,
} from './records/record-codec.ts';
export { type DottedRecord, type DottedValue, type LiveValue, RECORD_TYPE_STRING } from './records/record-types.ts';
export { decodeSeen, encodeSeen, meetSeen, seenByClient, seenByWriter, seenIn } from './records/seen-context.ts';
export { encodeResults, type SequenceResult, sequenceResults } from './records/sequence.ts';
export type { Hint, HintLimits, HintListing, ReplicaStore, SlotListing, SlotSpan } from './replica-store.ts';
export {
  collectionHeaderBytes,
  hashOfElement,
  type Rerun,
  type Reruns,
  rerunsIn,
  withoutFirstRuns,
} from './retries/duplicate-runs.ts';
export { newestTimeOf } from './retries/repeated-write.ts';
export { decodeMessage, encodeMessage, messageType } from './wire/message-codec.ts';
export {
  type AddFloatOperation,
  type AddOperation,
  type CommandsOperation,
  type Consistency,
  type ConsultMessage,
  type ConsultReplyMessage,
  type DatacenterScope,
  type Durability,
  type ExchangeKeysMessage,
  type ExchangeKeysReplyMessage,
  type ExchangeLeavesMessage,
  type ExchangeLeavesReplyMessage,
  type Failure,
  type FailureCause,
  type FailureReason,
  type FetchMessage,
  type FetchReplyMessage,
  type ForceMessage,
  type ForwardBatchMessage,
  type ForwardBatchReplyMessage,
  type ForwardedOutcome,
  type ForwardedWrite,
  type GossipMessage,
  type GossipReplyMessage,
  type Hash128,
  type HealthMessage,
  isOutdated,
  type KeyspacesMessage,
  type KeyspacesReplyMessage,
  type LeaseMessage,
  type LeaseReplyMessage,
  type Message,
  type NodeId,
  type Notice,
  type NotifyMessage,
  type NotifyReplyMessage,
  type OperationResult,
  OVERTAKEN,
  type Joint,
  type PutOperation,
  type ReadOutcome,
  type RefusedItem,
  type ReplicaItem,
  type ReplicateMessage,
  type ReplicateReplyMessage,
  type RequestHeader,
  type RequestId,
  type RingMessage,
  type RingReplyMessage,
  type RingVoteMessage,
  type RingVoteReplyMessage,
  type ScanMessage,
  type ScannedRecord,
  type ScanReplyMessage,
  type ScriptsMessage,
  type ScriptsReplyMessage,
  type SeenKey,
  type Sending,
  type SequenceOperation,
  type SharedScript,
  type SingleOperation,
  type SlotsOfRun,
  type Supersedes,
  type TraceStep,
  type TraceWord,
  type WriteOperation,
  type WriteOutcome,
} from './wire/messages.ts';
