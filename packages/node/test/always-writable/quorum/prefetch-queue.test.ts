import { expect, test } from 'vitest';
import {
  PREFETCH_WAIT_MS_MAX,
  PrefetchQueue,
  WAITING_BYTES_MAX,
} from '../../../src/always-writable/quorum/prefetch-queue.ts';
import { Driver } from '../../../src/cluster/driver/driver.ts';
import { ManualTime } from '../../fakes/manual-time.ts';
import { addressOf } from '../replica/local-node.ts';

class Fixture {
  readonly time = new ManualTime();
  readonly events = new Driver('n1', {}, {});
  readonly loads: (() => void)[] = [];
  readonly ran: string[] = [];
  readonly engine = { isDiskSlow: true, prefetch: (_: unknown, done: () => void) => void this.loads.push(done) };
  readonly queue = new PrefetchQueue(this.engine, this.time, {
    now: () => this.time.monotonicMs(),
    run: (event) => this.events.run(event),
  });

  /** Each letter is a key. */
  add(keys: string, bytes = 0): void {
    const addresses = [...keys].map((key) => addressOf(key));
    this.events.run(() => this.queue.add(addresses, bytes, () => this.ran.push(keys)));
  }
}

test('a request overtakes only those in other slots, also when the disk has become quick', () => {
  const node = new Fixture();
  for (const keys of ['a', 'ab', 'b', 'c']) node.add(keys);
  node.engine.isDiskSlow = false;
  for (const i of [3, 2, 1]) node.loads[i]();
  expect([node.ran, node.queue.isNeeded]).toEqual([['c'], true]);
  node.loads[0]();
  expect([node.ran, node.queue.isNeeded]).toEqual([['c', 'a', 'ab', 'b'], false]);
});

test.each<[string, (node: Fixture) => void]>([
  ['time', (node) => node.time.advance(PREFETCH_WAIT_MS_MAX)],
  ['memory', (node) => node.add('', WAITING_BYTES_MAX)],
  ['a stop', (node) => node.events.run(() => node.queue.stop())],
])('%s ends the wait, and each request runs once', (_, end) => {
  const node = new Fixture();
  for (const keys of ['a', 'ab']) node.add(keys);
  end(node);
  expect(node.ran).toEqual(['a', 'ab']);
  for (const done of node.loads.slice(0, 2)) done();
  expect(node.ran).toEqual(['a', 'ab']);
});
