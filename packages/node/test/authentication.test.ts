/** What a client may do before it has given the password, over a network in memory. */
import { beforeEach, describe, expect, test } from 'vitest';
import { AUTHENTICATION_MS, UNAUTHENTICATED_MAX, UNAUTHENTICATED_OUTPUT_BYTES } from '../src/settings/client-limits.ts';
import type { Socket } from '../src/runtime/runtime.ts';
import { RespServer } from '../src/clients/server.ts';
import { MemoryServices } from './fakes/memory-services.ts';
import { MemoryNetwork } from './fakes/memory-network.ts';

const PORT = 7379;
const NOAUTH = '-NOAUTH Authentication required.\r\n';
const WRONGPASS = '-WRONGPASS invalid username-password pair or user is disabled.\r\n';
let services: MemoryServices;
let network: MemoryNetwork;
let server: RespServer;

class Client {
  received = '';
  isClosed = false;
  readonly socket: Socket;

  constructor(host = 'client') {
    this.socket = network.host(host).connect(
      { host: '127.0.0.1', port: PORT },
      {
        data: (chunk) => {
          this.received += chunk.toString('latin1');
        },
        closed: () => {
          this.isClosed = true;
        },
      },
    );
  }

  /** What is answered. */
  ask(text: string): string {
    this.received = '';
    this.socket.write(Buffer.from(text, 'latin1'));
    services.time.advance(300);
    return this.received;
  }
}

async function start(config: { requirepass?: string; unsafeNoAuth?: boolean }): Promise<void> {
  services = new MemoryServices({ config: { ...config, initialMembers: 'n1=127.0.0.1:7379' } });
  network = new MemoryNetwork(services.time);
  Object.assign(services.runtime, { network: network.host('127.0.0.1') });
  server = new RespServer(services);
  const started = server.start();
  services.time.advance(1);
  await started;
}

beforeEach(() => start({ requirepass: 'sesame' }));

describe('AUTH', () => {
  test('opens the connection, with or without the name of the default user', () => {
    for (const words of ['sesame', 'default sesame']) {
      const client = new Client();
      expect(client.ask('GET k\r\n')).toBe(NOAUTH);
      expect(client.ask(`AUTH ${words}\r\n`)).toBe('+OK\r\n');
      expect(client.ask('ECHO k\r\n')).toBe('$1\r\nk\r\n');
    }
  });

  test('a wrong name or password is refused, logged and counted; it takes nothing away', () => {
    const client = new Client();
    expect(client.ask('AUTH wrong\r\nAUTH other sesame\r\nAUTH Default sesame\r\n')).toBe(WRONGPASS.repeat(3));
    expect(client.ask('PING\r\n')).toBe(NOAUTH);
    expect(client.ask('AUTH sesame\r\nAUTH wrong\r\nECHO k\r\n')).toBe(`+OK\r\n${WRONGPASS}$1\r\nk\r\n`);
    const logged = services.logged.filter(({ event }) => event === 'client-auth-failed');
    expect(logged).toHaveLength(1);
    expect(JSON.stringify(services.logged)).not.toMatch(/wrong|sesame/);
  });

  test('wrong passwords are logged once in 10 s for each address (each new connection had a line)', () => {
    const lines = (): unknown[] =>
      services.logged
        .filter(({ event }) => event === 'client-auth-failed')
        .map(({ fields }) => (fields as { notLogged?: number }).notLogged);
    for (let i = 0; i < 5; i++) new Client().ask('AUTH wrong\r\n');
    expect(lines()).toEqual([undefined]);
    services.time.advance(10_000);
    new Client().ask('AUTH wrong\r\n');
    expect(lines()).toEqual([undefined, 4]);
  });

  test('before it, what is unknown or has too few words is told first, as in Redis', () => {
    const client = new Client();
    expect(client.ask('NOPE\r\n')).toMatch(/^-ERR unknown command 'NOPE'/);
    expect(client.ask('GET\r\n')).toBe("-ERR wrong number of arguments for 'get' command\r\n");
    expect(client.ask('CONFIG GET requirepass\r\n')).toBe(NOAUTH);
    expect(client.ask('KVD.WITH R 1 GET k\r\n')).toBe(NOAUTH);
    expect(client.ask('AUTH a b c\r\n')).toBe('-ERR syntax error\r\n');
    expect(client.ask('QUIT\r\n')).toBe('+OK\r\n');
  });

  test('RESET takes it back', () => {
    const client = new Client();
    expect(client.ask('AUTH sesame\r\nRESET\r\nGET k\r\n')).toBe(`+OK\r\n+RESET\r\n${NOAUTH}`);
  });

  test('what was sent before RESET is done, though it waits for others (it was refused)', () => {
    const client = new Client();
    client.ask('AUTH sesame\r\nKVD.SESSION W 3\r\n');
    services.hold = true;
    expect(client.ask('GET k\r\nSET k 1\r\nGET k\r\nRESET\r\nGET k\r\n')).toBe('');
    services.hold = false;
    services.releaseAll();
    expect(client.ask('PING\r\n')).toBe(`$-1\r\n+OK\r\n$1\r\n1\r\n+RESET\r\n${NOAUTH}${NOAUTH}`);
  });

  test('without a password the short form says so', async () => {
    await start({});
    expect(new Client().ask('AUTH x\r\n')).toMatch(/^-ERR AUTH <password> called without any password configured/);
    expect(new Client().ask('AUTH default x\r\n')).toBe('+OK\r\n');
    expect(new Client().ask('AUTH other x\r\n')).toBe(WRONGPASS);
  });
});

describe('HELLO', () => {
  test('authenticates and chooses the protocol at once', () => {
    const client = new Client();
    expect(client.ask('HELLO 3\r\n')).toMatch(/^-NOAUTH HELLO must be called with the client already authenticated/);
    expect(client.ask('HELLO 3 AUTH default wrong\r\n')).toBe(WRONGPASS);
    expect(client.ask('HELLO 3 AUTH default sesame SETNAME a\r\n')).toMatch(/^%7\r\n/);
    expect(client.ask('CLIENT GETNAME\r\n')).toBe('$1\r\na\r\n');
  });

  test('a syntax error after the right password changes nothing', () => {
    const client = new Client();
    expect(client.ask('HELLO 3 AUTH default sesame NOPE\r\n')).toMatch(/^-ERR Syntax error in HELLO option 'NOPE'/);
    expect(client.ask('GET k\r\n')).toBe(NOAUTH);
  });
});

describe('before the password', () => {
  test('requests are small', () => {
    const refused = (text: string): string => {
      const client = new Client();
      const answer = client.ask(text);
      expect(client.isClosed).toBe(true);
      return answer;
    };
    expect(refused('*11\r\n')).toBe('-ERR Protocol error: unauthenticated multibulk length\r\n');
    expect(refused('*2\r\n$16385\r\n')).toBe('-ERR Protocol error: unauthenticated bulk length\r\n');
    expect(refused(`PING ${'x'.repeat(1100)}`)).toBe('-ERR Protocol error: too big inline request\r\n');
    const bulk = `$16000\r\n${'x'.repeat(16_000)}\r\n`;
    expect(refused(`*9\r\n${bulk}$16000\r\n`)).toMatch(/^-ERR Protocol error: the request exceeds 20480 bytes/);
    expect(refused('*1048577\r\n')).toMatch(/invalid multibulk length/);
  });

  test('replies that are not taken have a bound, above which nothing more is read', () => {
    const client = new Client();
    client.socket.pause();
    client.socket.write(Buffer.from('AUTH wrong\r\n'.repeat(4000)));
    services.time.advance(500);
    const { authFailures } = server.clients;
    expect(authFailures * 64).toBeGreaterThan(UNAUTHENTICATED_OUTPUT_BYTES / 2);
    expect(authFailures).toBeLessThan(4000);
    client.socket.resume();
    services.time.advance(5000);
    expect(server.clients.authFailures).toBe(4000);
  });

  test('WATCH keeps nothing (its keys filled the memory)', () => {
    const client = new Client();
    expect(client.ask('WATCH a b c\r\n')).toBe(NOAUTH);
    expect([...server.clients.sessions()].map(({ watched }) => watched.size)).toEqual([0]);
  });

  test('AUTH and a large request may come in one piece', () => {
    const value = 'x'.repeat(40_000);
    const client = new Client();
    expect(client.ask(`AUTH sesame\r\n*2\r\n$4\r\nECHO\r\n$40000\r\n${value}\r\n`)).toBe(
      `+OK\r\n$40000\r\n${value}\r\n`,
    );
  });

  test('a connection has ten seconds, and again after RESET', () => {
    const silent = new Client();
    const client = new Client();
    client.ask('AUTH sesame\r\n');
    services.time.advance(AUTHENTICATION_MS + 10);
    expect([silent.isClosed, client.isClosed]).toEqual([true, false]);
    client.ask('RESET\r\n');
    services.time.advance(AUTHENTICATION_MS + 10);
    expect(client.isClosed).toBe(true);
  });

  test('of too many connections the oldest is ended (silent ones kept every new client out)', () => {
    const client = new Client();
    client.ask('AUTH sesame\r\n');
    const strangers = Array.from({ length: UNAUTHENTICATED_MAX }, () => new Client());
    services.time.advance(100);
    expect(strangers.some(({ isClosed }) => isClosed)).toBe(false);
    expect([new Client(), new Client()].map((late) => late.ask('AUTH sesame\r\n'))).toEqual(['+OK\r\n', '+OK\r\n']);
    expect(strangers.map(({ isClosed }) => isClosed).lastIndexOf(true)).toBe(1);
    expect(client.ask('ECHO k\r\n')).toBe('$1\r\nk\r\n');
    expect(services.logged.filter(({ event }) => event === 'client-logins-too-many')).toHaveLength(1);
  });
});

describe('CONFIG SET requirepass', () => {
  test('holds for connections that are made from then on', async () => {
    await start({});
    const early = new Client();
    expect(early.ask('PING\r\n')).toBe('+PONG\r\n');
    expect(early.ask('CONFIG SET requirepass later\r\n')).toBe('+OK\r\n');
    expect(early.ask('CONFIG GET requirepass\r\n')).toBe('*2\r\n$11\r\nrequirepass\r\n$5\r\nlater\r\n');
    expect(early.ask('PING\r\n')).toBe('+PONG\r\n');
    expect(new Client().ask('PING\r\n')).toBe(NOAUTH);
    expect(JSON.stringify(services.logged)).not.toContain('later');
  });

  test('nothing else can be set, and then the password is not either', () => {
    const client = new Client();
    client.ask('AUTH sesame\r\n');
    expect(client.ask('CONFIG SET requirepass x port 1\r\n')).toMatch(/^-ERR kvd: CONFIG SET port is not available/);
    expect(client.ask('CONFIG SET requirepass x nope 1\r\n')).toMatch(/^-ERR Unknown option .* 'nope'/);
    expect(client.ask('CONFIG SET requirepass\r\n')).toMatch(/wrong number of arguments for 'config\|set'/);
    expect(new Client().ask('AUTH sesame\r\n')).toBe('+OK\r\n');
  });

  test('a node whose password is taken away is in protected mode', async () => {
    await start({ requirepass: 'sesame', unsafeNoAuth: false });
    const near = new Client('127.0.0.1');
    near.ask('AUTH sesame\r\n');
    expect(near.ask("CONFIG SET requirepass ''\r\n")).toBe('+OK\r\n');
    expect(new Client('127.0.0.1').ask('PING\r\n')).toBe('+PONG\r\n');
    const far = new Client('10.0.0.9');
    expect(far.ask('PING\r\n')).toMatch(
      /^-DENIED Redis is running in protected mode because protected mode is enabled/,
    );
    expect(far.isClosed).toBe(true);
  });
});
