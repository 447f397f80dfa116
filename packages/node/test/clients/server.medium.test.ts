/** A server over a network in memory, where bytes arrive in small pieces, and a store that answers when the test says so. */
import { type CommandsOperation, encodeResults } from '@kvd/replication';
import { beginChange, nextStep, type Ring, slotOf, stageMembers } from '@kvd/ring';
import { beforeEach, describe, expect, test, vi } from 'vitest';
import { ARGUMENT_OVERHEAD_BYTES } from '../../../redis/src/resp/limits.ts';
import { memoryPlan } from '../../src/resources/memory-plan.ts';
import { CONNECTIONS_MAX, IN_FLIGHT_MAX } from '../../src/settings/client-limits.ts';
import type { Socket } from '../../src/runtime/runtime.ts';
import { ConnectionOutput } from '../../src/clients/connection-output.ts';
import { RespServer } from '../../src/clients/server.ts';
import { MemoryServices } from '../fakes/memory-services.ts';
import { MemoryNetwork } from '../fakes/memory-network.ts';

const PORT = 7379;
let services: MemoryServices;
let network: MemoryNetwork;
let server: RespServer;

class Client {
  received = '';
  pieces = 0;
  isClosed = false;
  readonly socket: Socket;

  constructor() {
    this.socket = network.host('client').connect(
      { host: '127.0.0.1', port: PORT },
      {
        data: (chunk) => {
          this.received += chunk.toString('latin1');
          this.pieces++;
        },
        closed: () => {
          this.isClosed = true;
        },
      },
    );
  }

  send(text: string): this {
    this.socket.write(Buffer.from(text, 'latin1'));
    services.time.advance(200);
    return this;
  }

  /** What has come since the last time. */
  take(): string {
    services.time.advance(200);
    const { received } = this;
    this.received = '';
    return received;
  }
}

async function startOn(pieceBytes: number): Promise<void> {
  services = new MemoryServices();
  network = new MemoryNetwork(services.time, { pieceBytes: () => pieceBytes });
  Object.assign(services.runtime, { network: network.host('127.0.0.1') });
  server = new RespServer(services);
  const started = server.start();
  services.time.advance(1);
  await started;
}

beforeEach(() => startOn(64 * 1024));

describe('a turn of the event loop', () => {
  /** A command takes `ms`; a turn lasts until the next deferred callback. */
  async function busy(ms: number): Promise<void> {
    await startOn(64 * 1024);
    let workedMs = 0;
    const { time } = services;
    const defer = (callback: () => void): void =>
      time.defer(() => {
        workedMs = 0;
        callback();
      });
    Object.assign(services.runtime, {
      timers: { set: time.set.bind(time), clear: time.clear.bind(time), defer },
      workedMs: () => workedMs,
      doing: (what: string) => {
        if (what !== '') workedMs += ms;
        longest = Math.max(longest, workedMs);
      },
    });
  }
  let longest = 0;
  beforeEach(() => {
    longest = 0;
  });

  test('is shared by many clients that come at once, and by the commands of each', async () => {
    await busy(1);
    const clients = Array.from({ length: 20 }, () => new Client());
    for (const client of clients) client.socket.write(Buffer.from('SET k v\r\nGET k\r\nPING\r\n'.repeat(10)));
    services.time.advance(500);
    for (const client of clients) expect(client.take()).toBe('+OK\r\n$1\r\nv\r\n+PONG\r\n'.repeat(10));
    expect(longest).toBeLessThanOrEqual(4);
  });

  test('ends no transaction, however busy the node is', async () => {
    await busy(50);
    const client = new Client().send('PING\r\nMULTI\r\nSET k v\r\nGET k\r\nEXEC\r\nGET k\r\n');
    services.time.advance(500);
    expect(client.take()).toBe('+PONG\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n$1\r\nv\r\n$1\r\nv\r\n');
  });

  test('a command on very many keys keeps its place among those of its connection', async () => {
    await busy(1);
    const keys = Array.from({ length: 3000 }, (_, i) => `k${i}`);
    services.hold = true;
    const client = new Client().send(`SET k7 1\r\n`);
    client.send(`MGET ${keys.join(' ')}\r\nSET k7 2\r\n`);
    expect(services.requests.map(({ kind }) => kind)).toEqual(['write']);
    services.release();
    services.time.advance(5);
    expect(services.requests).toHaveLength(128);
    while (services.requests.length > 0 && services.requests[0]?.kind === 'read') {
      services.releaseAll();
      services.time.advance(5);
    }
    services.hold = false;
    services.releaseAll();
    services.time.advance(5);
    const nulls = (count: number): string => '$-1\r\n'.repeat(count);
    expect(client.take()).toBe(`+OK\r\n*3000\r\n${nulls(7)}$1\r\n1\r\n${nulls(2992)}+OK\r\n`);
    expect(services.peek('k7')).toBe('2');
  });
});

describe('order', () => {
  test('a pipeline without replies runs to its end, although it exceeds the commands in flight', () => {
    const silent = 'PING\r\n'.repeat(3 * IN_FLIGHT_MAX);
    expect(new Client().send(`CLIENT REPLY OFF\r\n${silent}CLIENT REPLY ON\r\n`).take()).toBe('+OK\r\n');
  });

  test('replies leave in the order of the requests, whatever is done first, in one write', () => {
    services.hold = true;
    const client = new Client().send('GET a\r\nSET b 1\r\nPING\r\nGET c\r\n');
    expect(services.requests.map(({ kind, key }) => `${kind} ${key}`)).toEqual(['read a', 'write b', 'read c']);
    services.release(2);
    services.release(1);
    expect(client.take()).toBe('');
    services.release();
    expect(client.take()).toBe('$-1\r\n+OK\r\n+PONG\r\n$-1\r\n');
    expect(client.pieces).toBe(1);
  });

  const held = (): string[] => services.requests.map(({ kind, key }) => `${kind} ${key}`);

  test('a command waits for the earlier ones of its slots, and for no others', () => {
    services.hold = true;
    const client = new Client().send(
      'SET {t}a 1\r\nGET other\r\nKVD.WITH R 1 GET {t}b\r\nMGET {t}a other\r\nKVD.WITH W 1 SET {t}c 3\r\n',
    );
    expect(held()).toEqual(['write {t}a', 'read other']);
    services.release();
    expect(held()).toEqual(['read other', 'read {t}b']);
    services.release(1);
    expect(held()).toEqual(['read other']);
    services.release();
    expect(held()).toEqual(['read {t}a', 'read other']);
    services.release();
    expect(held()).toEqual(['read other']);
    services.release();
    expect(held()).toEqual(['write {t}c']);
    services.release();
    expect(client.take()).toBe('+OK\r\n$-1\r\n$-1\r\n*2\r\n$1\r\n1\r\n$-1\r\n+OK\r\n');
  });

  test('commands that gather behind a request of their slot leave as one request', () => {
    services.hold = true;
    const client = new Client().send('SET {t}a 1\r\n').send('GET {t}a\r\nINCR {t}b\r\n').send('GET {t}b\r\n');
    expect(held()).toEqual(['write {t}a']);
    services.release();
    expect(held()).toEqual(['write {t}b']);
    services.release();
    expect(client.take()).toBe('+OK\r\n$1\r\n1\r\n:1\r\n$1\r\n1\r\n');
  });

  /** The keys of the writes in each round, if all requests of a round are answered together, the last one first. */
  function roundsOf(pipeline: string): string[] {
    services.hold = true;
    // The fake has no collections, and a write that fails has the same place in the order.
    services.writeFailure = { status: 'indeterminate', reason: 'quorum', detail: 'why' };
    new Client().send(`${pipeline.replaceAll(', ', '\r\n')}\r\n`);
    const rounds: string[] = [];
    while (services.requests.length > 0) {
      for (let i = services.requests.length - 1; i >= 0; i--)
        if (services.requests[i]?.kind === 'read') services.release(i);
      rounds.push(services.requests.map(({ key }) => key).join(' '));
      for (let i = services.requests.length - 1; i >= 0; i--) services.release(i);
      services.time.advance(1);
    }
    return rounds;
  }

  test.each([
    ['values, references, releases', 'SET a 1, LPUSH q a, SET b 1, LPUSH q b, DEL lock', ['a b', 'q', 'lock']],
    ['writes of one rank', 'SADD a 1, ZADD b 1 m, LPUSH c 1', ['a b c']],
    ['a lower rank behind a higher one', 'LPUSH q a, SET a 1', ['q a']],
    ['ranks within one slot', 'SET {t}a 1, LPUSH {t}q a, SET {t}b 1, LPUSH {t}q b', ['{t}q']],
    ['a reference behind a write of its slot', 'SET a 1, SET {q}b 1, LPUSH q a', ['a {q}b', 'q']],
    ['deadlines', 'SADD a 1, EXPIRE a 9, SADD b 1, EXPIRE b 9, GETDEL lock', ['a b', 'lock']],
    ['replaced hashes', 'SET x 1, DEL a, HSET a f 1, LPUSH q a', ['x a', 'q']],
    ['replaced lists', 'SET x 1, DEL a, RPUSH a 1, DEL b, RPUSH b 1', ['x', 'a b']],
    ['a lock that is taken again', 'SET x 1, GETDEL lock, SET lock 1 NX', ['x', 'lock']],
    ['a transaction of values', 'SET x 1, MULTI, SET a 1, EXPIRE a 9, EXEC, LPUSH q a', ['x', 'a', 'q']],
    ['any other transaction', 'SADD x 1, MULTI, LPUSH q a, EXEC', ['x', 'q']],
    ['writes with options', 'KVD.WITH W 1 SET a 1, KVD.WITH W 1 LPUSH q a', ['a', 'q']],
    ['writes after ORDERED OFF', 'KVD.SESSION ORDERED OFF, SET a 1, LPUSH q a', ['a q']],
  ])('the rounds of %s', (_, pipeline, rounds) => {
    expect(roundsOf(pipeline).map((round) => round.split(' ').sort())).toEqual(
      rounds.map((round) => round.split(' ').sort()),
    );
  });

  test('a transaction across slots deletes last', () => {
    services.hold = true;
    new Client().send('MULTI\r\nSETEX a 9 1\r\nDEL lock\r\nSET b 1\r\nEXEC\r\n');
    expect(held()).toEqual(['write a', 'write b']);
    services.release();
    services.release();
    expect(held()).toEqual(['write lock']);
  });

  test('with ORDERED ON a command waits for those of other slots too', () => {
    services.hold = true;
    const client = new Client().send('SET a 0\r\nKVD.SESSION ORDERED ON\r\nSET b 1\r\nGET c\r\n');
    client.send('KVD.SESSION ORDERED OFF\r\nSET d 1\r\nGET e\r\n');
    for (const request of ['write a', 'write b', 'read c']) {
      expect(held()).toEqual([request]);
      services.release();
      services.time.advance(1);
    }
    expect(held()).toEqual(['write d', 'read e']);
  });

  test('a command that waits keeps the settings under which it was sent', () => {
    services.hold = true;
    new Client().send('SET k 1\r\n').send('SET k 2\r\nKVD.SESSION W 1\r\n');
    services.release();
    expect(services.requests.map(({ consistency }) => consistency.w)).toEqual([2]);
  });

  test('writes to one key of two databases are two requests', () => {
    const client = new Client().send('SET k 1\r\nSELECT 1\r\nSET k 2\r\n');
    expect(client.take()).toBe('+OK\r\n'.repeat(3));
    expect([services.peek('k'), services.inDatabase(1).peek('k')]).toEqual(['1', '2']);
  });

  test.each(['GETEX k FOO BAR', 'KVD.WITH R 1 GETEX k FOO BAR', 'MSET k 1 k', 'SET k 1 FOO'])(
    'a thousand times %s behind a write of its key are refused one after the other (the stack overflowed, and the node ended)',
    (line) => {
      const client = new Client().send('PING\r\n'.repeat(40));
      client.take();
      services.hold = true;
      client.send(`SET k 1\r\nGET k\r\n${`${line}\r\n`.repeat(1000)}`);
      services.hold = false;
      services.releaseAll();
      const replies = client.take().split('\r\n');
      expect(replies.slice(0, 3)).toEqual(['+OK', '$1', '1']);
      expect(replies.slice(3, -1).filter((reply) => reply.startsWith('-ERR'))).toHaveLength(1000);
    },
  );

  test.each([
    ['SCAN 0', '*2\r\n$1\r\n0\r\n*0\r\n'],
    ['KVD.WITH R 1 SCAN 0', '*2\r\n$1\r\n0\r\n*0\r\n'],
    ['KVD.WITH R 1 DBSIZE', ':0\r\n'],
    ['CLUSTER COUNTKEYSINSLOT 15495', ':0\r\n'],
    ['CLUSTER GETKEYSINSLOT 15495 10', '*0\r\n'],
    ['MULTI, DBSIZE, EXEC', '+OK\r\n+QUEUED\r\n*1\r\n:0\r\n'],
  ])('%s sees an earlier delete that waits for a read of its key (it overtook the delete)', (line, reply) => {
    const client = new Client().send('SET a 1\r\n');
    client.take();
    services.hold = true;
    client.send(`GET a\r\nDEL a\r\n${line.replaceAll(', ', '\r\n')}\r\n`);
    services.hold = false;
    services.releaseAll();
    expect(client.take()).toBe(`$1\r\n1\r\n:1\r\n${reply}`);
  });

  test('many SCAN in a row run side by side', () => {
    const scans: Parameters<MemoryServices['scan']>[] = [];
    const { scan } = services;
    services.scan = (...asked) => void scans.push(asked);
    const client = new Client().send('SET a 1\r\n').send('SCAN 0\r\nSCAN 0\r\nSCAN 0\r\n');
    expect(scans).toHaveLength(3);
    for (const asked of scans) scan.apply(services, asked);
    expect(client.take()).toBe(`+OK\r\n${'*2\r\n$1\r\n0\r\n*1\r\n$1\r\na\r\n'.repeat(3)}`);
  });

  test('WAIT is about the write before it, though that waits for a read of its key (it told of an older one)', () => {
    const client = new Client().send('SET b 1\r\n');
    services.hold = true;
    client.send('GET a\r\nSET a 2\r\nWAIT 1 100\r\n');
    expect(services.copiesAsked).toEqual([]);
    services.hold = false;
    services.releaseAll();
    client.take();
    expect(services.copiesAsked.map(({ key }) => String(key))).toEqual(['a']);
  });

  test('what was asked before HELLO is answered in the protocol before it', () => {
    services.hold = true;
    const client = new Client().send('GET a\r\nHELLO 3\r\nGET a\r\n');
    services.hold = false;
    services.releaseAll();
    expect(client.take()).toMatch(/^\$-1\r\n%7\r\n[\s\S]*_\r\n$/);
  });

  test('CLIENT REPLY silences: SKIP itself and the next one, OFF all until ON', () => {
    const client = new Client().send('CLIENT REPLY SKIP\r\nPING a\r\nPING b\r\n');
    expect(client.take()).toBe('$1\r\nb\r\n');
    client.send('CLIENT REPLY OFF\r\nSET k v\r\nPING\r\nCLIENT REPLY ON\r\nGET k\r\n');
    expect(client.take()).toBe('+OK\r\n$1\r\nv\r\n');
  });

  test('RESET answers although CLIENT REPLY was OFF, but not behind a SKIP, as in Redis', () => {
    const client = new Client().send('CLIENT REPLY OFF\r\nPING\r\nRESET\r\nPING\r\n');
    expect(client.take()).toBe('+RESET\r\n+PONG\r\n');
    client.send('CLIENT REPLY SKIP\r\nRESET\r\nPING\r\n');
    expect(client.take()).toBe('+PONG\r\n');
  });

  test('what takes long is in the slow log of the node, without passwords, and counted by command', () => {
    services.hold = true;
    const client = new Client().send('CONFIG SET slowlog-log-slower-than 0\r\nGET a\r\nAUTH default x\r\n');
    services.time.advance(25);
    services.releaseAll();
    client.take();
    services.hold = false;
    const told = client.send('SLOWLOG GET\r\nINFO commandstats\r\n').take();
    expect(told).toMatch(/^\*1\r\n\*6\r\n:0\r\n:\d+\r\n:\d{5,6}\r\n\*2\r\n\$3\r\nGET\r\n\$1\r\na\r\n/);
    expect(told).toContain('cmdstat_get:calls=1,usec=');
    const refused = client.send('GET\r\nCLIENT NOSUCH\r\nNOSUCH\r\nINFO commandstats errorstats\r\n').take();
    expect(refused).not.toContain('cmdstat_client');
    expect(refused).toMatch(/cmdstat_get:calls=1,[^\r]*rejected_calls=1,failed_calls=0\r\n/);
    expect(refused).toContain('errorstat_ERR:count=3\r\n');
  });

  test('a pipeline cut into single bytes is the same pipeline', async () => {
    await startOn(1);
    const client = new Client();
    client.send('*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$2\r\n\r\n\r\nGET k\r\nPING\r\n');
    expect(client.take()).toBe('+OK\r\n$2\r\n\r\n\r\n+PONG\r\n');
  });
});

describe('MULTI', () => {
  const replies = (words: string): string => new Client().send(words.replaceAll(', ', '\r\n').concat('\r\n')).take();
  const lines = (words: string): string[] => replies(words).split('\r\n').slice(0, -1);

  test('nothing is done before EXEC, and then all of it, with replies in their order', () => {
    expect(lines('MULTI, SET a 1, INCR a, PING, GET a, EXEC, GET a')).toEqual([
      '+OK',
      '+QUEUED',
      '+QUEUED',
      '+QUEUED',
      '+QUEUED',
      '*4',
      '+OK',
      ':2',
      '+PONG',
      '$1',
      '2',
      '$1',
      '2',
    ]);
    expect(lines('MULTI, SET b 1, DISCARD, GET b')).toEqual(['+OK', '+QUEUED', '+OK', '$-1']);
  });

  test('a command that makes no sense has all of it dropped; one that fails leaves the others', () => {
    expect(lines('MULTI, SET c 1, GET, EXEC, GET c')).toEqual([
      '+OK',
      '+QUEUED',
      "-ERR wrong number of arguments for 'get' command",
      '-EXECABORT Transaction discarded because of previous errors.',
      '$-1',
    ]);
    expect(lines('SET c x, MULTI, INCR c, SET c 5, EXEC, GET c').slice(4)).toEqual([
      '*2',
      '-ERR value is not an integer or out of range',
      '+OK',
      '$1',
      '5',
    ]);
  });

  test('a command that cannot be part of it has all of it dropped: behind a SELECT, nothing is written to the wrong database', () => {
    expect(lines('MULTI, SELECT 1, SET e 1, EXEC, GET e')).toEqual([
      '+OK',
      '-ERR kvd: SELECT is not available in a transaction: send it before MULTI or after EXEC',
      '+QUEUED',
      '-EXECABORT Transaction discarded because of previous errors.',
      '$-1',
    ]);
    expect(lines('MULTI, SET e 1, KVD.GET e, EXEC, GET e').slice(3)).toEqual([
      '-EXECABORT Transaction discarded because of previous errors.',
      '$-1',
    ]);
  });

  test('keys of several slots are refused before anything is done', () => {
    expect(lines('MULTI, SET a 7, INCR b, EXEC, MGET a b').slice(3)).toEqual([
      expect.stringMatching(/^-CROSSSLOT Keys in request don't hash to the same slot; .* --transactions per-slot /),
      '*2',
      '$-1',
      '$-1',
    ]);
  });

  test('one command on several slots is refused without the advice of per-slot, which would not help', () => {
    expect(lines('MULTI, RENAME a b, EXEC').at(-1)).toMatch(/^-CROSSSLOT (?!.*per-slot)/);
  });

  test('WATCH: a key that has changed since has nothing done', () => {
    expect(lines('SET d 1, WATCH d, SET d 2, MULTI, SET d 3, EXEC, GET d').slice(5)).toEqual(['*-1', '$1', '2']);
    expect(lines('SET d 1, WATCH d, MULTI, SET d 3, EXEC, GET d').slice(4)).toEqual(['*1', '+OK', '$1', '3']);
    expect(lines('WATCH d, SET d 2, UNWATCH, MULTI, SET d 3, EXEC').slice(5)).toEqual(['*1', '+OK']);
  });

  test('WATCH: a key that has expired since has nothing done, one that was gone already does not count', () => {
    const client = new Client();
    client.send('SET e 1 PX 100\r\nWATCH e\r\n').take();
    expect(client.send('MULTI\r\nPING\r\nEXEC\r\n').take()).toBe('+OK\r\n+QUEUED\r\n*-1\r\n');
    expect(client.send('WATCH e\r\nMULTI\r\nPING\r\nEXEC\r\n').take()).toContain('*1\r\n+PONG\r\n');
  });

  test('a failed WATCH makes EXEC fail, unless another WATCH has looked at the key', () => {
    const client = new Client().send('SET d 1\r\n');
    const fail = (): void => {
      services.readFailure = { status: 'failed', reason: 'unreachable', detail: 'none' };
      client.take();
      expect(client.send('WATCH d\r\n').take()).toMatch(/^-/);
      services.readFailure = undefined;
    };
    fail();
    expect(client.send('MULTI\r\nPING\r\nEXEC\r\n').take()).toContain('*-1\r\n');
    fail();
    expect(client.send('WATCH d\r\nMULTI\r\nPING\r\nEXEC\r\n').take()).toContain('*1\r\n+PONG\r\n');
    fail();
    expect(client.send('WATCH d\r\nSET d 2\r\nMULTI\r\nPING\r\nEXEC\r\n').take()).toContain('*-1\r\n');
  });

  test('all of it is as long as one request at most; that is counted, and given back (it had no bound)', () => {
    const { requests } = server.clients;
    const client = new Client().send('MULTI\r\n');
    const set = `*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4194304\r\n${'v'.repeat(4194304)}\r\n`;
    for (let i = 0; i < 16; i++) client.send(set);
    expect(client.take()).toBe(`+OK\r\n${'+QUEUED\r\n'.repeat(16)}`);
    expect(requests.bytes).toBeGreaterThan(64 * 1024 * 1024);
    const refused = '-ERR kvd: the commands of a transaction exceed 68157440 bytes\r\n';
    expect(client.send(set).take()).toBe(refused);
    expect([client.send(set).take(), requests.bytes]).toEqual(['+QUEUED\r\n', 0]);
    expect(client.send('EXEC\r\n').take()).toMatch(/^-EXECABORT/);
    expect([requests.bytes, services.recordCount]).toEqual([0, 0]);
    expect(client.send(`MULTI\r\n${set}DISCARD\r\nPING\r\n`).take()).toBe('+OK\r\n+QUEUED\r\n+OK\r\n+PONG\r\n');
    expect(requests.bytes).toBe(0);
  });

  test('where the requests of all clients are too many, the longest transactions are refused', () => {
    const set = `*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4194304\r\n${'v'.repeat(4194304)}\r\n`;
    const [long, short] = [15, 3, 13].map((count) => {
      const client = new Client().send('MULTI\r\n');
      for (let i = 0; i < count; i++) client.send(set);
      // An idle transaction loses its turn.
      services.time.advance(15_000);
      expect(client.take()).toBe(`+OK\r\n${'+QUEUED\r\n'.repeat(count)}`);
      return client;
    });
    new Client().send(`*2\r\n$3\r\nGET\r\n$9000000\r\n${'v'.repeat(8_000_000)}`);
    const after = (client: Client, text: string): string => {
      client.send(text);
      services.time.advance(15_000);
      return client.take();
    };
    expect(after(long, 'GET k\r\n')).toMatch(/^-TRYAGAIN/);
    expect(after(long, 'EXEC\r\n')).toMatch(/^-EXECABORT/);
    expect(after(short, 'GET k\r\nEXEC\r\n')).toMatch(/^\+QUEUED\r\n\*4\r\n/);
  });

  test('large transactions of many clients take turns, and none is refused', () => {
    const set = `*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4194304\r\n${'v'.repeat(4194304)}\r\n`;
    const clients = Array.from({ length: 6 }, () => new Client().send('MULTI\r\n'));
    let peakBytes = 0;
    for (const text of [...Array(8).fill(set), 'EXEC\r\n']) for (const client of clients) client.send(text);
    expect(new Client().send('SET small 1\r\n').take()).toBe('+OK\r\n');
    for (let i = 0; i < 100; i++) {
      peakBytes = Math.max(peakBytes, server.clients.requests.bytes);
      services.time.advance(10);
    }
    for (const client of clients)
      expect(client.take()).toBe(`+OK\r\n${'+QUEUED\r\n'.repeat(8)}*8\r\n${'+OK\r\n'.repeat(8)}`);
    expect(peakBytes).toBeLessThan(services.memory.limitBytes + 8 * set.length);
    expect([services.memory.bytes, services.memory.waiting]).toEqual([0, 0]);
  });

  test('watched keys are counted and bounded too, and given back (ever new ones filled the memory)', () => {
    const { requests } = server.clients;
    const client = new Client();
    const watch = (i: number): string =>
      client.send(`*2\r\n$5\r\nWATCH\r\n$4194304\r\n${String(i).padStart(4194304)}\r\n`).take();
    for (let i = 0; i < 16; i++) watch(i);
    expect(requests.bytes).toBeGreaterThan(64 * 1024 * 1024);
    expect(watch(16)).toBe('-ERR kvd: the watched keys exceed 68157440 bytes; UNWATCH forgets them\r\n');
    expect(client.send('UNWATCH\r\n').take()).toBe('+OK\r\n');
    expect(requests.bytes).toBe(0);
  });

  test('watched keys count until their EXEC is answered', () => {
    const client = new Client().send(`WATCH ${Array.from({ length: 1000 }, (_, i) => `{a}${i}`).join(' ')}\r\n`);
    const { bytes } = services.memory;
    services.hold = true;
    client.send('MULTI\r\nSET {a} 1\r\nEXEC\r\n');
    expect(services.memory.bytes).toBeGreaterThan(bytes);
    services.requests.shift().finish();
    expect(client.take()).toMatch(/\*1\r\n\+OK\r\n$/);
    expect(services.memory.bytes).toBe(0);
  });

  test('clients that only watch many keys do not delay a large request', () => {
    const bulk = (i) => `$4194304\r\n${String(i).padStart(4194304)}\r\n`;
    const client = new Client();
    for (let i = 0; i < 15; i++) client.send(`*2\r\n$5\r\nWATCH\r\n${bulk(i)}`);
    expect(services.memory.bytesIn('arguments')).toBe(0);
    expect(new Client().send(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n${bulk(0)}`).take()).toBe('+OK\r\n');
  });

  test('WATCH of a key that is watched already costs nothing (each made the list longer)', () => {
    const client = new Client().send('SET k 1\r\nWATCH k k j\r\nSET k 2\r\nWATCH k\r\n'.repeat(2));
    const [session] = server.clients.sessions();
    expect(session?.watched.size).toBe(2);
    client.take();
    expect(client.send('SELECT 1\r\nWATCH k\r\n').take()).toBe('+OK\r\n+OK\r\n');
    expect(session?.watched.size).toBe(3);
    expect(client.send('SELECT 0\r\nUNWATCH\r\nWATCH k\r\nMULTI\r\nGET k\r\nEXEC\r\n').take()).toMatch(
      /\*1\r\n\$1\r\n2\r\n$/,
    );
    expect(session?.watched.size).toBe(0);
  });

  test('thousands of commands without keys are answered, and in their turn (the stack overflowed, and the node ended)', () => {
    const client = new Client().send(`MULTI\r\nSET k 1\r\n${'PING\r\nDBSIZE\r\n'.repeat(5000)}EXEC\r\n`);
    const replies = client.take().split('*10001\r\n')[1];
    expect(replies).toBe(`+OK\r\n${'+PONG\r\n:1\r\n'.repeat(5000)}`);
  });

  test('what cannot be is told in the words of Redis', () => {
    expect(lines('EXEC, DISCARD, MULTI, MULTI, WATCH a, EXEC x')).toEqual([
      '-ERR EXEC without MULTI',
      '-ERR DISCARD without MULTI',
      '+OK',
      '-ERR MULTI calls can not be nested',
      '-ERR WATCH inside MULTI is not allowed',
      "-EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command",
    ]);
  });
});

describe('bounds', () => {
  test('only so many commands are in flight; the rest waits unread and unstarted, and is answered later', () => {
    services.hold = true;
    const client = new Client();
    // Small answers first: a connection begins carefully.
    services.hold = false;
    client.send('PING\r\n'.repeat(100));
    services.hold = true;
    for (let i = 0; i < 3; i++)
      client.send(Array.from({ length: 1000 }, (_, n) => `GET k${i * 1000 + n}\r\n`).join(''));
    expect(services.requests).toHaveLength(IN_FLIGHT_MAX);
    client.take();
    services.release();
    services.time.advance(10);
    expect(services.requests).toHaveLength(IN_FLIGHT_MAX);
    while (services.requests.length > 0) {
      services.releaseAll();
      services.time.advance(100);
    }
    expect(client.take()).toBe('$-1\r\n'.repeat(3000));
  });

  test('what many clients send ahead is begun as answers come, and one that sends little waits for nobody', () => {
    const clients = Array.from({ length: 100 }, () => new Client().send('PING\r\n'.repeat(100)));
    for (const client of clients) client.take();
    services.hold = true;
    for (const client of clients) client.send('GET k\r\n'.repeat(500));
    const begun = services.requests.length;
    expect(begun).toBeLessThan(2200);
    const modest = new Client().send('GET l\r\n');
    expect(services.requests).toHaveLength(begun + 1);
    while (services.requests.length > 0) {
      services.releaseAll();
      services.time.advance(10);
    }
    expect(modest.take()).toBe('$-1\r\n');
    for (const client of clients) expect(client.take()).toBe('$-1\r\n'.repeat(500));
  });

  describe('while the node admits no more commands', () => {
    /** Returns the clients of which some wait. Time hardly passes, so no command counts as stalled. */
    function overload(): Client[] {
      const clients = Array.from({ length: 150 }, () => new Client());
      services.time.advance(10);
      services.hold = true;
      for (const [i, { socket }] of clients.entries()) socket.write(Buffer.from(`MGET${` {${i}}k`.repeat(10)}\r\n`));
      services.time.advance(10);
      expect(server.clients.admission.waiting).toBeGreaterThan(10);
      return clients;
    }

    function answerAll(): void {
      services.hold = false;
      services.releaseAll();
      services.time.advance(1000);
    }

    test('commands on keys wait, and others are answered', () => {
      const [other, transaction] = [new Client(), new Client()];
      const clients = overload();
      other.socket.write(Buffer.from('PING\r\nGET k\r\nPING\r\n'));
      transaction.socket.write(Buffer.from('MULTI\r\nSET k v\r\nEXEC\r\n'));
      const { waiting } = server.clients.admission;
      services.time.advance(10);
      expect([other.received, transaction.received]).toEqual(['+PONG\r\n', '+OK\r\n+QUEUED\r\n']);
      expect(server.clients.admission.waiting).toBe(waiting + 2);
      answerAll();
      expect([other.take(), transaction.take()]).toEqual([
        '+PONG\r\n$-1\r\n+PONG\r\n',
        '+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n',
      ]);
      for (const client of clients) expect(client.take()).toBe(`*10\r\n${'$-1\r\n'.repeat(10)}`);
    });

    test('a node that stops answers the commands that wait', async () => {
      const clients = overload();
      const stopped = server.stop();
      for (let i = 0; i < 40; i++) {
        services.time.advance(100);
        await Promise.resolve();
      }
      await stopped;
      for (const client of clients) expect(client.take()).toMatch(/^-.*stop/);
      expect(server.clients.admission.waiting).toBe(0);
    });
  });

  test('a client that sends all before it reads anything gets all, however much each way', () => {
    const value = 'v'.repeat(50_000);
    const client = new Client();
    client.socket.pause();
    const pair = (i: number): string =>
      `*3\r\n$3\r\nSET\r\n$3\r\nk${10 + (i % 90)}\r\n$50000\r\n${value}\r\nGET k${10 + (i % 90)}\r\n`;
    for (let i = 0; i < 300; i++) client.send(pair(i));
    // All has been taken from it, and little of it begun.
    expect(client.socket.bufferedBytes).toBe(0);
    expect(server.clients.commandsProcessed).toBeLessThan(300);
    expect(server.clients.requests.bytes).toBeGreaterThan(10_000_000);
    client.socket.resume();
    services.time.advance(5000);
    expect(client.take()).toBe(`+OK\r\n$50000\r\n${value}\r\n`.repeat(300));
    expect(server.clients.requests.bytes).toBe(0);
  });

  test("a pipeline that is larger than the node's share for requests is read ahead (it was reset at 33.6 MB)", () => {
    const client = new Client().send(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3000000\r\n${'v'.repeat(3_000_000)}\r\n`);
    client.take();
    client.socket.pause();
    client.send('GET k\r\n'.repeat(10));
    const set = `*3\r\n$3\r\nSET\r\n$1\r\nl\r\n$4194304\r\n${'v'.repeat(4 << 20)}\r\n`;
    for (let i = 0; i < 15; i++) client.send(set);
    expect(client.socket.bufferedBytes).toBe(0);
  });

  test('one that sends more than is read ahead, and reads nothing, is cut off after 10 s, not left to hang', () => {
    const client = new Client().send(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$3000000\r\n${'v'.repeat(3_000_000)}\r\n`);
    client.take();
    client.socket.pause();
    const set = `*3\r\n$3\r\nSET\r\n$1\r\nl\r\n$4194304\r\n${'v'.repeat(4 << 20)}\r\n`;
    client.send('GET k\r\n'.repeat(10));
    for (let i = 0; i < 20; i++) client.send(set);
    expect(client.socket.bufferedBytes).toBeGreaterThan(0);
    expect(server.clients.requests.bytes).toBeLessThan(66 << 20);
    services.time.advance(21_000);
    expect(client.isClosed).toBe(true);
    expect(services.logged.map(({ event }) => event)).toContain('client-output-overflow');
  });

  test('a client that does not read is not read either, and gets all once it does', () => {
    const client = new Client().send(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$300000\r\n${'v'.repeat(300_000)}\r\n`);
    expect(client.take()).toBe('+OK\r\n');
    client.socket.pause();
    client.send('GET k\r\n'.repeat(50));
    const before = server.clients.commandsProcessed;
    expect(before).toBeLessThan(15);
    client.socket.resume();
    services.time.advance(2000);
    expect(client.take()).toHaveLength(50 * 300_011);
    expect(server.clients.commandsProcessed).toBe(51);
  });

  test('a pipeline of large writes is taken 16 MiB at a time, and done', () => {
    const client = new Client().send('PING\r\n'.repeat(100));
    client.take();
    services.hold = true;
    const one = (n: number): string => `*3\r\n$3\r\nSET\r\n$2\r\n${10 + n}\r\n$4194304\r\n${'v'.repeat(4 << 20)}\r\n`;
    client.send(Array.from({ length: 20 }, (_, n) => one(n)).join(''));
    services.time.advance(2000);
    // Each takes half of the room for large values.
    expect(services.requests).toHaveLength(2);
    // And what is in the socket's last piece.
    const each = 4_194_304 + 5 + 3 * ARGUMENT_OVERHEAD_BYTES;
    expect(server.clients.requests.bytes - 4 * each).toBeLessThan(66 * 1024);
    services.hold = false;
    services.releaseAll();
    services.time.advance(2000);
    expect(client.take()).toBe('+OK\r\n'.repeat(20));
    expect(server.clients.requests.bytes).toBe(0);
  });

  test('large writes of many clients take turns, and keep no small one waiting (none was done in time)', () => {
    services.hold = true;
    const set = (key: string, bytes: number): string =>
      `*3\r\n$3\r\nSET\r\n$${key.length}\r\n${key}\r\n$${bytes}\r\n${'v'.repeat(bytes)}\r\n`;
    const clients = Array.from({ length: 12 }, (_, i) => new Client().send(set(`l${i}`, 1_000_000)));
    const keys = (): string[] => services.requests.map(({ key }) => key);
    expect(keys()).toEqual(Array.from({ length: 8 }, (_, i) => `l${i}`));
    new Client().send(set('small', 10));
    expect(keys().at(-1)).toBe('small');
    services.release(8);
    clients[8]?.socket.destroy();
    services.time.advance(300);
    for (let i = 0; i < 12; i++) {
      services.releaseAll();
      services.time.advance(10);
    }
    for (const [i, client] of clients.entries()) expect(client.take()).toBe(i === 8 ? '' : '+OK\r\n');
  });

  test('what clients that gave up have begun counts until it is done (each time that they came back, they began as much again)', () => {
    services.hold = true;
    const wave = (): Client[] => {
      const clients = Array.from({ length: 4 }, () => new Client().send('PING\r\n'.repeat(100)));
      for (const client of clients) client.take();
      // Keys of different slots, so that each command is a request.
      const slots = new Map(Array.from({ length: 1100 }, (_, i) => [slotOf(Buffer.from(`k${i}`)), `GET k${i}\r\n`]));
      return clients.map((client) => client.send([...slots.values()].slice(0, 1000).join('')));
    };
    const first = wave();
    const { limit } = server.clients.admission;
    const begun = services.requests.length;
    expect(begun).toBeGreaterThanOrEqual(limit);
    for (const client of first) client.socket.destroy();
    services.time.advance(1000);
    const second = wave();
    expect(services.requests).toHaveLength(begun + second.length);
    services.releaseAll();
    // The late answers say that the node has too much to do, though nobody hears them.
    expect(server.clients.admission.limit).toBeLessThan(limit);
    services.hold = false;
    services.releaseAll();
    services.time.advance(1000);
    for (const client of second) expect(client.take()).toBe('$-1\r\n'.repeat(1000));
    expect(server.clients.requests.bytes).toBe(0);
  });

  test('above their share of the memory, of the requests of all clients those with the largest share are not read; a gone client holds none', () => {
    services.hold = true;
    for (let i = 0; i < 120; i++) server.clients.requests.change(0, 600_000);
    const set = (key: string, bytes: number): string =>
      `*3\r\n$3\r\nSET\r\n$1\r\n${key}\r\n$${bytes}\r\n${'v'.repeat(bytes)}\r\n`;
    const large = new Client().send(set('a', 700_000) + set('b', 10));
    const small = new Client().send(set('c', 10) + set('d', 10));
    expect(services.requests.map(({ key }) => key)).toEqual(['a', 'c', 'd']);
    services.releaseAll();
    expect([large.take(), small.take()]).toEqual(['+OK\r\n', '+OK\r\n+OK\r\n']);
    expect(services.requests.map(({ key }) => key)).toEqual(['b']);
    large.socket.destroy();
    services.time.advance(300);
    services.releaseAll();
    expect(server.clients.requests.bytes).toBe(72_000_000);
  });

  test('above twice their share the largest that are not whole are refused, and their connections end', () => {
    for (let i = 0; i < 2000; i++) server.clients.requests.change(0, 600_000);
    const half = (bytes: number): string => `*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$4000000\r\n${'v'.repeat(bytes)}`;
    const small = new Client().send(half(10));
    const large = new Client().send(half(1_000_000));
    expect(large.take()).toMatch(/^-TRYAGAIN kvd: waiting requests use a quarter of .* was rejected\r\n$/);
    services.time.advance(1000);
    expect([large.isClosed, small.isClosed]).toEqual([true, false]);
    small.send('v'.repeat(500_000));
    for (let i = 0; i < 2000; i++) server.clients.requests.change(600_000, 0);
    expect(small.send(`${'v'.repeat(3_499_990)}\r\n`).take()).toBe('+OK\r\n');
    expect(server.clients.requests.bytes).toBe(0);
  });

  /** So many replies of 8 MiB are asked for by a client that was trusted with small ones. */
  function askForMuch(client: Client, replies: number): void {
    client.send(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$8388608\r\n${'v'.repeat(8 * 1024 * 1024)}\r\n`);
    client.send('PING\r\n'.repeat(100)).take();
    services.hold = true;
    client.socket.pause();
    client.send('GET k\r\n'.repeat(replies));
    services.releaseAll();
    services.hold = false;
  }

  test('a client that takes nothing for 10 s while others wait for its memory is cut off, and no other', () => {
    const other = new Client();
    const client = new Client();
    askForMuch(client, 20);
    expect(server.clients.output.bytes).toBeLessThanOrEqual(services.memory.limitBytes);
    expect(other.send('GET k\r\n').take()).toBe('');
    services.time.advance(9000);
    expect(client.isClosed).toBe(false);
    services.time.advance(11_000);
    expect(services.logged.map(({ event }) => event)).toEqual(['client-output-overflow']);
    expect(client.isClosed).toBe(true);
    expect(other.take()).toHaveLength(8_388_608 + 12);
    expect([services.memory.bytes, services.memory.waiting]).toEqual([0, 0]);
  });

  test('many clients that read one large value all get it, within the memory of the node', async () => {
    await startOn(1024 * 1024);
    new Client().send(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5000000\r\n${'v'.repeat(5_000_000)}\r\n`).take();
    const clients = Array.from({ length: 40 }, () => new Client());
    for (const client of clients) client.socket.pause();
    for (const client of clients) client.send('GET k\r\n');
    services.time.advance(1000);
    expect(server.clients.output.bytes).toBeLessThanOrEqual(services.memory.limitBytes);
    for (const client of clients) client.socket.resume();
    services.time.advance(2000);
    expect(clients.map((client) => client.take().length)).toEqual(clients.map(() => 5_000_012));
  });

  test.for([2, 3])('subscribers share the bytes of a long message (RESP%i)', (protocol) => {
    const clients = Array.from({ length: 3 }, () => new Client().send(`HELLO ${protocol}\r\nSUBSCRIBE c\r\n`));
    for (const client of clients) client.take();
    const [message, add] = ['m'.repeat(100_000), vi.spyOn(ConnectionOutput.prototype, 'add')];
    new Client().send(`*3\r\n$7\r\nPUBLISH\r\n$1\r\nc\r\n$100000\r\n${message}\r\nPUBLISH c next\r\n`);
    const head = `${protocol === 3 ? '>' : '*'}3\r\n$7\r\nmessage\r\n$1\r\nc\r\n`;
    for (const client of clients) expect(client.take()).toBe(`${head}$100000\r\n${message}\r\n${head}$4\r\nnext\r\n`);
    const long = add.mock.calls.flat().filter(({ length }) => length >= message.length);
    add.mockRestore();
    expect([long.length, new Set(long).size]).toEqual([3, 1]);
  });

  test('a read that waits for memory is not overtaken by the later commands of its connection', () => {
    const value = 'v'.repeat(100_000);
    const client = new Client().send(`*3\r\n$3\r\nSET\r\n$4\r\n{a}k\r\n$100000\r\n${value}\r\nSET {a}n old\r\n`);
    client.send('PING\r\n'.repeat(100)).take();
    services.memory.add('replies', services.memory.limitBytes);
    expect(client.send('GET {a}k\r\nGET {a}n\r\n').send('DEL {a}k\r\n').take()).toBe('');
    new Client().send('SET {a}n new\r\n');
    services.memory.add('replies', -services.memory.limitBytes);
    services.time.advance(100);
    expect(client.take()).toBe(`$100000\r\n${value}\r\n$3\r\nnew\r\n:1\r\n`);
  });

  test('a client that pauses for 4 s with more than 64 MiB waiting gets all of it', async () => {
    await startOn(1024 * 1024);
    const client = new Client();
    askForMuch(client, 12);
    services.time.advance(4000);
    client.socket.resume();
    services.time.advance(2000);
    expect([client.isClosed, services.logged]).toEqual([false, []]);
    expect(client.received.length).toBe(12 * (8_388_608 + 12));
  });

  test('a reply of all that MGET may answer with is delivered, whatever the limit of what waits', async () => {
    await startOn(1024 * 1024);
    const client = new Client();
    client.send(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$8388608\r\n${'v'.repeat(8 * 1024 * 1024)}\r\n`).take();
    client.send(`MGET${' k'.repeat(8)}\r\n`);
    services.time.advance(2000);
    expect([client.isClosed, services.logged]).toEqual([false, []]);
    expect(client.take().length).toBe(8 * (8_388_608 + 12) + 4);
  });
});

describe('replies of all clients that wait', () => {
  const MEBI = 1024 * 1024;
  const set = (bytes: number): string => `*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$${bytes}\r\n${'v'.repeat(bytes)}\r\n`;

  test('above their share of the memory those with the largest are not read until they take some; others are', () => {
    const small = new Client();
    const client = new Client().send(set(900_000));
    for (let i = 0; i < 100; i++) server.clients.output.change(0, 700_000);
    client.socket.pause();
    client.send('GET k\r\n');
    client.received = '';
    client.send('SET k 2\r\n');
    expect(services.peek('k')).not.toBe('2');
    expect(small.send('SET other 1\r\nGET other\r\n').take()).toBe('+OK\r\n$1\r\n1\r\n');
    client.socket.resume();
    services.time.advance(200);
    expect(services.peek('k')).toBe('2');
    expect(client.take().endsWith('+OK\r\n')).toBe(true);
    for (let i = 0; i < 100; i++) server.clients.output.change(700_000, 0);
    expect(server.clients.output.bytes).toBe(0);
  });

  const changeOutput = (before: number, now: number): void => {
    server.clients.output.change(before, now);
    services.memory.add('replies', now - before);
    services.time.advance(10);
  };

  test('above twice their share commands on keys wait, and those of other clients without keys go on', () => {
    const client = new Client().send('SET k 1\r\n');
    client.take();
    changeOutput(0, 513 * MEBI);
    expect(client.send('SET k 2\r\nGET k\r\nPING\r\n').take()).toBe('');
    expect([new Client().send('PING\r\n').take(), services.peek('k')]).toEqual(['+PONG\r\n', '1']);
    changeOutput(513 * MEBI, 0);
    expect(client.take()).toBe('+OK\r\n$1\r\n2\r\n+PONG\r\n');
  });

  test('then a read that has begun before runs again, and a write does not', () => {
    const client = new Client().send(set(5000)).send(set(5000).replace('\nk\r', '\nj\r'));
    client.take();
    services.hold = true;
    client.send('GET k\r\nGET missing\r\nGETDEL j\r\n');
    changeOutput(0, 513 * MEBI);
    services.hold = false;
    services.releaseAll();
    expect(client.take()).toBe('');
    changeOutput(513 * MEBI, 0);
    expect(client.take()).toMatch(/^\$5000\r\nv{5000}\r\n\$-1\r\n\$5000\r\nv{5000}\r\n$/);
  });

  test('a client that takes nothing of a large share is cut off after 10 s, though its own limit is far', () => {
    const client = new Client().send(set(900_000));
    client.take();
    for (let i = 0; i < 100; i++) server.clients.output.change(0, 700_000);
    client.socket.pause();
    client.send('GET k\r\n');
    services.time.advance(9000);
    expect(client.isClosed).toBe(false);
    services.time.advance(7000);
    expect(server.clients.size).toBe(0);
    expect(services.logged.map(({ event }) => event)).toEqual(['client-output-overflow']);
  });
});

describe('a command that has begun and does not go on', () => {
  test.each(['*2\r\n$3\r\nGET\r\n$1\r\n', 'GET k', '*'])('%j ends its connection after 60 s, and no other', (half) => {
    const idle = new Client().send('PING\r\n');
    const client = new Client().send(`PING\r\n${half}`);
    services.time.advance(59_000);
    expect(client.isClosed).toBe(false);
    services.time.advance(11_000);
    expect([client.isClosed, idle.isClosed]).toEqual([true, false]);
    expect(services.logged.map(({ event }) => event)).toEqual(['client-request-stalled']);
    expect(idle.send('PING\r\n').take()).toContain('+PONG\r\n');
  });

  test('is none where the client has sent all, and takes its replies slowly (it was cut off in the middle of them)', () => {
    const client = new Client().send(`*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$900000\r\n${'v'.repeat(900_000)}\r\n`);
    client.take();
    client.socket.pause();
    client.send('GET k\r\n'.repeat(5));
    services.time.advance(70_000);
    expect(client.isClosed).toBe(false);
  });

  test('is waited for as long as some of it comes', () => {
    const client = new Client().send('SET k ');
    for (let i = 0; i < 10; i++) {
      services.time.advance(40_000);
      client.send('v');
    }
    expect(client.send('\r\n').take()).toBe('+OK\r\n');
  });

  test('is waited for while it is the node that does not read', () => {
    const client = new Client();
    client.send('CLIENT PAUSE 200000 ALL\r\n').take();
    client.send('GET k\r\nGET');
    services.time.advance(150_000);
    expect(client.isClosed).toBe(false);
    services.time.advance(60_000);
    expect(client.send(' k\r\n').take()).toBe('$-1\r\n$-1\r\n');
  });
});

test('a pause of writes holds back EXEC of a write that was queued before it', () => {
  const [writer, reader] = [new Client(), new Client()];
  writer.send('MULTI\r\nSET k v\r\n').take();
  reader.send('MULTI\r\nGET k\r\n').take();
  const other = new Client().send('CLIENT PAUSE 60000 WRITE\r\n');
  expect(writer.send('EXEC\r\n').take()).toBe('');
  expect(reader.send('EXEC\r\n').take()).toBe('*1\r\n$-1\r\n');
  other.send('CLIENT UNPAUSE\r\n');
  expect(writer.take()).toBe('*1\r\n+OK\r\n');
});

test('a pause of writes lets a script with the flag no-writes run, and holds back any other', () => {
  const wire = (...words: string[]) =>
    `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`;
  const body = '#!lua flags=no-writes\nreturn 7';
  const [reader, writer] = [new Client(), new Client()];
  const digest = reader
    .send(wire('SCRIPT', 'LOAD', body))
    .take()
    .split('\r\n')[1] as string;
  const other = new Client().send('CLIENT PAUSE 60000 WRITE\r\n');
  expect(reader.send(wire('EVAL', body, '0')).take()).toBe(':7\r\n');
  expect(reader.send(wire('EVALSHA', digest, '0')).take()).toBe(':7\r\n');
  expect(reader.send(wire('EVAL', '#!other\nreturn 7', '0')).take()).toMatch(/^-ERR Unexpected engine/);
  expect(writer.send(wire('EVAL', '#!lua\nreturn 8', '0')).take()).toBe('');
  other.send('CLIENT UNPAUSE\r\n');
  expect(writer.take()).toBe(':8\r\n');
});

test('without connections there is no timer', () => {
  const clients = [new Client(), new Client()];
  services.time.advance(10);
  expect(services.time.pending).toBe(1);
  for (const client of clients) client.socket.destroy();
  services.time.advance(300);
  expect(services.time.pending).toBe(0);
});

test('INFO tells what dashboards draw: rates, hits and misses', () => {
  const client = new Client().send('SET k 1\r\nGET k\r\nMGET k none\r\nEXISTS none\r\nDBSIZE\r\n');
  services.time.advance(800);
  client.take();
  const told = client.send('INFO stats\r\n').take();
  expect(told).toMatch(/keyspace_hits:2\r\nkeyspace_misses:2\r\n/);
  expect(told).toMatch(/instantaneous_ops_per_sec:[1-9]/);
  expect(told).toMatch(/instantaneous_input_kbps:0\.0[1-9]\r\ninstantaneous_output_kbps:0\.\d\d\r\n/);
  expect(client.send('CONFIG RESETSTAT\r\nINFO stats\r\n').take()).toContain('keyspace_hits:0\r\n');
});

test('a crowd that is turned away takes no more than a few open files', async () => {
  const few = new RespServer(services, 2);
  Object.assign(services.config, { port: PORT + 1 });
  const started = few.start();
  services.time.advance(1);
  await started;
  const closed: string[] = [];
  for (let i = 0; i < 100; i++) {
    let words = '';
    const handlers = { data: (chunk: Buffer) => void (words += chunk), closed: () => void closed.push(words) };
    network.host('client').connect({ host: '127.0.0.1', port: PORT + 1 }, handlers);
  }
  services.time.advance(20);
  expect(few.clients.size).toBe(2);
  expect(closed.length).toBeGreaterThanOrEqual(66);
  services.time.advance(500);
  expect([closed.length, new Set(closed)]).toEqual([98, new Set(['-ERR max number of clients reached\r\n'])]);
});

test('connections have a bound, all together; who comes later is told, and may come when one has gone', () => {
  const others = Array.from({ length: CONNECTIONS_MAX }, () => new Client());
  services.time.advance(200);
  expect(server.clients.size).toBe(CONNECTIONS_MAX);
  const late = new Client();
  expect(late.take()).toBe('-ERR max number of clients reached\r\n');
  others[0]?.socket.destroy();
  services.time.advance(200);
  expect(new Client().send('PING\r\n').take()).toBe('+PONG\r\n');
});

test('with TLS, clients beyond their share of the memory are refused while the process is above its budget', () => {
  const { assuredTlsClients, crowdedBytes } = memoryPlan(services.config);
  const usage = { residentBytes: crowdedBytes + 1 };
  Object.assign(services.config, { tlsCertFile: 'node.crt' });
  Object.assign(services.runtime, { processUsage: () => usage });
  const ping = (): string => new Client().send('PING\r\n').take();
  const others = Array.from({ length: assuredTlsClients }, () => new Client());
  expect(ping()).toMatch(/^-ERR max number of clients reached.*raise max-memory-bytes/);
  usage.residentBytes--;
  expect(ping()).toBe('+PONG\r\n');
  usage.residentBytes++;
  others[0]?.socket.destroy();
  services.time.advance(200);
  expect(ping()).toBe('+PONG\r\n');
  expect(ping()).toMatch(/^-ERR max/);
});

describe('ends', () => {
  test('QUIT is answered after all before it, and nothing after it is done', () => {
    services.hold = true;
    const client = new Client().send('SET k 1\r\nQUIT\r\nSET k 2\r\n');
    services.releaseAll();
    expect(client.take()).toBe('+OK\r\n+OK\r\n');
    services.time.advance(1000);
    expect(client.isClosed).toBe(true);
    expect(services.peek('k')).toBe('1');
    expect(server.clients.size).toBe(0);
  });

  test.each([
    ['*1\r\n$10000000000\r\n', '-ERR Protocol error: invalid bulk length\r\n'],
    [
      'GET / HTTP/1.1\r\nHost: x\r\n\r\n',
      '-ERR kvd: this port speaks the Redis protocol (RESP), not HTTP; try redis-cli or kvctl\r\n',
    ],
    [
      'POST / HTTP/1.1\r\n\r\nSET k v\r\n',
      '-ERR kvd: this port speaks the Redis protocol (RESP), not HTTP; try redis-cli or kvctl\r\n',
    ],
    [
      'Host: x\r\nSET k v\r\n',
      '-ERR kvd: this port speaks the Redis protocol (RESP), not HTTP; try redis-cli or kvctl\r\n',
    ],
  ])('%j is told what is wrong after what came before, and ends; others go on', (bytes, reply) => {
    const other = new Client();
    const client = new Client().send(`PING\r\n${bytes}PING\r\n`);
    expect(client.take()).toBe(`+PONG\r\n${reply}`);
    services.time.advance(1000);
    expect(client.isClosed).toBe(true);
    expect(services.recordCount).toBe(0);
    expect(other.send('PING\r\n').take()).toBe('+PONG\r\n');
  });

  test('a client that ends its side gets its answers first', () => {
    services.hold = true;
    const client = new Client().send('GET a\r\n');
    client.socket.end();
    services.time.advance(100);
    expect(client.isClosed).toBe(false);
    services.releaseAll();
    expect(client.take()).toBe('$-1\r\n');
    services.time.advance(1000);
    expect(client.isClosed).toBe(true);
  });

  test.each(['*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nhal', '*3\r\n$3\r\nSET\r\n', 'SET k v', '*', '*2\r\n$'])(
    'a command that is not whole when its client ends, %j, is not done; what came before is answered',
    (half) => {
      const client = new Client().send(`PING\r\n${half}`);
      client.socket.end();
      services.time.advance(1000);
      expect(client.take()).toBe('+PONG\r\n');
      expect([client.isClosed, services.recordCount, server.clients.size]).toEqual([true, 0, 0]);
    },
  );

  test('a client that leaves while the next piece of its reply is made has the rest dropped (it was kept open for minutes)', () => {
    const asked: { readonly words: string; readonly tell: (piece: string, place: string) => void }[] = [];
    services.write = (_key, operation, _consistency, done) => {
      const tell = (...told: string[]): void => {
        const value = encodeResults(told.map((word) => ({ applied: true, value: Buffer.from(word) })));
        const result = { applied: true, value };
        done({ status: 'ok', context: Buffer.alloc(0), acknowledged: 1, hinted: 0, result });
      };
      asked.push({ words: (operation as CommandsOperation).commands.map((words) => words.join(' ')).join(), tell });
    };
    const client = new Client().send('HGETALL h\r\n');
    asked[0]?.tell('*2\r\n$1\r\nf\r\n', 'n1 1');
    expect(client.take()).toBe('*2\r\n$1\r\nf\r\n');
    client.socket.destroy();
    services.time.advance(5);
    asked[1]?.tell('$1\r\n', 'n1 2');
    const words = ['HGETALL h', 'next-piece 1', 'next-piece 1 DROP', 'next-piece 2 DROP'];
    expect(asked.map((each) => each.words)).toEqual(words);
  });

  test('who has asked for it is told once that the node is about to leave, and not in the middle of a reply', () => {
    const pieces: ((...told: string[]) => void)[] = [];
    services.write = (_key, _operation, _consistency, done) => {
      pieces.push((...told) => {
        const value = encodeResults(told.map((word) => ({ applied: true, value: Buffer.from(word) })));
        done({ status: 'ok', context: Buffer.alloc(0), acknowledged: 1, hinted: 0, result: { applied: true, value } });
      });
    };
    const ask = 'CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type none\r\n';
    const [idle, reading, other] = [ask, ask, ''].map((words) => new Client().send(`HELLO 3\r\n${words}`)) as [
      Client,
      Client,
      Client,
    ];
    for (const client of [idle, reading, other]) client.take();
    reading.send('HGETALL h\r\n');
    pieces[0]?.('%1\r\n$1\r\nf\r\n', 'n1 1');

    const progress = { hasRing: () => true, isFilled: () => true, isEmptied: () => true };
    const others = services.ring().members.filter(({ id }) => id !== 'n1');
    let after: Ring | undefined = beginChange(stageMembers(services.ring(), others));
    for (; after !== undefined; after = nextStep(after, progress, 8192).next) {
      const [before, next] = [services.ring(), after];
      services.changeRing(
        () => next,
        () => {},
      );
      server.ringChanged({ before, after, runs: [] });
    }
    const notice = idle.take();
    expect(notice).toMatch(/^>3\r\n\$9\r\nSMIGRATED\r\n:\d+\r\n\*2\r\n[^>]*$/);
    const slots = [...notice.matchAll(/(\d+)-(\d+)/g)].map(([, from, to]) => Number(to) - Number(from) + 1);
    expect(slots.reduce((sum, count) => sum + count)).toBe(16_384);
    expect(other.take()).toBe('');
    pieces[1]?.('$1\r\nv\r\n');
    expect(reading.take()).toBe(`%1\r\n$1\r\nf\r\n$1\r\nv\r\n${notice}`);
  });

  test.each(['end', 'destroy'] as const)(
    'what waits for other commands when its client gives up (%s) is not begun (it replaced what the client had written elsewhere since)',
    (leave) => {
      services.hold = true;
      const client = new Client().send('SET k 1\r\nSET l 1\r\n').send('SET k 2\r\nGET l\r\nSET l 2\r\n');
      client.socket[leave]();
      services.time.advance(10);
      for (let i = 0; i < 5; i++) services.releaseAll();
      expect([services.peek('k'), services.peek('l')]).toEqual(['1', '1']);
      const refused =
        '-TRYAGAIN_NORESEND kvd: the client disconnected while this command waited for earlier ones; nothing was done\r\n';
      expect(client.take()).toBe(leave === 'end' ? `+OK\r\n+OK\r\n${refused.repeat(3)}` : '');
      services.time.advance(1000);
      expect(server.clients.size).toBe(0);
    },
  );

  test('of a long command that its client has given up, no further part is begun', () => {
    services.hold = true;
    const keys = Array.from({ length: 200 }, (_, i) => `k${i}`);
    const client = new Client().send(`MSET ${keys.map((key) => `${key} 1`).join(' ')}\r\n`);
    client.socket.destroy();
    services.time.advance(10);
    for (let i = 0; i < 5; i++) services.releaseAll();
    expect(keys.filter((key) => services.peek(key) !== undefined)).toHaveLength(128);
  });

  test('nor is what a client had sent behind as many commands as it may have under way, when it gives up', () => {
    services.hold = true;
    const client = new Client().send(`${'GET a\r\n'.repeat(9)}SET k 1\r\n`);
    client.socket.end();
    services.time.advance(10);
    for (let i = 0; i < 5; i++) services.releaseAll();
    expect(services.peek('k')).toBeUndefined();
  });

  test('a client that ends its side right after its commands has all of them done', () => {
    services.hold = true;
    const client = new Client();
    client.socket.write(Buffer.from('SET k 1\r\nGET k\r\nSET k 2\r\n'));
    client.socket.end();
    services.time.advance(500);
    for (let i = 0; i < 3; i++) services.releaseAll();
    expect(client.take()).toBe('+OK\r\n$1\r\n1\r\n+OK\r\n');
  });

  test('an answer that comes after its client has gone harms nobody', () => {
    services.hold = true;
    const client = new Client().send('SET k 1\r\nSET k 2\r\n');
    client.socket.destroy();
    services.time.advance(100);
    services.releaseAll();
    services.time.advance(100);
    expect(server.clients.size).toBe(0);
    expect(services.peek('k')).toBe('2');
  });

  test('a server that stops answers what it has taken, ends its clients, and lets nobody in', async () => {
    services.hold = true;
    const client = new Client().send('GET a\r\n');
    const idle = new Client();
    services.time.advance(10);
    const stopped = server.stop();
    for (let i = 0; i < 10; i++) {
      services.time.advance(20);
      await Promise.resolve();
    }
    services.releaseAll();
    expect(client.take()).toBe('$-1\r\n');
    services.time.advance(3000);
    await stopped;
    expect([client.isClosed, idle.isClosed]).toEqual([true, true]);
    const late = new Client();
    services.time.advance(100);
    expect(late.isClosed).toBe(true);
  });
});

describe('a server that stops', () => {
  async function stop(): Promise<void> {
    const stopped = server.stop();
    for (let i = 0; i < 200; i++) {
      services.time.advance(20);
      await Promise.resolve();
    }
    await stopped;
  }

  test('runs the commands that it has received and not yet taken', async () => {
    services.hold = true;
    const client = new Client().send('SET k v\r\n'.repeat(3000));
    services.runtime.timers.set(100, () => {
      services.hold = false;
      services.releaseAll();
    });
    await stop();
    expect(client.take()).toBe('+OK\r\n'.repeat(3000));
  });

  test('answers every command even if the replicas do not answer', async () => {
    services.hold = true;
    const client = new Client().send(`GET a\r\nSET b v\r\n${'GET b\r\n'.repeat(3000)}`);
    await stop();
    const prefixes = client.take().match(/^-\w+/gm);
    expect(prefixes).toEqual(['-LOADING_NORESEND', '-UNCERTAIN', ...new Array(3000).fill('-LOADING_NORESEND')]);
    expect(client.isClosed).toBe(true);
  });
});

describe('an error after which clients resend', () => {
  const named = (library: string): Client => {
    const client = new Client().send(`CLIENT SETINFO LIB-NAME ${library}\r\n`);
    client.take();
    return client;
  };
  const failReads = (reason: 'overload' | 'unreachable'): void => {
    services.readFailure = { status: 'failed', reason, detail: 'why' };
  };

  test('keeps its prefix if the command is alone or among reads', () => {
    failReads('overload');
    const client = new Client().send('SET k v\r\n');
    client.take();
    expect(client.send('GET a\r\nGET b\r\n').take()).toBe('-TRYAGAIN kvd: why\r\n'.repeat(2));
    services.writeFailure = { status: 'failed', reason: 'refused', detail: 'why' };
    expect(client.send('SET k v\r\n').take()).toBe('-NOREPLICAS kvd: why\r\n');
  });

  test('gets a suffix in a pipeline with a write (go-redis counted an INCR four times)', () => {
    failReads('overload');
    expect(named('go-redis').send('GET a\r\nSET b v\r\n').take()).toBe('-TRYAGAIN_NORESEND kvd: why\r\n+OK\r\n');
    expect(new Client().send('GET a\r\nSET b').take()).toBe('-TRYAGAIN_NORESEND kvd: why\r\n');
    expect(named('ioredis').send('GET a\r\nSET b v\r\n').take()).toBe('-TRYAGAIN kvd: why\r\n+OK\r\n');
  });

  test('gets a suffix if it is CLUSTERDOWN and the client may have sent writes to other nodes', () => {
    failReads('unreachable');
    expect(new Client().send('GET a\r\n').take()).toBe('-CLUSTERDOWN_NORESEND kvd: why\r\n');
    expect(named('redis-py').send('GET a\r\n').take()).toBe('-CLUSTERDOWN_NORESEND kvd: why\r\n');
    expect(named('go-redis').send('GET a\r\n').take()).toBe('-CLUSTERDOWN kvd: why\r\n');
  });

  test('gets a suffix inside the reply of EXEC', () => {
    Object.assign(services.config, { transactions: 'per-slot' });
    services.writeFailure = { status: 'failed', reason: 'overload', detail: 'why' };
    const replies = new Client().send('MULTI\r\nINCR a\r\nINCR b\r\nEXEC\r\n').take();
    expect(replies).toContain('*2\r\n-TRYAGAIN_NORESEND kvd: why\r\n');
  });
});

test('a port that is taken is named, with the flag that changes it', async () => {
  const second = new RespServer(services).start();
  services.time.advance(1);
  await expect(second).rejects.toMatchObject({
    code: 'NODE_PORT_IN_USE',
    message: expect.stringMatching(/7379.*--port/),
  });
});

test('CLIENT LIST shows every client, with what it said of itself', () => {
  const first = new Client().send('CLIENT SETNAME one\r\n');
  const second = new Client().send('HELLO 3 SETNAME two\r\n');
  first.take();
  second.take();
  const list = first.send('CLIENT LIST\r\n').take();
  expect(list).toMatch(/name=one .*cmd=client\|list .*resp=2/);
  expect(list).toMatch(/name=two .*cmd=hello .*resp=3/);
  expect(first.send('INFO clients\r\n').take()).toContain('connected_clients:2\r\n');
});

test('CLIENT KILL MAXAGE ends the connections of at least that age', () => {
  const old = new Client();
  services.time.advance(5000);
  const young = new Client();
  expect(new Client().send('CLIENT KILL MAXAGE 5\r\n').take()).toBe(':1\r\n');
  expect([old.isClosed, young.isClosed]).toEqual([true, false]);
});

test('CLIENT LIST shows watched keys and queued commands', () => {
  new Client().send('WATCH a b\r\nMULTI\r\nPING\r\n');
  expect(new Client().send('CLIENT LIST\r\n').take()).toMatch(/flags=x .* multi=1 watch=2 /);
});

test('CONFIG SET timeout disconnects idle clients, but not active ones or subscribers', () => {
  const clients = ['CONFIG SET timeout 20', 'PING', 'SUBSCRIBE news'].map((line) => new Client().send(`${line}\r\n`));
  services.time.advance(15_000);
  clients[1].send('PING\r\n');
  expect(clients[0].isClosed).toBe(false);
  services.time.advance(15_000);
  expect(clients.map(({ isClosed }) => isClosed)).toEqual([true, false, false]);
});

test('INFO reports a cluster only in database 0, and never in standalone mode', () => {
  const modeIn = (database) =>
    /cluster_enabled:(.)/.exec(new Client().send(`SELECT ${database}\r\nINFO cluster\r\n`).take())[1];
  expect([modeIn(0), modeIn(2)]).toEqual(['1', '0']);
  services.config = { ...services.config, clientMode: 'standalone' };
  expect(modeIn(0)).toBe('0');
});
