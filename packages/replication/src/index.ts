/** The public surface of @kvd/replication, and nothing else. */

export type {
  Agreement,
  AntiEntropyCounters,
  AntiEntropyDependencies,
  Filling,
  RoundEnd,
} from './anti-entropy/context.ts';
export { AntiEntropy, type ExchangeMessage } from './anti-entropy/exchange.ts';
export { LEFT_SLOTS, type SharedSlots, type SlotRun } from './anti-entropy/merkle-leaves.ts';
export { ANTI_ENTROPY_DEFAULTS, type AntiEntropyOptions } from './anti-entropy/options.ts';
export {
  addHashes,
  type HashedRecord,
  hashedRecord,
  hashesEqual,
  hashOfCluster,
  LEAF_BYTES,
  leafBytes,
  leafChange,
  leafOfBytes,
  murmur3,
  recordHash,
  subtractHashes,
  ZERO_HASH,
} from './anti-entropy/record-hash.ts';
export type { BackgroundDependencies, RecordSenderDependencies } from './background.ts';
export {
  CounterLease,
  type CounterLeaseOptions,
  decodeLease,
  encodeLease,
  type LeaseState,
} from './clocks/counter-lease.ts';
export {
  ACTOR_BYTES,
  type Actor,
  type ActorParts,
  COUNTER_MAX,
  compareDots,
  type Dot,
  formatActor,
  formatDot,
  makeActor,
  memberNumberOf,
  tenureHexOf,
} from './clocks/dot.ts';
export {
  HYBRID_STEPS_PER_MS,
  HybridClock,
  type HybridClockOptions,
  type HybridTime,
  hybridTimeOf,
  wallMsOf,
} from './clocks/hybrid-clock.ts';
export { type TenureEvidence, type TenureReason, TenureTable, type TenureTableOptions } from './clocks/tenure.ts';
export { VersionVector } from './clocks/version-vector.ts';
export { isBehind } from './coordinator/reads/read-batches.ts';
export type { VoteStore } from './consensus/ring-acceptor.ts';
export { type ProposalOutcome, RingDecision, type RingDecisionDependencies } from './consensus/ring-decision.ts';
export { newReadCounters, newWriteCounters, type ReadCounters, type WriteCounters } from './coordinator/counters.ts';
export { type Answer, mergeAnswers } from './coordinator/reads/merge-answers.ts';
export { holdsState, staleOwners } from './coordinator/reads/read-repair.ts';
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
export { ReplicationError, type ReplicationErrorCode } from './errors.ts';
export { type HandoffDependencies, type HandoffProgress, HintedHandoff } from './handoff/hinted-handoff.ts';
export { HANDOFF_DEFAULTS, type HandoffOptions } from './handoff/options.ts';
export { latestTimeOf, reduceRecord } from './keyspaces/conflict-rule.ts';
export { type KeyspaceEntry, PREFIX_BYTES_MAX } from './keyspaces/entry.ts';
export type { Keyspace } from './keyspaces/keyspace.ts';
export type { LibraryEntry } from './keyspaces/libraries.ts';
export { CONFLICT_RULES, type ConflictRule, type KeyspaceSettings } from './keyspaces/settings.ts';
export {
  DATABASES,
  GENERATION_MAX,
  KEYSPACE_ENTRIES_MAX,
  type KeyspaceStamp,
  KeyspaceTable,
  type SettingsChange,
  type UnsetChange,
} from './keyspaces/table.ts';
export type { UserEntry } from './keyspaces/users.ts';
export { Membership, type MembershipDependencies } from './membership/gossip.ts';
export type { MemberAddress, MemberView } from './membership/member.ts';
export { MEMBERSHIP_DEFAULTS, type MembershipOptions } from './membership/options.ts';
export { type KeptStability, type ReportedStability, Stability, type StabilityFacts } from './membership/stability.ts';
export {
  applyPreset,
  type CoordinatorOptions,
  checkConsistency,
  DEFAULT_COORDINATOR_OPTIONS,
  isPresetName,
  PRESETS,
  type Preset,
  type PresetName,
  type ReplicaCount,
  resolveCoordinatorOptions,
} from './options.ts';
export { ReadTally, type ReplicaRole, type Verdict, WriteTally } from './quorum.ts';
export { below, type Random } from './random.ts';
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
  type Place,
  parseHintKey,
  prefixEnd,
  type RecordAddress,
  SLOT_MAX,
  STREAM_ENTRY,
  slotHashKey,
  slotOfAddress,
  slotPrefix,
  slotStateKey,
  storageKey,
} from './records/address.ts';
export { decodeBundle, encodeBundle, isBundle, itemsOf, type Receipt, type WatchedState } from './records/bundle.ts';
export { applyOperation, buildsOnHeld, restsOnHeld, stampOf, UNCLEAR } from './records/operation.ts';
export type { Applied, OperationContext, Stamp } from './records/operation-context.ts';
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
  type RecordWrite,
  recordsEqual,
  SIBLINGS_MAX,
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
  decodeRecordBeside,
  decodeRecordContext,
  decodeTrustedRecord,
  encodeRecord,
  plainValue,
  recordHeaderBytes,
} from './records/record-codec.ts';
export { type DottedRecord, type DottedValue, type LiveValue, RECORD_TYPE_STRING } from './records/record-types.ts';
export {
  decodeSeen,
  encodeSeen,
  meetSeen,
  type SeenContext,
  seenByClient,
  seenByWriter,
  seenIn,
} from './records/seen-context.ts';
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
  type AppendOperation,
  type CommandsOperation,
  type Consistency,
  type ConsultMessage,
  type ConsultReplyMessage,
  type DatacenterScope,
  type DeleteOperation,
  type Durability,
  type ExchangeKeysMessage,
  type ExchangeKeysReplyMessage,
  type ExchangeLeavesMessage,
  type ExchangeLeavesReplyMessage,
  type ExpireOperation,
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
  type HealthReplyMessage,
  isOutdated,
  type KeyspacesMessage,
  type KeyspacesReplyMessage,
  type LeaseMessage,
  type LeaseReplyMessage,
  type MemberDigest,
  type MergeOperation,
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
  type ReplicatePurpose,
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
  type SetRangeOperation,
  type SharedScript,
  type SingleOperation,
  type SlotsOfRun,
  type Supersedes,
  type TraceStep,
  type TraceWord,
  type WriteOperation,
  type WriteOutcome,
} from './wire/messages.ts';
