/**
 * A counter at a cluster whose nodes are cut off while requests are under way: whatever coordinators a request was given to,
 * it counts once. Requests go in at all nodes; one node at a time is away; messages are delivered step by step between.
 */
import type { Consistency, WriteOperation, WriteOutcome } from '@kvd/replication';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { sized } from '../../../test/size.ts';
import { commandsAtCoordinator } from '../src/always-writable/replica/commands/coordinated-commands.ts';
import { OpenReads } from '../src/database/executor/open-reads.ts';
import { textOf } from './always-writable/replica/local-node.ts';
import { DriverCluster } from './driver-cluster.ts';

const NODES = ['n1', 'n2', 'n3', 'n4'];
const step = fc.oneof(
  { weight: 4, arbitrary: fc.record({ what: fc.constant('add' as const), node: fc.constantFrom(...NODES) }) },
  { weight: 3, arbitrary: fc.record({ what: fc.constantFrom('deliver' as const, 'sync' as const) }) },
  { weight: 1, arbitrary: fc.record({ what: fc.constantFrom('first' as const, 'second' as const, 'join' as const) }) },
  { weight: 1, arbitrary: fc.record({ what: fc.constant('advance' as const), ms: fc.constantFrom(300, 1100) }) },
);
const LOST_COORDINATOR = [
  ...NODES.map((node) => ({ what: 'add' as const, node })),
  { what: 'deliver' },
  { what: 'first' },
];
const ADD: WriteOperation = { type: 'add', delta: 1n };

class Scene {
  readonly cluster: DriverCluster;
  readonly outcomes: WriteOutcome[] = [];
  issued = 0;
  #away: string | undefined;

  constructor(cluster: DriverCluster) {
    this.cluster = cluster;
  }

  run(each: typeof step extends fc.Arbitrary<infer T> ? T : never): void {
    const { cluster } = this;
    if (each.what === 'add') this.#add(each.node);
    else if (each.what === 'deliver') cluster.deliver();
    else if (each.what === 'sync') for (const { local } of cluster.nodes.values()) local.settle();
    else if (each.what === 'advance') cluster.advance(each.ms);
    else if (each.what === 'join') this.join();
    else this.#cut(cluster.rowOf('hits')[each.what === 'first' ? 0 : 1] as string);
  }

  join(): void {
    if (this.#away !== undefined) this.cluster.join(this.#away);
    this.#away = undefined;
  }

  #cut(node: string): void {
    this.join();
    this.#away = node;
    this.cluster.cut(node);
  }

  #add(node: string): void {
    const { entry } = this.cluster.node(node);
    const consistency = entry.consistency({});
    if (typeof consistency === 'string') throw new Error(consistency);
    this.issued++;
    entry.write(Buffer.from('hits'), ADD, consistency, (outcome) => this.outcomes.push(outcome));
  }

  count(status: WriteOutcome['status']): number {
    return this.outcomes.filter((outcome) => outcome.status === status).length;
  }

  read(): number {
    const outcomes = this.cluster.node('n1').read('hits', { r: 3, mode: 'strict' });
    this.cluster.settle();
    const [outcome] = outcomes;
    if (outcome?.status !== 'ok') throw new Error(`the read ended with ${outcome?.status}`);
    return Number(textOf(outcome.record as Buffer) ?? 0);
  }
}

it('counts every acknowledged addition once, and no other that is not in doubt', async () => {
  let rerouted = 0;
  await fc.assert(
    fc.property(fc.array(step, { minLength: 10, maxLength: 40 }), fc.boolean(), async (steps, agreed) => {
      const scene = new Scene(await DriverCluster.start(NODES.length));
      if (agreed) scene.cluster.agree();
      for (const each of steps) scene.run(each);
      scene.join();
      scene.cluster.advance(6000);
      expect(scene.outcomes).toHaveLength(scene.issued);
      const value = scene.read();
      expect(value).toBeGreaterThanOrEqual(scene.count('ok'));
      expect(value).toBeLessThanOrEqual(scene.count('ok') + scene.count('indeterminate'));
      for (const { machines } of scene.cluster.nodes.values()) rerouted += machines.router.counters.rerouted;
    }),
    { numRuns: sized({ full: 30, short: 10 }), examples: [[LOST_COORDINATOR, true]] },
  );
  expect(rerouted).toBeGreaterThan(0);
});

const HUNDRED: Readonly<Record<string, WriteOperation>> = {
  'a pipeline': {
    type: 'sequence',
    operations: Array.from({ length: 100 }, () => ({ type: 'add-float', delta: '1' }) as const),
  },
  'a transaction': {
    type: 'commands',
    commands: Array.from({ length: 100 }, () => ['INCR', 'hits'].map((word) => Buffer.from(word))),
    ...{ protocol: 2, isReadOnly: false, watched: [] },
  },
};

it.each(
  Object.entries(HUNDRED).flatMap(([name, operation]) => [true, false].map((isExact) => [name, isExact, operation])),
)(
  'counts 100 additions of %s once (exact: %s), when their coordinator is cut off before it has told anybody (36 counted twice)',
  async (_, isExact, operation) => {
    const cluster = await DriverCluster.start(NODES.length);
    cluster.isExact = isExact;
    cluster.agree();
    for (const { local, executorServices } of cluster.nodes.values()) {
      local.commands = commandsAtCoordinator(
        executorServices,
        new OpenReads({ timers: cluster.time, clock: cluster.time }),
      );
    }
    const [first = '', , , fallback = ''] = cluster.rowOf('hits');
    const { entry } = cluster.node(fallback);
    const outcomes: string[] = [];
    const consistency = entry.consistency({}) as Consistency;
    entry.write(Buffer.from('hits'), operation, consistency, ({ status }) => void outcomes.push(status));
    // The write, the claim of the slot, and its answers.
    for (let i = 0; i < 3; i++) cluster.deliver();
    cluster.time.advance(0);
    expect(cluster.node(first).local.read('hits')).toBe(isExact ? undefined : '100');
    cluster.cut(first);
    cluster.advance(2000);
    cluster.join(first);
    cluster.advance(6000);
    expect(outcomes).toHaveLength(1);
    const read = cluster.node(first).read('hits', { r: 3, mode: 'strict' });
    cluster.settle();
    expect(read[0]?.status === 'ok' && textOf(read[0].record as Buffer)).toBe('100');
  },
);
