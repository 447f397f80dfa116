/** Sessions of a web application: in Express by connect-redis, and by hand on hashes. */
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { RedisStore } from 'connect-redis';
import express from 'express';
import session from 'express-session';
import { createClient } from 'redis';
import { expect } from 'vitest';
import type { Example } from './example.ts';

declare module 'express-session' {
  interface SessionData {
    user: string;
  }
}

/** An application whose sessions are kept through the node at this port. */
export class Application {
  readonly #url: string;
  readonly #close: () => void;

  private constructor(url: string, close: () => void) {
    this.#url = url;
    this.#close = close;
  }

  static async start(port: number): Promise<Application> {
    const client = createClient({ url: `redis://127.0.0.1:${port}` });
    client.on('error', () => {});
    await client.connect();
    const app = express();
    const store = new RedisStore({ client, prefix: 'shop:' });
    app.use(session({ store, resave: false, saveUninitialized: false, secret: 'of this test' }));
    app.get('/login', (request, response) => {
      request.session.user = 'ada';
      response.send('welcome');
    });
    app.get('/', (request, response) => void response.send(request.session.user ?? 'nobody'));
    app.get('/logout', (request, response) => request.session.destroy(() => response.send('bye')));
    const server = app.listen(0, '127.0.0.1');
    await once(server, 'listening');
    return new Application(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, () => {
      server.close();
      server.closeAllConnections();
      client.destroy();
    });
  }

  /** The cookie of a new session. */
  async login(): Promise<string> {
    const response = await fetch(`${this.#url}/login`);
    expect(await response.text()).toBe('welcome');
    return response.headers.getSetCookie()[0]?.split(';')[0] ?? '';
  }

  async visit(path: string, cookie: string): Promise<string> {
    return (await fetch(`${this.#url}${path}`, { headers: { cookie } })).text();
  }

  close(): void {
    this.#close();
  }
}

export const sessions: readonly Example[] = [
  {
    library: 'connect-redis',
    does: '`express-session` with a `RedisStore`: log in, visit an application that uses another node, log out',
    note: 'A session survives the death of its node',
    async run({ port, otherPort }) {
      const [one, other] = await Promise.all([Application.start(port), Application.start(otherPort)]);
      try {
        const cookie = await one.login();
        expect(await other.visit('/', cookie)).toBe('ada');
        expect(await one.visit('/logout', cookie)).toBe('bye');
        expect(await other.visit('/', cookie)).toBe('nobody');
      } finally {
        one.close();
        other.close();
      }
    },
  },
  {
    library: 'redis',
    does: 'sessions on hashes: `HSET`, `EXPIRE`, `HGETALL`, and `HPEXPIRE` for one field',
    note: '',
    async run({ port }) {
      const client = createClient({ url: `redis://127.0.0.1:${port}` });
      await client.connect();
      try {
        expect(await client.hSet('session:7f3a', { user: 'ada', cart: '2', code: '1234' })).toBe(3);
        expect(await client.expire('session:7f3a', 1800)).toBe(1);
        expect(await client.hIncrBy('session:7f3a', 'cart', 1)).toBe(3);
        expect(await client.hpExpire('session:7f3a', 'code', 1)).toEqual([1]);
        await expect.poll(() => client.hGetAll('session:7f3a')).toEqual({ user: 'ada', cart: '3' });
        expect(await client.ttl('session:7f3a')).toBeGreaterThan(1700);
        expect(await client.del('session:7f3a')).toBe(1);
        expect(await client.hGetAll('session:7f3a')).toEqual({});
      } finally {
        client.destroy();
      }
    },
  },
];
