/** What every stage of the request path gets from the node. */
import type { KeyspaceRegistry } from '../../cluster/keyspaces/registry.ts';
import type { KeyspaceSpread } from '../../cluster/keyspaces/spread.ts';
import type { MemberStatus } from '../../cluster/member-status.ts';
import type { Placement } from '../../cluster/placement.ts';
import type { CommandTable } from '../../database/database.ts';
import type { AgreedClock } from '../../peers/agreed-clock.ts';
import type { Scheduler } from '../../resources/scheduler.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import type { NodeConfig } from '../../settings/config.ts';
import type { Replica } from '../replica/replica.ts';
import type { RequestTraces } from '../requests/request-traces.ts';
import type { RequestEffects } from '../requests/stages.ts';
import type { RequestIds } from '../retries/request-ids.ts';
import type { AcrossDatacenters } from './datacenters/across-datacenters.ts';
import type { Fence } from './routing/fence.ts';
import type { Routes } from './routing/routes.ts';
import type { WaitingMerges } from './waiting-merges.ts';

export interface StageDependencies extends RequestEffects {
  readonly self: string;
  readonly config: Required<NodeConfig>;
  readonly runtime: Runtime;
  readonly scheduler: Scheduler;
  readonly clock: AgreedClock;
  readonly placement: Placement;
  readonly keyspaces: KeyspaceRegistry;
  readonly commandTable: CommandTable;
  readonly replica: Replica;
  readonly status: MemberStatus;
  readonly routes: Routes;
  readonly fence: Fence;
  readonly waitingMerges: WaitingMerges;
  readonly ids: RequestIds;
  readonly traces: RequestTraces;
  readonly spread: KeyspaceSpread;
  readonly across: AcrossDatacenters;
}
