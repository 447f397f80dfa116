/**
 * Nothing that was acknowledged is lost, and every replica gets it.
 *
 * A writer outside the cluster puts distinct keys with unique values through all three nodes and notes each
 * acknowledgement, while node 2 is killed (-9) twice and node 3 once; at the end all three are killed at the same moment.
 * After they are back, every acknowledged value must be in each node's own store.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Redis } from 'ioredis';
import { DevCluster } from './support/dev-cluster.ts';
import { Clients, missingLocally, writeLedger } from './support/ledger.ts';
import { sized } from '../size.ts';

const KEYS = sized({ full: 100_000, short: 20_000 });
/** Acknowledgements after which a node is killed. */
const KILLS = new Map([
  [(KEYS * 15) / 100, 2],
  [(KEYS * 45) / 100, 3],
  [(KEYS * 75) / 100, 2],
]);

let cluster: DevCluster;
let clients: Clients;
/** Resolves when every node that was killed so far is ready again. */
let allBack: Promise<unknown> = Promise.resolve();

beforeAll(async () => {
  cluster = await DevCluster.start(3, ['--restart-delay', '1s']);
  clients = new Clients([0, 1, 2].map((offset) => cluster.port + offset));
  await clients.ready();
});

afterAll(async () => {
  clients?.close();
  await cluster?.stop();
});

test('every acknowledged value is on every node after kills', async () => {
  const killed: number[] = [];
  const { acknowledged } = await writeLedger(clients, {
    count: KEYS,
    inFlight: 192,
    onProgress: (count) => {
      const node = KILLS.get(count);
      if (node !== undefined) killed.push(kill(node));
      // Shortly before the next kill, all writers wait until the nodes are back. The kill then meets a full load.
      const isKillNear = [...KILLS.keys()].some((at) => count < at && count >= at - 1000);
      return isKillNear ? allBack : undefined;
    },
  });
  expect(acknowledged.size).toBe(KEYS);
  expect(killed).toHaveLength(3);

  await allBack;
  for (const node of [1, 2, 3]) kill(node);
  await allBack;
  await clients.ready();

  for (const [index, client] of clients.all.entries()) {
    let missing = [...acknowledged.keys()];
    const someMissing = async () => (missing = await missingLocally(client, pick(missing))).slice(0, 10);
    await expect.poll(someMissing, { message: `of node ${index + 1}` }).toEqual([]);
  }

  function pick(keys: readonly string[]): Map<string, string> {
    return new Map(keys.map((key) => [key, acknowledged.get(key) as string]));
  }
});

test('with one node killed, no request through the others fails', async () => {
  const others = [clients.all[0], clients.all[2]] as Redis[];
  const failures: string[] = [];
  let done = 0;
  let stop = false;
  onTestFinished(() => void (stop = true));
  const worker = async (client: Redis, id: number): Promise<void> => {
    for (let n = 0; !stop; n++) {
      const [key, value] = [`steady:${id}:${n}`, `v${n}`];
      const answer = await client.set(key, value).catch((error: Error) => error.message);
      if (answer !== 'OK') failures.push(`SET ${key}: ${answer}`);
      const read = await client.get(key).catch((error: Error) => error.message);
      if (read !== value) failures.push(`GET ${key}: ${read}`);
      done += 2;
    }
  };
  const workers = Array.from({ length: 16 }, (_, id) => worker(others[id % 2] as Redis, id));
  await expect.poll(() => done).toBeGreaterThan(500);
  kill(2);
  await allBack;
  const atReturn = done;
  await expect.poll(() => done).toBeGreaterThan(atReturn + 500);
  stop = true;
  await Promise.all(workers);
  expect(failures).toEqual([]);
});

function kill(node: number): number {
  const pid = cluster.pid(node);
  process.kill(pid, 'SIGKILL');
  allBack = Promise.all([allBack, cluster.program.line(`node-${node} ready`, cluster.program.lines.length)]);
  return pid;
}
