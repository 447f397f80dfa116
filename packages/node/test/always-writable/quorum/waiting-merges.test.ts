import { expect, test } from 'vitest';
import { WAITING_BYTES_MAX, WaitingMerges } from '../../../src/always-writable/quorum/waiting-merges.ts';
import { Driver } from '../../../src/cluster/driver/driver.ts';
import { addressOf } from '../replica/local-node.ts';

class Fixture {
  readonly events = new Driver('n1', {}, {});
  readonly loads: (() => void)[] = [];
  readonly ran: string[] = [];
  readonly engine = { prefetch: (_: unknown, done: () => void) => void this.loads.push(done) };
  readonly queue = new WaitingMerges(this.engine, { run: (event) => this.events.run(event) });

  /** Each letter is a key. */
  add(keys: string, bytes = 0): void {
    const addresses = [...keys].map((key) => addressOf(key));
    this.events.run(() => this.queue.add(addresses, bytes, () => this.ran.push(keys)));
  }
}

test('a request overtakes only those in other slots', () => {
  const node = new Fixture();
  for (const keys of ['a', 'ab', 'b', 'c']) node.add(keys);
  for (const i of [3, 2, 1]) node.loads[i]();
  expect([node.ran, node.queue.isIdle]).toEqual([['c'], false]);
  node.loads[0]();
  expect([node.ran, node.queue.isIdle]).toEqual([['c', 'a', 'ab', 'b'], true]);
});

test.each<[string, (node: Fixture) => void]>([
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
