/** The broker of a node with its users, and the scripts that the members share. */
import type { Buffer } from 'node:buffer';
import type { Cluster, ClusterParts } from '../cluster/cluster.ts';
import type { Driver, Participant } from '../cluster/driver/driver.ts';
import { STREAM_BACKGROUND } from '../cluster/driver/stream-ids.ts';
import { memoryPlan } from '../resources/memory-plan.ts';
import { Broker, type BrokerDependencies } from './broker.ts';
import { KeyspaceEvents } from './keyspace-events.ts';
import { MemberReports } from './member-reports.ts';
import { ScriptBridge } from './script-bridge.ts';
import { SharedScripts } from './shared-scripts.ts';
import { Subscriptions } from './subscriptions.ts';
import { TrackingTable } from './tracking/tracking-table.ts';
import { WaitingClients } from './waiting-clients.ts';

export interface MessagingParts extends ClusterParts {
  /** Whether this node's replica may have the key, for which a blocked client waits. */
  readonly holds: (database: number, key: Buffer) => boolean;
  /** The leader of each shard of the consistent databases, with its term. */
  readonly leaders: () => readonly ({ readonly node: string; readonly term: number } | undefined)[];
}

export class Messaging implements Participant {
  readonly broker: Broker;
  readonly reports: MemberReports;
  readonly scriptBridge: ScriptBridge;
  /** The bodies of the Lua scripts that the cluster knows. */
  readonly scripts: SharedScripts;
  readonly subscriptions: Subscriptions;
  readonly events: KeyspaceEvents;
  readonly tracking: TrackingTable;
  /** The clients of this node that are blocked. */
  readonly waitingClients: WaitingClients;
  readonly #run: Driver['run'];

  constructor(parts: MessagingParts, { driver, status }: Cluster) {
    const { self, scheduler, hybridNow, holds, config, placement, transport } = parts;
    const [{ timers }, { now, run, send, wakeAt, flushSoon }] = [parts.runtime, driver];
    const nextStream = (): number => driver.nextStream(STREAM_BACKGROUND);
    const transmit: BrokerDependencies['send'] = (to, message) => transport.send(to, message);
    const broker = new Broker({ self, timers, send: transmit, nextStream, now, wakeAt, flushSoon });
    const view = (): string | undefined => viewOf(parts, (id) => id === self || status.reachable(id));
    const peers = (): string[] => placement.ring.members.flatMap(({ id }) => (transport.reachable(id) ? id : []));
    this.#run = run;
    this.broker = broker;
    this.scripts = new SharedScripts({ out: { send, wakeAt }, nextStream, now, run, peers, hybridNow });
    this.waitingClients = new WaitingClients({ broker, timers, scheduler, hybridNow, holds });
    this.subscriptions = new Subscriptions(broker);
    this.events = new KeyspaceEvents(broker, this.subscriptions, config.notifyKeyspaceEvents);
    this.tracking = new TrackingTable({ broker, timers, bytesMax: memoryPlan(config).trackingBytes, view });
    this.reports = new MemberReports({ broker, timers, hybridNow });
    this.scriptBridge = new ScriptBridge(broker);
    parts.keyspaces.onGeneration(() => {
      this.waitingClients.wakeAll();
      this.tracking.invalidateAll();
    });
    driver.participants.push(this);
    driver.handle('scripts scripts-reply notify notify-reply', (from, message) =>
      run(() => {
        if (message.kind === 'scripts' || message.kind === 'scripts-reply') this.scripts.receive(from, message);
        else if (message.kind === 'notify' || message.kind === 'notify-reply') broker.receive(from, message);
      }),
    );
  }

  connected(node: string): void {
    this.scripts.connected(node);
    this.broker.connected(node);
  }

  disconnected(node: string): void {
    this.scripts.unreachable(node);
    this.broker.disconnected(node);
  }

  calledBy(node: string): void {
    this.broker.forget(node);
  }

  ringChanged(): void {
    this.#run(() => this.waitingClients.wakeAll());
  }

  tick(now: number): void {
    this.scripts.tick(now);
    this.broker.tick(now);
  }

  endTurn(): void {
    this.#run(this.#flush);
  }

  readonly #flush = (): void => this.broker.flush();

  stopRequests(): void {
    this.scripts.stop();
  }

  stop(): void {
    this.broker.stop();
  }
}

/** Changes whenever an invalidation may have been lost. Undefined while a leader is unreachable. */
function viewOf(
  { placement: { ring }, leaders }: MessagingParts,
  reaches: (node: string) => boolean,
): string | undefined {
  const known = leaders();
  if (known.some((leader) => leader !== undefined && !reaches(leader.node))) return undefined;
  return [ring.epoch, ring.members.map(({ id }) => reaches(id)), known.map((leader) => leader?.term)].join();
}
