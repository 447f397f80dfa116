/** The parts of a running node, with both kinds of database. */
import type { Interpreter } from '@kvd/redis';
import type { DriverParts } from '../always-writable/driver/driver-parts.ts';
import type { EmptiedCollections } from '../always-writable/maintenance/expiry/emptied-collections.ts';
import type { ConflictUpkeep } from '../always-writable/maintenance/conflict-upkeep.ts';
import type { GenerationSweeper } from '../always-writable/maintenance/expiry/generation-sweeper.ts';
import type { LateWrites } from '../always-writable/maintenance/expiry/late-writes.ts';
import type { KeptFlushes } from '../backup/kept-flushes.ts';
import type { Applicants } from '../cluster/applicants.ts';
import type { Closers } from '../cluster/databases/closed-databases.ts';
import type { ConsistentDatabases } from '../consistent/databases.ts';
import type { MessagingParts } from '../messaging/node-messaging.ts';
import type { FileTransfer } from '../peers/file-transfer.ts';
import type { MemberVersions } from '../peers/member-versions.ts';
import type { MemoryAccount } from '../resources/memory-account.ts';
import type { Access } from '../settings/access.ts';

export interface NodeParts extends DriverParts, Pick<MessagingParts, 'holds' | 'leaders'> {
  readonly access: Access;
  readonly applicants: Applicants;
  readonly closers: Closers;
  readonly lua: Interpreter;
  readonly memory: MemoryAccount;
  readonly fileTransfer: FileTransfer;
  readonly consistent: ConsistentDatabases;
  readonly flushes: KeptFlushes;
  readonly versions: MemberVersions;
  readonly lateWrites: LateWrites;
  readonly sweeper: GenerationSweeper;
  readonly conflictUpkeep: ConflictUpkeep;
  readonly emptiedCollections: EmptiedCollections;
}
