import { slotOf } from '@kvd/ring';
import { afterEach, describe, expect, test } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { sized } from '../../../size.ts';
import { Scenario } from '../scenario.ts';
import { textOf } from '../../workloads/kind.ts';

const SETTINGS = {
  nodes: 6,
  datacenters: 2,
  distanceMs: 40,
  n: 3,
  r: 2,
  w: 2,
  mode: 'sloppy',
  antiEntropyIntervalMs: 3000,
  timeoutMs: 2000,
} as const;

let scenario: Scenario;
afterEach(() => scenario.end());

const there = (datacenter: string): Machine[] =>
  scenario.cluster.machines.filter((machine) => machine.datacenter === datacenter);
const send = async (machine: Machine, ...words: string[]): Promise<string> =>
  textOf(await scenario.send(machine, ...words)).replace(/^.*"text":"OK".*$/, 'OK');

/** Of the machines of a data centre the owners of the key, the first owner first. */
function rowOf(key: string, machines: readonly Machine[]): Machine[] {
  const { id, node } = machines[0] as Machine;
  const row =
    node?.services
      .ring()
      .near(id)
      .row(slotOf(Buffer.from(key))) ?? [];
  return row.map((owner) => machines.find((machine) => machine.id === owner) as Machine);
}

async function begin(settings: Partial<ConstructorParameters<typeof Scenario>[1]> = {}): Promise<void> {
  scenario = new Scenario(1, { ...SETTINGS, ...settings });
  await scenario.boot();
  await scenario.wait(3000);
}

/** What it takes, in virtual milliseconds. */
async function timed(work: () => Promise<unknown>): Promise<number> {
  const beganMs = scenario.nowMs;
  await work();
  return scenario.nowMs - beganMs;
}

describe('two data centres, 40 ms apart', () => {
  test('answer their clients without a word from each other, and have the same a moment later', async () => {
    await begin();
    const [eu, us] = [there('dc1'), there('dc2')] as [Machine[], Machine[]];
    for (let i = 0; i < 20; i++) {
      const machine = eu[i % 3] as Machine;
      expect(await timed(async () => expect(await send(machine, 'SET', `k${i}`, `v${i}.`)).toBe('OK'))).toBeLessThan(
        30,
      );
      expect(await timed(async () => expect(await send(machine, 'GET', `k${i}`)).toBe(`v${i}.`))).toBeLessThan(30);
    }
    await scenario.wait(500);
    for (let i = 0; i < 20; i++) expect(await send(us[i % 3] as Machine, 'GET', `k${i}`)).toBe(`v${i}.`);
    await scenario.heal();
  });

  test('add to one set while they are cut off from each other; a delete takes what its side had seen', async () => {
    await begin();
    const [eu, us] = [there('dc1')[0], there('dc2')[0]] as [Machine, Machine];
    await send(eu, 'SADD', 'us', 'old');
    await send(eu, 'HSET', 'uh', 'f', '1', 'g', '2');
    await scenario.wait(500);
    scenario.cut(there('dc1'), there('dc2'));
    expect(await send(eu, 'DEL', 'us')).toBe('1');
    expect(await send(us, 'SADD', 'us', 'new')).toBe('1');
    await send(eu, 'KVD.WITH', 'DECISIONS', 'local', 'HINCRBY', 'uh', 'f', '5');
    await send(us, 'KVD.WITH', 'DECISIONS', 'local', 'HINCRBY', 'uh', 'f', '7');
    await scenario.heal();
    await scenario.wait(5000);
    for (const machine of [eu, us]) {
      expect(await send(machine, 'SMEMBERS', 'us')).toBe('new');
      expect(await send(machine, 'SCARD', 'us')).toBe('1');
      expect(await send(machine, 'HGET', 'uh', 'f')).toBe('13');
      expect(await send(machine, 'HLEN', 'uh')).toBe('2');
    }
  });

  test('go on while they are cut off from each other, and each gets what the other wrote', async () => {
    await begin();
    const [eu, us] = [there('dc1'), there('dc2')] as [Machine[], Machine[]];
    scenario.cut(eu, us);
    for (let i = 0; i < 30; i++) {
      expect(await send(eu[i % 3] as Machine, 'SET', `eu${i}`, `eu${i}.`)).toBe('OK');
      expect(await send(us[i % 3] as Machine, 'SET', `us${i}`, `us${i}.`)).toBe('OK');
      expect(await send(eu[i % 3] as Machine, 'KVD.WITH', 'DECISIONS', 'local', 'INCR', 'counter')).toBe(String(i + 1));
      expect(await send(us[i % 3] as Machine, 'KVD.WITH', 'DECISIONS', 'local', 'INCR', 'counter')).toBe(String(i + 1));
      await scenario.wait(1000);
    }
    scenario.network.mendAll();
    await scenario.wait(10_000);
    for (let i = 0; i < 30; i++) {
      expect(await send(us[i % 3] as Machine, 'GET', `eu${i}`)).toBe(`eu${i}.`);
      expect(await send(eu[i % 3] as Machine, 'GET', `us${i}`)).toBe(`us${i}.`);
    }
    for (const machine of scenario.cluster.machines) expect(await send(machine, 'GET', 'counter')).toBe('60');
    await scenario.heal();
  });

  test('what one has missed comes to it by hints, long before copies are compared', async () => {
    await begin({ antiEntropyIntervalMs: 600_000 });
    const [eu, us] = [there('dc1'), there('dc2')] as [Machine[], Machine[]];
    scenario.cut(eu, us);
    await scenario.wait(8000);
    for (let i = 0; i < 30; i++) expect(await send(eu[i % 3] as Machine, 'SET', `k${i}`, `v${i}.`)).toBe('OK');
    scenario.network.mendAll();
    await scenario.wait(10_000);
    // Members that meet again compare their copies, too. So the values alone do not show that hints were kept.
    const delivered = eu.map(({ node }) => node?.services.stats().counters['handoff_hints_delivered'] ?? 0);
    expect(delivered.reduce((sum, hints) => sum + hints)).toBeGreaterThanOrEqual(30);
    for (let i = 0; i < 30; i++) expect(await send(us[i % 3] as Machine, 'GET', `k${i}`)).toBe(`v${i}.`);
  });

  test('a strict write is read in the other one, as soon as it is acknowledged', async () => {
    await begin();
    const [eu, us] = [there('dc1'), there('dc2')] as [Machine[], Machine[]];
    for (let i = 0; i < 10; i++) {
      const [one, other] = i % 2 === 0 ? [eu, us] : [us, eu];
      expect(await send(one[i % 3] as Machine, 'KVD.WITH', 'STRICT', 'SET', 'register', `v${i}.`)).toBe('OK');
      expect(await send(other[(i + 1) % 3] as Machine, 'KVD.WITH', 'STRICT', 'GET', 'register')).toBe(`v${i}.`);
    }
    scenario.cut(eu, us);
    await scenario.wait(5000);
    expect(await send(eu[0] as Machine, 'KVD.WITH', 'STRICT', 'SET', 'register', 'no.')).toMatch(/other data centres/);
    expect(await send(eu[0] as Machine, 'GET', 'register')).toBe('v9.');
    await scenario.heal();
  });

  /** Connections stand, and nothing comes through. */
  function silence(machines: readonly Machine[]): void {
    for (const [i, one] of machines.entries()) scenario.cut([one], machines.slice(i + 1));
  }

  test('a quorum here is made of nodes here, whatever the other one answers', async () => {
    await begin();
    const eu = there('dc1');
    const [first] = eu as [Machine];
    // It is written without a question to the others.
    const key = Array.from({ length: 100 }, (_, i) => `k${i}`).find((each) => rowOf(each, eu)[0] === first) as string;
    expect(await send(first, 'SET', key, 'yes.')).toBe('OK');
    silence(eu);
    expect(await send(first, 'SET', key, 'no.')).not.toBe('OK');
    await scenario.heal();
  });

  test('a write that each is to hold is acknowledged once a quorum of each does', async () => {
    await begin();
    const [eu, us] = [there('dc1'), there('dc2')] as [Machine[], Machine[]];
    // With a context it replaces what was seen, without a question to the others.
    const write = (value: string, ...seen: readonly string[]): Promise<string> =>
      send(eu[0] as Machine, 'KVD.WITH', 'DATACENTERS', 'each', 'KVD.PUT', 'k', value, ...seen);
    const context = await write('before.');
    expect(context).not.toMatch(/error/);
    silence(us);
    expect(await write('after.', 'CONTEXT', context)).toMatch(/UNCERTAIN/);
    await scenario.heal();
  });

  test('a push that each is to hold is acknowledged only then, at a node that is not the first owner too (one was enough)', async () => {
    await begin();
    const [eu, us] = [there('dc1'), there('dc2')] as [Machine[], Machine[]];
    const [first] = rowOf('ul', eu) as [Machine];
    scenario.cluster.crash(first, 'drop-all', true);
    await scenario.wait(3000);
    silence(us);
    const client = eu.find((machine) => machine !== first) as Machine;
    expect(await send(client, 'KVD.WITH', 'DATACENTERS', 'each', 'RPUSH', 'ul', 'a')).toMatch(/UNCERTAIN/);
  });

  test('a node that dies with writes from remote loses none of them', async () => {
    await begin();
    const [eu, us] = [there('dc1'), there('dc2')] as [Machine[], Machine[]];
    for (let i = 0; i < 40; i++) {
      if (i === 20) scenario.cluster.crash(us[0] as Machine, 'drop-all', true);
      expect(await send(eu[i % 3] as Machine, 'SET', `k${i}`, `v${i}.`)).toBe('OK');
    }
    await scenario.wait(12_000);
    for (let i = 0; i < 40; i++) expect(await send(us[1] as Machine, 'GET', `k${i}`)).toBe(`v${i}.`);
    scenario.network.powerOn((us[0] as Machine).host);
    scenario.cluster.start(us[0] as Machine);
    await scenario.until(() => scenario.cluster.up.length === 6);
    await scenario.heal();
  });

  test('one whose disks are all lost at once is filled by the other one, and calls nothing absent meanwhile', async () => {
    await begin();
    const [eu, us] = [there('dc1'), there('dc2')] as [Machine[], Machine[]];
    for (let i = 0; i < 40; i++) expect(await send(eu[i % 3] as Machine, 'SET', `k${i}`, `v${i}.`)).toBe('OK');
    await scenario.wait(5000);
    for (const machine of us) {
      scenario.cluster.crash(machine, 'drop-all', false);
      scenario.cluster.replaceDisk(machine);
    }
    for (const machine of us) scenario.cluster.start(machine);
    await scenario.until(() => scenario.cluster.up.length === 6);
    let isFilled = false;
    for (let round = 0; round < 100 && !isFilled; round++) {
      isFilled = true;
      for (let i = 0; i < 40; i++) {
        const answer = await send(us[i % 3] as Machine, 'GET', `k${i}`);
        if (answer === `v${i}.`) continue;
        expect(answer).toMatch(/NOREPLICAS|ERR|TRYAGAIN|LOADING/);
        isFilled = false;
      }
      await scenario.wait(200);
    }
    expect(isFilled).toBe(true);
    await scenario.heal();
  });
});

test('a strict write is acknowledged once owners of most data centres hold it, not those who stand in for them (a strict read on the other side of a cut missed it)', async () => {
  await begin({ nodes: 12, datacenters: 3, distanceMs: 10 });
  const [one, two, three] = [there('dc1'), there('dc2'), there('dc3')] as [Machine[], Machine[], Machine[]];
  const [first, ...others] = rowOf('k', two) as [Machine, Machine, Machine];
  const fallback = two.find((machine) => machine !== first && !others.includes(machine)) as Machine;
  // With a context it replaces what was seen, without a question to the others.
  const write = (value: string, ...seen: readonly string[]): Promise<string> =>
    send(one[0] as Machine, 'KVD.WITH', 'STRICT', 'KVD.PUT', 'k', value, ...seen);
  const context = await write('before.');
  expect(context).not.toMatch(/error/);
  scenario.cut([...three, ...others], [...one, first, fallback]);
  await scenario.wait(6000);
  expect(await write('after.', 'CONTEXT', context)).toMatch(/UNCERTAIN/);
});

describe('a data centre', () => {
  const KEYS = 40;
  const write = async (machines: readonly Machine[], round: string): Promise<void> => {
    for (let i = 0; i < KEYS; i++) {
      expect(await send(machines[i % machines.length] as Machine, 'SET', `k${i}`, `${round}.${i}.`)).toBe('OK');
    }
  };
  const allRead = async (machines: readonly Machine[], round: string): Promise<void> => {
    for (const at of machines) {
      for (let i = 0; i < KEYS; i += 7) expect(await send(at, 'GET', `k${i}`)).toBe(`${round}.${i}.`);
    }
  };
  const change = async (at: Machine, ...words: string[]): Promise<void> =>
    expect(await send(at, 'KVD.CLUSTER', ...words)).toContain('epoch');
  /** Every machine is a member, and goes by the same ring without a change. */
  const settled = (members: number): Promise<void> =>
    scenario.until(() => {
      const { machines } = scenario.cluster;
      if (machines.length !== members || !machines.every(({ isUp }) => isUp)) return false;
      const rings = machines.map(({ node }) => node?.services.ring());
      return rings.every((ring) => ring?.change === undefined && ring?.members.length === members);
    });

  async function add(): Promise<readonly Machine[]> {
    const newcomers = Array.from({ length: 3 }, () => scenario.cluster.join() as Machine);
    await scenario.wait(3000);
    for (const { id } of newcomers) await change(scenario.machine(0), 'JOIN', id);
    await change(scenario.machine(1), 'COMMIT');
    return newcomers;
  }

  test('is added to a cluster that serves, and taken from it', async () => {
    await begin({ nodes: 3, datacenters: 1, spares: 3, areSparesApart: true });
    const eu = scenario.cluster.machines;
    await write(eu, 'a');
    const us = await add();
    // Nobody waits for it, strict requests neither.
    for (let i = 0; i < 20; i++) {
      expect(await send(eu[i % 3] as Machine, 'KVD.WITH', 'STRICT', 'SET', 'register', `v${i}.`)).toBe('OK');
      expect(await send(eu[(i + 1) % 3] as Machine, 'KVD.WITH', 'STRICT', 'GET', 'register')).toBe(`v${i}.`);
      await scenario.wait(100);
    }
    await settled(6);
    await allRead([...eu, ...us], 'a');
    expect(await send(us[0] as Machine, 'KVD.WITH', 'STRICT', 'GET', 'register')).toBe('v19.');
    await write(us, 'b');
    await change(eu[0] as Machine, 'LEAVE', ...us.map(({ id }) => id));
    await scenario.wait(500);
    await change(us[1] as Machine, 'COMMIT');
    await settled(3);
    await allRead(eu, 'b');
    expect(await send(eu[0] as Machine, 'KVD.WITH', 'STRICT', 'GET', 'register')).toBe('v19.');
    await scenario.heal();
  });

  test('that cannot reach the others yet does not take its empty copies for whole (reads there found nothing)', async () => {
    scenario = new Scenario(1, { ...SETTINGS, nodes: 3, datacenters: 1, spares: 3, areSparesApart: true });
    const { network } = scenario;
    const eu = scenario.cluster.machines;
    const isInEu = (host: string): boolean => eu.some((machine) => machine.host === host);
    // Between the two, only the ports for clients are open.
    let arePeerPortsOpen = false;
    const networkOf = network.networkOf.bind(network);
    network.networkOf = (process) => {
      const real = networkOf(process);
      const isClosed = ({ host, port }: { readonly host: string; readonly port: number }): boolean =>
        !arePeerPortsOpen && port !== 7379 && isInEu(host) !== isInEu(process.host);
      return {
        ...real,
        connect: (address, handlers) => real.connect(isClosed(address) ? { ...address, port: 1 } : address, handlers),
      };
    };
    await scenario.boot();
    await scenario.wait(3000);
    await write(eu, 'a');
    const us = await add();
    await scenario.until(() => us.every(({ isUp }) => isUp));
    await scenario.wait(20_000);
    for (const { node } of us) expect(node?.services.stats().health).not.toBe('OK');
    arePeerPortsOpen = true;
    await settled(6);
    await allRead([...eu, ...us], 'a');
    await scenario.heal();
  });

  test('that is lost is taken from the cluster, and another one added', async () => {
    await begin({ nodes: 6, datacenters: 2, spares: 3, areSparesApart: true });
    await write(scenario.cluster.machines, 'a');
    const asia = await add();
    await settled(9);
    const us = there('dc2');
    for (const machine of us) scenario.cluster.crash(machine, 'drop-all', true);
    await scenario.wait(20_000);
    const eu = there('dc1');
    await write([...eu, ...asia], 'b');
    for (const { id } of us) await change(eu[0] as Machine, 'LOST', id);
    await change(eu[0] as Machine, 'LEAVE', ...us.map(({ id }) => id));
    await change(eu[0] as Machine, 'COMMIT');
    for (const machine of us) scenario.cluster.retire(machine);
    await settled(6);
    await allRead([...eu, ...asia], 'b');
    await scenario.heal();
  });

  test('that is away does not keep a member of another one from leaving (what was kept for it had to be brought there before)', async () => {
    await begin({ nodes: 7 });
    const [eu, us] = [there('dc1'), there('dc2')];
    expect(eu).toHaveLength(4);
    await write(eu, 'a');
    scenario.cut(eu, us);
    await scenario.wait(1000);
    await write(eu, 'b');
    const [first, , , last] = eu as [Machine, Machine, Machine, Machine];
    await change(first, 'LEAVE', last.id);
    await change(first, 'COMMIT');
    await scenario.until(() => first.node?.services.ring().members.length === 6);
    scenario.network.mendAll();
    await scenario.wait(20_000);
    await scenario.heal();
    await allRead([...eu.filter((machine) => machine !== last), ...us], 'b');
  });

  test('that is being added goes again when the change is aborted', async () => {
    await begin({ nodes: 3, datacenters: 1, spares: 3, areSparesApart: true });
    const eu = scenario.cluster.machines;
    await write(eu, 'a');
    const us = await add();
    await scenario.until(() => us.every(({ isUp }) => isUp));
    expect(await send(us[0] as Machine, 'SET', 'written-there', 'v.')).toBe('OK');
    await change(eu[0] as Machine, 'ABORT');
    await settled(3);
    await allRead(eu, 'a');
    expect(await send(eu[0] as Machine, 'GET', 'written-there')).toBe('v.');
    await scenario.heal();
  });

  test('whose members were half of all is given up by force, and does not come back with what it had', async () => {
    await begin();
    const [eu, us] = [there('dc1'), there('dc2')] as [Machine[], Machine[]];
    const [first] = eu as [Machine];
    await write(eu, 'a');
    expect(await send(first, 'KVD.CLUSTER', 'FORCE')).toMatch(/6 of 6 members can be reached from n0/);
    await scenario.wait(3000);
    for (const machine of us) scenario.cluster.crash(machine, 'drop-all', true);
    await scenario.wait(8000);
    expect(await send(first, 'KVD.CLUSTER', 'FORCE')).toMatch(/n1, n3, n5 were heard of within the last 15 s/);
    await scenario.wait(20_000);
    for (const { id } of us) expect(await send(first, 'KVD.CLUSTER', 'LOST', id)).toMatch(/4 of 6 members must agree/);
    const lost = { staying: ['n0', 'n2', 'n4'], lost: ['n1', 'n3', 'n5'], slotsLost: 0 };
    expect(JSON.parse(await send(first, 'KVD.CLUSTER', 'FORCE'))).toEqual({ isForced: false, ...lost });
    expect(JSON.parse(await send(first, 'KVD.CLUSTER', 'FORCE', 'yes'))).toEqual({ isForced: true, ...lost });
    const ringOf = ({ node }: Machine) => node?.services.ring();
    const haveForced = (): boolean => eu.every((machine) => ringOf(machine)?.members.length === 3);
    await scenario.until(haveForced);
    await scenario.wait(1000);
    expect(await send(first, 'KVD.WITH', 'STRICT', 'SET', 'register', 'v1.')).toBe('OK');
    await write(eu, 'b');
    // They come back after all, as if nothing had happened.
    for (const machine of us) {
      scenario.network.powerOn(machine.host);
      scenario.cluster.start(machine);
    }
    await scenario.wait(15_000);
    await allRead(eu, 'b');
    expect(haveForced()).toBe(true);
    expect(us.map((machine) => machine.node?.services.refusal('n0'))).toEqual(
      us.map(() => expect.stringMatching(/one goes on without the other since kvctl cluster force/)),
    );
    for (const machine of us) scenario.cluster.retire(machine);
    // They agree on rings again.
    await change(first, 'WEIGHT', 'n2', '2');
    await change(first, 'COMMIT');
    await settled(3);
    // One with a new disk asks them for the ring, though its command line names the first members.
    const second = eu[1] as Machine;
    scenario.cluster.crash(second, 'drop-all', false);
    scenario.cluster.replaceDisk(second);
    scenario.cluster.start(second);
    await settled(3);
    await scenario.until(() => second.node?.services.stats().health === 'OK');
    await allRead(eu, 'b');
    await scenario.heal();
  });
});

test.for([
  { datacenters: 2, nodes: 5 },
  { datacenters: 3, nodes: 6 },
])(
  'one of $datacenters is cut off for long, over links that lose 1 %, while the ring of another changes',
  async (size) => {
    await begin({ ...size, n: 2, antiEntropyIntervalMs: 60_000, gossipIntervalMs: 5000 });
    const [near, away] = [there('dc1'), there('dc2')] as [Machine[], Machine[]];
    const [here, remote] = [near[0], away[0]] as [Machine, Machine];
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
    /** A request may fail where a segment is lost. */
    const insist = async (at: Machine, ...words: string[]): Promise<string> => {
      for (; ; await scenario.wait(500)) {
        const reply = await send(at, ...words);
        if (!reply.includes('"kind":"error"')) return reply;
      }
    };
    const lossy = async (work: () => Promise<void>): Promise<void> => {
      Object.assign(scenario.network.faults, { loss: 0.01, reset: 0.3 });
      await work();
      Object.assign(scenario.network.faults, { loss: 0, reset: 0 });
    };
    await lossy(async () => {
      for (const key of keys) await insist(here, 'SET', key, `${key}.before.`);
      await scenario.wait(20_000);
      scenario.cut(
        away,
        scenario.cluster.machines.filter((machine) => !away.includes(machine)),
      );
      for (const key of keys.slice(0, 5)) await insist(here, 'DEL', key);
      for (const key of keys.slice(5, 10)) await insist(here, 'SET', key, `${key}.here.`);
      for (const key of keys.slice(10, 15)) await insist(remote, 'SET', key, `${key}.remote.`);
      await insist(here, 'KVD.CLUSTER', 'WEIGHT', here.id, '2');
      await insist(here, 'KVD.CLUSTER', 'COMMIT');
    });
    for (let minutes = 0; minutes < sized({ full: 120, short: 25 }); minutes += 5) await scenario.wait(300_000);
    const returnedMs = scenario.nowMs;
    await lossy(async () => {
      scenario.network.mendAll();
      await scenario.wait(30_000);
    });
    await scenario.heal();
    expect(scenario.nowMs - returnedMs).toBeLessThan(5 * 60_000);
    expect(remote.node?.services.ring().member(here.id)?.weight).toBe(2);
    // A connection may have been reset in the last moment of the losses.
    await scenario.wait(1000);
    for (const at of [here, remote]) {
      const held: string[] = [];
      for (const key of keys) held.push(await send(at, 'GET', key));
      expect(held).toEqual(
        keys.map((key, i) => (i < 5 ? 'null' : `${key}.${['here', 'remote', 'before'][Math.floor(i / 5) - 1]}.`)),
      );
    }
  },
);
