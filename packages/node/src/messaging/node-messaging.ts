/** Builds the broker of a node with its users, and connects them to the node's store. */
import { Buffer } from 'node:buffer';
import { decodeTrustedRecord, encodeAddress, isLive } from '@kvd/replication';
import { slotIn } from '../cluster/keyspaces/database-layout.ts';
import { Broker } from './broker.ts';
import { KeyspaceEvents } from './keyspace-events.ts';
import { TrackingTable } from './tracking/tracking-table.ts';
import { Subscriptions } from './subscriptions.ts';
import { WaitingClients } from './waiting-clients.ts';
import { MemberReports } from './member-reports.ts';
import { ScriptBridge } from './script-bridge.ts';
import type { RequestEffects } from '../cluster/driver/effects.ts';
import { ExpiryReports } from '../always-writable/driver/expiry-reports.ts';
import { reportsRebuild } from '../cluster/replicas/rebuild-progress.ts';
import type { DriverParts } from '../always-writable/driver/driver-parts.ts';
import { STREAM_BACKGROUND } from '../cluster/driver/stream-ids.ts';
import { memoryPlan } from '../resources/memory-plan.ts';

const NO_SUBKEY = Buffer.alloc(0);

type Reach = (node: string) => boolean;

export interface Messaging {
  readonly broker: Broker;
  readonly reports: MemberReports;
  readonly scriptBridge: ScriptBridge;
  readonly subscriptions: Subscriptions;
  readonly events: KeyspaceEvents;
  readonly tracking: TrackingTable;
  /** The clients of this node that are blocked. */
  readonly waitingClients: WaitingClients;
}

export function nodeMessaging(
  parts: DriverParts,
  { now, wakeAt, flushSoon, nextStream }: RequestEffects,
  { reaches, healthOf }: { readonly reaches: Reach; readonly healthOf: (node: string) => string | undefined },
): Messaging {
  const { self, scheduler, hybridNow, runtime } = parts;
  const broker = new Broker({
    self,
    timers: runtime.timers,
    send: (to, message) => parts.transport.send(to, message),
    nextStream: () => nextStream(STREAM_BACKGROUND),
    now,
    wakeAt,
    flushSoon,
  });
  const holds = (database: number, key: Buffer, atMs?: number): boolean => mayHold(parts, database, key, atMs);
  const waitingClients = new WaitingClients({ broker, timers: runtime.timers, scheduler, hybridNow, holds });
  const subscriptions = new Subscriptions(broker);
  const events = new KeyspaceEvents(broker, subscriptions, parts.config.notifyKeyspaceEvents);
  const bytesMax = memoryPlan(parts.config).trackingBytes;
  const tracking = new TrackingTable({ broker, timers: runtime.timers, bytesMax, view: () => viewOf(parts, reaches) });
  parts.keeper.onPut = (address, state) => {
    waitingClients.stored(address);
    tracking.invalidations.stored(address, state);
  };
  parts.keeper.onDrop = (address) => tracking.invalidations.stored(address, undefined);
  const isServing = (node: string): boolean => reaches(node) && !reportsRebuild(healthOf(node));
  const expiries = new ExpiryReports({ ...parts, events, invalidations: tracking.invalidations, isServing, holds });
  parts.expiry.listener = expiries;
  parts.keeper.onReplaceExpiring = (address, record) => expiries.replaced(address, record);
  parts.keyspaces.onGeneration(() => {
    waitingClients.wakeAll();
    tracking.invalidateAll();
  });
  const reports = new MemberReports({ broker, timers: runtime.timers, hybridNow });
  return { broker, reports, scriptBridge: new ScriptBridge(broker), subscriptions, events, tracking, waitingClients };
}

function viewOf({ placement: { ring }, consistent }: DriverParts, reaches: Reach): string | undefined {
  const leaders = consistent.groups.map(({ forwarder }) => forwarder.leader);
  if (leaders.some((leader) => leader !== undefined && !reaches(leader.node))) return undefined;
  const terms = leaders.map((leader) => leader?.announcement.term);
  return [ring.epoch, ring.members.map(({ id }) => reaches(id)), terms].join();
}

function mayHold({ keyspaces, replica }: DriverParts, database: number, key: Buffer, atMs?: number): boolean {
  const generation = keyspaces.generationOf(database);
  const slot = slotIn({ database, generation: () => generation }, key);
  try {
    const record = replica.read(encodeAddress({ slot, keyspace: database, generation, key, subkey: NO_SUBKEY }));
    return record !== undefined && isLive(decodeTrustedRecord(record), atMs);
  } catch {
    // The record cannot be read here. The client's attempt will find it elsewhere, or report the error.
    return true;
  }
}
