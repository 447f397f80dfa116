/**
 * Unmodified client libraries through a node's death (kill -9) and its return.
 *
 * Each reads and writes all the while, every key with one writer, so that any answer but the value written last is wrong. A
 * command that fails is repeated as it was, which SET and GET may be; failures may come for a short time after the kill
 * (docs/manual/reference/clients.md "When a node dies") and never at another one. At the end what was acknowledged is
 * at all nodes.
 */
import { Cluster } from 'ioredis';
import { createClient, createCluster } from 'redis';
import { afterAll, beforeAll, describe, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { DevCluster } from './support/dev-cluster.ts';
import { python, RedisPyLoop } from './support/python.ts';

const WORKERS = 8;
const KEYS_EACH = 20;
/** Requests done before the kill, and after the return. */
const WHILE = 200;
/** After the kill; the documented two seconds, and what a busy machine adds. */
const ERRORS_END_MS = 5000;

let cluster: DevCluster;

beforeAll(async () => {
  cluster = await DevCluster.start(3, ['--restart-delay', '1s']);
});
afterAll(() => cluster?.stop());

interface Store {
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<string | null>;
}

interface Failure {
  /** Milliseconds since 1970. */
  readonly at: number;
  readonly text: string;
}

test('ioredis.Cluster: no request fails and no answer is wrong', async () => {
  const client = new Cluster(ports().map((port) => ({ host: '127.0.0.1', port })));
  onTestFinished(() => client.disconnect());
  client.on('error', () => {});
  const { failures } = await throughADeath('ioredis', client);
  expect(failures).toEqual([]);
});

test('a node-redis cluster: requests fail for a moment only, and no answer is wrong', async () => {
  const client = createCluster({
    rootNodes: ports().map((port) => ({ url: `redis://127.0.0.1:${port}` })),
    topologyRefreshOnReconnectionAttemptStrategy: 200,
  });
  onTestFinished(() => client.destroy());
  client.on('error', () => {});
  await client.connect();
  const { failures, killedAt } = await throughADeath('node-redis', client);
  expectAtTheDeathOnly(failures, killedAt);
});

test('redis-py is there where all tools must be', () => {
  if (process.env['CI']) expect(python).toBeDefined();
});

describe.skipIf(python === undefined)('redis-py', () => {
  test('redis.Redis of the killed node itself: no request fails, they wait, and no answer is wrong', async () => {
    const { report } = await redisPyThroughADeath('single');
    expect(report.errors).toEqual([]);
    expect(report.longestMs).toBeGreaterThan(900);
  });

  test('redis.cluster.RedisCluster: requests fail for a moment only, and no answer is wrong', async () => {
    const { report, killedAt } = await redisPyThroughADeath('cluster');
    expectAtTheDeathOnly(report.errors, killedAt);
  });
});

async function throughADeath(name: string, store: Store) {
  onTestFailed(() => console.error(cluster.program.lines.join('\n')));
  const ledger = new Map<string, string>();
  const wrong: string[] = [];
  const failures: Failure[] = [];
  let done = 0;
  let isOver = false;
  const repeated = async <T>(call: () => Promise<T>): Promise<T> => {
    for (;;) {
      const outcome = await call().then(
        (value) => ({ value }),
        (error: Error) => ({ error }),
      );
      if ('value' in outcome) {
        done++;
        return outcome.value;
      }
      failures.push({ at: Date.now(), text: `${outcome.error.name}: ${outcome.error.message}` });
      if (failures.length > 5000) throw outcome.error;
      await new Promise((resolve) => setTimeout(resolve, 20));
    }
  };
  const work = async (worker: number): Promise<void> => {
    for (let n = 0; !isOver; n++) {
      const [key, value] = [`${name}:${worker}:${n % KEYS_EACH}`, `v${n}`];
      const answer = await repeated(() => store.set(key, value));
      if (answer !== 'OK') wrong.push(`SET ${key}: ${String(answer)}`);
      ledger.set(key, value);
      const known = `${name}:${worker}:${(n * 7) % KEYS_EACH}`;
      const read = ledger.has(known) ? await repeated(() => store.get(known)) : undefined;
      if (read !== ledger.get(known)) wrong.push(`GET ${known}: ${read} instead of ${ledger.get(known)}`);
    }
  };
  const workers = Array.from({ length: WORKERS }, (_, worker) => work(worker));
  await expect.poll(() => done).toBeGreaterThan(WHILE);
  expect(failures).toEqual([]);
  const { killedAt, returned } = killNode2();
  await returned;
  const atReturn = done;
  await expect.poll(() => done).toBeGreaterThan(atReturn + WHILE);
  isOver = true;
  await Promise.all(workers);
  expect(wrong).toEqual([]);
  await expectEverywhere(ledger);
  return { failures, killedAt };
}

async function redisPyThroughADeath(kind: 'single' | 'cluster') {
  onTestFailed(() => console.error(cluster.program.lines.join('\n')));
  const loop = new RedisPyLoop(kind, cluster.port + 1);
  onTestFinished(() => loop.kill());
  await expect.poll(() => loop.isSteady).toBe(true);
  const { killedAt, returned } = killNode2();
  await returned;
  const report = await loop.stop();
  expect(report.wrong).toEqual([]);
  expect(report.done).toBeGreaterThan(200);
  await expectEverywhere(new Map(Object.entries(report.ledger)));
  return { report, killedAt };
}

function killNode2(): { readonly killedAt: number; readonly returned: Promise<unknown> } {
  const before = cluster.program.lines.length;
  process.kill(cluster.pid(2), 'SIGKILL');
  return { killedAt: Date.now(), returned: cluster.program.line('node-2 ready', before) };
}

function expectAtTheDeathOnly(failures: readonly Failure[], killedAt: number): void {
  const others = failures.filter(({ at }) => at < killedAt || at > killedAt + ERRORS_END_MS);
  expect(others, `of ${failures.length}`).toEqual([]);
}

/** What was acknowledged, in each node's own store in the end. */
async function expectEverywhere(ledger: ReadonlyMap<string, string>): Promise<void> {
  expect(ledger.size).toBeGreaterThan(10);
  for (const port of ports()) {
    const client = createClient({ socket: { host: '127.0.0.1', port } });
    client.on('error', () => {});
    await client.connect();
    const own = (): Promise<string[]> =>
      Promise.all([...ledger.keys()].map((key) => client.sendCommand<string>(['KVD.LOCAL', 'GET', key])));
    try {
      await expect.poll(own).toEqual([...ledger.values()]);
    } finally {
      client.destroy();
    }
  }
}

function ports(): readonly number[] {
  return [0, 1, 2].map((offset) => cluster.port + offset);
}
