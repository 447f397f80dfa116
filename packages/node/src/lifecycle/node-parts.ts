/** The parts of a running node, with both kinds of database. */
import type { DriverParts } from '../always-writable/driver/driver-parts.ts';
import type { KeptFlushes } from '../backup/kept-flushes.ts';
import type { ConsistentDatabases } from '../consistent/databases.ts';

export interface NodeParts extends DriverParts {
  readonly consistent: ConsistentDatabases;
  readonly flushes: KeptFlushes;
}
