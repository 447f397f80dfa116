/** @public */
export { type Bucket, type BucketOptions, bucket, type Codec, type LifetimeOptions } from './bucket/bucket.ts';
/** @public */
export { type Change, type ChangeEntry, type ChangesClient, type ChangesOptions, changes } from './changes.ts';
/** @public */
export type { Location, Member, NodeStats } from './cluster-commands.ts';
/** @public */
export type { ConsistencyOptions, Preset, RequestOptions } from './consistency.ts';
/** @public */
export type { SessionChange, SessionSettings } from './consistency-commands.ts';
/** @public */
export type { ExplainedReplica, ExplainedRequest, ExplainedStep, Explanation } from './explain-command.ts';
export type { Keyspace, KeyspaceChange, KeyspaceChanged, KeyspaceTarget } from './keyspace-commands.ts';
/** @public */
export { type KvdClient, kvdClient, type RedisCommands, type Transaction } from './kvd-client.ts';
/** @public */
export { KvdError, type KvdErrorCode } from './kvd-error.ts';
/** @public */
export type { RetryOptions } from './retries.ts';
export { kvdModule } from './kvd-module.ts';
/** @public */
export type { DelOptions, PutOptions, Sibling, SiblingList, Versions } from './version-commands.ts';
