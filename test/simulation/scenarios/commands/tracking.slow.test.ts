/** Client-side caching on whole nodes. TRACKING_SEEDS=N runs more seeds. Keys begin with u: see key-names.ts. */
import { describe, expect, test } from 'vitest';
import { databasesOf } from '../../../../packages/node/src/consistent/commands/requests.ts';
import { sized } from '../../../size.ts';
import { isOk, textOf } from '../../workloads/kind.ts';
import { RandomStream } from '../../world/random.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

const SEEDS = Number(process.env['TRACKING_SEEDS'] ?? sized({ full: 12, short: 3 }));
const SETTINGS = { nodes: 4, mode: 'sloppy', datacenters: undefined, antiEntropyIntervalMs: 5000 } as const;
const KEYS = ['ua', 'ub', 'uc', 'ud', 'ue', 'uf'];
const READS = KEYS.flatMap((key) => [`GET ${key}`, `HGET ${key}h f`]);

/** Keeps the reply of each read until its key is invalidated. With NOLOOP, it also keeps what it sets. */
class CachingClient {
  readonly cache = new Map<string, string>();
  readonly invalidations: string[] = [];
  readonly unanswered: string[] = [];

  constructor(scenario, machine, database, options = '') {
    Object.assign(this, { machine, options, socket: scenario.open(machine) });
    Object.assign(this.socket.session, { database, protocol: 3 });
    this.socket.onValue = (value) => (value?.kind === 'push' ? this.#invalidate(value.items[1]) : this.#keep(value));
    this.send(`CLIENT TRACKING ON ${options}`.trim());
  }

  get isOpen() {
    return this.socket.isOpen && this.machine.databases === databasesOf(this.socket.services);
  }

  send(...lines) {
    this.unanswered.push(...lines);
    if (lines.length > 0) this.socket.send(...lines.map((line) => line.split(' ')));
  }

  readMissing() {
    this.send(...READS.filter((line) => !this.cache.has(line) && !this.unanswered.includes(line)));
  }

  #keep(reply) {
    const line = this.unanswered.shift();
    const [name, key, value] = line.split(' ');
    if (this.options.includes('NOLOOP') && !READS.includes(line)) this.#drop([key]);
    if (!isOk(reply)) return;
    if (READS.includes(line)) this.cache.set(line, textOf(reply));
    else if (name === 'SET' && this.options === 'BCAST NOLOOP') this.cache.set(`GET ${key}`, value);
  }

  #invalidate(keys) {
    this.invalidations.push(keys === null ? 'all' : textOf(keys));
    if (keys === null) this.cache.clear();
    else this.#drop(keys.map(String));
  }

  #drop(keys) {
    for (const line of this.cache.keys()) if (keys.includes(line.split(' ')[1])) this.cache.delete(line);
  }
}

async function say(scenario, machine, database, line) {
  const send = scenario.connect(machine);
  await send(['SELECT', `${database}`]);
  return textOf(await send(line.split(' ')));
}

describe.each([
  ['spread', 0],
  ['consistent', 1],
])('in a %s database', (_, database) => {
  async function start(options = '') {
    const scenario = await DatabaseScenario.start(SETTINGS);
    await scenario.wait(5000);
    const client = new CachingClient(scenario, scenario.machine(0), database, options);
    await scenario.wait(1000);
    client.invalidations.length = 0;
    /** The invalidations that the action causes in a full cache. */
    const causedBy = async (action) => {
      client.readMissing();
      await scenario.wait(1000);
      await action();
      await scenario.wait(2000);
      return client.invalidations.splice(0);
    };
    return {
      scenario,
      client,
      causedBy,
      through: (node, line) => say(scenario, scenario.machine(node), database, line),
    };
  }

  test('a write through any node, an expiry and a flush invalidate', async () => {
    const { causedBy, through } = await start();
    for (const node of [0, 1, 2, 3]) expect(await causedBy(() => through(node, `SET ua ${node}`))).toEqual(['ua']);
    expect(await causedBy(() => through(1, 'HSET ubh f 1'))).toEqual(['ubh']);
    expect(await causedBy(() => through(1, 'SET unread 1'))).toEqual([]);
    expect(await causedBy(() => through(2, 'PEXPIRE ua 3500'))).toEqual(['ua']);
    expect(await causedBy(() => {})).toEqual(['ua']);
    expect(await causedBy(() => through(3, 'FLUSHDB'))).toEqual(['all']);
  });

  test.each([
    ['OPTIN', 'MULTI|CLIENT CACHING YES|GET uk|EXEC', ['uk']],
    ['OPTIN', 'MULTI|GET uk|CLIENT CACHING YES|EXEC|GET uk', []],
    ['OPTOUT', 'CLIENT CACHING NO|MULTI|DISCARD|GET uk', ['uk']],
    ['OPTOUT', 'MULTI|CLIENT CACHING NO|GET uk|EXEC', []],
    ['OPTOUT', 'MULTI|CLIENT CACHING NO|EXEC|PING|GET uk', ['uk']],
    ['', 'CLIENT TRACKING OFF|MULTI|CLIENT TRACKING ON|GET uk|EXEC', ['uk']],
    ['', "EVAL_RO return(redis.call('GET','uk')) 0", ['uk']],
    ['', "MULTI|EVAL_RO return(redis.call('GET','uk')) 1 u{uk}|EXEC", ['uk']],
    ['OPTIN', "CLIENT CACHING YES|EVAL return(redis.call('GET','uk')) 0", ['uk']],
    ['OPTIN', "EVAL return(redis.call('GET','uk')) 0", []],
  ])('with %j, after %s a write invalidates %j', async (options, lines, expected) => {
    const { scenario, client, through } = await start(options);
    const other = new CachingClient(scenario, scenario.machine(3), database, options);
    await scenario.wait(1000);
    for (const each of [client, other]) each.send(...lines.split('|'));
    await scenario.wait(1000);
    await through(1, 'SET uk new');
    await scenario.wait(1000);
    for (const { invalidations } of [client, other])
      expect(invalidations.filter((key) => key === 'uk')).toEqual(expected);
  });

  test('a client gets the invalidation of its own write with the reply', async () => {
    const { scenario, client, causedBy } = await start();
    await causedBy(async () => {
      for (const key of KEYS) {
        client.send(`SET ${key} 1`);
        await scenario.until(() => client.unanswered.length === 0);
        expect(client.invalidations.at(-1)).toBe(key);
      }
    });
  });

  test('NOLOOP skips an own SET at every replica', async () => {
    const { client, causedBy, through } = await start('NOLOOP');
    expect(await causedBy(() => client.send(...KEYS.map((key) => `SET ${key} 1`)))).toEqual([]);
    expect(await causedBy(() => through(1, 'SET ua 1'))).toEqual(['ua']);
  });

  test('a lost node empties the cache, which works again while the node stays down', async () => {
    const { scenario, causedBy, through } = await start();
    expect(await causedBy(() => scenario.kill(scenario.machine(3)))).toContain('all');
    await causedBy(() => scenario.wait(20_000));
    expect(await causedBy(() => through(1, 'SET ua 1').then(() => scenario.wait(20_000)))).toEqual(['ua']);
  });

  test('keys expire on time, and once, after all nodes were down for minutes', async () => {
    const { scenario, through } = await start();
    await through(0, `MSET ${KEYS.join(' 1 ')} 1`);
    for (const machine of scenario.cluster.machines) scenario.cluster.stop(machine);
    scenario.later(180_000, () => {});
    await scenario.wait(180_000);
    await scenario.boot();
    await scenario.settle();
    const keys = Array.from({ length: 300 }, (_, i) => `u{t}${i}`);
    const [client, subscriber] = [
      new CachingClient(scenario, scenario.machine(0), database),
      scenario.open(scenario.machine(1)),
    ];
    subscriber.send(
      ['CONFIG', 'SET', 'notify-keyspace-events', 'Ex'],
      ['SUBSCRIBE', `__keyevent@${database}__:expired`],
    );
    client.send(...keys.map((key) => `SET ${key} 1 EX 15`));
    await scenario.wait(10_000);
    client.send(`MGET ${keys.join(' ')}`);
    client.invalidations.length = 0;
    for (const waitMs of [8000, 220_000]) {
      await scenario.wait(waitMs);
      expect([client.invalidations.length, subscriber.received.length - 2]).toEqual([keys.length, keys.length]);
    }
  });

  test('BCAST names only the keys that the user may read', async () => {
    const { client, causedBy, through } = await start('BCAST');
    await through(0, 'ACL SETUSER app on >secret +@all ~ua');
    client.send('AUTH app secret');
    expect(new Set(await causedBy(() => through(1, 'MSET ua 1 ub 1')))).toEqual(new Set(['ua']));
  });

  test.each(Array.from({ length: SEEDS }, (_, seed) => seed))(
    'no value stays stale after faults, seed %i',
    async (seed) => {
      const scenario = await DatabaseScenario.start(SETTINGS);
      const { cluster, network } = scenario;
      const random = new RandomStream(seed, database, 0);
      const faults = [
        () => {},
        (machine) => scenario.isolate(machine),
        (machine) => network.cut(machine.host, random.pick(cluster.machines).host),
        (machine) => network.resetAll(machine.host),
        (machine) => machine.process.pause(),
        (machine) => cluster.crash(machine, 'drop-all', random.below(2) === 0),
      ];
      const writes = [
        'SET # %',
        'SET # %',
        'SET # % PX 900',
        'DEL #',
        'APPEND # %',
        'HSET #h f %',
        'HDEL #h f',
        'DEL #h',
      ];
      let clients = [];
      const pass = async (steps, stepMs, act = () => {}) => {
        for (let i = 0; i < steps; i++) {
          act();
          for (const client of clients) if (client.isOpen) client.readMissing();
          await scenario.wait(random.below(stepMs));
        }
      };
      const write = () => {
        const line = random.pick(writes).replace('#', random.pick(KEYS)).replace('%', `${scenario.nowMs}`);
        random.pick(clients.filter(({ isOpen }) => isOpen)).send(line);
      };
      for (let round = 0; round < 4; round++) {
        clients = cluster.machines.map((machine, i) => {
          const options = random.pick(['', 'NOLOOP', 'BCAST PREFIX u', 'BCAST NOLOOP']);
          return clients[i]?.isOpen ? clients[i] : new CachingClient(scenario, machine, database, options);
        });
        await pass(10, 10, write);
        random.pick(faults)(random.pick(cluster.machines));
        await pass(15, random.pick([10, 300, 3000]), write);
        network.mendAll();
        for (const { process } of cluster.machines) process?.heal();
        await scenario.boot();
        await pass(40, 2000);
        await scenario.settle();
        for (const line of READS) {
          const stored = await say(scenario, scenario.machine(0), database, line);
          for (const { cache, isOpen, options } of clients)
            if (isOpen && cache.has(line)) expect(cache.get(line), `round ${round}: ${line} ${options}`).toBe(stored);
        }
        expect(clients.some(({ cache, isOpen }) => isOpen && cache.size > 0)).toBe(true);
      }
    },
  );
});
