/**
 * A node is rebuilt from tables while clients write and delete. Afterwards its own replica must answer like a model, and
 * have the same records, sums and indexes as the others. Regular anti-entropy is off, so it can hide no fault.
 */
import { decodeRecordContext, FAMILY, LOCAL_SLOT } from '@kvd/replication';
import { expect, onTestFinished, test } from 'vitest';
import { BootstrapTables } from '../../../../packages/node/src/always-writable/maintenance/bootstrap/table-transfer.ts';
import { conflictsAreIndexed } from '../../final/conflicts.ts';
import { leavesAreSums } from '../../final/replicas.ts';
import { records } from '../../observers/store-tap.ts';
import { textOf } from '../../workloads/kind.ts';
import { RandomStream } from '../../world/random.ts';
import { Scenario } from '../scenario.ts';

const KEYS = 240;
const SETTINGS = {
  ...{ nodes: 3, n: 3, r: 2, w: 2, mode: 'strict', peerSecret: false, deleteGraceMs: undefined },
  ...{ gossipIntervalMs: 500, antiEntropyIntervalMs: 86_400_000 },
  engine: { tableSizeBytes: 2048, memtableSizeBytes: 32 * 1024 },
};
/** For each type: how to add to a key, and how to ask for its size. */
const TYPES = [
  [(n) => ['SET', 'v'.repeat(n)], 'STRLEN'],
  [(n) => ['SET', 'v'.repeat(n), 'EX', '100000'], 'STRLEN'],
  [(n) => ['HSET', `f${n}`, 'v'], 'HLEN'],
  [(n) => ['ZADD', `${n}`, `m${n}`], 'ZCARD'],
  [(n) => ['SADD', `m${n}`], 'SCARD'],
];

class Bootstrap extends Scenario {
  sizes = Array(KEYS).fill(0);
  /** Changes a page on its way. */
  onPage = (page) => page;

  static async start(seed, settings = {}) {
    const scenario = new Bootstrap(seed, { ...SETTINGS, ...settings });
    scenario.random = new RandomStream(seed, 0, 0);
    const { merge } = BootstrapTables.prototype;
    BootstrapTables.prototype.merge = function (page, ...rest) {
      merge.call(this, scenario.onPage(page), ...rest);
    };
    onTestFinished(() => void (BootstrapTables.prototype.merge = merge));
    onTestFinished(() => scenario.end());
    await scenario.boot();
    await scenario.settle();
    for (let i = 0; i < 2 * KEYS; i++) await scenario.change(i % KEYS, 'add');
    return scenario;
  }

  get receiver() {
    return this.machine(2);
  }

  get isRebuilt() {
    return this.cluster.machines.every(({ isUp, node }) => isUp && node.services.stats().copies.left === 0);
  }

  get ingested() {
    return this.cluster.probes.get('table-ingested') ?? 0;
  }

  counter(machine, name) {
    return machine.node.services.stats().counters[name];
  }

  /** Repeats the command until it is acknowledged. */
  async change(i, how) {
    this.sizes[i] = how === 'add' ? this.sizes[i] + 1 : 0;
    const [command, ...rest] = how === 'add' ? TYPES[i % TYPES.length][0](this.sizes[i]) : ['DEL'];
    for (let tries = 0; ; tries++) {
      const reply = textOf(await this.send(this.machine(0), command, keyOf(i), ...rest));
      if (!reply.includes('error')) return;
      expect(tries, reply).toBeLessThan(100);
      await this.wait(100);
    }
  }

  async restart(machine, whileDown = () => {}) {
    this.cluster.crash(machine, 'random', false);
    whileDown();
    this.cluster.start(machine);
    await this.until(() => machine.isUp);
  }

  wipe() {
    return this.restart(this.receiver, () => this.cluster.replaceDisk(this.receiver));
  }

  async settle() {
    for (let waits = 0; !this.isRebuilt; waits++) {
      expect(waits).toBeLessThan(1000);
      await this.wait(100);
    }
  }

  async verify() {
    await this.wait(20_000);
    await this.settle();
    leavesAreSums({ machines: [{ machine: this.receiver, records: records(this.receiver.engine) }] });
    expect(indexesOf(this.receiver)).toEqual(indexesOf(this.machine(0)));
    for (const source of [0, 1]) this.cluster.crash(this.machine(source), 'keep-all', false);
    await this.wait(10_000);
    const sizes = [];
    for (let i = 0; i < KEYS; i++)
      sizes.push(await this.send(this.receiver, 'KVD.WITH', 'R', '1', 'W', '1', TYPES[i % TYPES.length][1], keyOf(i)));
    expect(sizes).toEqual(this.sizes);
    expect(JSON.parse(textOf(await this.send(this.receiver, 'KVD.STATS'))).keys).toBe(
      this.sizes.filter(Boolean).length,
    );
  }
}

/** A third of the keys share a slot, which takes several pages. */
function keyOf(i) {
  return i % 3 === 0 ? `u{large}${i}` : `u{${i % 16}}${i}`;
}

function indexesOf({ engine }) {
  using cursor = engine.cursor();
  return cursor
    .nextMany(1e6)
    .map(([key]) => key)
    .filter((key) => (key.readUInt16BE() === LOCAL_SLOT ? key.includes('due/') : key[8] === FAMILY.scores))
    .map((key) => key.toString('hex'));
}

test('a wiped node gets a part of its records from each other owner, in tables', async () => {
  // With other seeds, a few pages arrive twice, and their second copies are merged.
  const scenario = await Bootstrap.start(5);
  await scenario.wipe();
  await scenario.settle();
  const { receiver } = scenario;
  const sent = [0, 1].map((source) => scenario.counter(scenario.machine(source), 'exchange_records_answered'));
  expect(Math.min(...sent)).toBeGreaterThan(100);
  expect(sent[0] + sent[1]).toBeLessThan(1.2 * records(receiver.engine).length);
  expect(scenario.counter(receiver, 'replica_merges')).toBe(0);
  expect(receiver.node.services.stats().transfer.bytes).toBeGreaterThan(10_000);
  await scenario.verify();
});

test('a node that is rebuilt from tables has its conflicts in its index', async () => {
  const scenario = await Bootstrap.start(5);
  for (let i = 0; i < 40; i++)
    for (const value of ['a', 'b']) await scenario.send(scenario.machine(0), 'KVD.PUT', `${keyOf(i)}:both`, value);
  await scenario.wait(1000);
  await scenario.wipe();
  await scenario.settle();
  const { receiver } = scenario;
  expect(scenario.ingested).toBeGreaterThan(0);
  conflictsAreIndexed({ machines: [{ machine: receiver, records: records(receiver.engine) }] });
  expect(JSON.parse(textOf(await scenario.send(receiver, 'KVD.STATS'))).conflicts).toBe(40);
});

test('an ingested table hides no write that has overtaken it', async () => {
  const scenario = await Bootstrap.start(2);
  const { merge } = BootstrapTables.prototype;
  const held = [];
  BootstrapTables.prototype.merge = function (...args) {
    held.push(() => merge.apply(this, args));
  };
  await scenario.wipe();
  const contexts = () =>
    new Map(records(scenario.receiver.engine).map(({ address, bytes }) => [address.toString('hex'), bytes]));
  for (let i = 0; !scenario.isRebuilt; await scenario.wait(10)) {
    if (held.length === 0) continue;
    for (const end = i + 20; i < end; i++) await scenario.change(scenario.random.below(KEYS), i % 3 ? 'add' : 'delete');
    await scenario.wait(100);
    const before = contexts();
    scenario.later(0, held.shift());
    await scenario.wait(100);
    for (const [address, bytes] of contexts())
      expect(decodeRecordContext(bytes).includes(decodeRecordContext(before.get(address) ?? bytes))).toBe(true);
  }
  expect(scenario.ingested).toBeGreaterThan(10);
  await scenario.verify();
});

test('a key that was deleted and forgotten does not return from a restored disk', async () => {
  const scenario = await Bootstrap.start(3, { deleteGraceMs: 2000, antiEntropyIntervalMs: 2000 });
  const { receiver, cluster } = scenario;
  let image = new Map();
  await scenario.restart(receiver, () => void (image = receiver.disk.image()));
  for (let i = 0; i < KEYS; i += 7) await scenario.change(i, 'delete');
  await scenario.wait(40_000);
  await scenario.restart(receiver, () => cluster.replaceDisk(receiver, image));
  await scenario.verify();
});

test('after a crash, only the differences of the fetched slots are sent', async () => {
  const scenario = await Bootstrap.start(4);
  const { receiver, cluster } = scenario;
  scenario.cut([scenario.machine(1)], [receiver]);
  await scenario.wipe();
  await scenario.wait(5000);
  cluster.crash(receiver, 'keep-all', false);
  scenario.network.mendAll();
  for (let i = 0; i < 16; i++) await scenario.change(i, 'add');
  cluster.start(receiver);
  await scenario.verify();
  expect(scenario.counter(receiver, 'exchange_records_received')).toBeLessThan(KEYS / 2);
});

test('a table whose derived data a crash has lost is recounted', async () => {
  const scenario = await Bootstrap.start(9);
  const { receiver, cluster } = scenario;
  await scenario.wipe();
  let isIngested = false;
  receiver.engine.events.subscribe(({ type }) => void (isIngested ||= type === 'ingestion'));
  await scenario.until(() => isIngested);
  cluster.crash(receiver, 'drop-all', false);
  cluster.start(receiver);
  await scenario.verify();
});

test.each([5, 6, 7, 8])('seed %i: both sides crash and files are corrupted, under writes and deletes', async (seed) => {
  const scenario = await Bootstrap.start(seed);
  const { receiver, random } = scenario;
  let pages = 0;
  scenario.onPage = (page) => {
    if (++pages % 7 !== 0 || pages > 50) return page;
    const table = Buffer.from(page.table);
    table[random.below(table.length + 1)] ^= 1;
    return { ...page, table };
  };
  await scenario.wipe();
  for (let round = 0; round < 12; round++) {
    for (let i = 0; i < 4; i++) await scenario.change(random.below(KEYS), i === 0 ? 'delete' : 'add');
    if (scenario.isRebuilt) await scenario.wipe();
    const [before, endMs] = [pages, scenario.nowMs + 2000];
    await scenario.until(() => pages > before || scenario.nowMs > endMs);
    let events = random.below(60);
    await scenario.until(() => events-- === 0);
    if (round % 3 === 2) await scenario.restart(scenario.machine(random.below(2)));
    else await scenario.restart(receiver, () => round === 6 && scenario.corrupt(receiver, seed));
  }
  expect(scenario.ingested).toBeGreaterThan(5);
  await scenario.verify();
});
