/** Members that are found at another address than before: on another port here, on another machine elsewhere. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { freeBasePort } from './support/free-ports.ts';
import { fromSources, Program } from './support/program.ts';

const IDS = ['node-1', 'node-2', 'node-3'] as const;

let folder: string;
let port: number;
let programs: Map<string, Program>;
let clients: Redis[];

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'kvd-moved-'));
  port = await freeBasePort(8);
  programs = new Map();
  clients = [];
});

afterEach(async () => {
  for (const client of clients) client.disconnect();
  await Promise.all([...programs.keys()].map(stop));
  rmSync(folder, { recursive: true, force: true });
});

const membersAt = (...ports: readonly number[]) => IDS.map((id, i) => `${id}=127.0.0.1:${ports[i]}`).join(',');

function start(id: string, at: number, members: string, ...flags: readonly string[]): Program {
  const own = ['--id', id, '--port', `${at}`, '--data', join(folder, id), '--initial-members', members];
  const program = new Program([...fromSources.kvd, 'start', ...own, '--supervised', '--admin-port', '0', ...flags]);
  programs.set(id, program);
  return program;
}

async function stop(id: string): Promise<void> {
  const program = programs.get(id);
  program?.child.kill('SIGTERM');
  await program?.ended;
}

function connect(at: number): Redis {
  const client = new Redis({ port: at, host: '127.0.0.1', enableReadyCheck: false }).on('error', () => {});
  clients.push(client);
  return client;
}

async function portsInSlots(client: Redis): Promise<readonly number[]> {
  const slots = (await client.call('CLUSTER', 'SLOTS')) as [number, number, ...[string, number][]][];
  return [...new Set(slots.flatMap(([, , ...nodes]) => nodes.map(([, each]) => each)))].sort();
}

const answersAll = async (client: Redis) =>
  ((await client.call('KVD.MEMBERS')) as string).split('"reachable":true').length - 1 === IDS.length;

test('a member that has moved is found where it says, with its data or without, and the ring remembers it', async () => {
  const members = membersAt(port, port + 1, port + 2);
  await Promise.all(IDS.map((id, i) => start(id, port + i, members).line(`${id} ready`)));
  const client = connect(port);
  await client.set('a', '1');
  for (const [moves, withData] of [
    [port + 3, true],
    [port + 4, false],
  ] as const) {
    await stop('node-3');
    if (!withData) rmSync(join(folder, 'node-3'), { recursive: true });
    const refused = await start('node-3', moves, members).ended;
    expect(refused.code).toBe(2);
    await start('node-3', moves, members, '--advertise', `127.0.0.1:${moves}`).line('node-3 ready');
    await expect.poll(() => portsInSlots(client)).toEqual([port, port + 1, moves]);
    await expect.poll(() => answersAll(client)).toBe(true);
    // Nobody else need be told: the ring lies in each directory.
    await stop('node-2');
    await start('node-2', port + 1, members).line('node-2 ready');
    await expect.poll(() => answersAll(connect(port + 1))).toBe(true);
    expect(await connect(moves).get('a')).toBe('1');
  }
  await stop('node-3');
  await start('node-3', port + 4, membersAt(port, port + 1, port + 4)).line('node-3 ready');
});

test('a copy of the directory of a member that runs does not take its place', async () => {
  const members = membersAt(port, port + 1, port + 2);
  await Promise.all(IDS.map((id, i) => start(id, port + i, members).line(`${id} ready`)));
  await stop('node-3');
  cpSync(join(folder, 'node-3'), join(folder, 'copy'), { recursive: true });
  await start('node-3', port + 2, members).line('node-3 ready');
  const moved = ['--id', 'node-3', '--port', `${port + 3}`, '--advertise', `127.0.0.1:${port + 3}`];
  const twin = ['--data', join(folder, 'copy'), '--initial-members', members, '--supervised', '--admin-port', '0'];
  const copy = new Program([...fromSources.kvd, 'start', ...moved, ...twin]);
  await copy.line(`'node-3' still runs at 127.0.0.1:${port + 2}`);
  expect((await copy.ended).code).toBe(2);
  expect(await connect(port + 2).set('a', '1')).toBe('OK');
});

test('members that have moved one after the other find each other, though the list is that of their beginning', async () => {
  const members = membersAt(port, port + 1, port + 2);
  await Promise.all(IDS.map((id, i) => start(id, port + i, members).line(`${id} ready`)));
  for (const [i, id] of IDS.entries()) {
    await stop(id);
    await start(id, port + 3 + i, members, '--advertise', `127.0.0.1:${port + 3 + i}`).line(`${id} ready`);
    await expect.poll(() => answersAll(connect(port + 3 + i)), { timeout: 20_000 }).toBe(true);
  }
  expect(await connect(port + 3).set('a', '1')).toBe('OK');
});

test('members that have all moved at once find each other by the new list', async () => {
  const before = membersAt(port, port + 1, port + 2);
  await Promise.all(IDS.map((id, i) => start(id, port + i, before).line(`${id} ready`)));
  await connect(port).set('a', '1');
  await Promise.all(IDS.map(stop));
  const now = membersAt(port + 3, port + 4, port + 5);
  const flags = (i: number) => ['--advertise', `127.0.0.1:${port + 3 + i}`];
  await Promise.all(IDS.map((id, i) => start(id, port + 3 + i, now, ...flags(i)).line(`${id} ready`)));
  const client = connect(port + 3);
  await expect.poll(() => portsInSlots(client)).toEqual([port + 3, port + 4, port + 5]);
  expect(await client.get('a')).toBe('1');
});
