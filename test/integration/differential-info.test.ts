/** The counters of INFO are those of Redis after the same commands. In a cluster, the sums over its nodes are. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { DevCluster, PATIENT } from './support/dev-cluster.ts';
import { KEY_COMMANDS, KEY_SETUP } from './support/key-commands.ts';
import { RawClient } from './support/raw-resp.ts';
import { RedisServer, referenceServer } from './support/redis-server.ts';
import { KINDS, startSingleNode } from './support/single-node.ts';

type Counters = Record<string, number>;
type Lines = readonly string[];

const COMMANDS = /^(?:keyspace_|total_commands|total_error|errorstat_|cmdstat_)/;
const CLIENTS = /^(?:connected_clients|blocked_clients|tracking_|pubsub(?:shard)?_(?:channels|patterns))/;
const UNSUPPORTED = /unknown (?:redis )?command|not allowed (?:with|from)|CROSSSLOT|ERR kvd/i;
/** Redis looks up each stream twice, and kvd each set of several slots. */
const COUNTED_TWICE = /^XREAD|^S(?:INTER|DIFF|INTERCARD) .*apart/;

const FORMS: Readonly<Record<string, (line: string, keys: Lines) => Lines>> = {
  alone: (line) => [line],
  pipeline: (line) => [line, line],
  transaction: (line) => ['MULTI', line, 'EXEC'],
  script: (line, keys) => [`EVAL return(redis.pcall(unpack(ARGV))) ${keys.length} ${keys.join(' ')} ${line}`],
};

/** Semicolons separate the commands. Each example has a connection of its own. */
const EXAMPLES = [
  'PING; ECHO a; TIME; DBSIZE; SELECT 0; CLIENT ID; COMMAND COUNT; RANDOMKEY; KEYS none; SCAN 0',
  'NOSUCH; CLIENT NOSUCH; GET; CLIENT; CLIENT SETNAME; SET k v NOSUCH; EXEC; DISCARD',
  'SET {a}s v; SET {a}s w GET; SET {a}t w GET; GETEX {a}u; GETEX {a}s PERSIST; MGET {a}s {a}s {a}u; EXISTS {a}s {a}s',
  'HSET h f 1; HGET h f; HGET h g; HMGET h f g; STRLEN h; MGET h; TYPE h; TTL h; EXISTS h h; GETSET h v; LINDEX h 0',
  'MULTI; SET {b}k v; INCR {b}k; GET {b}k; PING; EXEC',
  'MULTI; GET k; NOSUCH; GET; EXEC',
  'MULTI; GET k; MULTI; WATCH k; DISCARD',
  'WATCH {c}k; SET {c}k v; MULTI; GET {c}k; EXEC; WATCH {c}k; MULTI; GET {c}k; EXEC',
  'EVAL return(redis.call("INCR",KEYS[1])+redis.call("GET",KEYS[1])) 1 n',
  'SET e v; EVAL redis.call("INCR",KEYS[1]) 1 e; EVAL error() 0; EVALSHA none 0',
  'PUBLISH c m; SUBSCRIBE c; GET k; PING; UNSUBSCRIBE; BLPOP none 0.01',
  'ACL SETUSER u on >p ~ok &ok +get +publish +multi +exec; AUTH a b; AUTH u p; SET ok v; GET k; PUBLISH c m; MULTI; GET k; EXEC',
];

/** One server, or the nodes of a cluster. Commands go to the first. */
class Servers {
  readonly #ports: readonly number[];
  readonly #admins: readonly RawClient[];

  private constructor(ports: readonly number[], admins: readonly RawClient[]) {
    this.#ports = ports;
    this.#admins = admins;
  }

  static async open(ports: readonly number[]): Promise<Servers> {
    return new Servers(ports, await Promise.all(ports.map((port) => RawClient.connect(port, 2))));
  }

  async connect(protocol: 2 | 3 = 2): Promise<RawClient> {
    const client = await RawClient.connect(this.#ports[0] as number, protocol);
    onTestFinished(() => client.close());
    return client;
  }

  async reset(): Promise<void> {
    await Promise.all(this.#admins.map((admin) => send(admin, ['CONFIG RESETSTAT'])));
  }

  /** The counters that are not 0, without times, and without the commands that reset and read them. */
  async counters(names: RegExp): Promise<Counters> {
    const texts = await Promise.all(this.#admins.map((admin) => send(admin, ['INFO all'])));
    const sums: Counters = {};
    for (const [, name = '', value = ''] of texts.join().matchAll(/^([\w|.-]+):(.*)$/gm)) {
      if (!names.test(name) || /^cmdstat_(?:config|info)/.test(name)) continue;
      for (const [, part = '', count] of value.matchAll(/(?:^|,)(?:(\w+)=)?(\d+)(?=,|$)/g)) {
        const isOwn = name === 'total_commands_processed' ? 1 : 0;
        if (/usec|ttl|slowlog/.test(part) || Number(count) === isOwn) continue;
        sums[`${name} ${part}`.trim()] = (sums[`${name} ${part}`.trim()] ?? 0) + Number(count) - isOwn;
      }
    }
    return sums;
  }

  close(): void {
    for (const admin of this.#admins) admin.close();
  }
}

async function send(client: RawClient, lines: Lines): Promise<string> {
  return lines.length === 0 ? '' : (await client.pipeline(lines.map((line) => line.split(' ')))).join('');
}

function differences(title: string, [found, expected]: readonly Counters[]): string[] {
  const names = Object.keys({ ...found, ...expected }).filter((name) => found?.[name] !== expected?.[name]);
  const listed = names.map((name) => `${name} ${found?.[name] ?? 0}, not ${expected?.[name] ?? 0}`);
  return listed.length === 0 ? [] : [`${title}: ${listed.join('; ')}`];
}

/** Each example in one form: with its keys and without them, and with several keys in one slot and in several. */
function* trials(form: string): Generator<{ readonly title: string; readonly setup: Lines; readonly lines: Lines }> {
  for (const [i, { line }] of KEY_COMMANDS.entries()) {
    for (const variant of ['present', 'absent', ...(/<.*</.test(line) ? ['apart'] : [])]) {
      const [keys, setup]: [string[], string[]] = [[], []];
      const filled = line.replace(/<([a-z]+)(\d?)>/g, (_, type: string, number: string) => {
        const key = `${variant === 'apart' ? `${form}${i}` : `{${form}${variant}${i}}`}${type}${number}`;
        keys.push(key);
        if (variant !== 'absent') setup.push(...(KEY_SETUP[type] ?? []).map((each) => each.replace('<>', key)));
        return key;
      });
      const brief = /^B[LRZ]/.test(line) ? filled.replace(/ 1(?= |$)/, ' 0.01') : filled;
      yield { title: `${line} (${variant})`, setup, lines: FORMS[form]?.(brief, keys) ?? [] };
    }
  }
}

type Start = () => Promise<{ readonly ports: readonly number[]; stop(): Promise<unknown> }>;

const SUBJECTS = KINDS.flatMap(([kind, settings]): [string, Start][] => {
  const flags = Object.entries(settings).flatMap(([name, value]) => [
    `--${name.replace('Databases', '-databases')}`,
    `${value}`,
  ]);
  const node: Start = () => startSingleNode(settings).then(({ port, stop }) => ({ ports: [port], stop }));
  const cluster: Start = async () => {
    const started = await DevCluster.start(3, [...PATIENT, ...flags]);
    return { ports: [0, 1, 2].map((i) => started.port + i), stop: () => started.stop() };
  };
  return [
    [`one node, ${kind}`, node],
    [`three nodes, ${kind}`, cluster],
  ];
});

describe.runIf(referenceServer().is74).each(SUBJECTS)('%s', (subject, start) => {
  const isCluster = subject.startsWith('three');
  let both: readonly Servers[];
  let stops: (() => Promise<unknown>)[] = [];
  const onBoth = <Result>(work: (servers: Servers) => Promise<Result>) => Promise.all(both.map(work));
  const settles = (names: RegExp): Promise<Counters> =>
    vi.waitFor(async () => {
      const [found, expected] = await onBoth((servers) => servers.counters(names));
      expect(found).toEqual(expected);
      return expected as Counters;
    }, 20_000);

  beforeAll(async () => {
    const [kvd, redis] = [await start(), await RedisServer.start([], referenceServer().program)];
    stops = [kvd.stop, () => redis.stop()];
    both = [await Servers.open(kvd.ports), await Servers.open([redis.port])];
  });
  afterAll(async () => {
    for (const servers of both) servers.close();
    await Promise.all(stops.map((stop) => stop()));
  });

  // Each node of a cluster has a copy of every key, and counts it.
  test('keys, deadlines and expired keys', async () => {
    const lines = ['SET a v', 'SET b v EX 9000', 'HSET c f v', 'EXPIRE c 9000', 'SADD d m', 'SREM d m', 'RPUSH l a'];
    const brief = ['SET e v PX 300', 'ZADD z 1 m', 'PEXPIRE z 300', 'PEXPIRE l 300', 'SET f v', 'EXPIRE f -1'];
    await onBoth(async (servers) => send(await servers.connect(), [...lines, ...brief]));
    const wanted = (copies: number) => ({
      'db0 keys': 3 * copies,
      'db0 expires': 2 * copies,
      expired_keys: 3 * copies,
    });
    await expect
      .poll(() => onBoth((servers) => servers.counters(/^(?:db0|expired_keys|evicted_keys)$/)), { timeout: 30_000 })
      .toEqual([wanted(isCluster ? 3 : 1), wanted(1)]);
  });

  test.each(isCluster ? ['alone'] : Object.keys(FORMS))('each command on keys: %s', async (form) => {
    const clients = await onBoth((servers) => servers.connect());
    const found: string[] = [];
    for (const { title, setup, lines } of trials(form)) {
      let replies = '';
      const counters = await onBoth(async (servers) => {
        const client = clients[both.indexOf(servers)] as RawClient;
        await send(client, setup);
        await servers.reset();
        const own = await send(client, lines);
        replies += own;
        return servers.counters(COMMANDS);
      });
      const [, expected = {}] = counters;
      const isKnown = Object.keys(expected).some((name) =>
        name.startsWith(`cmdstat_${title.split(' ')[0]?.toLowerCase()}`),
      );
      if (UNSUPPORTED.test(replies) || !isKnown) continue;
      const isOnPurpose = (name: string): boolean =>
        (COUNTED_TWICE.test(title) && name.startsWith('keyspace_')) || (form === 'script' && name.includes('error'));
      for (const each of counters) for (const name of Object.keys(each).filter(isOnPurpose)) delete each[name];
      found.push(...differences(title, counters));
    }
    expect(found).toEqual([]);
  });

  test('errors, transactions, scripts and rights', async () => {
    const found: string[] = [];
    for (const example of EXAMPLES) {
      const counters = await onBoth(async (servers) => {
        const client = await servers.connect();
        await servers.reset();
        for (const line of example.split('; ')) await send(client, [line]);
        return servers.counters(new RegExp(`${COMMANDS.source}|^acl_access`));
      });
      found.push(...differences(example, counters));
    }
    expect(found).toEqual([]);
  });

  test.skipIf(isCluster)('commands that need a login are rejected', async () => {
    const counters = await onBoth(async (servers) => {
      const admin = await servers.connect();
      await send(admin, ['CONFIG SET requirepass p']);
      await servers.reset();
      const client = await servers.connect();
      for (const line of ['GET k', 'AUTH wrong', 'AUTH p']) await send(client, [line]);
      const found = await servers.counters(COMMANDS);
      await admin.pipeline([['CONFIG', 'SET', 'requirepass', '']]);
      return found;
    });
    expect(differences('', counters)).toEqual([]);
  });

  test.skipIf(isCluster)('connections and bytes', async () => {
    const lines = [`SET long ${'v'.repeat(300_000)}`, 'GET long', 'GET long', 'NOSUCH', 'MGET long none'];
    const counters = await onBoth(async (servers) => {
      const client = await servers.connect();
      await servers.reset();
      await send(client, lines);
      return servers.counters(/^total_net_(?:in|out)put/);
    });
    expect(differences('', counters)).toEqual([]);
    await onBoth((servers) => servers.connect());
    expect(await settles(/^(?:total_connections|rejected_connections)/)).toEqual({ total_connections_received: 1 });
  });

  test('clients that block, subscribe and track', async () => {
    const waiting = ['BLPOP {w}a {w}b 0', 'BZPOPMIN {w}z 0', 'XREAD BLOCK 0 STREAMS {w}s $', 'BLPOP {w}a 0'];
    const others = ['SUBSCRIBE c', 'SUBSCRIBE c', 'PSUBSCRIBE p*', 'SSUBSCRIBE s', 'CLIENT TRACKING ON BCAST PREFIX p'];
    const clients = await onBoth(async (servers) => {
      const own: RawClient[] = [];
      for (const line of [...waiting, ...others, 'CLIENT TRACKING ON; GET t; HGET u f', 'CLIENT TRACKING ON; GET t']) {
        own.push(await servers.connect(3));
        const replies = send(own.at(-1) as RawClient, line.split('; ')).catch(() => {});
        if (!waiting.includes(line)) await replies;
      }
      return own;
    });
    const names = isCluster ? new RegExp(CLIENTS.source.replace('connected_clients|', '')) : CLIENTS;
    await expect.poll(async () => (await settles(names))['blocked_clients']).toBe(waiting.length);
    await onBoth(async (servers) => send(await servers.connect(), ['RPUSH {w}a v', 'SET t v', 'HSET u f v']));
    await expect.poll(async () => (await settles(names))['blocked_clients']).toBe(waiting.length - 1);
    for (const client of clients.flat()) client.close();
    await expect.poll(async () => (await settles(names))['blocked_clients']).toBeUndefined();
  });
});
