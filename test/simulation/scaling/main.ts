/** `npm run campaign -- scaling`: prints the table of cluster sizes in docs/manual/performance.md. */
import { parseArgs } from 'node:util';
import { table } from '../../../benchmarks/shared/report.ts';
import { type IdleTraffic, measureIdle, measureRequests, type RequestCosts, withCluster } from './measure.ts';

const HELP = `npm run campaign -- scaling [--nodes 3,10,30,100] [--json]

Simulates a cluster of each size, from 1 to 250 nodes, and prints the messages per request, the idle traffic and the
memory per node.`;
/** The simulated machines have the addresses of one /24 network. */
const NODES_MAX = 250;
const REQUESTS = 600;

interface Measurement extends RequestCosts {
  readonly nodes: number;
  readonly idle: IdleTraffic;
  /** Of one idle node. */
  readonly memoryBytes: number;
}

const ROWS: readonly (readonly [title: string, cell: (measurement: Measurement) => string])[] = [
  ['messages per `SET`, sent to the primary', ({ set }) => set.primary.toFixed(1)],
  ['messages per `SET`, sent to any node', ({ set }) => set.anyNode.toFixed(1)],
  ['messages per `GET`, sent to the primary', ({ get }) => get.primary.toFixed(1)],
  ['messages per `GET`, sent to any node', ({ get }) => get.anyNode.toFixed(1)],
  ['idle node: messages per second', ({ idle }) => idle.messages.toFixed(1)],
  ['idle node: socket writes per second', ({ idle }) => idle.writes.toFixed(0)],
  ['idle node: kB sent per second', ({ idle }) => (idle.bytes / 1000).toFixed(1)],
  ['idle node: memory, MB', ({ memoryBytes }) => (memoryBytes / 1e6).toFixed(1)],
];

/** The heap and the buffers that are in use. */
function usedBytes(): number {
  if (globalThis.gc === undefined) throw new Error('run Node with --expose-gc');
  // Buffers are freed one collection after their objects.
  for (let i = 0; i < 3; i++) globalThis.gc();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}

function measure(nodes: number): Promise<Measurement> {
  const beforeBytes = usedBytes();
  return withCluster(nodes, async (scenario) => {
    const idle = await measureIdle(scenario);
    const memoryBytes = Math.round((usedBytes() - beforeBytes) / nodes);
    return { nodes, ...(await measureRequests(scenario, REQUESTS)), idle, memoryBytes };
  });
}

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '3,10,30,100' },
    json: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});
const sizes = values.nodes.split(',').map(Number);
if (values.help || !sizes.every((nodes) => Number.isInteger(nodes) && nodes >= 1 && nodes <= NODES_MAX)) {
  (values.help ? console.log : console.error)(HELP);
  process.exit(values.help ? 0 : 2);
}

// Compiled code would otherwise count as memory of the first cluster.
await withCluster(3, measureIdle);
const measurements: Measurement[] = [];
for (const nodes of sizes) {
  console.error(`simulating ${nodes} nodes`);
  measurements.push(await measure(nodes));
}
const rows = ROWS.map(([title, cell]) => [title, ...measurements.map(cell)]);
console.log(values.json ? JSON.stringify(measurements, undefined, 2) : table(['nodes', ...sizes.map(String)], rows));
