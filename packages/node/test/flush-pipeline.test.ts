/** FLUSHDB, FLUSHALL and SELECT in a pipeline: each command is of the database and takes effect at the place at which it stands. */
import { beforeEach, describe, expect, test, vi } from 'vitest';
import type { Socket } from '../src/runtime/runtime.ts';
import { RespServer } from '../src/clients/server.ts';
import { MemoryNetwork } from './fakes/memory-network.ts';
import { MemoryServices } from './fakes/memory-services.ts';

const PORT = 7379;
let services: MemoryServices;
let network: MemoryNetwork;
let server: RespServer;

class Client {
  received = '';
  readonly socket: Socket;

  constructor() {
    const data = (chunk: Buffer): void => void (this.received += chunk.toString('latin1'));
    const address = { host: '127.0.0.1', port: PORT };
    this.socket = network.host('client').connect(address, { data, closed: () => {} });
  }

  ask(...commands: string[]): string {
    this.socket.write(Buffer.from(commands.map((each) => `${each}\r\n`).join(''), 'latin1'));
    return this.take();
  }

  take(): string {
    services.time.advance(20);
    const { received } = this;
    this.received = '';
    return received;
  }
}

beforeEach(async () => {
  services = new MemoryServices();
  network = new MemoryNetwork(services.time, { pieceBytes: () => 64 * 1024 });
  Object.assign(services.runtime, { network: network.host('127.0.0.1') });
  server = new RespServer(services);
  const started = server.start();
  services.time.advance(1);
  await started;
});

describe('a flush in a pipeline', () => {
  test('takes effect after the commands before it and before those behind it, however long they take', () => {
    const client = new Client();
    client.ask('SET a 1');
    services.hold = true;
    expect(client.ask('GET a', 'SET b 2', 'FLUSHALL', 'GET a', 'SET c 3', 'DBSIZE')).toBe('');
    // The later read of the two before it: the flush waits for both, and what is behind it has not begun.
    expect(services.requests.map(({ kind, key }) => `${kind} ${key}`)).toEqual(['read a', 'write b']);
    services.release(1);
    expect(services.peek('b')).toBe('2');
    services.release();
    expect(client.take()).toBe('$1\r\n1\r\n+OK\r\n+OK\r\n');
    expect(services.requests.map(({ kind, key }) => `${kind} ${key}`)).toEqual(['read a', 'write c']);
    services.releaseAll();
    expect(client.take()).toBe('$-1\r\n+OK\r\n:1\r\n');
  });

  test('is done once, also when the last command before it is answered at the moment at which it may begin', () => {
    const client = new Client();
    const flushed = vi.spyOn(services, 'flush');
    services.hold = true;
    // EXPIRE waits for SET; it is refused, and so answered, while the answer to SET is being dealt with.
    expect(client.ask('SET a 1', 'EXPIRE a 9 NX XX', 'FLUSHALL', 'SET b 2', 'GET b')).toBe('');
    services.hold = false;
    services.releaseAll();
    expect(client.take()).toMatch(/^\+OK\r\n-ERR NX and XX.*\r\n\+OK\r\n\+OK\r\n\$1\r\n2\r\n$/);
    expect(flushed).toHaveBeenCalledTimes(1);
    expect(services.peek('b')).toBe('2');
  });

  test('that is asked for twice, or alone, or refused, holds nothing up', () => {
    const client = new Client();
    expect(client.ask('FLUSHDB', 'FLUSHALL SYNC', 'flushdb async', 'PING')).toBe('+OK\r\n+OK\r\n+OK\r\n+PONG\r\n');
    services.flushOutcome = { status: 'failed', detail: 'a flush needs all members' };
    expect(client.ask('FLUSHDB', 'PING')).toBe('-CLUSTERDOWN kvd: a flush needs all members\r\n+PONG\r\n');
    services.flushOutcome = { status: 'indeterminate', detail: 'the flush is on its way' };
    expect(client.ask('FLUSHALL', 'PING')).toBe('-UNCERTAIN kvd: the flush is on its way\r\n+PONG\r\n');
    expect(client.ask('FLUSHALL a b', 'FLUSHDB later', 'PING')).toBe(
      '-ERR syntax error\r\n-ERR syntax error\r\n+PONG\r\n',
    );
    expect(client.ask('KVD.WITH R 1 FLUSHALL')).toMatch(/^-ERR kvd: FLUSHALL behind KVD.WITH is not available/);
  });
});

describe('SELECT in a pipeline', () => {
  test('is of the commands behind it alone, also of those before it that wait for another', () => {
    const client = new Client();
    services.hold = true;
    client.ask('SET k 0', 'SET k 00', 'SELECT 3', 'GET other', 'SELECT 0');
    services.hold = false;
    services.releaseAll();
    expect(client.take()).toBe('+OK\r\n+OK\r\n+OK\r\n$-1\r\n+OK\r\n');
    expect(services.peek('k')).toBe('00');
    expect(services.inDatabase(3).recordCount).toBe(0);
  });

  test('shows in CLIENT LIST, and RESET takes it back', () => {
    const client = new Client();
    expect(client.ask('SELECT 7', 'CLIENT LIST')).toMatch(/ db=7 /);
    expect(client.ask('RESET', 'CLIENT INFO')).toMatch(/ db=0 /);
    expect(client.ask('SWAPDB 0 1')).toMatch(/-ERR kvd: SWAPDB is not available/);
  });
});
