import type { Listener, Socket } from '../../../src/runtime/runtime.ts';
import { NodeNetwork } from '../../../src/runtime/real/node-network.ts';
import { describe, expect, it, test } from 'vitest';
import { NodeClock, NodeTimers } from '../../../src/runtime/real/node-timers.ts';
import { NodeRandom, NodeSecrets } from '../../../src/runtime/real/node-random.ts';

test('timers fire in their order, unless they are cleared, and never at once', async () => {
  const timers = new NodeTimers({ count: 0 });
  const fired: string[] = [];
  timers.set(-1, () => fired.push('soon'));
  timers.clear(timers.set(1, () => fired.push('cleared')));
  timers.set(5, () => fired.push('later'));
  timers.defer(() => fired.push('deferred'));
  expect(fired).toEqual([]);
  await expect.poll(() => fired.toSorted()).toEqual(['deferred', 'later', 'soon']);
  expect(fired.indexOf('soon')).toBeLessThan(fired.indexOf('later'));
});

test('a delay longer than the platform can count does not fire at once', async () => {
  const timers = new NodeTimers({ count: 0 });
  let fired = false;
  const handle = timers.set(1e12, () => {
    fired = true;
  });
  await new Promise<void>((resolve) => timers.set(10, resolve));
  timers.clear(handle);
  expect(fired).toBe(false);
});

test('the clock goes forward, chance is a uint32, and secrets fill all', () => {
  const clock = new NodeClock();
  const start = clock.monotonicMs();
  expect(clock.monotonicMs()).toBeGreaterThanOrEqual(start);
  expect(clock.wallMs()).toBeGreaterThan(1.6e12);
  const random = new NodeRandom();
  const drawn = Array.from({ length: 100 }, () => random.uint32());
  expect(drawn.every((value) => Number.isInteger(value) && value >= 0 && value < 2 ** 32)).toBe(true);
  expect(new Set(drawn).size).toBeGreaterThan(90);
  const bytes = new Uint8Array(256);
  new NodeSecrets().fill(bytes);
  expect(bytes.filter((byte) => byte === 0).length).toBeLessThan(20);
});

describe('when the process has stood still', () => {
  it('what has come over the network is delivered before a timer that is late', async () => {
    const network = new NodeNetwork();
    const timers = new NodeTimers(network.arrivals);
    const order: string[] = [];
    await new Promise<void>((done) => {
      const told = (what: string): void => {
        order.push(what);
        if (order.length === 2) done();
      };
      const accept = (socket: Socket): void => socket.handle({ data: () => told('data'), closed() {} });
      network.listen({ host: '127.0.0.1', port: 0 }, accept, (_, listener) => {
        const port = (listener as Listener).port;
        const socket = network.connect(
          { host: '127.0.0.1', port },
          {
            data() {},
            closed: () => listener?.close(() => {}),
            connected() {
              // The other end is accepted before the standstill; in it the bytes come, and the timer falls due.
              timers.set(20, () => {
                timers.set(5, () => {
                  told('timer');
                  socket.destroy();
                });
                socket.write(Buffer.from('x'));
                const until = performance.now() + 60;
                while (performance.now() < until);
              });
            },
          },
        );
      });
    });
    expect(order).toEqual(['data', 'timer']);
  });
});
