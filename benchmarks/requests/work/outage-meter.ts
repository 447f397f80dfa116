/**
 * The process that counts the work of an outage in an always-writable database. It prints `Work[]` as JSON, with the
 * functions if its argument is `sites`. Clients replace a fifth of the keys through two of the three nodes.
 *
 * `catch-up` is the work of all nodes from the third one's start until it is current, for each write that it has missed.
 * The work of the same restart without missed writes is subtracted.
 */
import { startCounting } from './calls.ts';
import { CLIENTS, Clients, type Member, NODES, type Round, startNodes } from './cluster.ts';
import { callsAndIo, heapBytes, type Instrument, inspector, nothing } from './instruments.ts';
import { type IoCounts, OUTAGE_ROWS, type Site, sumOf, type Work } from './report.ts';
import { exchange } from './workloads.ts';

const [PARTS, ROUNDS] = [5, 60];
const WRITES = ROUNDS * CLIENTS;
/** A node that has returned is current within this time. */
const RETURN_MS = 15_000;
const VALUE = 'v'.repeat(100);

Buffer.poolSize = 8 * 1024;
const { world, members } = await startNodes(NODES, {
  engine: { memtableSizeBytes: 128 << 20, blobValueBytesMin: 0 },
  // A periodic round would count in some rows only.
  antiEntropyIntervalMs: 86_400_000,
});
const third = members.at(-1) as Member;
const clients = new Clients(world, NODES - 1);

let written = 0;

async function write<Result>(instrument: Instrument<Result>): Promise<Result> {
  const set = () => exchange(/^\+OK\r\n$/, 'SET', `key:${written++ % (PARTS * WRITES)}`, VALUE);
  const rounds = Array.from({ length: ROUNDS }, (): Round => Array.from({ length: CLIENTS }, set));
  const result = await instrument(() => clients.run(rounds), WRITES);
  clients.check(rounds);
  return result;
}

async function restart(): Promise<void> {
  await world.settle(third.start());
  await world.wait(RETURN_MS);
  if (members.some(({ node }) => Object.keys(node.services.stats().hintsPending).length > 0))
    throw new Error(`hints are left after ${RETURN_MS} simulated ms`);
}

async function outage<Result>(
  instrument: Instrument<Result>,
): Promise<Record<'up' | 'down' | 'back' | 'bare', Result>> {
  const up = await write(instrument);
  await third.stop();
  await world.wait(1000);
  const down = await write(instrument);
  const back = await instrument(restart, WRITES);
  await third.stop();
  await world.wait(1000);
  return { up, down, back, bare: await instrument(restart, WRITES) };
}

for (let part = 0; part < PARTS; part++) await write(nothing);
await outage(nothing);
const bytes = await outage(heapBytes);
await startCounting(inspector);
const { up, down, back, bare } = await outage(callsAndIo);

function without(sites: readonly Site[], others: readonly Site[]): Site[] {
  const all = [...sites, ...others.map((site) => ({ ...site, amount: -site.amount }))];
  const groups = Map.groupBy(all, ({ file, name }) => `${file} ${name}`);
  return Array.from(groups.values(), (same) => ({ ...(same[0] as Site), amount: sumOf(same) }));
}

const added = Object.entries(back.io).map(([name, count]) => [
  name,
  +(count - bare.io[name as keyof IoCounts]).toFixed(2),
]);
const rows = [
  { ...up, bytes: bytes.up },
  { ...down, bytes: bytes.down },
  { calls: without(back.calls, bare.calls), io: Object.fromEntries(added) as IoCounts, bytes: bytes.back - bytes.bare },
];
const results = rows.map(
  ({ calls, io, bytes }, row): Work => ({
    kind: 'default',
    command: OUTAGE_ROWS[row] as Work['command'],
    calls: Math.round(sumOf(calls)),
    heapBytes: Math.round(bytes),
    ...io,
    ...(process.argv[2] === 'sites' && { sites: { calls, heapBytes: [] } }),
  }),
);
console.log(JSON.stringify(results));
