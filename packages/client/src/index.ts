export { type Change, type ChangeEntry, type ChangesClient, type ChangesOptions, changes } from './changes.ts';
export type { Location, Member, NodeStats } from './cluster-commands.ts';
export type { ConsistencyOptions, Preset, RequestOptions } from './consistency.ts';
export type { SessionChange, SessionSettings } from './consistency-commands.ts';
export type { ExplainedReplica, ExplainedRequest, ExplainedStep, Explanation } from './explain-command.ts';
export type { Keyspace, KeyspaceChange, KeyspaceChanged, KeyspaceTarget } from './keyspace-commands.ts';
export { kvdModule } from './kvd-module.ts';
export type { DelOptions, PutOptions, Sibling, SiblingList, Versions } from './version-commands.ts';
