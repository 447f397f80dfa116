/**
 * Makes test/releases/fixtures/format-N with a built checkout of the release that writes that data format:
 *
 *   node test/releases/directories/make-fixture.ts CHECKOUT N
 *
 * Three nodes take the writes and restart, which moves their data into tables. From format 2 on, a fourth node then joins.
 * From format 8 on, two backups go into the folder `backups`, with archived changes between them.
 * One node stops, and the others take the later writes. At the end one node is killed, so that its log has no clean end.
 */
import { execFileSync } from 'node:child_process';
import { globSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { Program, run } from '../../integration/support/program.ts';
import { RawClient } from '../../integration/support/raw-resp.ts';
import { ARCHIVED_WRITES, AWAY, contentsOf, type FixtureCluster } from './contents.ts';

type FixtureNode = FixtureCluster['nodes'][number];

const [checkout, formatText] = process.argv.slice(2);
if (checkout === undefined || formatText === undefined) throw new Error('usage: make-fixture.ts CHECKOUT FORMAT');
const dataFormat = Number(formatText);
const fixture = fileURLToPath(new URL(`../fixtures/format-${dataFormat}`, import.meta.url));
const bin = join(checkout, 'packages/cli/dist/bin');

const nodeOf = (id: string, i: number): FixtureNode => ({ id, port: 11_950 + i, peerPort: 11_960 + i });
const founders = [...'abc'].map(nodeOf);
const newcomers = dataFormat === 1 ? [] : [nodeOf('d', 3)];
const first = nodeOf('a', 0);
const initialMembers = founders.map(({ id, port, peerPort }) => `${id}=127.0.0.1:${port}@${peerPort}`).join(',');
const running = new Map<string, Program>();

function start({ id, port, peerPort }: FixtureNode, ...way: string[]): Program {
  const flags = `--id ${id} --port ${port} --peer-port ${peerPort} --admin-port 0 --supervised`.split(' ');
  const program = new Program([join(bin, 'kvd.js'), 'start', ...flags, '--data', join(fixture, id), ...way]);
  running.set(id, program);
  return program;
}

async function stop(id: string, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
  running.get(id)?.child.kill(signal);
  await running.get(id)?.ended;
  running.delete(id);
}

/** Repeats the command until it succeeds, and returns its output. */
async function kvctl(...args: string[]): Promise<string> {
  for (let tries = 1; ; tries++) {
    const { code, output } = await run([join(bin, 'kvctl.js'), '-p', `${first.port}`, ...args]);
    if (code === 0) return output;
    if (tries === 100) throw new Error(`kvctl ${args.join(' ')}: ${output}`);
    await sleep(500);
  }
}

async function startFounders(): Promise<void> {
  await Promise.all(founders.map((node) => start(node, '--initial-members', initialMembers).line(' ready: ')));
  await kvctl('status');
}

async function admit(node: FixtureNode): Promise<void> {
  await start(node, '--join', `127.0.0.1:${first.port}`).line('waits-to-join');
  for (const action of [['join', node.id], ['commit'], ['watch']]) await kvctl('cluster', ...action);
  await kvctl('status');
}

async function send(commands: readonly string[]): Promise<void> {
  const client = await RawClient.connect(first.port, 2);
  for (const command of commands) {
    const reply = String((await client.pipeline([command.split(' ')]))[0]);
    if (reply.startsWith('-')) throw new Error(`${command}: ${reply}`);
  }
  client.close();
}

const { writes, laterWrites } = contentsOf(dataFormat);
rmSync(fixture, { recursive: true, force: true });
mkdirSync(fixture, { recursive: true });
await startFounders();
await send(writes);
await Promise.all(founders.map(({ id }) => stop(id)));
await startFounders();
for (const node of newcomers) await admit(node);
if (dataFormat >= 8) {
  await kvctl('backup', join(fixture, 'backups'));
  await send(ARCHIVED_WRITES);
  await kvctl('backup', join(fixture, 'backups'));
}
const status = JSON.parse(await kvctl('status', '--json')) as { cluster: Record<string, string> };
await stop(AWAY);
await send(laterWrites);
await stop('b', 'SIGKILL');
await Promise.all([...running.keys()].map((id) => stop(id)));

// These name the process and the host, and hold no data.
for (const name of globSync(['*/kvd.pid', '**/LOCK'], { cwd: fixture })) rmSync(join(fixture, name));
const cluster: FixtureCluster = {
  release: execFileSync('git', ['-C', checkout, 'rev-parse', '--short=7', 'HEAD'], { encoding: 'utf8' }).trim(),
  dataFormat,
  writtenAtMs: Date.now(),
  ringEpoch: Number(status.cluster['cluster_current_epoch']),
  initialMembers,
  nodes: [...founders, ...newcomers],
};
writeFileSync(join(fixture, 'cluster.json'), `${JSON.stringify(cluster, undefined, 2)}\n`);
