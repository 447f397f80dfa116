/**
 * `npm run bench -- datacenters`: two data centres of three nodes each, with a proxy that delays the link between them.
 * The link is cut for a minute while clients on both sides use their local nodes. The clients must not notice, and both
 * sides must converge soon after the link returns.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { NODE_HOST, ProxiedCluster } from '../../test/integration/support/proxied-cluster.ts';
import { type Answered, SteadyLoad } from '../../test/integration/support/steady-load.ts';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { table } from '../shared/report.ts';

const HELP = `npm run bench -- datacenters [flags]
  --rate N      requests a second in each data centre, half of them writes (default 200)
  --bytes N     of each value (default 1024)
  --delay N     milliseconds that the link takes each way (default 40)
  --cut N       seconds for which it is cut (default 60)
It ends with code 1 when anything is not as it must be.`;

const KEYS = 3000;
const CALM_S = 30;
const SETTLE_MS = 5000;
/** What must hold. */
const SLOWER_MAX = 1.3;
const CONVERGED_S_MAX = 10;
const LINK_BYTES_MAX = 1.15;

const { values: flags } = parseArgs({
  options: {
    rate: { type: 'string', default: '200' },
    bytes: { type: 'string', default: '1024' },
    delay: { type: 'string', default: '40' },
    cut: { type: 'string', default: '60' },
    help: { type: 'boolean', default: false },
  },
});
const [rate, valueBytes, delayMs, cutS] = [flags.rate, flags.bytes, flags.delay, flags.cut].map(Number) as [
  number,
  number,
  number,
  number,
];

/** A data centre, with clients of its own, and a database of its own that they use. */
class Side {
  readonly name: string;
  readonly load = new SteadyLoad({ keys: KEYS, valueBytes, rate, underWayMax: rate * 5 });
  readonly #clients: readonly Redis[];

  constructor(cluster: ProxiedCluster, name: string, nodes: readonly number[], database: number) {
    this.name = name;
    this.#clients = nodes.map((node) =>
      new Redis({ host: NODE_HOST, port: cluster.portOf(node), db: database }).on('error', () => {}),
    );
  }

  get client(): Redis {
    return this.#clients[0] as Redis;
  }

  begin(): void {
    this.load.begin(this.#clients);
  }

  end(): void {
    for (const client of this.#clients) client.disconnect();
  }
}

function p99Of(answered: readonly Answered[]): number {
  const tookMs = answered.map((each) => each.tookMs).sort((a, b) => a - b);
  return tookMs[Math.floor(tookMs.length * 0.99)] ?? 0;
}

interface Finding {
  readonly what: string;
  readonly found: string;
  readonly wanted: string;
  readonly isMet: boolean;
}

function finding(what: string, value: number, most: number, show: (value: number) => string): Finding {
  return { what, found: show(value), wanted: `at most ${show(most)}`, isMet: value <= most };
}

async function measure(cluster: ProxiedCluster): Promise<readonly Finding[]> {
  const { proxy } = cluster;
  const [eu, us] = [cluster.membersOf('eu'), cluster.membersOf('us')];
  const crossed = (): number =>
    eu
      .flatMap((a) => us.map((b) => [a, b] as const))
      .reduce((sum, [a, b]) => {
        return sum + proxy.counters(a, b).forwardedBytes + proxy.counters(b, a).forwardedBytes;
      }, 0);
  proxy.between(eu, us, { kind: 'delay', ms: delayMs });
  // Each side in a database of its own, so that what it acknowledged is all that can be there.
  const sides = [new Side(cluster, 'eu', [1, 2, 3], 0), new Side(cluster, 'us', [4, 5, 6], 1)] as const;
  const readers = [sides[1].client.duplicate({ db: 0 }), sides[0].client.duplicate({ db: 1 })] as const;
  for (const side of sides) await side.load.fill(side.client);
  await sleep(SETTLE_MS);
  for (const side of sides) side.begin();
  await sleep(SETTLE_MS);

  const beganMs = performance.now();
  const seconds = (): number => (performance.now() - beganMs) / 1000;
  const answered = (fromS: number, toS: number): readonly Answered[] =>
    sides.flatMap(({ load }) =>
      load.answered.filter(({ atMs }) => atMs >= beganMs + fromS * 1000 && atMs < beganMs + toS * 1000),
    );

  const writes = (): number => sides.reduce((sum, { load }) => sum + load.writes, 0);
  const [writesBefore, bytesBefore] = [writes(), crossed()];
  await sleep(CALM_S * 1000);
  const linkShare = (crossed() - bytesBefore) / ((writes() - writesBefore) * valueBytes);
  const cutAtS = seconds();
  proxy.between(eu, us, { kind: 'drop' });
  await sleep(cutS * 1000);
  const healedAtS = seconds();
  proxy.between(eu, us, { kind: 'delay', ms: delayMs });
  const written = sides.map(({ load }) => load.acknowledged());
  const missing = async (): Promise<number> => {
    const each = sides.map(({ load }, i) => load.missingOf(written[i] as Uint32Array, readers[i] as Redis));
    return (await Promise.all(each)).flat().length;
  };
  let left = await missing();
  while (left > 0 && seconds() < healedAtS + 6 * CONVERGED_S_MAX) left = await missing();
  const convergedS = seconds() - healedAtS;
  await sleep(CALM_S * 500);
  for (const { load } of sides) await load.end();
  const failures = sides.flatMap(({ load }) => load.failures);
  const wrong = sides.flatMap(({ load }) => load.wrong);
  for (const problem of [...new Set(failures), ...wrong].slice(0, 5)) console.error(problem);
  if (failures.length > 0) console.error(cluster.log());
  for (const each of [...sides, ...readers.map((reader) => ({ end: () => reader.disconnect() }))]) each.end();

  const [upMs, downMs] = [p99Of(answered(0, cutAtS)), p99Of(answered(cutAtS, healedAtS))];
  const count = (value: number): string => value.toLocaleString('en-US');
  const all = sides.reduce((sum, { load }) => sum + load.answered.length, 0);
  return [
    finding(`failed, of ${count(all)} requests`, failures.length, 0, count),
    finding('wrong answers', wrong.length, 0, count),
    finding(`p99 with the link, by ${downMs.toFixed(1)} ms without`, upMs / downMs, SLOWER_MAX, (value) =>
      value.toFixed(2),
    ),
    finding('until both sides have the same', convergedS, CONVERGED_S_MAX, (value) => `${value.toFixed(1)} s`),
    finding('bytes over the link, by those of the values', linkShare, LINK_BYTES_MAX, (value) => value.toFixed(2)),
  ];
}

async function main(): Promise<void> {
  if (flags.help) return console.log(HELP);
  console.log(machineLine(describeMachine()));
  const cluster = await ProxiedCluster.start(6, ['eu', 'eu', 'eu', 'us', 'us', 'us']);
  try {
    const findings = await measure(cluster);
    const rows = findings.map(({ what, found, wanted, isMet }) => [what, found, wanted, isMet ? 'yes' : 'NO']);
    console.log(table(['', 'found', 'wanted', 'met'], rows));
    if (findings.some(({ isMet }) => !isMet)) process.exitCode = 1;
  } finally {
    await cluster.stop();
  }
}

await main();
