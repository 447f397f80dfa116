/** Starts a checkout's node, and lists its commands, INFO fields, metrics and routes, and the JSON that the tools print. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createClient } from 'redis';
import { freeBasePort } from '../../integration/support/free-ports.ts';
import { fieldsOf, jsonEntries } from './command-line-entries.ts';

type NodePackage = typeof import('@kvd/node');

const ROUTES = ['/metrics', '/healthz', '/readyz'];
const JSON_COMMANDS = ['KVD.MEMBERS', 'KVD.STATS', 'KVD.LOCATE k', 'KVD.HOT', 'KVD.CLUSTER STATUS'];
const KVCTL_LINES = [
  ...['put k v', 'get k', 'get k --siblings', 'get absent', 'locate k', 'explain get k', 'explain set k v', 'scan'],
  ...['del k', 'status', 'members', 'ring', 'ring --runs', 'hints', 'bench --requests 20 --clients 1 --keys 5'],
  ...['keyspace set p: --r 1', 'keyspace list', 'keyspace show p:k', 'keyspace unset p:'],
  ...['cluster weight a 2', 'cluster plan', 'cluster status', 'cluster abort', 'no-such-command'],
];
const DB_LINES = ['compact', 'stat', 'verify', 'dump', 'repair', 'repair --salvage --in-place'];

export async function nodeEntries(checkout: string): Promise<string[]> {
  const folder = mkdtempSync(join(tmpdir(), 'kvd-surface-'));
  const data = join(folder, 'plain');
  try {
    const entries = await entriesOfNode(checkout, data, '');
    // Some counters and fields exist only with data centres, which the first release does not have.
    const placed = await entriesOfNode(checkout, join(folder, 'placed'), '+eu:z').catch((error: { code?: string }) => {
      if (error.code === 'RING_MEMBERS') return [];
      throw error;
    });
    for (const line of DB_LINES) entries.push(...(await jsonEntries(checkout, `kvd db ${line}`, [data])));
    entries.push(...(await jsonEntries(checkout, 'kvd db bench --entries 10', [join(folder, 'bench')])));
    return [...entries, ...placed];
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

async function entriesOfNode(checkout: string, dataDirectory: string, place: string): Promise<string[]> {
  const { startNode }: NodePackage = await import(join(checkout, 'packages/node/src/index.ts'));
  const port = await freeBasePort(1);
  const [peerPort, adminPort] = [port + 10_000, port + 20_000];
  const initialMembers = `a=127.0.0.1:${port}${place}`;
  const config = { id: 'a', port, peerPort, adminPort, dataDirectory, initialMembers, logLevel: 'error' } as const;
  const node = await startNode(config);
  try {
    const entries: string[] = [];
    for (const line of KVCTL_LINES) entries.push(...(await jsonEntries(checkout, `kvctl ${line}`, ['-p', `${port}`])));
    return [...entries, ...(await servedEntries(port, adminPort))];
  } finally {
    await node.stop();
  }
}

async function servedEntries(port: number, adminPort: number): Promise<string[]> {
  const client = await createClient({ socket: { host: '127.0.0.1', port }, RESP: 2 }).connect();
  const send = <Reply = string>(line: string): Promise<Reply> => client.sendCommand<Reply>(line.split(' '));
  const names = (pairs: readonly string[]): string[] => pairs.filter((_, i) => i % 2 === 0);
  try {
    const entries = [
      ...(await send<string[]>('COMMAND LIST')).map((name) => `command ${name}`),
      ...names(await send('CONFIG GET *')).map((name) => `config CONFIG ${name}`),
      ...names(await send('MEMORY STATS')).map((name) => `info MEMORY STATS ${name}`),
      ...infoFields(await send('INFO everything')).map((name) => `info ${name}`),
      ...infoFields(await send('CLUSTER INFO')).map((name) => `info CLUSTER INFO ${name}`),
    ];
    for (const line of JSON_COMMANDS) {
      const reply = await send(line).catch(() => 'null');
      entries.push(...fieldsOf(JSON.parse(reply), `json ${line} `));
    }
    // The metric of heavy clients has a sample only while a busy client is connected.
    await Promise.all(Array.from({ length: 200 }, () => send('GET k')));
    return [...entries, ...(await httpEntries(adminPort))];
  } finally {
    client.destroy();
  }
}

/** Leaves out the fields that are named after the commands and errors seen so far. */
function infoFields(text: string): string[] {
  return (text.match(/^[^#:\r\n]+(?=:)/gm) ?? []).filter(
    (name) => !/^(?:cmdstat|errorstat|latency_percentiles)_/.test(name),
  );
}

async function httpEntries(port: number): Promise<string[]> {
  const entries: string[] = [];
  for (const route of ROUTES) {
    const response = await fetch(`http://127.0.0.1:${port}${route}`, { headers: { connection: 'close' } });
    const text = await response.text();
    if (response.status !== 404) entries.push(`route ${route}`);
    for (const [, metric] of text.matchAll(/^# TYPE (kvd_\S+ \w+)$/gm)) entries.push(`metric ${metric}`);
    for (const [, metric, labels = ''] of text.matchAll(/^(kvd_\w+)\{(.*)\}/gm))
      entries.push(...(labels.match(/\w+(?==")/g) ?? []).map((label) => `metric ${metric} label ${label}`));
  }
  return entries;
}
