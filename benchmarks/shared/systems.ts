/** The systems that are compared. Each replies to a write only after a majority of its processes has synced it. */
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { rootDirectory } from './places.ts';
import { run, type Service, serve } from './processes.ts';
import { isInstalled, whenReady } from './server-subjects.ts';
import { etcdLoad, type Figures, HOST, type Load, respLoad } from './load.ts';

export type Operation = 'write' | 'read';
/** `command` replaces SET or GET, for a system that speaks RESP. */
export type Measure = (operation: Operation, load: Load, command?: readonly string[]) => Promise<Figures>;

export interface System {
  readonly name: string;
  /** The program whose `--version` is recorded. */
  readonly program?: string;
  /** Set if it is already running. */
  readonly port?: number;
  /** Why it cannot run here, and what to install. */
  missing(): string | undefined;
  /** Starts its processes on up to `PORTS` ports from `port`. */
  serve(port: number, directory: string): Service[];
  /** Waits until it is ready, and stores keys for the reads to find. */
  prepare(place: Place, load: Load): Promise<Measure>;
}

export interface Place {
  readonly port: number;
  readonly directory: string;
  readonly services: readonly [Service, ...Service[]];
}

export const PORTS = 6;
const MEMBERS = [0, 1, 2];
const READY_MS = 60_000;
const TICK_MS = 20;
const TESTS = { write: ['-t', 'set'], read: ['-t', 'get'] } as const;

export function kvd(nodes: number, more: readonly string[] = []): System {
  const program = join(rootDirectory, 'packages/cli/dist/bin/kvd.js');
  return {
    name: nodes === 1 ? 'kvd, 1 node' : `kvd, ${nodes} nodes`,
    missing: () => undefined,
    serve: (port, data) => [
      serve(process.execPath, [program, 'dev', '--supervised', ...flags({ nodes, host: HOST, port, data }), ...more]),
    ],
    async prepare({ port, services }, load) {
      await until(services, 'kvd', async () => services[0].hasPrinted('kvd ready'));
      // A consistent database refuses reads until it has a leader.
      await until(services, 'kvd', async () => (await ask(port, 'EXISTS', 'ready')).trim() === '0');
      return prefilled(port, load);
    },
  };
}

export const VALKEY: System = {
  name: 'Valkey, 2 replicas',
  program: 'valkey-server',
  missing() {
    const help = spawnSync('valkey-benchmark', ['--help'], { encoding: 'utf8' }).stdout ?? '';
    if (isInstalled('valkey-server') && help.includes('__data__')) return undefined;
    return 'it needs valkey-server and valkey-benchmark 9 or newer (conda-forge: valkey-server)';
  },
  serve: (first, directory) =>
    MEMBERS.map((i) => {
      const dir = join(directory, `${i}`);
      mkdirSync(dir);
      const settings = { port: first + i, bind: HOST, dir, save: '', appendonly: 'yes', appendfsync: 'always' };
      const role = i === 0 ? flags({ 'repl-diskless-sync-delay': 0 }) : ['--replicaof', HOST, `${first}`];
      return serve('valkey-server', [...flags(settings), ...role]);
    }),
  async prepare({ port, services }, load) {
    await until(
      services,
      'Valkey',
      async () => (await ask(port, 'INFO', 'replication')).split('state=online').length === 3,
    );
    const measure = await prefilled(port, load);
    return async (operation, load, command) => {
      if (operation === 'read') return measure(operation, load, command);
      const write = ['--', ...(command ?? ['SET', 'key:__rand_int__', '__data__']), ';', 'WAITAOF', '1', '1', '0'];
      // A replica reports its sync when the next WAITAOF asks, or once a second. Without this extra client, the last
      // requests would wait up to a second and lower the rate of the whole run.
      const socket = connect(port, HOST)
        .on('error', () => {})
        .resume();
      const asking = setInterval(() => socket.write('SET tick 1\r\nWAITAOF 1 1 10\r\n'), TICK_MS);
      try {
        // valkey-benchmark counts each of the two commands as a request, and its latencies do not cover both.
        const { perSecond } = await respLoad('valkey-benchmark', port, { ...load, requests: 2 * load.requests }, write);
        return { perSecond: perSecond / 2, p50Ms: Number.NaN, p99Ms: Number.NaN };
      } finally {
        clearInterval(asking);
        socket.destroy();
      }
    };
  },
};

export const REDIS: System = {
  name: 'Redis, no replica',
  program: 'redis-server',
  missing: () => (isInstalled('redis-server') ? undefined : 'it needs redis-server (Debian: redis-server)'),
  serve: (port, dir) => [
    serve('redis-server', flags({ port, bind: HOST, dir, save: '', appendonly: 'yes', appendfsync: 'always' })),
  ],
  async prepare({ port, services }, load) {
    await whenReady(services[0], [port]);
    return prefilled(port, load);
  },
};

export function kvrocks(more: Readonly<Record<string, number>> = {}): System {
  return {
    name: 'Kvrocks',
    program: 'kvrocks',
    missing: () => (isInstalled('kvrocks') ? undefined : 'it needs kvrocks (conda-forge: kvrocks)'),
    serve: (port, dir) => [
      serve('kvrocks', flags({ port, bind: HOST, dir, 'rocksdb.write_options.sync': 'yes', ...more })),
    ],
    async prepare({ port, services }, load) {
      await whenReady(services[0], [port]);
      const setting = await ask(port, 'CONFIG', 'GET', 'rocksdb.write_options.sync');
      if (!setting.trim().endsWith('yes')) throw new Error(`Kvrocks does not sync its writes: ${setting}`);
      return prefilled(port, load);
    },
  };
}

export const ETCD: System = {
  name: 'etcd, 3 members',
  program: 'etcd',
  missing() {
    if (!isInstalled('etcd')) return 'it needs etcd (conda-forge: etcd; Debian: etcd-server)';
    return isInstalled('h2load') ? undefined : 'it needs h2load (Debian: nghttp2-client)';
  },
  serve(port, directory) {
    const url = (i: number, offset: number): string => `http://${HOST}:${etcdClientPort(port, i) + offset}`;
    const settingsOf = (i: number) => ({
      name: `m${i}`,
      'data-dir': join(directory, `m${i}`),
      'listen-client-urls': url(i, 0),
      'advertise-client-urls': url(i, 0),
      'listen-peer-urls': url(i, 1),
      'initial-advertise-peer-urls': url(i, 1),
      'initial-cluster': MEMBERS.map((each) => `m${each}=${url(each, 1)}`).join(','),
      'log-level': 'error',
    });
    return MEMBERS.map((i) => serve('etcd', flags(settingsOf(i))));
  },
  async prepare(place) {
    // The leader is the fastest member to ask, and may change between two runs.
    return async (operation, load) => {
      const port = etcdClientPort(place.port, await etcdLeader(place));
      return etcdLoad(port, operation === 'write' ? 'Put' : 'Range', load, place.directory);
    };
  },
};

/** Waits until etcd has a leader. Returns its index in `services`. */
export async function etcdLeader({ port, services }: Place): Promise<number> {
  let index = 0;
  await until(services, 'etcd', async () => {
    index = (index + 1) % MEMBERS.length;
    const metrics = await fetch(`http://${HOST}:${etcdClientPort(port, index)}/metrics`);
    return /^etcd_server_is_leader 1$/m.test(await metrics.text());
  });
  return index;
}

/** The member's peer port is the next one. */
export function etcdClientPort(first: number, index: number): number {
  return first + 2 * index;
}

/** Writes two values per key at random, so that 86 % of the reads find one. This also warms the server up. */
export async function prefilled(port: number, load: Load): Promise<Measure> {
  await respLoad('redis-benchmark', port, { ...load, requests: 2 * load.keys }, ['-P', '16', ...TESTS.write]);
  return respMeasure(port);
}

export function respMeasure(port: number): Measure {
  return (operation, load, command) => respLoad('redis-benchmark', port, load, command ?? TESTS[operation]);
}

export function flags(settings: Readonly<Record<string, string | number>>): string[] {
  return Object.entries(settings).flatMap(([name, value]) => [`--${name}`, `${value}`]);
}

function ask(port: number, ...command: string[]): Promise<string> {
  return run('redis-cli', ['-h', HOST, '-p', `${port}`, ...command], { timeoutMs: READY_MS });
}

export async function until(
  services: readonly Service[],
  name: string,
  isReady: () => Promise<boolean>,
): Promise<void> {
  const deadline = Date.now() + READY_MS;
  while (!(await isReady().catch(() => false))) {
    const failed = Date.now() > deadline ? services[0] : services.find((each) => each.hasEnded());
    if (failed !== undefined) throw new Error(`${name} did not become ready: ${failed.output()}`);
    await sleep(100);
  }
}
