/** Builds the broker of a node with its users, and connects them to the node's store. */
import { Buffer } from 'node:buffer';
import {
  decodeAddress,
  decodeTrustedRecord,
  type DottedRecord,
  encodeAddress,
  isElement,
  isLive,
  KEY_TYPES,
  keyAddressOf,
  shownUntilMs,
} from '@kvd/replication';
import { slotIn } from '../keyspaces/database-layout.ts';
import { Broker, textOf } from '../messaging/broker.ts';
import { KeyspaceEvents } from '../messaging/keyspace-events.ts';
import { TrackingTable } from '../messaging/tracking/tracking-table.ts';
import { Subscriptions } from '../messaging/subscriptions.ts';
import { WaitingClients } from '../messaging/waiting-clients.ts';
import { MemberReports } from '../messaging/member-reports.ts';
import type { RequestEffects } from '../requests/effects.ts';
import type { NodeParts } from './node-parts.ts';
import { STREAM_BACKGROUND } from '../requests/stream-ids.ts';

const NO_SUBKEY = Buffer.alloc(0);
/** The share of `maxMemoryBytes` for tracked keys. */
const TRACKING_SHARE = 1 / 8;

type Reach = (node: string) => boolean;

export interface Messaging {
  readonly broker: Broker;
  readonly reports: MemberReports;
  readonly subscriptions: Subscriptions;
  readonly events: KeyspaceEvents;
  readonly tracking: TrackingTable;
  readonly waitingClients: WaitingClients;
}

export function nodeMessaging(
  parts: NodeParts,
  { now, wakeAt, flushSoon, nextStream }: RequestEffects,
  reaches: Reach,
): Messaging {
  const { self, budget, hybridNow, runtime } = parts;
  const broker = new Broker({
    self,
    timers: runtime.timers,
    send: (to, message) => parts.transport.send(to, message),
    nextStream: () => nextStream(STREAM_BACKGROUND),
    now,
    wakeAt,
    flushSoon,
  });
  const holds = (database: number, key: Buffer): boolean => mayHold(parts, database, key);
  const waitingClients = new WaitingClients({ broker, timers: runtime.timers, budget, hybridNow, holds });
  const subscriptions = new Subscriptions(broker);
  const events = new KeyspaceEvents(broker, subscriptions, parts.config.notifyKeyspaceEvents);
  const bytesMax = parts.config.maxMemoryBytes * TRACKING_SHARE;
  const tracking = new TrackingTable({ broker, timers: runtime.timers, bytesMax, view: () => viewOf(parts, reaches) });
  parts.keeper.onPut = (address, state) => {
    waitingClients.stored(address);
    tracking.invalidations.stored(address, state);
  };
  parts.keeper.onRemove = (address) => tracking.invalidations.stored(address, undefined);
  parts.keeper.onReplaceExpiring = expiryReporter(parts, events, reaches);
  parts.keyspaces.onGeneration(() => {
    waitingClients.wakeAll();
    tracking.invalidateAll();
  });
  const reports = new MemberReports({ broker, timers: runtime.timers, hybridNow });
  return { broker, reports, subscriptions, events, tracking, waitingClients };
}

function viewOf({ placement: { ring }, consistent }: NodeParts, reaches: Reach): string | undefined {
  const leaders = consistent.numbers.map((database) => consistent.group(database)?.forwarder.leader);
  if (leaders.some((leader) => leader !== undefined && !reaches(leader.node))) return undefined;
  const terms = leaders.map((leader) => leader?.announcement.term);
  return [ring.epoch, ring.members.map(({ id }) => reaches(id)), terms].join();
}

/** Only the first reachable owner reports an expiry. It coordinates the key's writes, so it knows the latest TTL. */
function expiryReporter(
  parts: NodeParts,
  events: KeyspaceEvents,
  reaches: Reach,
): (address: Uint8Array, record: DottedRecord) => void {
  const { placement, self, replica, runtime, keeper } = parts;
  const startedMs = runtime.clock.monotonicMs();
  return (address, record) => {
    if (!events.isOn) return;
    const untilMs = shownUntilMs(record);
    const agoMs = replica.nowMs() - untilMs;
    // While this node was down, another owner has reported the expiry, or has changed the TTL.
    if (agoMs < 0 || agoMs > runtime.clock.monotonicMs() - startedMs) return;
    const { slot, keyspace, key } = decodeAddress(address);
    if (placement.ring.row(slot).find(reaches) !== self) return;
    const publish = (flag: string, name: string): void =>
      events.publish(keyspace, { flag, name, key }, `${name} ${keyspace} ${untilMs} ${textOf(key)}`);
    if (!isElement(address)) return publish('x', 'expired');
    // The fields of a deleted hash stay until they are swept.
    if (!mayHold(parts, keyspace, Buffer.from(key))) return;
    publish('h', 'hexpired');
    if (keeper.stores.summaries.liveOf(keyAddressOf(address), KEY_TYPES.indexOf('hash')) === 0) publish('g', 'del');
  };
}

function mayHold({ keyspaces, replica }: NodeParts, database: number, key: Buffer): boolean {
  const generation = keyspaces.generationOf(database);
  const slot = slotIn({ database, generation: () => generation }, key);
  try {
    const record = replica.read(encodeAddress({ slot, keyspace: database, generation, key, subkey: NO_SUBKEY }));
    return record !== undefined && isLive(decodeTrustedRecord(record));
  } catch {
    // The record cannot be read here. The client's attempt will find it elsewhere, or report the error.
    return true;
  }
}
