/** The public surface of @kvd/replication, and nothing else. */
export {
  addressOfStorageKey,
  databaseOfAddress,
  decodeAddress,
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
  keyAddressOf,
  LOCAL_SLOT,
  localKey,
  NO_KEYSPACE,
  type Place,
  parseHintKey,
  elementAddress,
  prefixEnd,
  type RecordAddress,
  SLOT_MAX,
  slotHashKey,
  slotOfAddress,
  slotPrefix,
  slotStateKey,
  storageKey,
  KEY_TYPES,
  STREAM_ENTRY,
  type KeyType,
} from './records/address.ts';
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
export {
  CounterLease,
  type CounterLeaseOptions,
  decodeLease,
  encodeLease,
  type LeaseState,
} from './clocks/counter-lease.ts';
export { decodeBundle, encodeBundle, isBundle, itemsOf, type Receipt, type WatchedState } from './records/bundle.ts';
export type { Bound } from './crdt/bound.ts';
export { isCounter } from './crdt/counter.ts';
export { referToAdditions } from './crdt/counter-absorption.ts';
export type { BackgroundDependencies, RecordSenderDependencies } from './background.ts';
export {
  type Actor,
  ACTOR_BYTES,
  type ActorParts,
  compareDots,
  COUNTER_MAX,
  type Dot,
  formatActor,
  formatDot,
  makeActor,
  memberNumberOf,
  tenureHexOf,
} from './clocks/dot.ts';
export type {
  CoordinateRequest,
  Millis,
  ReadEffects,
  Reachability,
  Sender,
  Wakeups,
  WriteEffects,
} from './effects.ts';
export { ReplicationError, type ReplicationErrorCode } from './errors.ts';
export { type HandoffDependencies, type HandoffProgress, HintedHandoff } from './handoff/hinted-handoff.ts';
export { HANDOFF_DEFAULTS, type HandoffOptions } from './handoff/options.ts';
export {
  HYBRID_STEPS_PER_MS,
  HybridClock,
  type HybridClockOptions,
  type HybridTime,
  hybridTimeOf,
  wallMsOf,
} from './clocks/hybrid-clock.ts';
export type { Applied, OperationContext, Stamp } from './records/operation-context.ts';
export { type DottedRecord, type DottedValue, type LiveValue, RECORD_TYPE_STRING } from './records/record-types.ts';
export { encodeResults, type SequenceResult, sequenceResults } from './records/sequence.ts';
export {
  decodeSeen,
  encodeSeen,
  meetSeen,
  type SeenContext,
  seenByClient,
  seenByWriter,
  seenIn,
} from './records/seen-context.ts';
export { latestTimeOf, reduceRecord } from './keyspaces/conflict-rule.ts';
export { type KeyspaceEntry, PREFIX_BYTES_MAX } from './keyspaces/entry.ts';
export type { Keyspace } from './keyspaces/keyspace.ts';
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
export type { LibraryEntry } from './keyspaces/libraries.ts';
export type { UserEntry } from './keyspaces/users.ts';
export { Membership, type MembershipDependencies } from './membership/gossip.ts';
export type { MemberAddress, MemberView } from './membership/member.ts';
export { MEMBERSHIP_DEFAULTS, type MembershipOptions } from './membership/options.ts';
export { isOutdated, OVERTAKEN } from './wire/messages.ts';
export type { VoteStore } from './consensus/ring-acceptor.ts';
export { type KeptStability, Stability, type StabilityFacts, type ReportedStability } from './membership/stability.ts';
export { type ProposalOutcome, RingDecision, type RingDecisionDependencies } from './consensus/ring-decision.ts';
export type {
  AddFloatOperation,
  AddOperation,
  AppendOperation,
  CommandsOperation,
  Consistency,
  ConsultMessage,
  ConsultReplyMessage,
  ForceMessage,
  Notice,
  NotifyMessage,
  NotifyReplyMessage,
  DatacenterScope,
  DeleteOperation,
  Durability,
  ExchangeKeysMessage,
  ExchangeKeysReplyMessage,
  ExchangeLeavesMessage,
  ExchangeLeavesReplyMessage,
  ExpireOperation,
  FailureReason,
  FetchMessage,
  FetchReplyMessage,
  ForwardBatchMessage,
  ForwardBatchReplyMessage,
  ForwardedOutcome,
  ForwardedWrite,
  ForwardMessage,
  Sending,
  ForwardReplyMessage,
  GossipMessage,
  GossipReplyMessage,
  HealthMessage,
  HealthReplyMessage,
  LeaseMessage,
  LeaseReplyMessage,
  Hash128,
  KeyspacesMessage,
  KeyspacesReplyMessage,
  ScriptsMessage,
  ScriptsReplyMessage,
  SharedScript,
  MemberDigest,
  Message,
  MergeOperation,
  NodeId,
  OperationResult,
  PutOperation,
  SequenceOperation,
  SingleOperation,
  ReadOutcome,
  RefusedItem,
  ReplicaItem,
  ReplicateMessage,
  ReplicatePurpose,
  ReplicateReplyMessage,
  ScanMessage,
  ScannedRecord,
  ScanReplyMessage,
  SeenKey,
  RequestHeader,
  RequestId,
  SetRangeOperation,
  RingMessage,
  RingReplyMessage,
  RingVoteMessage,
  RingVoteReplyMessage,
  SlotsOfRun,
  Supersedes,
  TraceStep,
  TraceWord,
  WriteOperation,
  WriteOutcome,
} from './wire/messages.ts';
export { decodeMessage, encodeMessage, messageType } from './wire/message-codec.ts';
export { applyOperation, buildsOnHeld, restsOnHeld, stampOf, UNCLEAR } from './records/operation.ts';
export { below, type Random } from './random.ts';
export {
  applyDeadline,
  applyWrite,
  type Deadline,
  deadlineMsOf,
  endOf,
  expiryDueMs,
  FOREVER_MS,
  isForgotten,
  isLive,
  mergeRecords,
  visibleElement,
  type RecordWrite,
  recordsEqual,
  shownUntilMs,
  SIBLINGS_MAX,
  siblings,
  siblingsBytesMax,
  areOneWrite,
  stripExpired,
  typeOfValue,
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
  recordHeaderBytes,
  plainValue,
} from './records/record-codec.ts';
export { newestTimeOf } from './retries/repeated-write.ts';
export type { Hint, HintLimits, HintListing, ReplicaStore, SlotListing, SlotSpan } from './replica-store.ts';
export { type TenureEvidence, type TenureReason, TenureTable, type TenureTableOptions } from './clocks/tenure.ts';
export {
  hashOfElement,
  collectionHeaderBytes,
  type Rerun,
  type Reruns,
  rerunsIn,
  withoutFirstRuns,
} from './retries/duplicate-runs.ts';
export { VersionVector } from './clocks/version-vector.ts';
export { newReadCounters, newWriteCounters, type ReadCounters, type WriteCounters } from './coordinator/counters.ts';
export {
  isBehind,
  NO_STREAM,
  ReadCoordinator,
  type ReadCoordinatorDependencies,
  type ReadRequest,
} from './compat/read-coordinator.ts';
export { holdsState, staleOwners } from './coordinator/reads/read-repair.ts';
export { type Answer, mergeAnswers } from './coordinator/reads/merge-answers.ts';
export { WriteGroups } from './coordinator/writes/write-groups.ts';
export {
  WriteCoordinator,
  type WriteCoordinatorDependencies,
  type WriteRequest,
} from './compat/write-coordinator.ts';
export { DatacenterTally } from './datacenters/quorum.ts';
export {
  datacenterOf,
  type HeldThere,
  type WaitingHere,
  hintTargetOf,
  RemoteWrites,
  type RemoteWritesDependencies,
} from './datacenters/remote-writes.ts';
export { DeadlineQueue } from './deadline-queue.ts';
export {
  applyPreset,
  checkConsistency,
  type CoordinatorOptions,
  DEFAULT_COORDINATOR_OPTIONS,
  isPresetName,
  type Preset,
  type PresetName,
  PRESETS,
  type ReplicaCount,
  resolveCoordinatorOptions,
} from './options.ts';
export { ReadTally, type ReplicaRole, type Verdict, WriteTally } from './quorum.ts';
export {
  hashOfPart,
  isPart,
  isRepeatable,
  markBytes,
  partAddress,
  partShown,
  tellOfAdditions,
  type ToldStability,
} from './compat/aliases.ts';
