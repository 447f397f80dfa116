/**
 * The cart service of docs/manual/guide.md, as it stands there, on five nodes with one instance for each.
 *
 * Shoppers add lines through two partitions, two kills and a join. Every acknowledged line must then be in its cart
 * exactly once. The count of conflicts must equal a comparison of GET and KVD.GET for every cart, and must fall to 0
 * when the service merges them.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { expect, onTestFailed, onTestFinished, test, vi } from 'vitest';
import { rootDirectory } from '../tidy/sources.ts';
import { blocksOfKind } from './support/documents.ts';
import { NODE_HOST, nameOf, ProxiedCluster } from './support/proxied-cluster.ts';

const CODE = blocksOfKind('js').find(({ path }) => path === 'docs/manual/guide.md')?.text ?? '';
const SHOPPERS_PER_NODE = 3;
/** Without a pause, the instances that are not cut off take the CPU from the others, and from the join. */
const PAUSE_MS = 200;
const CARTS_PER_PHASE = 10;
/** The lines that each working instance adds in one phase. */
const LINES_PER_PHASE = 20;

/** The module is saved inside node_modules, from where its imports resolve. */
async function loadService() {
  const parent = join(rootDirectory, 'node_modules/.cache');
  mkdirSync(parent, { recursive: true });
  const directory = mkdtempSync(join(parent, 'cart-service-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'carts.mjs'), CODE);
  return import(join(directory, 'carts.mjs'));
}

test('the service has at most 20 lines', () => {
  expect(CODE).toContain('openCarts');
  expect(CODE.trimEnd().split('\n').length).toBeLessThanOrEqual(20);
});

test.runIf(process.platform === 'linux')('every acknowledged line is in its cart exactly once', async () => {
  const cluster = await ProxiedCluster.start(5);
  onTestFinished(() => cluster.stop());
  // The service logs each lost connection.
  const logging = vi.spyOn(console, 'error').mockImplementation(() => {});
  onTestFinished(() => logging.mockRestore());
  onTestFailed(() => console.log(cluster.log()));
  const { openCarts } = await loadService();
  const services = await Promise.all(
    cluster.numbers.map((n) => openCarts(`redis://${NODE_HOST}:${cluster.portOf(n)}`)),
  );
  const admin = new Redis(cluster.portOf(1), NODE_HOST);
  let [phase, sequence, isOver] = [0, 0, false];
  onTestFinished(async () => {
    isOver = true;
    admin.disconnect();
    await Promise.all(services.map((service) => service.close()));
  });

  const users = new Set<string>();
  const acknowledged: string[] = [];
  const failures: { readonly line: string; readonly code: unknown; readonly effect: unknown }[] = [];
  const added = services.map(() => 0);
  const shop = async (index: number): Promise<void> => {
    while (!isOver) {
      // Each phase has its own carts, so the siblings of a partition stay until they are counted.
      const [user, item] = [`${phase}-${Math.floor(Math.random() * CARTS_PER_PHASE)}`, `item-${sequence++}`];
      users.add(user);
      await sleep(PAUSE_MS);
      try {
        await services[index].add(user, item);
        acknowledged.push(`${user} ${item}`);
        added[index]++;
      } catch ({ code, effect }) {
        failures.push({ line: `${user} ${item}`, code, effect });
      }
    }
  };
  const shoppers = services.flatMap((_, index) => Array.from({ length: SHOPPERS_PER_NODE }, () => shop(index)));
  const linesGoThrough = async (numbers = cluster.numbers): Promise<void> => {
    const before = [...added];
    await expect.poll(() => numbers.filter((n) => added[n - 1] < before[n - 1] + LINES_PER_PHASE)).toEqual([]);
    phase++;
  };

  await linesGoThrough();
  cluster.proxy.between([1, 2].map(nameOf), [3, 4, 5].map(nameOf), { kind: 'drop' });
  await linesGoThrough();
  cluster.proxy.heal();
  await cluster.kill(3);
  await linesGoThrough([1, 2, 4, 5]);
  await cluster.startNode(3);
  await linesGoThrough();
  cluster.proxy.between([4, 5].map(nameOf), [1, 2, 3].map(nameOf), { kind: 'refuse' });
  await linesGoThrough();
  await cluster.kill(2);
  await linesGoThrough([1, 3, 4, 5]);
  cluster.proxy.heal();
  await cluster.startNode(2);
  const joined = cluster.startNode(6);
  for (const words of [['JOIN', nameOf(6)], ['COMMIT']])
    await expect.poll(() => admin.call('KVD.CLUSTER', ...words).then(() => 'done', String)).toBe('done');
  await linesGoThrough();
  isOver = true;
  await Promise.all([joined, ...shoppers]);
  expect(await cluster.kvctl(1, 'cluster', 'watch')).toMatchObject({ code: 0 });
  expect(failures.filter(({ effect }) => effect !== 'none')).toEqual([]);

  const linesOf = async (read): Promise<string[]> => {
    const carts = [...users].map(async (user) => (await read(user)).map(({ item }) => `${user} ${item}`));
    return (await Promise.all(carts)).flat().sort();
  };
  acknowledged.sort();
  // Fallbacks may still hold hints.
  await expect.poll(() => linesOf(services[0].show), { interval: 500 }).toEqual(acknowledged);
  const hintsAt = async (number: number): Promise<number> => {
    const stats = JSON.parse(await admin.call('KVD.STATS', 'MEMBER', nameOf(number)));
    return Object.values(stats.hintsPending).reduce((sum, count) => sum + count, 0);
  };
  await expect.poll(() => Promise.all([1, 2, 3, 4, 5, 6].map(hintsAt)), { interval: 500 }).toEqual(Array(6).fill(0));

  const counted = async (): Promise<number> => JSON.parse(await admin.call('KVD.STATS', 'CONFLICTS'))[0] ?? 0;
  const compared = async (): Promise<number> => {
    const differs = [...users].map(async (user) => {
      const [, values] = await admin.call('KVD.WITH', 'R', 3, 'KVD.GET', `cart:${user}`);
      return values.length > (await admin.exists(`cart:${user}`));
    });
    return (await Promise.all(differs)).filter(Boolean).length;
  };
  const conflicts = await compared();
  expect(conflicts).toBeGreaterThan(0);
  await expect.poll(counted).toBe(conflicts);
  expect(await services[3].mergeAll()).toBe(conflicts);
  await expect.poll(counted).toBe(0);
  expect(await compared()).toBe(0);
  expect(await linesOf(async (user) => JSON.parse((await admin.get(`cart:${user}`)) ?? '[]'))).toEqual(acknowledged);
});
