import { expect, it } from 'vitest';
import { measureRequests, type RequestCosts, withCluster } from './measure.ts';

const REQUESTS = 36;
/** A request to another node, and its reply. */
const HOP = 2;
/** A few reads ask all replicas, for read repair. Which ones do depends on the cluster's size. */
const TOLERANCE = 0.5;

function costsWith(nodes: number): Promise<RequestCosts> {
  return withCluster(nodes, (scenario) => measureRequests(scenario, REQUESTS));
}

it('a request to a larger cluster takes no more messages, except for one forwarding hop', async () => {
  const [small, large] = [await costsWith(3), await costsWith(9)];
  for (const command of ['set', 'get'] as const) {
    expect(small[command].primary, command).toBeGreaterThan(0);
    expect(large[command].primary, command).toBeLessThanOrEqual(small[command].primary + TOLERANCE);
    expect(large[command].anyNode, command).toBeLessThanOrEqual(small[command].primary + HOP + TOLERANCE);
  }
});
