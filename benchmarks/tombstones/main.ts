/**
 * `npm run bench -- tombstones`: keys are written and deleted, others are written and expire. Printed is when the data directories
 * of three nodes have the size again that they had before, and how long a SCAN over the rest takes before and afterwards.
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { withCluster } from '../shared/dev-cluster.ts';
import { describeMachine, machineLine } from '../shared/machine.ts';

const HELP = `npm run bench -- tombstones [flags], after npm run build
  --keep N     keys that stay (default 500000)
  --keys N     keys that are deleted, and as many that expire (default 1000000)
  --bytes N    of each value (default 100)
  --grace MS   for which deletes are remembered at least (default 600000)
  --port N     the first of three ports (default 7479)`;

const PAGE = 500;
const CONNECTIONS = 4;
const LIFE_MS = 5000;
const LOOK_EVERY_MS = 10_000;
/** The directories have their size back when they are no larger than this. */
const SHARE = 1.02;
const TIMEOUT_MS = 1_200_000;

const { values: flags } = parseArgs({
  options: {
    keep: { type: 'string', default: '500000' },
    keys: { type: 'string', default: '1000000' },
    bytes: { type: 'string', default: '100' },
    grace: { type: 'string', default: '600000' },
    port: { type: 'string', default: '7479' },
    help: { type: 'boolean', default: false },
  },
});
const [keep, keys, bytes, grace, port] = [flags.keep, flags.keys, flags.bytes, flags.grace, flags.port].map(Number) as [
  number,
  number,
  number,
  number,
  number,
];

function connect(node: number): Redis {
  return new Redis({ host: '127.0.0.1', port: port + node - 1 });
}

async function run(count: number, name: string, command: (i: number) => readonly (string | number)[]): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    const client = connect(1 + (next % 3));
    for (let from = next; from < count; from = next) {
      next = from + PAGE;
      const pipeline = client.pipeline();
      for (let i = from; i < Math.min(count, next); i++) pipeline.call(...(command(i) as [string, ...string[]]));
      for (const [error] of (await pipeline.exec()) ?? []) if (error !== null) throw error;
    }
    client.disconnect();
  };
  const beganMs = performance.now();
  await Promise.all(Array.from({ length: CONNECTIONS }, worker));
  console.log(`${name}: ${count} keys in ${((performance.now() - beganMs) / 1000).toFixed(1)} s`);
}

function bytesOf(directory: string): number {
  let sum = 0;
  for (const entry of readdirSync(directory, { withFileTypes: true, recursive: true })) {
    if (!entry.isFile()) continue;
    try {
      sum += statSync(join(entry.parentPath, entry.name)).size;
    } catch {
      // A compaction has just removed it.
    }
  }
  return sum;
}

/** Once no directory changes any more. */
async function settledSizes(data: string): Promise<readonly number[]> {
  const sizes = (): readonly number[] => [1, 2, 3].map((node) => bytesOf(join(data, `node-${node}`)));
  for (let before = sizes(); ;) {
    await sleep(LOOK_EVERY_MS);
    const after = sizes();
    if (after.join() === before.join()) return after;
    before = after;
  }
}

async function scanSeconds(): Promise<{ readonly seconds: number; readonly found: number }> {
  const client = connect(2);
  const beganMs = performance.now();
  let found = 0;
  for (let cursor = '0'; ;) {
    const [next, page] = await client.scan(cursor, 'COUNT', 1000);
    found += page.length;
    cursor = next;
    if (cursor === '0') break;
  }
  client.disconnect();
  return { seconds: (performance.now() - beganMs) / 1000, found };
}

const mib = (size: number): string => (size / 1024 / 1024).toFixed(1);

async function measure(data: string): Promise<void> {
  const value = (i: number): string => `${i}:`.padEnd(bytes, String(i * 7919));
  await run(keep, 'written, to stay', (i) => ['SET', `keep:${i}`, value(i)]);
  const before = await settledSizes(data);
  const scanBefore = await scanSeconds();
  console.log(`before: ${before.map(mib).join(', ')} MiB; SCAN ${scanBefore.seconds.toFixed(1)} s`);
  await run(keys, 'written, to be deleted', (i) => ['SET', `gone:${i}`, value(i)]);
  await run(keys, 'written, to expire', (i) => ['SET', `due:${i}`, value(i), 'PX', LIFE_MS]);
  await run(keys, 'deleted', (i) => ['DEL', `gone:${i}`]);
  const beganMs = performance.now();
  const minutes = (): string => ((performance.now() - beganMs) / 60_000).toFixed(1);
  for (;;) {
    const now = [1, 2, 3].map((node) => bytesOf(join(data, `node-${node}`)));
    console.log(`after ${minutes()} min: ${now.map(mib).join(', ')} MiB`);
    if (now.every((size, i) => size <= (before[i] as number) * SHARE)) break;
    if (performance.now() - beganMs > TIMEOUT_MS + grace) {
      process.exitCode = 1;
      break;
    }
    await sleep(LOOK_EVERY_MS);
  }
  const scanAfter = await scanSeconds();
  console.log(`afterwards: SCAN ${scanAfter.seconds.toFixed(1)} s, ${scanAfter.found} keys`);
  if (scanAfter.found !== keep) process.exitCode = 1;
}

if (flags.help) console.log(HELP);
else {
  console.log(machineLine(describeMachine()));
  await withCluster(port, ['--delete-grace-ms', `${grace}`], measure);
}
