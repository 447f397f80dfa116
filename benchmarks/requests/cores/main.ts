/**
 * `npm run bench -- cores`: the CPU time that a node takes for a request of a cluster client, with one core, with two
 * cores behind the shared port, and with two cores at direct ports. The nodes are loaded in turns. Linux only.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Cluster } from 'ioredis';
import { describeMachine, machineLine } from '../../shared/machine.ts';
import { removeDataAtExit, rootDirectory, withDirectory } from '../../shared/places.ts';
import { run, type Service, serve, sourceArguments } from '../../shared/processes.ts';
import { table } from '../../shared/report.ts';
import { median } from '../../shared/results.ts';
import { exitOnHelp } from '../../shared/help.ts';

exitOnHelp(`npm run bench -- cores [flags]
  --rounds N    measurements of each node
  --requests N  requests in a round, for each core, so that every process has the same load and warm-up
  --clients N   requests in flight, for each core
  --port N      the first of 30 ports
  --round-trip  also measure a message between two cores`);

const HOST = '127.0.0.1';
const KEYS = 10_000;
const VALUE = 'x'.repeat(100);
/** A node's ports: the shared one, then the direct ones, and from PEER_PORT_OFFSET those for peers. */
const PORTS_PER_NODE = 10;
const PEER_PORT_OFFSET = 5;
const START_TIMEOUT_MS = 180_000;
/** Rounds that are not counted, because the nodes are still compiling their hot code. */
const WARM_UP_ROUNDS = 2;
const COMMANDS = ['SET', 'GET'] as const;
type Command = (typeof COMMANDS)[number];

type Subject = readonly [name: string, cores: number, flags: (port: number) => string];
const SUBJECTS: readonly Subject[] = [
  ['one core', 1, (port) => `--initial-members a=${HOST}:${port}@${port + PEER_PORT_OFFSET}`],
  ['two cores, shared port', 2, () => '--cores 2'],
  ['two cores, direct ports', 2, (port) => `--cores 2 --direct-port ${port + 1}`],
];

interface Node {
  readonly name: string;
  readonly cores: number;
  readonly service: Service;
  readonly client: Cluster;
  /** CPU time per request, for each round. */
  readonly us: Record<Command, number[]>;
}

const { values } = parseArgs({
  options: {
    rounds: { type: 'string', default: '7' },
    requests: { type: 'string', default: '40000' },
    clients: { type: 'string', default: '50' },
    port: { type: 'string', default: '21700' },
    'round-trip': { type: 'boolean', default: false },
  },
});
const [rounds, requests, clients] = [positive('rounds'), positive('requests'), positive('clients')];
const firstPort = positive('port');

function positive(flag: 'rounds' | 'requests' | 'clients' | 'port'): number {
  if (!/^[1-9]\d*$/.test(values[flag])) throw new RangeError(`--${flag} must be a positive integer`);
  return Number(values[flag]);
}

async function start([name, cores, flags]: Subject, port: number, directory: string): Promise<Node> {
  const kvd = sourceArguments(join(rootDirectory, 'packages/cli/src/bin/kvd.ts'), false);
  const ports = `--port ${port} --peer-port ${port + PEER_PORT_OFFSET} --admin-port 0`;
  const settings = `--supervised --id a ${ports} ${flags(port)}`.split(' ');
  const service = serve(process.execPath, [...kvd, 'start', ...settings, '--data', join(directory, `${port}`)]);
  const deadline = Date.now() + START_TIMEOUT_MS;
  // The lines of single cores go to stderr.
  while (!service.hasPrinted('a ready')) {
    if (service.hasEnded() || Date.now() > deadline) {
      await service.stop();
      throw new Error(`${name} did not start: ${service.output()}`);
    }
    await sleep(100);
  }
  return { name, cores, service, client: new Cluster([{ host: HOST, port }]), us: { SET: [], GET: [] } };
}

/** Resolves to the CPU time per request of all the node's processes. */
async function load({ cores, service, client }: Node, command: Command): Promise<number> {
  let left = requests * cores;
  const loop = async (): Promise<void> => {
    while (left-- > 0) {
      const key = `key:${Math.floor(Math.random() * KEYS)}`;
      await (command === 'SET' ? client.set(key, VALUE) : client.get(key));
    }
  };
  const beforeUs = service.processorUs();
  await Promise.all(Array.from({ length: clients * cores }, loop));
  return (service.processorUs() - beforeUs) / (requests * cores);
}

function report(nodes: readonly Node[]): string {
  const cells = ({ us }: Node, command: Command): readonly string[] => {
    const ratios = us[command].map((each, round) => each / (nodes[0]?.us[command][round] ?? Number.NaN));
    const range = `${Math.min(...ratios).toFixed(2)}–${Math.max(...ratios).toFixed(2)}`;
    return [median(us[command]).toFixed(1), us === nodes[0]?.us ? '' : `${median(ratios).toFixed(2)} (${range})`];
  };
  return table(
    [
      `ioredis Cluster, ${clients} in flight per core`,
      'ports',
      ...COMMANDS.flatMap((command) => [`${command}, µs`, '÷ one core']),
    ],
    nodes.map((node) => [
      node.name,
      `${node.client.nodes().length}`,
      ...COMMANDS.flatMap((command) => cells(node, command)),
    ]),
  );
}

console.log(machineLine(describeMachine()));
removeDataAtExit();
await withDirectory(async (directory) => {
  const nodes: Node[] = [];
  try {
    for (const [i, subject] of SUBJECTS.entries()) {
      nodes.push(await start(subject, firstPort + i * PORTS_PER_NODE, directory));
    }
    for (let round = -WARM_UP_ROUNDS; round < rounds; round++) {
      for (const command of COMMANDS) {
        for (const node of nodes) {
          const us = await load(node, command);
          if (round >= 0) node.us[command].push(us);
        }
      }
    }
    console.log(report(nodes));
  } finally {
    for (const { client } of nodes) client.disconnect();
    await Promise.all(nodes.map(({ service }) => service.stop()));
  }
});
if (values['round-trip']) {
  const roundTrip = sourceArguments(join(import.meta.dirname, 'round-trip.ts'), false);
  console.log(await run(process.execPath, [...roundTrip, `${firstPort}`], { timeoutMs: 300_000 }));
}
