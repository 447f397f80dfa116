import { encodeAddress } from '@kvd/replication';
import { beforeEach, expect, it } from 'vitest';
import {
  ADVANCING,
  CollectionSync,
  type CollectionSyncDependencies,
} from '../../../../src/always-writable/quorum/reads/collection-sync.ts';

const ADDRESS = encodeAddress({
  slot: 1,
  keyspace: 0,
  generation: 0,
  key: Buffer.from('k'),
  subkey: Buffer.alloc(0),
});

const world = { now: 0, isCorrupt: false, comparisons: 0, streams: 0, asked: [] as string[] };
beforeEach(() => void Object.assign(world, { now: 0, isCorrupt: false, comparisons: 0, streams: 0, asked: [] }));

/** Of node n1, whose copy holds nothing. */
function start(owners: readonly string[], changes: object = {}): CollectionSync {
  return new CollectionSync({
    self: 'n1',
    owners: () => owners,
    reachable: () => true,
    isRebuilding: (node: string) => node === 'n1' && world.isCorrupt,
    calledAtMs: () => -Infinity,
    now: () => world.now,
    nextStream: () => ++world.streams,
    ring: () => ({ epoch: 1, replicas: 2 }),
    store: { list: () => ({ keys: [], complete: true }) },
    run: (work: () => void) => work(),
    out: { send: (to: string) => void world.asked.push(to), wakeAt: () => {} },
    probe: () => void world.comparisons++,
    ...changes,
  } as unknown as CollectionSyncDependencies);
}

it('a copy that was up to date is compared again once it has been damaged', () => {
  const whole = start(['n1']);
  const told: unknown[] = [];
  const ensure = (): void =>
    whole.ensure(ADDRESS, { enough: 1, withinMs: 5000 }, (compared) => void told.push(compared));
  ensure();
  ensure();
  expect(world.comparisons).toBe(1);
  world.isCorrupt = true;
  ensure();
  expect(world.comparisons).toBe(2);
  expect(told).toEqual([
    { nodes: 1, inSync: 1 },
    { nodes: 1, inSync: 1 },
    { nodes: 1, inSync: 0 },
  ]);
});

it('a copy that is damaged while it is being compared is compared from the beginning', () => {
  const whole = start(['n1', 'n2']);
  const told: unknown[] = [];
  whole.ensure(ADDRESS, { enough: 1, withinMs: 5000 }, (compared) => void told.push(compared));
  world.isCorrupt = true;
  // The other node is silent, and one is enough.
  whole.tick((world.now = 200));
  expect(told).toEqual([]);
  whole.unreachable('n2');
  expect(world.comparisons).toBe(2);
  whole.unreachable('n2');
  expect(told).toEqual([{ nodes: 1, inSync: 0 }]);
});

/** Of node n1, whose copy holds so many pages of parts. */
function startLarge(pages: number): CollectionSync {
  let page = 0;
  return start(['n1', 'n2'], {
    store: {
      list: (_: number, { limit }: { limit: number }) => {
        if (limit === 500) page++;
        return { keys: [{ address: Buffer.concat([ADDRESS, Buffer.of(page)]) }], complete: page === pages };
      },
      leaf: () => [1, 2, 3, 4],
      merge: (_: unknown, done: () => void) => done(),
    },
  });
}

it('a large collection whose slot is the same elsewhere is not looked through', () => {
  const whole = startLarge(8);
  const told: unknown[] = [];
  whole.ensure(ADDRESS, { enough: 2, withinMs: 5000 }, (compared) => void told.push(compared.nodes));
  whole.receive('n2', { kind: 'exchange-leaves-reply', stream: world.streams, status: 'ok', differing: [1] });
  const reply = { kind: 'exchange-keys-reply', stream: world.streams, status: 'ok', wanted: [], items: [] } as const;
  whole.receive('n2', { ...reply, covered: Buffer.alloc(0) });
  expect(told).toEqual([]);
  // What differed has come meanwhile.
  whole.receive('n2', { kind: 'exchange-leaves-reply', stream: world.streams, status: 'ok', differing: [] });
  expect(told).toEqual([2]);
});

it('a comparison that takes longer than a request may wait goes on, and a later request finds it done', () => {
  const whole = startLarge(8);
  const told: unknown[] = [];
  const ensure = (): void =>
    whole.ensure(ADDRESS, { enough: 2, withinMs: 5000 }, (compared) => void told.push(compared.nodes));
  ensure();
  // Each page takes three seconds.
  for (let page = 0; page < 8; page++) {
    whole.tick((world.now += 3000));
    whole.receive('n2', { kind: 'exchange-leaves-reply', stream: world.streams, status: 'ok', differing: [1] });
    const reply = { kind: 'exchange-keys-reply', stream: world.streams, status: 'ok', wanted: [], items: [] } as const;
    whole.receive('n2', { ...reply, covered: Buffer.alloc(0) });
  }
  expect(told).toEqual([0]);
  ensure();
  expect(told).toEqual([0, 2]);
});

it('an owner that was silent is asked again by the next request that needs it', () => {
  const whole = start(['n1', 'n2']);
  whole.ensure(ADDRESS, { enough: 2, withinMs: 5000 }, () => {});
  whole.tick((world.now = 10_000));
  whole.ensure(ADDRESS, { enough: 2, withinMs: 5000 }, () => {});
  expect(world.asked).toEqual(['n2', 'n2']);
});

it('a copy stays behind until every owner that can be reached has been compared with it', () => {
  const whole = start(['n1', 'n2']);
  const answer = (status: 'ok' | 'refused'): void => {
    whole.catchUp(ADDRESS);
    whole.catchUp(ADDRESS);
    whole.receive('n2', { kind: 'exchange-leaves-reply', stream: world.streams, status, differing: [] });
  };
  whole.foundBehind(ADDRESS);
  answer('refused');
  expect(whole.isBehind(ADDRESS)).toBe(true);
  answer('ok');
  expect(whole.isBehind(ADDRESS)).toBe(false);
  whole.catchUp(ADDRESS);
  expect(world.comparisons).toBe(2);
});

it('what was compared is known of so many keys at most, and a question ends with its comparison (a node grew while an owner was away)', () => {
  const whole = start(['n1']);
  const ensure = (i: number): void => {
    const key = Buffer.from(`k${i}`);
    whole.ensure(
      encodeAddress({ slot: 1, keyspace: 0, generation: 0, key, subkey: Buffer.alloc(0) }),
      { enough: 1, withinMs: 5000 },
      () => {},
    );
  };
  for (let i = 0; i < 24_000; i++) ensure(i);
  ensure(23_999);
  expect(world.comparisons).toBe(24_000);
  for (let i = 0; i < 1000; i++) ensure(i);
  expect(world.comparisons).toBeGreaterThan(24_000);
  expect(world.comparisons).toBeLessThan(24_500);

  const asking = start(['n1', 'n2']);
  asking.ensure(ADDRESS, { enough: 2, withinMs: 5000 }, () => {});
  const reply = { kind: 'exchange-leaves-reply', stream: world.streams, status: 'ok', differing: [] } as const;
  asking.tick((world.now = 10_000));
  expect(asking.receive('n2', reply)).toBe(false);
});

it('who waited is answered once, also when the last page is merged after its owner was lost (a command was run twice)', () => {
  const merges: (() => void)[] = [];
  const merge = (_: unknown, done: () => void): void => void merges.push(done);
  const whole = start(['n1', 'n2', 'n3'], { store: { list: () => ({ keys: [], complete: true }), merge } });
  const told: number[] = [];
  const ensure = (enough: number): void =>
    whole.ensure(ADDRESS, { enough: enough, withinMs: 5000 }, ({ nodes }) => void told.push(nodes));
  const answer = (node: string, stream: number): void => {
    const reply = { kind: 'exchange-keys-reply', status: 'ok', wanted: [], items: [] } as const;
    whole.receive(node, { ...reply, stream, covered: Buffer.alloc(0) });
  };
  ensure(3);
  answer('n2', 1);
  answer('n3', 2);
  merges.shift()?.();
  whole.unreachable('n3');
  expect(told).toEqual([2]);
  world.now = 200;
  merges.shift()?.();
  expect(told).toEqual([2]);
  // The owner that was lost is asked anew.
  ensure(3);
  expect(world.asked).toEqual(['n2', 'n3', 'n2', 'n3']);
});

it('an owner that is being rebuilt is not asked again before it is whole (each command began a comparison)', () => {
  let isRebuilding = true;
  const whole = start(['n1', 'n2'], { isRebuilding: (node: string) => node === 'n2' && isRebuilding });
  const refuse = (): void =>
    void whole.receive('n2', {
      ...{ kind: 'exchange-keys-reply', stream: world.streams, status: 'refused' },
      ...{ wanted: [], items: [], covered: Buffer.alloc(0) },
    });
  whole.foundBehind(ADDRESS);
  for (let command = 0; command < 3; command++) {
    whole.catchUp(ADDRESS);
    whole.ensure(ADDRESS, { enough: 2, withinMs: 5000 }, () => {});
    refuse();
  }
  expect(world.comparisons).toBe(1);
  isRebuilding = false;
  whole.ensure(ADDRESS, { enough: 2, withinMs: 5000 }, () => {});
  expect(world.comparisons).toBe(2);
});

it('a request waits no longer than its time, and not beyond a stop: nothing else ends it', () => {
  const whole = start(['n1', 'n2']);
  const told: string[] = [];
  whole.ensure(ADDRESS, { enough: 2, withinMs: 300 }, ({ nodes }) => void told.push(`short: ${nodes}`));
  whole.ensure(ADDRESS, { enough: 2, withinMs: 5000 }, ({ nodes }) => void told.push(`long: ${nodes}`));
  whole.tick((world.now = 299));
  expect(told).toEqual([]);
  whole.tick((world.now = 300));
  expect(told).toEqual(['short: 0']);
  whole.stop();
  expect(told).toEqual(['short: 0', 'long: 0']);
});

it('a key stays behind until it is compared, however many other keys are behind', () => {
  const whole = start(['n1']);
  const other = (i: number): Buffer => Buffer.concat([ADDRESS, Buffer.from(String(i))]);
  for (let i = 0; i < 10_001; i++) whole.foundBehind(other(i));
  expect([0, 10_000].map((i) => whole.isBehind(other(i)))).toEqual([true, true]);
  for (const i of [0, 10_000]) whole.catchUp(other(i));
  expect([0, 10_000].map((i) => whole.isBehind(other(i)))).toEqual([false, false]);
});

/** n2 has been compared, and the slow n3 has not answered. Returns the replies to one request. */
function missWrite(coordinator: string, ageMs: number, changes: object = {}) {
  const sync = start(['n1', 'n2', 'n3'], { isSlow: (node: string) => node === 'n3', ...changes });
  const replies: number[] = [];
  const ensure = () => sync.ensure(ADDRESS, { enough: 2, withinMs: 5000 }, ({ nodes }) => void replies.push(nodes));
  const answer = (node: string, stream: number, status = 'ok') =>
    sync.receive(node, { kind: 'exchange-leaves-reply', stream, status, differing: [] });
  sync.foundMissed(ADDRESS, coordinator, ageMs);
  ensure();
  answer('n2', 1);
  return { sync, replies, ensure, answer };
}

it.each([
  ['ok', 3],
  ['refused', 2],
])('a request waits for the slow coordinator of a missed write, until it answers %s', (status, nodes) => {
  const { sync, replies, answer } = missWrite('n3', 5000);
  sync.tick((world.now = 500));
  expect(replies).toEqual([]);
  answer('n3', 2, status);
  expect(replies).toEqual([nodes]);
});

it('a slow coordinator is skipped again once its delivery has stalled', () => {
  const { sync, replies, ensure } = missWrite('n3', 5000);
  sync.tick((world.now = 1000));
  world.now = 3000;
  ensure();
  expect(replies).toEqual([0, 2]);
});

it.each([
  ['is still in flight', 'n3', 100, {}],
  ['came from another data centre', 'remote', 5000, {}],
  ['has an unreachable coordinator', 'n3', 5000, { reachable: (node: string) => node !== 'n3' }],
])('no request waits for a write that %s', (_, coordinator, ageMs, changes) => {
  expect(missWrite(coordinator, ageMs, changes).replies).toEqual([2]);
});

it('a request is retried if the coordinator of a missed write has connected, but is not reachable yet', () => {
  const changes = { reachable: (node: string) => node !== 'n3', calledAtMs: () => 0 };
  expect(missWrite('n3', 5000, changes).replies).toEqual([0]);
});

it.each([true, false])('a request that gives up learns whether pages keep arriving: %s', (arrives) => {
  const sync = startLarge(8);
  const results: boolean[] = [];
  sync.ensure(ADDRESS, { enough: 2, withinMs: 5000 }, (compared) => void results.push(compared === ADVANCING));
  world.now = 800;
  if (arrives) sync.receive('n2', { kind: 'exchange-leaves-reply', stream: 1, status: 'ok', differing: [1] });
  sync.tick((world.now = 1000));
  expect(results).toEqual([arrives]);
});
