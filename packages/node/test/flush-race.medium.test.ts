/**
 * Flushes next to writes, with messages delivered one by one in random order over the links, and a node that may be cut off and come
 * back. Goal: what was acknowledged before a flush began is not seen once that is done, what is acknowledged after it is; and
 * in the end all members hold the same. Method: a model which knows, for each write and flush, when it began and was answered.
 */
import { slotOf } from '@kvd/ring';
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ClusterClient } from './cluster-client.ts';
import { DriverCluster } from './driver-cluster.ts';

const NODES = ['n1', 'n2', 'n3'];
const KEYS = ['a', 'b', 'c'];

interface Op {
  readonly kind: 'SET' | 'FLUSHALL';
  readonly key: string;
  readonly value: string;
  readonly beganAt: number;
  readonly replies: string[];
  endedAt: number;
}

class Race {
  readonly #cluster: DriverCluster;
  readonly #ops: Op[] = [];
  #clock = 0;

  constructor(cluster: DriverCluster) {
    this.#cluster = cluster;
  }

  begin(node: string, kind: Op['kind'], key: string): void {
    const value = `v${this.#clock}`;
    const client = new ClusterClient(this.#cluster, node);
    const beganAt = ++this.#clock;
    const replies = kind === 'SET' ? client.begin('SET', key, value) : client.begin('FLUSHALL');
    this.#ops.push({ kind, key, value, beganAt, replies, endedAt: Infinity });
    this.#note();
  }

  /** One message over one link, the first of it; or what the disks and timers of one node have to do. */
  step(choice: number): void {
    const cluster = this.#cluster;
    const links = [...new Set(cluster.wire.map(({ from, to }) => `${from} ${to}`))];
    const pick = choice % (links.length + NODES.length);
    const link = links[pick];
    if (link === undefined) cluster.node(NODES[pick - links.length] as string).local.settle();
    else {
      const index = cluster.wire.findIndex(({ from, to }) => `${from} ${to}` === link);
      const [message] = cluster.wire.splice(index, 1);
      const rest = cluster.wire;
      cluster.wire = message === undefined ? [] : [message];
      cluster.deliver();
      cluster.wire = [...rest, ...cluster.wire];
    }
    this.#note();
  }

  advance(): void {
    this.#cluster.time.advance(10);
    this.#note();
  }

  end(): void {
    for (let i = 0; i < 1500 && this.#ops.some(({ endedAt }) => endedAt === Infinity); i++) {
      this.#cluster.settle();
      this.advance();
    }
    expect(this.#ops.filter(({ endedAt }) => endedAt === Infinity)).toEqual([]);
  }

  #note(): void {
    for (const op of this.#ops) if (op.endedAt === Infinity && op.replies.length > 0) op.endedAt = ++this.#clock;
  }

  /** What GET may show of the key now that all is quiet. */
  allowed(key: string): ReadonlySet<string> {
    const flushes = this.#ops.filter(({ kind, replies: [reply] }) => kind === 'FLUSHALL' && !isRefused(reply));
    const writes = this.#ops.filter((op) => op.kind === 'SET' && op.key === key && mayHaveHappened(op.replies[0]));
    const isSurelyGone = (write: Op): boolean =>
      flushes.some((flush) => flush.replies[0] === 'OK' && write.replies[0] === 'OK' && write.endedAt < flush.beganAt);
    // One that is still on its way when it is answered drops what is written until all have heard of it.
    const isOver = (flush: Op, atClock: number): boolean => flush.replies[0] === 'OK' && flush.endedAt < atClock;
    const isSurelyThere = (write: Op): boolean =>
      write.replies[0] === 'OK' && flushes.every((flush) => isOver(flush, write.beganAt));
    const shown = new Set(writes.filter((write) => !isSurelyGone(write)).map(({ value }) => value));
    if (!writes.some(isSurelyThere)) shown.add('(nil)');
    return shown;
  }

  get outcomes(): string[] {
    return this.#ops.map(({ kind, replies }) => `${kind} ${replies[0]?.split(' ')[0]}`);
  }
}

const isRefused = (reply: string | undefined): boolean => reply?.startsWith('-CLUSTERDOWN') ?? false;
const mayHaveHappened = (reply: string | undefined): boolean =>
  reply === 'OK' || (reply?.endsWith('the write may still appear') ?? false);

const event = fc.oneof(
  { weight: 40, arbitrary: fc.record({ kind: fc.constant('step' as const), choice: fc.nat({ max: 1000 }) }) },
  {
    weight: 8,
    arbitrary: fc.record({
      kind: fc.constant('SET' as const),
      node: fc.constantFrom(...NODES),
      key: fc.constantFrom(...KEYS),
    }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('FLUSHALL' as const), node: fc.constantFrom(...NODES) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('advance' as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constantFrom('cut' as const, 'join' as const) }) },
);

/** Its flushes meet all there is: everybody there, and one member away. Histories drawn by lot may miss either. */
const EVERY_OUTCOME = [
  { kind: 'SET', node: 'n1', key: 'a' },
  { kind: 'FLUSHALL', node: 'n2' },
  ...Array.from({ length: 200 }, (_, choice) => ({ kind: 'step', choice }) as const),
  { kind: 'cut' },
  { kind: 'FLUSHALL', node: 'n1' },
] as const;

it('flushes and writes side by side lose and keep what they must', async () => {
  const seen = new Set<string>();
  await fc.assert(
    fc.property(fc.array(event, { minLength: 30, maxLength: 150 }), async (events) => {
      const cluster = await DriverCluster.start(3);
      cluster.agree();
      const race = new Race(cluster);
      let isCut = false;
      for (const each of events) {
        if (each.kind === 'step') race.step(each.choice);
        else if (each.kind === 'advance') race.advance();
        else if (each.kind === 'SET') race.begin(each.node, 'SET', each.key);
        else if (each.kind === 'FLUSHALL') race.begin(each.node, 'FLUSHALL', '');
        else if (each.kind === 'cut' && !isCut) {
          cluster.cut('n3');
          isCut = true;
        } else if (each.kind === 'join' && isCut) {
          cluster.join('n3');
          isCut = false;
        }
      }
      if (isCut) cluster.join('n3');
      race.end();
      cluster.advance(4000);
      for (const outcome of race.outcomes) seen.add(outcome);
      const generations = NODES.map((id) => cluster.node(id).local.keyspaces.generationOf(0));
      expect(new Set(generations).size).toBe(1);
      for (const key of KEYS) {
        for (const node of NODES) {
          expect(race.allowed(key)).toContain(new ClusterClient(cluster, node).say('KVD.WITH', 'R', '3', 'GET', key));
        }
      }
      // A comparison of all copies each minute.
      cluster.advance(62_000);
      for (const key of KEYS) {
        const [first, ...others] = NODES.map((id) => cluster.node(id).local.sums.leaf(slotOf(Buffer.from(key))));
        expect(others).toEqual([first, first]);
      }
    }),
    { numRuns: 10, examples: [[[...EVERY_OUTCOME]]] },
  );
  // The histories are worth something: all outcomes were met.
  expect([...seen]).toEqual(expect.arrayContaining(['SET OK', 'FLUSHALL OK', 'FLUSHALL -CLUSTERDOWN']));
});
