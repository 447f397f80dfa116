/** `npm run bench -- backup`: time and memory of a backup and of its restore. Linux only. */
import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { parseArgs } from 'node:util';
import { Redis } from 'ioredis';
import { withCluster } from '../shared/dev-cluster.ts';
import { describeMachine, machineLine } from '../shared/machine.ts';
import { rootDirectory, withDirectory } from '../shared/places.ts';
import { table } from '../shared/report.ts';

const HELP = `npm run bench -- backup [flags]
  --megabytes N   of values, 1000 random bytes each (default 100)
  --baseline DIR  a built checkout of an earlier release, to compare the restore with
  --consistent    in a consistent database
  --port N        the first of three ports (default 7479)`;
const VALUE_BYTES = 1000;
const PIPELINE = 500;
const SAMPLE_MS = 50;

const { values: flags } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '100' },
    baseline: { type: 'string' },
    consistent: { type: 'boolean', default: false },
    port: { type: 'string', default: '7479' },
    help: { type: 'boolean', default: false },
  },
});
const [keys, port] = [(Number(flags.megabytes) * 1e6) / VALUE_BYTES, Number(flags.port)];
const layout = flags.consistent ? ['--consistent-databases', '0'] : [];
const rows: string[][] = [];

async function write(prefix: string, count: number): Promise<void> {
  const client = new Redis({ port });
  for (let from = 0; from < count; from += PIPELINE) {
    const pipeline = client.pipeline();
    for (let i = from; i < Math.min(count, from + PIPELINE); i++)
      pipeline.set(`${prefix}${i}`, randomBytes(VALUE_BYTES));
    for (const [error] of (await pipeline.exec()) ?? []) if (error !== null) throw error;
  }
  client.disconnect();
}

function residentMiB(pid: number | undefined): number {
  try {
    return Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))?.[1] ?? 0) / 1024;
  } catch {
    // The process has just ended.
    return 0;
  }
}

/** Runs kvctl, adds a row to the table, and returns the JSON that it printed. */
async function measure(
  name: string,
  data: string,
  args: readonly string[],
  checkout = rootDirectory,
): Promise<Record<string, number>> {
  const nodes = [1, 2, 3].map((node) => Number(readFileSync(join(data, `node-${node}`, 'kvd.pid'), 'utf8')));
  const largestNode = (): number => Math.max(...nodes.map(residentMiB));
  const [nodeBefore, startedMs] = [largestNode(), performance.now()];
  const program = [join(checkout, 'packages/cli/dist/bin/kvctl.js'), '-p', `${port}`, '--json', ...args];
  const kvctl = spawn(process.execPath, program, { stdio: ['ignore', 'pipe', 'inherit'] });
  const peak = { kvctl: 0, node: nodeBefore };
  const sampler = setInterval(() => {
    peak.kvctl = Math.max(peak.kvctl, residentMiB(kvctl.pid));
    peak.node = Math.max(peak.node, largestNode());
  }, SAMPLE_MS);
  const [printed, [code]] = await Promise.all([text(kvctl.stdout), once(kvctl, 'exit')]);
  clearInterval(sampler);
  if (code !== 0) throw new Error(`kvctl ${args.join(' ')} ended with ${code}: ${printed}`);
  const result = JSON.parse(printed) as Record<string, number>;
  const copied = result['copiedBytes'] === undefined ? '-' : (result['copiedBytes'] / 2 ** 20).toFixed(0);
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1);
  rows.push([name, seconds, copied, peak.kvctl.toFixed(0), `${nodeBefore.toFixed(0)} → ${peak.node.toFixed(0)}`]);
  return { ...result, seconds: Number(seconds) };
}

/** Returns the seconds. */
async function restore(name: string, backups: string, checkout = rootDirectory): Promise<number> {
  let result: Record<string, number> = {};
  await withCluster(
    port,
    [],
    async (data) => void (result = await measure(name, data, ['restore', backups], checkout)),
    checkout,
  );
  if (result['written'] !== keys + keys / 100) throw new Error(`${result['written']} keys were restored`);
  return result['seconds'] as number;
}

async function restoreOfBaseline(backups: string, checkout: string): Promise<number> {
  const backUp = async (data: string): Promise<void> => {
    await write('key:', keys + keys / 100);
    await measure('baseline: backup', data, ['backup', backups], checkout);
  };
  await withCluster(port, layout, backUp, checkout);
  return restore('baseline: restore', backups, checkout);
}

async function main(directory: string): Promise<void> {
  const [backups, compact] = [join(directory, 'backups'), join(directory, 'compact')];
  await withCluster(port, layout, async (data) => {
    await write('key:', keys);
    await measure('first backup', data, ['backup', backups]);
    await write('more:', keys / 100);
    await measure('backup after 1 % more keys', data, ['backup', backups]);
    await measure('verify', data, ['backup', 'verify', backups]);
    const { sizeBytes = 0 } = await measure('compact backup', data, ['backup', compact, '--compact']);
    console.log(`compact backup ÷ values: ${(sizeBytes / ((keys + keys / 100) * VALUE_BYTES)).toFixed(2)}`);
  });
  const seconds = [await restore('restore into a new cluster', backups), await restore('the same, compact', compact)];
  if (flags.baseline !== undefined) {
    const before = await restoreOfBaseline(join(directory, 'baseline'), flags.baseline);
    console.log(
      `speed of the two restores ÷ baseline: ${seconds.map((each) => (before / each).toFixed(1)).join(', ')}`,
    );
  }
  console.log(
    table([`${flags.megabytes} MB`, 'seconds', 'MiB copied', 'MiB of kvctl', 'MiB of the largest node'], rows),
  );
}

if (flags.help) console.log(HELP);
else {
  console.log(machineLine(describeMachine()));
  await withDirectory((directory) => main(directory));
}
