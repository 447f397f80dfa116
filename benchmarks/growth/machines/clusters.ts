/** The clusters that are compared. Each keeps three copies of a key on three machines, and syncs every write. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { SLOT_COUNT } from '@kvd/ring';
import { Redis } from 'ioredis';
import { ShardedCluster } from '../shards/sharded-cluster.ts';
import { HOST } from '../../shared/load.ts';
import { removeDataAtExit, withDirectory } from '../../shared/places.ts';
import { type Service, serve } from '../../shared/processes.ts';
import { isInstalled } from '../../shared/server-subjects.ts';
import { flags, until } from '../../shared/systems.ts';

export interface Running {
  /** Of any node. */
  readonly port: number;
  /** The processes of each machine. */
  readonly machines: readonly (readonly Service[])[];
}

export interface ClusterSystem {
  readonly name: string;
  /** For each command. */
  readonly warmUpMsPerMachine: number;
  /** Why it cannot run here, and what to install. */
  missing(): string | undefined;
  /** Runs a cluster of `size` machines while `use` runs. */
  run<Result>(size: number, use: (running: Running) => Promise<Result>): Promise<Result>;
}

/** Three, six and nine machines can each lead the same number of these. */
const SHARDS = 18;
const COPIES = 3;
const VALKEY_PORT = 7679;

export const SYSTEMS: Readonly<Record<string, ClusterSystem>> = {
  'always-writable': kvd('always writable', undefined),
  'one-shard': kvd('one shard', 1),
  shards: kvd(`${SHARDS} shards`, SHARDS),
  valkey: {
    name: 'Valkey Cluster',
    warmUpMsPerMachine: 100,
    missing: () => (isInstalled('valkey-server') ? undefined : 'it needs valkey-server (conda-forge: valkey-server)'),
    run: runValkey,
  },
};

function kvd(name: string, shards: number | undefined): ClusterSystem {
  return {
    name,
    warmUpMsPerMachine: 1300,
    missing: () => undefined,
    run: (nodes, use) =>
      ShardedCluster.run({ nodes, shards, database: 0 }, (cluster) =>
        use({ port: cluster.portOf(0), machines: cluster.services.map((service) => [service]) }),
      ),
  };
}

/** A Valkey process holds one copy of one range of slots. So each machine runs a primary, and replicas of the next two. */
function runValkey<Result>(size: number, use: (running: Running) => Promise<Result>): Promise<Result> {
  removeDataAtExit();
  return withDirectory(async (data) => {
    const ports = Array.from({ length: COPIES * size }, (_, i) => VALKEY_PORT + i);
    const services = ports.map((port) => serveValkey(port, join(data, `${port}`)));
    const clients = ports.map((port) => new Redis({ host: HOST, port }).on('error', () => {}));
    try {
      await formValkeyCluster(services, clients, size);
      const machines = Map.groupBy(services, (_, i) => i % size);
      return await use({ port: VALKEY_PORT, machines: [...machines.values()] });
    } finally {
      for (const client of clients) client.disconnect();
      for (const service of services) service.signal('SIGKILL');
      await Promise.all(services.map((service) => service.stop()));
    }
  });
}

function serveValkey(port: number, dir: string): Service {
  mkdirSync(dir);
  const storage = { dir, save: '', appendonly: 'yes', appendfsync: 'always', 'repl-diskless-sync-delay': 0 };
  return serve('valkey-server', flags({ bind: HOST, port, 'cluster-enabled': 'yes', ...storage }));
}

/** Process `i` is on machine `i % size`. The first `size` processes are the primaries. */
async function formValkeyCluster(services: readonly Service[], clients: readonly Redis[], size: number): Promise<void> {
  const untilAll = (some: readonly Redis[], holds: (client: Redis) => Promise<boolean>): Promise<void> =>
    until(services, 'Valkey Cluster', async () => (await Promise.all(some.map(holds))).every(Boolean));
  await untilAll(clients, async ({ status }) => status === 'ready');
  const primaries = clients.slice(0, size);
  const ids = await Promise.all(primaries.map((client) => client.cluster('MYID')));
  const firstSlot = (i: number): number => Math.floor((i * SLOT_COUNT) / size);
  for (const [i, client] of clients.entries()) {
    await client.cluster('SET-CONFIG-EPOCH', i + 1);
    if (i < size) await client.cluster('ADDSLOTSRANGE', firstSlot(i), firstSlot(i + 1) - 1);
    for (let other = 0; other < i; other++) await client.cluster('MEET', HOST, VALKEY_PORT + other);
  }
  await untilAll(clients, async (client) => (await client.cluster('INFO')).includes('cluster_state:ok'));
  for (const [i, client] of clients.entries())
    if (i >= size) await client.cluster('REPLICATE', ids[(i + Math.floor(i / size)) % size] as string);
  await untilAll(
    primaries,
    async (client) => (await client.info('replication')).split('state=online').length === COPIES,
  );
}
