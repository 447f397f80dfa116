import { beforeEach, describe, expect, test } from 'vitest';
import { isHeldBack } from '../../../src/clients/paused-commands.ts';
import { ClientRegistry } from '../../../src/sessions/client-registry.ts';
import { execute } from '../../execute.ts';
import { cursorOf, markOf, readCursor } from '../../../src/always-writable/commands/keys/scan-cursor.ts';
import { encodeReply } from '../../../../redis/src/resp/encoder.ts';
import { Session } from '../../../src/sessions/session.ts';
import { SlowLog } from '../../../src/stats/slow-log.ts';
import { MemoryServices } from '../../fakes/memory-services.ts';

let services: MemoryServices;
let session: Session;

beforeEach(() => {
  services = new MemoryServices();
  session = new Session({ address: '127.0.0.1:50000' });
});

/** The reply in bytes, CR LF as spaces. */
function wire(words: string, protocol: 2 | 3 = 2): string {
  const replies: string[] = [];
  const args = words.split(' ').map((word) => Buffer.from(word));
  execute(services, session, args, (reply) => replies.push(encodeReply(reply, protocol).toString('latin1')));
  services.time.advance(0);
  for (let i = 0; i < 20 && replies.length === 0; i++) services.time.advance(1);
  expect(replies).toHaveLength(1);
  return (replies[0] as string).replaceAll('\r\n', ' ').trimEnd();
}

describe('commands on all keys', () => {
  // As redis-server 7.0.15 answers.
  test.each([
    ['SCAN x', '-ERR invalid cursor'],
    ['SCAN -1', '-ERR invalid cursor'],
    ['SCAN 18446744073709551616', '-ERR invalid cursor'],
    ['SCAN 0 COUNT x', '-ERR value is not an integer or out of range'],
    ['SCAN 0 COUNT 0', '-ERR syntax error'],
    ['SCAN 0 MATCH', '-ERR syntax error'],
    ['SCAN 0 NOSUCH x', '-ERR syntax error'],
    ['SCAN 0', '*2 $1 0 *0'],
    ['SCAN 0 TYPE nosuch', '*2 $1 0 *0'],
    ['KEYS *', '*0'],
    ['DBSIZE', ':0'],
    ['RANDOMKEY', '$-1'],
  ])('%s of an empty store', (words, reply) => {
    expect(wire(words)).toBe(reply);
  });

  test('of a store with keys', () => {
    wire('MSET a 1 b 2');
    expect(wire('DBSIZE')).toBe(':2');
    expect(wire('KEYS a*')).toBe('*1 $1 a');
    expect(wire('SCAN 0 COUNT 100 MATCH b TYPE STRING')).toBe('*2 $1 0 *1 $1 b');
    expect(wire('RANDOMKEY', 3)).toMatch(/^\$1 [ab]$/);
  });

  test('KEYS over its limit names SCAN, and CONFIG SET moves the limit', () => {
    wire('MSET a 1 b 2');
    wire('CONFIG SET kvd-keys-max 1');
    expect(wire('KEYS *')).toBe(
      '-ERR kvd: more than kvd-keys-max 1 keys match; use SCAN, or raise the limit with CONFIG SET',
    );
    expect(wire('KEYS nothing*')).toBe('*0');
    wire('CONFIG SET kvd-keys-max 2');
    expect(wire('KEYS *')).toMatch(/^\*2/);
  });

  test('a client that makes a number of a cursor comes back with the same one', () => {
    expect(cursorOf(undefined)).toBe('0');
    expect(readCursor(Buffer.from(cursorOf({ slot: 9, after: Buffer.alloc(0) })))).toEqual({ slot: 9, mark: 0 });
    for (let slot = 1; slot <= 16_383; slot += 331) {
      const after = Buffer.from(`the address of ${slot}`);
      const cursor = cursorOf({ slot, after });
      expect([String(Number(cursor)), Number.isSafeInteger(Number(cursor))]).toEqual([cursor, true]);
      expect(readCursor(Buffer.from(cursor))).toEqual({ slot, mark: markOf(after) });
    }
  });

  test('a cursor from 2^53 on is invalid', () => {
    expect(readCursor(Buffer.from(String(2n ** 53n)))).toBeUndefined();
  });
});

describe('WAIT', () => {
  test('of a connection that has not written counts the replicas that can be reached (cluster clients got 0)', () => {
    expect(wire('WAIT 1 100')).toBe(':2');
    expect(wire('WAITAOF 1 1 100')).toBe('*2 :1 :2');
    services.unreachable.add('n2');
    expect(wire('WAIT 2 100')).toBe(':1');
  });

  test('counts the copies of the last write beside the first, WAITAOF those on disk', () => {
    wire('SET a 1');
    wire('SET b 1');
    services.copies = { nodes: 3, here: true };
    expect(wire('WAIT 2 100')).toBe(':2');
    expect(wire('WAITAOF 1 2 100')).toBe('*2 :1 :2');
    services.copies = { nodes: 2, here: false };
    expect(wire('WAITAOF 1 2 0')).toBe('*2 :0 :2');
    const asked = services.copiesAsked.map(({ key, durability, timeoutMs }) => [String(key), durability, timeoutMs]);
    expect(asked).toEqual([
      ['b', 'memory', 100],
      ['b', 'sync', 100],
      ['b', 'sync', 30_000],
    ]);
    const [memory, disk] = services.copiesAsked;
    expect([2, 3].map((nodes) => memory?.isEnough({ nodes, here: true }))).toEqual([false, true]);
    expect([true, false].map((here) => disk?.isEnough({ nodes: 3, here }))).toEqual([true, false]);
  });

  test.each([
    ['WAIT x 1', '-ERR value is not an integer or out of range'],
    ['WAIT 1 x', '-ERR timeout is not an integer or out of range'],
    ['WAIT 1 -1', '-ERR timeout is negative'],
    ['WAITAOF 2 0 0', '-ERR value is out of range, value must between 0 and 1'],
  ])('%s is refused', (words, reply) => {
    expect(wire(words)).toBe(reply);
  });
});

describe('CONFIG', () => {
  test('SET takes effect, all or nothing', () => {
    expect(wire('CONFIG SET slowlog-log-slower-than 5 slowlog-max-len 7')).toBe('+OK');
    expect(wire('CONFIG GET slowlog-*')).toBe('*4 $23 slowlog-log-slower-than $1 5 $15 slowlog-max-len $1 7');
    expect(wire('CONFIG SET slowlog-max-len 9 nosuch 1')).toBe(
      "-ERR Unknown option or number of arguments for CONFIG SET - 'nosuch'",
    );
    expect(wire('CONFIG GET slowlog-max-len')).toContain('$1 7');
    expect(wire('CONFIG SET slowlog-max-len x')).toBe(
      "-ERR CONFIG SET failed (possibly related to argument 'slowlog-max-len') - argument couldn't be parsed into an integer",
    );
    expect(wire('CONFIG SET kvd-keys-max 0')).toMatch(/must be between 1 and 10000000 inclusive$/);
    expect(wire('CONFIG SET save x')).toMatch(/^-ERR kvd: CONFIG SET save is not available/);
    expect(wire('CONFIG SET slowlog-max-len -1')).toMatch(/argument must be between 0 and 10000 inclusive$/);
    expect(wire('CONFIG REWRITE')).toMatch(/^-ERR kvd: CONFIG REWRITE is not available: CONFIG SET lasts/);
  });

  test('the encoding thresholds of Redis are stored under their old and new names', () => {
    expect(wire('CONFIG GET list-max-ziplist-size')).toBe('*2 $21 list-max-ziplist-size $2 -2');
    expect(wire('CONFIG SET hash-max-ziplist-value 1kb list-compress-depth 2 hll-sparse-max-bytes 2K')).toBe('+OK');
    expect(wire('CONFIG GET hash-max-*-value')).toBe(
      '*4 $23 hash-max-listpack-value $4 1024 $22 hash-max-ziplist-value $4 1024',
    );
    expect(wire('CONFIG GET hll-sparse-max-bytes')).toContain('$4 2000');
    expect(wire('CONFIG SET set-max-intset-entries 1k')).toMatch(/couldn't be parsed into an integer$/);
    expect(wire('CONFIG SET zset-max-ziplist-value x')).toMatch(/must be a memory value$/);
    expect(wire('CONFIG SET list-compress-depth -1')).toMatch(/between 0 and 2147483647 inclusive$/);
  });

  test('SET to what is so already is done', () => {
    const empty = [Buffer.from('CONFIG'), Buffer.from('SET'), Buffer.from('save'), Buffer.alloc(0)];
    let told: unknown;
    execute(services, session, [...empty, Buffer.from('AppendOnly'), Buffer.from('YES')], (reply) => {
      told = reply;
    });
    expect(told).toEqual({ kind: 'simple', text: 'OK' });
  });

  test('INFO counts expired keys since RESETSTAT, and no evicted ones', () => {
    const stats = services.stats();
    services.stats = () => ({ ...stats, counters: { expiry_keys: 5 } });
    expect(wire('INFO stats')).toContain('expired_keys:5 evicted_keys:0');
    wire('CONFIG RESETSTAT');
    expect(wire('INFO stats')).toContain('expired_keys:0');
  });

  test('RESETSTAT begins to count anew', () => {
    session.clients.commandStats.add('get', 1, false);
    expect(wire('CONFIG RESETSTAT')).toBe('+OK');
    expect(session.clients.commandsProcessed).toBe(0);
    expect(wire('INFO commandstats')).toBe('$16 # Commandstats');
  });
});

describe('the slow log', () => {
  const finished = (tookMs: number, ...words: string[]) => ({
    args: words.map((word) => Buffer.from(word)),
    tookMs,
    wallMs: 1_700_000_000_000,
    address: '127.0.0.1:1',
    clientName: 'me',
  });

  test('keeps the newest of what was slow', () => {
    const { settings, slowLog } = session.clients;
    settings.slowLogLengthMax = 2;
    expect([slowLog.admits(9, 0), slowLog.admits(10, 0)]).toEqual([false, true]);
    // Under overload, only the slowest of a second get in.
    expect(Array.from({ length: 1000 }, () => slowLog.admits(20, 500)).filter(Boolean)).toHaveLength(255);
    expect([slowLog.admits(21, 999), slowLog.admits(20, 999), slowLog.admits(10, 1000)]).toEqual([true, false, true]);
    for (const word of ['a', 'b', 'c']) slowLog.note(finished(12.5, 'GET', word));
    expect(wire('SLOWLOG LEN')).toBe(':2');
    expect(wire('SLOWLOG GET 1')).toBe('*1 *6 :2 :1700000000 :12500 *2 $3 GET $1 c $11 127.0.0.1:1 $2 me');
    expect(wire('SLOWLOG GET')).toMatch(/^\*2/);
    expect(wire('SLOWLOG GET -2')).toBe('-ERR count should be greater than or equal to -1');
    expect(wire('SLOWLOG RESET')).toBe('+OK');
    expect(wire('SLOWLOG GET -1')).toBe('*0');
  });

  test('shortens many words and long ones as Redis does', () => {
    const log = new SlowLog(new ClientRegistry().settings);
    log.note(finished(20, ...new Array(40).fill('x'.repeat(130))));
    const [noted] = log.commands(1);
    expect(noted?.words).toHaveLength(32);
    expect(String(noted?.words[0])).toBe(`${'x'.repeat(128)}... (2 more bytes)`);
    expect(String(noted?.words[31])).toBe('... (9 more arguments)');
  });

  test('LATENCY tells of the highest in each second, once it is asked to', () => {
    expect(wire('LATENCY LATEST')).toBe('*0');
    expect(wire('LATENCY DOCTOR')).toContain('Latency monitoring is disabled');
    wire('CONFIG SET latency-monitor-threshold 50');
    const { slowLog } = session.clients;
    for (const ms of [60, 80, 70]) slowLog.note(finished(ms, 'GET', 'a'));
    expect(wire('LATENCY LATEST')).toBe('*1 *4 $7 command :1700000000 :80 :80');
    expect(wire('LATENCY HISTORY command')).toBe('*1 *2 :1700000000 :80');
    expect(wire('LATENCY HISTORY nosuch')).toBe('*0');
    expect(wire('LATENCY GRAPH Command')).toMatch(/ command - high 80 ms, low 80 ms \(all time high 80 ms\)/);
    expect(wire('LATENCY RESET nosuch')).toBe(':0');
    expect(wire('LATENCY RESET')).toBe(':1');
    expect(wire('LATENCY LATEST')).toBe('*0');
  });
});

describe('small answers', () => {
  test.each([
    ['READONLY', '+OK'],
    ['READWRITE', '+OK'],
    ['ASKING', '+OK'],
    ['ROLE', '*3 $6 master :0 *0'],
    ['ACL WHOAMI', '$7 default'],
    ['ACL LIST', '*1 $51 user default on nopass sanitize-payload ~* &* +@all'],
    ['MODULE LIST', '*0'],
    ['OBJECT ENCODING nosuch', '$-1'],
    ['MEMORY USAGE nosuch', '$-1'],
    ['MEMORY USAGE k SAMPLES', '-ERR syntax error'],
  ])('%s', (words, reply) => {
    expect(wire(words)).toBe(reply);
  });

  test('OBJECT and MEMORY tell of a value', () => {
    wire('MSET n 12 s short k v');
    expect(wire('OBJECT ENCODING n')).toBe('$3 int');
    expect(wire('OBJECT ENCODING s')).toBe('$6 embstr');
    wire(`SET l ${'x'.repeat(45)}`);
    expect(wire('OBJECT ENCODING l')).toBe('$3 raw');
    expect(wire('OBJECT REFCOUNT s')).toBe(':1');
    expect(wire('OBJECT FREQ s')).toMatch(/^-ERR An LFU maxmemory policy is not selected/);
    expect(wire('OBJECT IDLETIME s')).toMatch(
      /^-ERR kvd: OBJECT IDLETIME is not available: access times are kept only/,
    );
    expect(wire('MEMORY USAGE k')).toBe(':66');
    expect(wire('MEMORY STATS')).toMatch(
      /^\*18 \$15 total\.allocated :2048 .* \$10 keys\.count :\d+ \$5 limit :536870912$/,
    );
    expect(wire('MEMORY DOCTOR')).toContain('There is nothing to report');
    expect(wire('MEMORY MALLOC-STATS')).toBe('$31 kvd has no allocator statistics');
  });

  test.each(['SHUTDOWN', 'DEBUG SLEEP 1', 'SENTINEL FAILOVER db0', 'ACL LOAD', 'SWAPDB 0 1'])(
    '%s is refused, with a reason and a way',
    (words) => {
      expect(wire(words)).toMatch(/^-ERR kvd: [A-Z ]+ is not available: ./);
    },
  );
});

describe('CLIENT', () => {
  test.each([
    ['CLIENT GETREDIR', ':-1'],
    ['CLIENT UNBLOCK 7', ':0'],
    ['CLIENT UNBLOCK x', '-ERR value is not an integer or out of range'],
    ['CLIENT UNBLOCK 7 nosuch', '-ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR'],
    ['CLIENT TRACKINGINFO', '*6 $5 flags *1 $3 off $8 redirect :-1 $8 prefixes *0'],
    ['CLIENT KILL 1.2.3.4:5', '-ERR No such client'],
    ['CLIENT KILL ID 0', '-ERR client-id should be greater than 0'],
    ['CLIENT KILL ID 77', ':0'],
    ['CLIENT KILL MAXAGE 0', '-ERR maxage should be greater than 0'],
    ['CLIENT KILL MAXAGE x', '-ERR maxage is not an integer or out of range'],
    ['CLIENT KILL USER me', "-ERR No such user 'me'"],
    ['CLIENT KILL TYPE nosuch', "-ERR Unknown client type 'nosuch'"],
    ['CLIENT KILL NOSUCH 1', '-ERR syntax error'],
    ['CLIENT KILL ID 1 SKIPME', '-ERR syntax error'],
    ['CLIENT REPLY maybe', '-ERR syntax error'],
  ])('%s', (words, reply) => {
    expect(wire(words)).toBe(reply);
  });

  test('KILL ends those that all filters fit, and spares its own connection unless told', () => {
    const killed: number[] = [];
    const { clients } = session;
    clients.add(session);
    const others = [1, 2].map((n) => {
      const other = new Session({ address: `10.0.0.${n}:1`, clients });
      other.kill = () => killed.push(other.id);
      clients.add(other);
      return other;
    });
    expect(wire('CLIENT KILL TYPE normal ADDR 10.0.0.2:1')).toBe(':1');
    expect(killed).toEqual([others[1]?.id]);
    expect(wire('CLIENT KILL 10.0.0.1:1')).toBe('+OK');
    expect(wire('CLIENT KILL USER default')).toBe(':2');
    expect(session.closing).toBe(false);
    expect(wire('CLIENT KILL USER default SKIPME no')).toBe(':3');
    expect(session.closing).toBe(true);
  });
});

describe('CLUSTER, keys of a slot', () => {
  test('are counted and told', () => {
    wire('MSET {a}1 x {a}2 x b x');
    const slot = wire('CLUSTER KEYSLOT a').slice(1);
    expect(wire(`CLUSTER COUNTKEYSINSLOT ${slot}`)).toBe(':2');
    expect(wire(`CLUSTER GETKEYSINSLOT ${slot} 1`)).toBe('*1 $4 {a}1');
    expect(wire(`CLUSTER GETKEYSINSLOT ${slot} 9`)).toBe('*2 $4 {a}1 $4 {a}2');
    expect(wire('CLUSTER COUNTKEYSINSLOT 16384')).toBe('-ERR Invalid slot');
    expect(wire('CLUSTER GETKEYSINSLOT 1 -1')).toBe('-ERR Invalid slot or number of keys');
    expect(wire('CLUSTER LINKS')).toMatch(/^\*2 \*12 \$9 direction \$2 to/);
  });
});

describe('INFO', () => {
  /** Of redis-server 7.0.15, `INFO everything`. */
  const ORDER =
    'Server Clients Memory Persistence Stats Replication CPU Modules Commandstats Errorstats Latencystats Cluster Keyspace';
  const titles = (words: string): string[] => [...wire(words).matchAll(/# (\w+)/g)].map((match) => match[1] as string);

  test('has the sections of Redis in its order, and one of its own', () => {
    expect(titles('INFO everything')).toEqual([...ORDER.split(' '), 'kvd']);
    expect(titles('INFO all')).toEqual([...ORDER.split(' '), 'kvd']);
    const extra = new Set(['Commandstats', 'Latencystats']);
    const usual = [...ORDER.split(' ').filter((title) => !extra.has(title)), 'kvd'];
    expect(titles('INFO')).toEqual(usual);
    expect(titles('INFO default')).toEqual(usual);
    expect(titles('INFO cpu SERVER nosuch server')).toEqual(['Server', 'CPU']);
    expect(titles('INFO default latencystats')).toContain('Latencystats');
  });

  test('reports the CPU limit, as KVD.STATS does', () => {
    const memory = { residentBytes: 0, heapBytes: 0, bufferBytes: 0, threadBytes: 0 };
    services = new MemoryServices({
      runtime: {
        processUsage: () => ({ processId: 7, ...memory, cpuUserUs: 0, cpuSystemUs: 0 }),
        cpu: { limitCores: () => 0.35, periodMs: () => 100, usedMs: () => 1500 },
      },
    });
    expect(wire('INFO cpu')).toContain('kvd_cpu_limit_cores:0.350');
    expect(wire('KVD.STATS')).toContain('"cpuUsedMs":1500,"cpuLimitCores":0.35');
  });

  test('tells what the process takes, where that is known', () => {
    expect(wire('INFO cpu')).toBe('$7 # CPU');
    const memory = { residentBytes: 3 * 1024 * 1024, heapBytes: 1_000_000, bufferBytes: 50_000, threadBytes: 700_000 };
    services = new MemoryServices({
      runtime: { processUsage: () => ({ processId: 7, ...memory, cpuUserUs: 1_500_000, cpuSystemUs: 20 }) },
    });
    expect(wire('INFO cpu')).toBe('$54 # CPU used_cpu_sys:0.000020 used_cpu_user:1.500000');
    expect(wire('INFO memory')).toContain('used_memory_rss:3145728 used_memory_rss_human:3.00M');
    const parts = [...wire('INFO memory').matchAll(/kvd_memory_(?!max)\w+:(\d+)/g)].map(([, bytes]) => Number(bytes));
    expect(parts).toHaveLength(6);
    expect(parts.reduce((sum, bytes) => sum + bytes)).toBe(memory.residentBytes);
  });

  test('counts commands, how long they took, what was refused, and errors by their first word', () => {
    const { clients } = session;
    for (const ms of [0.1, 0.1, 4]) clients.commandStats.add('get', ms, false);
    clients.commandStats.reject('get');
    clients.commandStats.reject('ttl');
    clients.countError('ERR syntax error');
    clients.countError('ERR no');
    clients.countError('NOREPLICAS kvd: no');
    expect(wire('INFO commandstats')).toMatch(
      /cmdstat_get:calls=3,usec=4200,usec_per_call=1400.00,rejected_calls=1,failed_calls=0 cmdstat_ttl:calls=0,usec=0,usec_per_call=0.00,rejected_calls=1,failed_calls=0$/,
    );
    expect(wire('INFO errorstats')).toMatch(/errorstat_ERR:count=2 errorstat_NOREPLICAS:count=1$/);
    expect(wire('INFO latencystats')).toMatch(
      /# Latencystats latency_percentiles_usec_get:p50=104.000,p99=4096.000,p99.9=4096.000$/,
    );
    expect(wire('LATENCY HISTOGRAM nosuch GET get', 3)).toBe(
      '%1 $3 get %2 $5 calls :3 $14 histogram_usec %2 :128 :2 :4096 :3',
    );
    wire('CONFIG RESETSTAT');
    expect(wire('LATENCY HISTOGRAM')).toBe('*0');
  });

  test('LATENCY HISTOGRAM of a command tells of its subcommands', () => {
    session.clients.commandStats.add('config|get', 1, false);
    expect(wire('LATENCY HISTOGRAM config')).toMatch(/^\*2 \$10 config\|get /);
  });
});

test('KVD.HELP lists the commands of kvd alone, each with its words', () => {
  const help = wire('KVD.HELP');
  expect(help).toContain('+KVD.PUT <key> <value> [CONTEXT <context>]');
  expect(help).toContain('+KVD.HELP +    List the commands that kvd adds to Redis.');
  expect(help).not.toContain('+GET ');
});

describe('the log', () => {
  test('tells who has emptied a database, changed settings, or ended clients', () => {
    wire('CLIENT SETNAME nightly');
    wire('MSET a 1 b 2');
    const client = '127.0.0.1:50000 (nightly)';
    const other = new Session({ address: '127.0.0.1:50001', clients: session.clients });
    session.clients.add(session);
    session.clients.add(other);
    wire('FLUSHALL');
    wire('KVD.KEYSPACE SET PREFIX cart: W 3');
    wire('CONFIG RESETSTAT');
    wire('CLIENT KILL TYPE normal');
    services.flushOutcome = { status: 'failed', detail: 'n3 does not answer' };
    wire('FLUSHDB');
    wire('CLIENT KILL ADDR 1.2.3.4:5');
    expect(services.logged).toEqual([
      {
        event: 'flush',
        fields: { client, command: 'FLUSHALL', database: 'all', keys: expect.any(Number), outcome: 'ok' },
      },
      { event: 'keyspace-changed', fields: { client, command: 'KVD.KEYSPACE SET PREFIX cart: W 3' } },
      { event: 'counters-reset', fields: { client } },
      { event: 'clients-killed', fields: { client, count: 1, first: '127.0.0.1:50001' } },
      {
        event: 'flush',
        fields: { client, command: 'FLUSHDB', database: 0, keys: 0, outcome: 'failed', detail: 'n3 does not answer' },
      },
    ]);
  });
});

describe('a command that would keep the node busy or fill its memory is refused:', () => {
  test.each([
    ['COMMAND DOCS with more names than commands', `COMMAND DOCS${' client'.repeat(1000)}`, /^-ERR kvd: more names/],
    ['COMMAND INFO with more names than commands', `COMMAND INFO${' client'.repeat(1000)}`, /^-ERR kvd: more names/],
    ['CONFIG GET with more names than settings', `CONFIG GET${' *'.repeat(1000)}`, /^-ERR kvd: more names/],
    ['CONFIG GET with a long pattern', `CONFIG GET *[${'!'.repeat(2000)}`, /^-ERR kvd: a pattern has at most/],
    ['COMMAND LIST with a long pattern', `COMMAND LIST FILTERBY PATTERN *[${'!'.repeat(2000)}`, /^-ERR kvd: a pattern/],
    [
      'CLIENT SETNAME with a long name',
      `CLIENT SETNAME ${'n'.repeat(1025)}`,
      /^-ERR kvd: Client names cannot be longer/,
    ],
    ['CLIENT SETINFO with a long name', `CLIENT SETINFO lib-name ${'n'.repeat(1025)}`, /^-ERR kvd: lib-name cannot/],
    ['HELLO with a long name', `HELLO 3 SETNAME ${'n'.repeat(1025)}`, /^-ERR kvd: Client names cannot be longer/],
  ])('%s', (_, words, reply) => {
    expect(wire(words)).toMatch(reply);
  });

  test('KVD.EXPLAIN of itself, while writes are paused (the stack overflowed, and the node ended)', () => {
    const isPaused = (words: string): boolean =>
      isHeldBack(
        new MemoryServices(),
        'write',
        words.split(' ').map((word) => Buffer.from(word)),
      );
    expect(isPaused(`${'KVD.EXPLAIN '.repeat(20_000)}GET k`)).toBe(false);
    expect(isPaused('KVD.EXPLAIN KVD.WITH W 3 SET k v')).toBe(true);
  });
});
