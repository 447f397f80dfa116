/** Reports to the machines that a connection to a peer has opened or closed. */
import { hintTargetOf } from '@kvd/replication';
import type { RequestEffects } from '../../cluster/driver/effects.ts';
import type { DriverParts } from './driver-parts.ts';
import type { Machines } from './machines.ts';

export class Links {
  readonly #parts: DriverParts;
  readonly #machines: Machines;
  readonly #effects: RequestEffects;

  constructor(parts: DriverParts, machines: Machines, effects: RequestEffects) {
    this.#parts = parts;
    this.#machines = machines;
    this.#effects = effects;
  }

  connected(node: string): void {
    const machines = this.#machines;
    machines.status.changed();
    this.#effects.run(() => {
      machines.watch.connected(node, this.#effects.now());
      const datacenter = machines.remoteDatacenterOf(node);
      if (datacenter === undefined) machines.status.slow.connected(node, this.#parts.transport.incarnation(node));
      else machines.handoff.reachable(hintTargetOf(datacenter), this.#effects.now());
      machines.keyspaces.connected(node);
      machines.scripts.connected(node);
      machines.changes.connected(node, this.#effects.now());
      machines.messaging.broker.connected(node);
    });
  }

  /** Called when the connection that carries the node's requests opens or closes. */
  calledBy(node: string, isThere: boolean): void {
    const machines = this.#machines;
    machines.status.calledBy(node, isThere ? this.#effects.now() : undefined);
    this.#effects.run(() => {
      machines.watch.calledBy(node, isThere, this.#effects.now());
      machines.messaging.broker.forget(node);
    });
  }

  disconnected(node: string): void {
    const machines = this.#machines;
    machines.status.changed();
    this.#effects.run(() => {
      const now = this.#effects.now();
      machines.status.lost(node);
      machines.status.slow.disconnected(node);
      machines.traces.lost(node);
      machines.groups.unreachable(node);
      machines.across.unreachable(node);
      const datacenter = machines.remoteDatacenterOf(node);
      if (datacenter !== undefined && !machines.across.isReachable(datacenter)) {
        machines.handoff.unreachable(hintTargetOf(datacenter), now);
      }
      machines.writes.unreachable(node, now);
      machines.local.writes.leases.unreachable(node, now);
      machines.reads.unreachable(node, now);
      machines.preReads.unreachable(node, now);
      machines.router.unreachable(node, now);
      machines.scans.unreachable(node, now);
      machines.keys.unreachable(node, now);
      machines.collectionSync.unreachable(node);
      machines.watch.disconnected(node, now);
      machines.keyspaces.unreachable(node);
      machines.scripts.unreachable(node);
      machines.changes.unreachable(node, now);
      machines.messaging.broker.disconnected(node);
    });
  }
}
