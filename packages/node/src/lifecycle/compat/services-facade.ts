/** `KvdNode#services` as releases up to 0.5.0 offered it. The node itself uses none of what this adds. */

import { Buffer } from 'node:buffer';
import type { WriteOperation } from '@kvd/replication';
import { entryOf } from '../../always-writable/commands/key-requests.ts';
import type { Entry } from '../../always-writable/driver/entry.ts';
import type { ScanPage, ScanRange } from '../../always-writable/replica/records/record-scan.ts';
import type { Replica } from '../../always-writable/replica/replica.ts';
import type { KeyRequests } from '../../always-writable/requests/request.ts';
import { databasesOf } from '../../consistent/commands/requests.ts';
import type { ConsistentDatabases } from '../../consistent/databases.ts';
import { type ClusterServices, slotsOwnedBy } from '../../database/cluster-services.ts';
import { type Database, kindOf, type NodeServices } from '../../database/database.ts';
import type { Scheduler } from '../../resources/scheduler.ts';

type OfEntry = 'bulkLoads' | 'contextKey' | 'countCopies' | 'countKeys' | 'endTrace' | 'readLocal' | 'scan';

export interface PublicServices
  extends Omit<ClusterServices, 'blockedClients'>,
    Pick<Entry, OfEntry>,
    Pick<KeyRequests, 'read' | 'write'> {
  /** The same as `scheduler`. */
  readonly budget: Scheduler;
  readonly consistent: ConsistentDatabases;
  readonly isCausal?: boolean;
  /** The same as `nowMs`. */
  hybridNowMs(): number;
  inDatabase(database: number): PublicServices;
  keysHeld(): ReturnType<Database['keysHeld']> & { readonly slots: number };
  /** Scans this node's own store. Undefined if it cannot be read. */
  scanLocal(range: Omit<ScanRange, 'database' | 'generation'>): ScanPage | undefined;
}

const FACADES = new WeakMap<NodeServices, PublicServices>();

export function facadeOf(services: NodeServices, replica: Replica): PublicServices {
  const entry = entryOf(services);
  const facade: PublicServices = FACADES.get(services) ?? {
    ...services,
    budget: services.scheduler,
    bulkLoads: entry.bulkLoads,
    consistent: databasesOf(services),
    hybridNowMs: services.nowMs,
    inDatabase: (database) => facadeOf(services.inDatabase(database), replica),
    keysHeld: () => ({ ...kindOf(services).keysHeld(), slots: slotsOwnedBy(services) }),
    contextKey: () => entry.contextKey(),
    countCopies: (copies, done) => entry.countCopies(copies, done),
    countKeys: (done) => entry.countKeys(done),
    endTrace: (trace) => entry.endTrace(trace),
    read: (key, consistency, done, options) => entry.read(key, consistency, done, options),
    readLocal: (key) => entry.readLocal(key),
    scan: (request, done) => entry.scan(request, done),
    write: (key, operation, consistency, done, options) =>
      entry.write(key, withBuffers(operation), consistency, done, options),
    scanLocal: (range) => {
      const { status, records, covered } = replica.scan({
        ...range,
        database: services.database,
        generation: services.generation(),
      });
      return status === 'ok' ? { records, covered } : undefined;
    },
  };
  FACADES.set(services, facade);
  return facade;
}

/** A program may give the arguments of commands as plain byte arrays. */
function withBuffers(operation: WriteOperation): WriteOperation {
  if (operation.type !== 'commands') return operation;
  return { ...operation, commands: operation.commands.map((args) => args.map((each) => Buffer.from(each))) };
}
