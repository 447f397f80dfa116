/** A node of several cores is one node to its clients: they are dealt out evenly, and go on when one of its processes dies. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { freeBasePort, SENTINEL_OFFSET } from './support/free-ports.ts';
import { fromSources, Program } from './support/program.ts';

const CLIENTS = 20;
const data = mkdtempSync(join(tmpdir(), 'kvd-cores-'));
let port: number;
let node: Program;

beforeAll(async () => {
  port = await freeBasePort(1);
  const flags = ['--id', 'a', '--cores', '2', '--port', `${port}`, '--data', data];
  node = new Program([
    ...fromSources.kvd,
    'start',
    '--supervised',
    ...flags,
    '--sentinel-port',
    `${port + SENTINEL_OFFSET}`,
  ]);
  await node.line('2 cores');
});

afterAll(async () => {
  node.child.kill('SIGTERM');
  await node.ended;
  rmSync(data, { recursive: true, force: true });
});

interface MemberLine {
  readonly id: string;
  readonly self: boolean;
}

/** Which core answers. */
async function coreOf(client: Redis): Promise<string> {
  const members = JSON.parse(String(await client.call('KVD.MEMBERS'))) as readonly MemberLine[];
  return members.find(({ self }) => self)?.id ?? '';
}

async function pidOf(client: Redis): Promise<number> {
  return Number(/process_id:(\d+)/.exec(await client.info('server'))?.[1]);
}

it('is one sentinel, whose clients have IDs of their own', async () => {
  const [sentinel, client] = [new Redis(port + SENTINEL_OFFSET), new Redis(port)];
  try {
    expect(await sentinel.call('SENTINEL', 'GET-MASTER-ADDR-BY-NAME', 'db0')).toEqual(['127.0.0.1', `${port}`]);
    expect(await sentinel.call('SENTINEL', 'SENTINELS', 'db0')).toEqual([]);
    expect(await sentinel.client('ID')).not.toBe(await client.client('ID'));
  } finally {
    sentinel.disconnect();
    client.disconnect();
  }
});

it.runIf(process.platform === 'linux')(
  'has one admin port for the metrics and the readiness of all its cores (it was ready while one of them stood still)',
  async () => {
    const get = async (path: string): Promise<string> => {
      const answer = await fetch(`http://127.0.0.1:${port + 20_000}${path}`);
      return `${answer.status} ${await answer.text()}`;
    };
    await expect.poll(() => get('/readyz')).toBe('200 ready\n');
    await expect.poll(() => get('/metrics')).toContain('kvd_core_up{core="a.2"} 1');
    const lines = (await get('/metrics')).slice(4).trimEnd().split('\n');
    expect(new Set(lines).size).toBe(lines.length);
    expect(
      lines.filter((line) => !/^(?:# (?:HELP|TYPE) \w+ .*|\w+\{core="a(?:\.2)?"(?:,\w+="[^"]*")*\} \S+)$/.test(line)),
    ).toEqual([]);

    const children = readFileSync(`/proc/${node.child.pid}/task/${node.child.pid}/children`, 'latin1')
      .trim()
      .split(' ');
    const pid = Number(children.find((child) => readFileSync(`/proc/${child}/cmdline`, 'latin1').includes('core-2')));
    process.kill(pid, 'SIGSTOP');
    try {
      expect(await get('/readyz')).toBe('503 a.2: no answer\n');
      expect(await get('/metrics')).toContain('kvd_core_up{core="a.2"} 0');
    } finally {
      process.kill(pid, 'SIGCONT');
    }
    await expect.poll(() => get('/readyz')).toBe('200 ready\n');
  },
);

it('deals its clients out to its cores, and goes on when one of them is killed', async () => {
  const clients = Array.from({ length: CLIENTS }, () =>
    new Redis(port, { retryStrategy: () => 100 }).on('error', () => {}),
  );
  const cores = await Promise.all(clients.map(coreOf));
  expect(cores.filter((core) => core === 'a')).toHaveLength(CLIENTS / 2);
  // CLIENT KILL is to end the one that is meant.
  expect(new Set(await Promise.all(clients.map((client) => client.client('ID')))).size).toBe(CLIENTS);
  await Promise.all(clients.map((client, i) => client.set(`k${i}`, i)));

  const killed = clients.find((_, i) => cores[i] === 'a.2') as Redis;
  process.kill(await pidOf(killed), 'SIGKILL');
  // Of its keys the other core knows nothing: while it is away they are an error, not absent.
  const read = async (client: Redis, key: string): Promise<string | null> =>
    client.get(key).catch((error: Error) => {
      expect(error.message).toMatch(/^CLUSTERDOWN|closed/);
      return sleep(50).then(() => read(client, key));
    });
  const values = await Promise.all(clients.map((client, i) => read(client, `k${(i + 1) % CLIENTS}`)));
  expect(values).toEqual(clients.map((_, i) => `${(i + 1) % CLIENTS}`));
  for (const client of clients) client.disconnect();
});

it('sets a password at all of its cores, also at one that was started again (half of the connections needed none)', async () => {
  const inform = new Redis(port).on('error', () => {});
  await inform.config('SET', 'requirepass', 'secret');
  const answers = async (password?: string): Promise<readonly string[]> => {
    const clients = Array.from({ length: 4 }, () =>
      new Redis(port, { ...(password && { password }) }).on('error', () => {}),
    );
    const told = await Promise.all(
      clients.map((client) => client.get('k0').then(String, ({ message }: Error) => message)),
    );
    for (const client of clients) client.disconnect();
    return told;
  };
  expect(await answers()).toEqual(Array(4).fill(expect.stringMatching(/^NOAUTH/)));
  expect(await answers('secret')).toEqual(Array(4).fill('0'));
  process.kill(await pidOf(inform), 'SIGKILL');
  await expect.poll(() => answers('secret')).toEqual(Array(4).fill('0'));
  expect(await answers()).toEqual(Array(4).fill(expect.stringMatching(/^NOAUTH/)));
  inform.disconnect();
});

it('takes every connection while one of its cores leaves the cluster (until that had ended, all new ones were reset)', async () => {
  const options = { password: 'secret', retryStrategy: () => null };
  // The core that leaves has the fewest clients then.
  const staying = Array.from({ length: 4 }, () => new Redis(port, options).on('error', () => {}));
  const operator = new Redis(port, { password: 'secret' }).on('error', () => {});
  for (const words of [['LEAVE', 'a.2'], ['COMMIT']])
    await expect.poll(() => operator.call('KVD.CLUSTER', ...words).catch(String)).toMatch(/epoch/);
  let hasLeft = false;
  void node.line('has left the cluster').then(() => (hasLeft = true));
  const answers: string[] = [];
  while (!hasLeft) {
    const client = new Redis(port, options).on('error', () => {});
    answers.push(await client.ping().catch(String));
    client.disconnect();
  }
  // One client at a time: the core may have one when it stops, whose connection ends with it.
  const failed = answers.filter((answer) => answer !== 'PONG');
  expect(failed.slice(1)).toEqual([]);
  expect(answers.length).toBeGreaterThan(2);
  for (const client of [...staying, operator]) client.disconnect();
});
