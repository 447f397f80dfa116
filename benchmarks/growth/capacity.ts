/** How much a cluster can serve once each node has its share of a core. A benchmark's load is a part of that. */
import type { ElasticCluster } from '../../test/integration/support/elastic-cluster.ts';
import type { SteadyLoad, Store } from '../../test/integration/support/steady-load.ts';
import type { CpuShares } from '../shared/cpu-shares.ts';

const UNDER_WAY = 96;
const WARM_UP_MS = 20_000;
const MEASURED_MS = 15_000;

/** The nodes must be running. */
export function limitNodes(cluster: ElasticCluster, shares: CpuShares | undefined, nodes: readonly number[]): void {
  for (const node of nodes) shares?.limit([cluster.pidOf(node) as number]);
}

/**
 * Warms the nodes up, calls `limit`, and returns the requests per second that they then serve to clients that wait for
 * each reply. Under the limit, the warm-up would take several times as long.
 */
export async function measureCapacity(load: SteadyLoad, clients: readonly Store[], limit: () => void): Promise<number> {
  await load.peakRate(clients, UNDER_WAY, WARM_UP_MS);
  limit();
  const capacity = Math.round(await load.peakRate(clients, UNDER_WAY, MEASURED_MS));
  console.error(`the nodes serve at most ${capacity} requests a second`);
  return capacity;
}
