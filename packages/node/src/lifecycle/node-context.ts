/** The state that the steps of starting and stopping a node share. */
import type { Engine } from '@kvd/lsm';
import type { FillWatch } from '../background/fill-watch.ts';
import type { DamageRepair } from '../background/damage-repair.ts';
import type { NodeConfig } from '../settings/config.ts';
import type { Driver } from '../requests/driver.ts';
import { NodeError } from '../errors.ts';
import type { ClusterState } from '../placement/cluster-state.ts';
import type { Copies } from '../placement/copies.ts';
import type { Runtime } from '../runtime/runtime.ts';
import type { RespServer } from '../clients/server.ts';
import type { NodeServices } from '../requests/services.ts';
import type { Transport } from '../peers/transport.ts';

/** The parts that exist so far. A restart within the process replaces them one by one, so read them at each use. */
export interface Running {
  engine?: Engine;
  driver?: Driver;
  transport?: Transport;
  server?: RespServer;
  services?: NodeServices;
  copies?: Copies;
  clusterState?: ClusterState;
  fillWatch?: FillWatch;
  damageRepair?: DamageRepair;
  /** What runs in the background beside the driver. */
  jobs: readonly { stop(): void }[];
  /** Why the engine takes no more writes. */
  failure?: Error;
}

export interface NodeContext {
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly running: Running;
  readonly isStarting: () => boolean;
  /** True while other members know a later incarnation of this node than the one it runs with. */
  readonly isOutgrown: () => boolean;
}

export function pause({ runtime }: NodeContext, ms: number): Promise<void> {
  return new Promise((resolve) => void runtime.timers.set(ms, resolve));
}

/** Throws NODE_STOPPED. */
export function throwIfStopped(node: NodeContext): void {
  if (!node.isStarting()) throw new NodeError('NODE_STOPPED', 'the node was stopped while it started');
}
