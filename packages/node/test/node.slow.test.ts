/** Whole nodes on a disk, a network and a clock in memory. */
import { InlineRunner, MemoryFileSystem } from '@kvd/lsm/testing';
import type { Consistency, WriteOutcome } from '@kvd/replication';
import { beginChange, loseMember, type Ring, stageMembers } from '@kvd/ring';
import { describe, expect, it } from 'vitest';
import { entryOf } from '../src/always-writable/commands/key-requests.ts';
import type { NodeConfig } from '../src/settings/config.ts';
import type { NodeError } from '../src/errors.ts';
import { KvdNode } from '../src/node.ts';
import { nodeMac } from '../src/runtime/node-mac.ts';
import type { Network, Runtime } from '../src/runtime/runtime.ts';
import type { ConsistencyOverrides } from '../src/cluster/keyspaces/consistency.ts';
import { ManualTime } from './fakes/manual-time.ts';
import { MemoryNetwork } from './fakes/memory-network.ts';
import { textOf } from './always-writable/replica/local-node.ts';

class World {
  readonly time = new ManualTime();
  readonly network = new MemoryNetwork(this.time);
  readonly log: string[] = [];
  /** By how much the wall clocks are ahead. */
  skewMs = 0;
  #word = 1;

  newDisk(): MemoryFileSystem {
    return new MemoryFileSystem({ deferAsync: (completion) => void this.time.set(0, completion) });
  }

  runtime(id: string, disk: MemoryFileSystem): Runtime {
    const { time } = this;
    const uint32 = () => (this.#word = Math.imul(this.#word, 48271) >>> 0);
    return {
      clock: { monotonicMs: () => time.monotonicMs(), wallMs: () => time.wallMs() + this.skewMs },
      timers: time,
      random: { uint32 },
      secrets: {
        fill: (bytes) => {
          for (let i = 0; i < bytes.length; i++) bytes[i] = uint32() >>> 13;
        },
      },
      mac: nodeMac,
      network: this.network.host(id),
      fileSystem: disk,
      tasks: new InlineRunner({ fileSystem: disk, timers: time }),
      log: (_level, event) => void this.log.push(event),
    };
  }

  /** Moves time until the promise is settled. */
  async run<T>(work: Promise<T>): Promise<T> {
    let isDone = false;
    const end = () => void (isDone = true);
    work.then(end, end);
    while (!isDone) {
      this.time.advance(1);
      await new Promise((resolve) => setImmediate(resolve));
    }
    return work;
  }

  make(members: string[], id: string, disk: MemoryFileSystem, more: Partial<NodeConfig> = {}): KvdNode {
    const initialMembers = members.map((name) => `${name}=${name}:7379`).join(',');
    const config = {
      id,
      host: id,
      dataDirectory: '/data',
      initialMembers,
      gossipIntervalMs: 100,
      unsafeNoAuth: true,
      ...more,
    };
    return new KvdNode(config, this.runtime(id, disk));
  }

  async start(members: string[], id: string, disk: MemoryFileSystem, more: Partial<NodeConfig> = {}): Promise<KvdNode> {
    const node = this.make(members, id, disk, more);
    await this.run(node.start());
    return node;
  }

  /** Moves time until the condition holds, for 30 seconds at most. */
  async until(condition: () => boolean): Promise<void> {
    for (let i = 0; i < 600 && !condition(); i++)
      await this.run(new Promise<void>((resolve) => void this.time.set(50, resolve)));
    expect(condition()).toBe(true);
  }

  /** Has the members changed, and waits for the end of that. */
  async change({ services }: KvdNode, make: (ring: Ring) => Ring): Promise<void> {
    expect(await this.run(new Promise((resolve) => services.changeRing(make, resolve)))).toBe(undefined);
    await this.until(() => services.ring().change === undefined);
  }

  write(node: KvdNode, key: string, value: string, overrides: ConsistencyOverrides = {}): WriteOutcome[] {
    const outcomes: WriteOutcome[] = [];
    const { services } = node;
    const operation = { type: 'put', value: Buffer.from(value), supersedes: 'held' } as const;
    const consistency = services.consistency(overrides);
    if (typeof consistency === 'string') throw new Error(consistency);
    entryOf(services).write(Buffer.from(key), operation, consistency, (outcome) => outcomes.push(outcome));
    this.time.advance(2000);
    return outcomes;
  }
}

/** Turns a bit over in the first block of each table; how many there were. */
function damageTables(disk: MemoryFileSystem): number {
  const tables = disk.readdir('/data/engine').filter((name) => name.endsWith('.sst'));
  for (const name of tables) changeFile(disk, name, (bytes) => turnBit(bytes, 40));
  return tables.length;
}

function turnBit(bytes: Buffer, at: number): void {
  bytes[at] = (bytes[at] as number) ^ 4;
}

/** The first file of the engine with that in its name. */
function fileOf(disk: MemoryFileSystem, part: string): string {
  return disk.readdir('/data/engine').find((name) => name.includes(part)) as string;
}

function changeFile(disk: MemoryFileSystem, part: string, change: (bytes: Buffer) => void): void {
  const path = `/data/engine/${fileOf(disk, part)}`;
  const file = disk.open(path, 'read-write');
  const bytes = Buffer.alloc(file.size());
  file.read(bytes, 0);
  change(bytes);
  file.write(bytes, 0);
  file.syncNow();
  file.close();
}

const MEMBERS = ['n1', 'n2', 'n3'];

/** Of three nodes the second is down, and its disk is damaged; `only here` was written while the others were away. */
async function clusterWithDamage(world: World, damage: (disk: MemoryFileSystem) => void) {
  const disks = MEMBERS.map(() => world.newDisk());
  const [, disk] = disks as [MemoryFileSystem, MemoryFileSystem];
  const start = (id: string): Promise<KvdNode> =>
    world.start(MEMBERS, id, disks[MEMBERS.indexOf(id)] as MemoryFileSystem);
  const [first, second, third] = [await start('n1'), await start('n2'), await start('n3')];
  const keys = Array.from({ length: 30 }, (_, i) => `key${i}`);
  for (const key of keys) expect(world.write(first, key, `value of ${key}`)).toMatchObject([{ status: 'ok' }]);
  await world.run(second.stop());
  // The next open writes what is in the log to tables.
  const again = await start('n2');
  for (const node of [first, third]) await world.run(node.stop());
  expect(world.write(again, 'only here', '1', { w: 1 })).toMatchObject([{ status: 'ok' }]);
  await world.run(again.stop());
  damage(disk);
  return { disk, keys, others: [await start('n1'), await start('n3')] };
}

function makeUnreadable(disk: MemoryFileSystem, file: string): void {
  disk.onCall = ({ operation, path }) =>
    operation === 'read' && path === file ? Object.assign(new Error('bad sector'), { code: 'EIO' }) : undefined;
}

async function untilWell(world: World, node: KvdNode): Promise<void> {
  const isWell = () => node.services.stats().health === 'OK';
  for (let i = 0; i < 400 && !isWell(); i++)
    await world.run(new Promise((resolve) => world.time.set(50, () => resolve(i))));
  expect(isWell()).toBe(true);
}

const readHere = (node: KvdNode, key: string) =>
  textOf(entryOf(node.services).readLocal(Buffer.from(key)) ?? undefined);

/** What comes of the start of a node that is stopped after so many milliseconds. */
function stoppedAfter(world: World, ms: number, node: KvdNode): Promise<string> {
  const started = node.start().then(
    () => 'started',
    (error: NodeError) => error.code,
  );
  return world.run(
    new Promise((resolve) => {
      const stop = (): void => {
        void Promise.all([started, node.stop()]).then(([outcome]) => resolve(outcome));
        world.time.set(3000, () => resolve('never ends'));
      };
      world.time.set(ms, stop);
    }),
  );
}

describe('a node', () => {
  it('serves, stops without a timer or file left, and has its data at the next start', async () => {
    const world = new World();
    const disk = world.newDisk();
    const node = await world.start(['n1'], 'n1', disk);
    expect(world.write(node, 'a', '1')).toMatchObject([{ status: 'ok' }]);
    await world.run(node.stop());
    world.time.advance(100);
    expect([world.time.pending, disk.openFiles, world.network.sockets]).toEqual([0, 0, 0]);
    const again = await world.start(['n1'], 'n1', disk);
    expect(readHere(again, 'a')).toBe('1');
    expect(again.services.stats()).toMatchObject({ incarnation: 2, health: 'OK' });
    await world.run(again.stop());
  });

  it('keeps what has expired by a clock that is ahead at its start, until that is set right (it was destroyed at once)', async () => {
    const world = new World();
    const disk = world.newDisk();
    const node = await world.start(['n1'], 'n1', disk);
    const { services } = node;
    const deadline = services.nowMs() + 3_600_000;
    const operation = { type: 'put', value: Buffer.from('1'), supersedes: 'held', deadline } as const;
    entryOf(services).write(Buffer.from('a'), operation, services.consistency({}) as Consistency, () => {});
    world.time.advance(2000);
    await world.run(node.stop());
    world.skewMs = 7_200_000;
    const again = await world.start(['n1'], 'n1', disk);
    for (let i = 0; i < 40; i++) await world.run(new Promise<void>((resolve) => void world.time.set(50, resolve)));
    world.skewMs = 0;
    expect(readHere(again, 'a')).toBe('1');
    await world.run(again.stop());
  });

  it('is known by the address of the ring, wherever it listens', async () => {
    const world = new World();
    const node = world.make(['n1'], 'n1', world.newDisk(), { host: '0.0.0.0' });
    await world.run(node.start());
    expect(node.services.members()).toMatchObject([{ id: 'n1', host: 'n1', port: 7379, peerPort: 17379 }]);
    await world.run(node.stop());
  });

  it('on a copy of a directory does not start while its original runs, wherever it listens (last night’s backup took over the cluster)', async () => {
    const world = new World();
    const disks = MEMBERS.map(() => world.newDisk());
    const nodes: KvdNode[] = [];
    for (const [i, id] of MEMBERS.entries()) nodes.push(await world.start(MEMBERS, id, disks[i] as MemoryFileSystem));
    const [first, ...others] = nodes as [KvdNode, KvdNode, KvdNode];
    await world.run(first.stop());
    const backup = (disks[0] as MemoryFileSystem).fork({ deferAsync: (done) => void world.time.set(0, done) });
    const again = await world.start(MEMBERS, 'n1', disks[0] as MemoryFileSystem);
    const copy = world.make(MEMBERS, 'n1', backup, { host: '10.0.0.9' });
    await expect(world.run(copy.start())).rejects.toMatchObject({
      code: 'NODE_IDENTITY_CONFLICT',
      message: expect.stringMatching(/^'n1' still runs at n1:7379/),
    });
    expect(world.write(again, 'a', '1', { w: 3 })).toMatchObject([{ status: 'ok', acknowledged: 3 }]);
    // Its name leads to another machine now.
    await world.run(again.stop());
    const moved = await world.start(MEMBERS, 'n1', disks[0] as MemoryFileSystem, { host: '10.0.0.9' });
    for (const node of [moved, ...others]) await world.run(node.stop());
  });

  it('starts with its old command after an operator has named another zone for it (it refused to start)', async () => {
    const world = new World();
    const disk = world.newDisk();
    const inZone = { initialMembers: 'a=a:7379+east', zone: 'east' };
    const first = world.make(['a'], 'a', disk, inZone);
    await world.run(first.start());
    const toWest = (ring: Ring): Ring =>
      beginChange(
        stageMembers(
          ring,
          ring.members.map((member) => ({ ...member, zone: 'west' })),
        ),
      );
    await world.change(first, toWest);
    await world.run(first.stop());
    const again = world.make(['a'], 'a', disk, inZone);
    await world.run(again.start());
    expect(again.services.ring().member('a')?.zone).toBe('west');
    expect(world.log).toContain('zone-not-taken');
    await world.run(again.stop());
  });

  it('whose name another one has now has left, also at its next start (it drove the new member out)', async () => {
    const world = new World();
    const names = ['a', 'b', 'c'];
    const two = { replicas: '2' };
    const disk = world.newDisk();
    const nodes = names.map((id) => world.make(names, id, id === 'c' ? disk : world.newDisk(), two));
    const [first, , old] = nodes as [KvdNode, KvdNode, KvdNode];
    await world.run(Promise.all(nodes.map((node) => node.start())));
    await world.run(old.stop());
    await world.change(first, (ring) => loseMember(ring, 'c'));
    const elsewhere = { ...two, id: 'c', host: 'new', initialMembers: '', join: 'a:7379' };
    const newcomer = world.make([], 'new', world.newDisk(), elsewhere);
    const started = newcomer.start();
    const { applicants } = first.services;
    await world.until(() => applicants.find('c') !== undefined);
    await world.change(first, (ring) => {
      const applicant = applicants.find('c');
      if (applicant === undefined) throw new Error('it does not ask any more');
      return beginChange(stageMembers(ring, [...ring.members, { ...applicant, number: ring.lastNumber + 1 }]));
    });
    await world.run(started);
    for (const hadLeft of [false, true]) {
      const again = world.make(names, 'c', disk, two);
      let hasLeft = false;
      void again.left.then(() => (hasLeft = true));
      await world.run(again.start());
      await world.until(() => hasLeft);
      expect(again.hadLeft).toBe(hadLeft);
      await world.run(again.stop());
      await world.until(() => first.services.reachable('c') && newcomer.phase === 'ready');
    }
    expect(world.write(newcomer, 'k', '1')).toMatchObject([{ status: 'ok' }]);
  });

  it('that had joined again under its old name is filled with a new disk, by its first command (it said that another one has its name)', async () => {
    const world = new World();
    const names = ['a', 'b', 'c'];
    const two = { replicas: '2' };
    const nodes = names.map((id) => world.make(names, id, world.newDisk(), two));
    const [first, , old] = nodes as [KvdNode, KvdNode, KvdNode];
    await world.run(Promise.all(nodes.map((node) => node.start())));
    await world.run(old.stop());
    await world.change(first, (ring) => loseMember(ring, 'c'));
    const joining = world.make([], 'c', world.newDisk(), { ...two, initialMembers: '', join: 'a:7379' });
    const joined = joining.start();
    const { applicants } = first.services;
    await world.until(() => applicants.find('c') !== undefined);
    await world.change(first, (ring) => {
      const applicant = applicants.find('c') as NonNullable<ReturnType<typeof applicants.find>>;
      return beginChange(stageMembers(ring, [...ring.members, { ...applicant, number: ring.lastNumber + 1 }]));
    });
    await world.run(joined);
    await world.run(joining.stop());
    const again = world.make(names, 'c', world.newDisk(), two);
    await world.run(again.start());
    await world.until(() => again.services.ring().epoch === first.services.ring().epoch);
    expect([again.isReplaced, again.phase]).toEqual([false, 'ready']);
  });

  it('without data that a running cluster does not take for one of its members does not start, and leaves nothing', async () => {
    const world = new World();
    const nodes: KvdNode[] = [];
    for (const id of ['n1', 'n2']) nodes.push(await world.start(['n1', 'n2'], id, world.newDisk()));
    const disk = world.newDisk();
    const third = world.make(['n1', 'n2', 'n3'], 'n3', disk);
    await expect(world.run(third.start())).rejects.toMatchObject({
      code: 'NODE_BAD_CONFIG',
      message: expect.stringMatching(/^n[12] at n[12]:7379 runs in a cluster with other initial members than 'n3' was/),
    });
    expect(() => disk.readdir('/data/engine')).toThrow(expect.objectContaining({ code: 'ENOENT' }));
    expect(nodes.flatMap((node) => node.services.applicants.list())).toEqual([]);
    // One that has lost its disk is taken, and so is one whose fellows are not there yet.
    await world.run((nodes[1] as KvdNode).stop());
    nodes[1] = await world.start(['n1', 'n2'], 'n2', world.newDisk());
    nodes.push(await world.start(['n4', 'n5'], 'n4', world.newDisk()));
    for (const node of nodes) await world.run(node.stop());
    world.time.advance(100);
    expect([world.time.pending, world.network.sockets]).toEqual([0, 0]);
  });

  it('with a new disk goes on by the new list after all members have moved (it was told that it belongs to another cluster)', async () => {
    const world = new World();
    const disks = MEMBERS.map(() => world.newDisk());
    const initialMembers = MEMBERS.map((id) => `${id}=new-${id}:7379`).join(',');
    const moved = (id: string) => ({ host: `new-${id}`, initialMembers });
    const startAll = (more: (id: string) => Partial<NodeConfig>): Promise<KvdNode[]> =>
      world.run(
        Promise.all(
          MEMBERS.map(async (id, i) => {
            const node = world.make(MEMBERS, id, disks[i] as MemoryFileSystem, more(id));
            await node.start();
            return node;
          }),
        ),
      );
    const before = await startAll(() => ({}));
    expect(world.write(before[0] as KvdNode, 'a', '1')).toMatchObject([{ status: 'ok' }]);
    for (const node of before) await world.run(node.stop());
    const nodes = await startAll((id) => ({ ...moved(id), advertise: `new-${id}:7379` }));
    const [first, , third] = nodes as [KvdNode, KvdNode, KvdNode];
    const hosts = (): string[] => first.services.ring().members.map(({ host }) => host);
    while (hosts().some((host) => !host.startsWith('new-')))
      await world.run(new Promise<void>((resolve) => world.time.set(100, resolve)));
    await world.run(third.stop());
    const disk = world.newDisk();
    const again = await world.start(MEMBERS, 'n3', disk, moved('n3'));
    await untilWell(world, again);
    expect(readHere(again, 'a')).toBe('1');
    await world.run(again.stop());
    nodes[2] = await world.start(MEMBERS, 'n3', disk, moved('n3'));
    for (const node of nodes) await world.run(node.stop());
  });

  it('without data that has another peer secret than the running members, or none, does not start', async () => {
    const world = new World();
    const peerSecret = 'sixteen letters!';
    const running = world.make(['n1', 'n2'], 'n1', world.newDisk(), { peerSecret });
    await world.run(running.start());
    for (const other of ['', 'sixteen numbers!']) {
      const node = world.make(['n1', 'n2'], 'n2', world.newDisk(), { peerSecret: other });
      await expect(world.run(node.start())).rejects.toThrow(/^n1 at n1:7379 rejected 'n2': .*peer secret/);
    }
    const right = world.make(['n1', 'n2'], 'n2', world.newDisk(), { peerSecret });
    await world.run(right.start());
    for (const node of [running, right]) await world.run(node.stop());
  });

  it('says what it was not started for', () => {
    const node = new World().make(['n1'], 'n1', new World().newDisk());
    expect(() => node.services).toThrow(expect.objectContaining({ code: 'NODE_NOT_STARTED' }));
  });

  it.each<[string, string[], Partial<NodeConfig>]>([
    ['NODE_BAD_CONFIG', ['n2', 'n3'], {}],
    ['NODE_BAD_CONFIG', ['n1', 'n2'], {}],
    ['NODE_BAD_CONFIG', ['n1'], { port: 7400 }],
    ['NODE_BAD_CONFIG', ['n1'], { peerPort: 7401 }],
    ['NODE_WRONG_DIRECTORY', ['n1', 'n2'], { id: 'n2', host: 'n2' }],
    ['NODE_PORT_IN_USE', ['n1'], { host: 'taken' }],
  ])('that cannot start says %s, with everything closed again', async (code, members, more) => {
    const world = new World();
    const disk = world.newDisk();
    await world.run((await world.start(['n1'], 'n1', disk)).stop());
    world.network.host('x').listen(
      { host: 'taken', port: 7379 },
      () => {},
      () => {},
    );
    const node = world.make(members, 'n1', disk, more);
    await expect(world.run(node.start())).rejects.toMatchObject({ code });
    world.time.advance(100);
    expect([world.time.pending, disk.openFiles]).toEqual([0, 0]);
    const right = await world.start(['n1'], 'n1', disk);
    expect(right.services.stats().incarnation).toBe(code === 'NODE_PORT_IN_USE' ? 3 : 2);
    await world.run(right.stop());
  });

  it('whose directory was emptied is ready at the first try, as a later incarnation, with all that the others hold', async () => {
    const world = new World();
    const members = ['n1', 'n2', 'n3'];
    const disks = members.map(() => world.newDisk());
    const nodes = [];
    for (const [i, id] of members.entries()) nodes.push(await world.start(members, id, disks[i] as MemoryFileSystem));
    const [first, second, third] = nodes as [KvdNode, KvdNode, KvdNode];
    expect(world.write(second, 'a', '1')).toMatchObject([{ status: 'ok' }]);
    await world.run(first.stop());
    const again = await world.start(members, 'n1', disks[0] as MemoryFileSystem);
    world.time.advance(3000);
    await world.run(again.stop());
    const emptied = world.newDisk();
    const amnesiac = await world.start(members, 'n1', emptied);
    expect(amnesiac.services.stats()).toMatchObject({ incarnation: 3 });
    await world.run(new Promise((resolve) => world.time.set(3000, resolve)));
    expect(amnesiac.services.stats()).toMatchObject({ incarnation: 3, health: 'OK' });
    expect(readHere(amnesiac, 'a')).toBe('1');
    expect(world.write(amnesiac, 'a', '2')).toMatchObject([{ status: 'ok' }]);
    for (const node of [amnesiac, second, third]) await world.run(node.stop());
  });

  it('that is stopped while it waits for others serves no clients afterwards (it said that it was ready)', async () => {
    const world = new World();
    expect(await stoppedAfter(world, 500, world.make(MEMBERS, 'n1', world.newDisk()))).toBe('NODE_STOPPED');
    expect(world.network.portsOf('n1')).toEqual([]);
  });

  it('whose directory was emptied can be stopped at any moment of its start (it hung, or ran on)', async () => {
    const world = new World();
    const first = await world.start(MEMBERS, 'n1', world.newDisk());
    const others = [
      await world.start(MEMBERS, 'n2', world.newDisk()),
      await world.start(MEMBERS, 'n3', world.newDisk()),
    ];
    expect(world.write(first, 'a', '1')).toMatchObject([{ status: 'ok' }]);
    await world.run(first.stop());
    const outcomes = new Set<string>();
    for (let ms = 2; ms < 100 && !outcomes.has('started'); ms += 2) {
      outcomes.add(await stoppedAfter(world, ms, world.make(MEMBERS, 'n1', world.newDisk())));
      expect(world.network.portsOf('n1')).toEqual([]);
    }
    expect([...outcomes]).toEqual(['NODE_STOPPED', 'started']);
    expect(world.log).toContain('node-begins-again');
    expect(world.log).not.toContain('node-failed');
    for (const node of others) await world.run(node.stop());
  });

  it('can be stopped while its peer port is being opened (the start never ended where the host name was looked up slowly)', async () => {
    const world = new World();
    const runtime = world.runtime('n1', world.newDisk());
    const listen: Network['listen'] = (address, accept, done) =>
      runtime.network.listen(address, accept, (...opened) => void world.time.set(20, () => done(...opened)));
    const network = { ...runtime.network, listen };
    const config = { id: 'n1', host: 'n1', dataDirectory: '/data', initialMembers: 'n1=n1:7379', unsafeNoAuth: true };
    expect(await stoppedAfter(world, 10, new KvdNode(config, { ...runtime, network }))).toBe('NODE_STOPPED');
    expect(world.network.portsOf('n1')).toEqual([]);
  });

  it('that waits to join stops within seconds, however many members are silent (it asked each of them first)', async () => {
    const world = new World();
    const silent = ['n2', 'n3', 'n4', 'n5', 'n6'];
    const first = await world.start(['n1', ...silent], 'n1', world.newDisk());
    for (const id of silent) world.network.cut('n7', id);
    const newcomer = world.make([], 'n7', world.newDisk(), { initialMembers: '', join: 'n1:7379' });
    expect(await stoppedAfter(world, 100, newcomer)).toBe('NODE_STOPPED');
    await world.run(first.stop());
  });

  it('finds damaged tables by itself, says so, and has all data again from the others', async () => {
    const world = new World();
    const members = ['n1', 'n2', 'n3'];
    const disks = members.map(() => world.newDisk());
    const nodes = [];
    for (const [i, id] of members.entries()) nodes.push(await world.start(members, id, disks[i] as MemoryFileSystem));
    const [first, second, third] = nodes as [KvdNode, KvdNode, KvdNode];
    const keys = Array.from({ length: 60 }, (_, i) => `key${i}`);
    for (const key of keys) expect(world.write(first, key, `value of ${key}`)).toMatchObject([{ status: 'ok' }]);
    await world.run(second.stop());
    // The next open writes what is in the log to tables.
    const disk = disks[1] as MemoryFileSystem;
    await world.run((await world.start(members, 'n2', disk)).stop());
    expect(damageTables(disk)).toBeGreaterThan(0);
    const again = await world.start(members, 'n2', disk);
    let wasTold = false;
    for (let i = 0; i < 200; i++) {
      await world.run(new Promise((resolve) => world.time.set(50, () => resolve(i))));
      wasTold ||= /^FILLING \d+%.* damaged \d+/.test(again.services.stats().health);
    }
    expect([wasTold, again.services.stats().health]).toEqual([true, 'MENDED']);
    expect(world.log).toContain('data-damaged');
    expect(keys.map((key) => readHere(again, key))).toEqual(keys.map((key) => `value of ${key}`));
    const { counters } = again.services.stats();
    expect(counters['damaged_places_found']).toBeGreaterThan(0);
    expect(counters['damaged_places_healed']).toBe(counters['damaged_places_found']);
    for (const node of [first, again, third]) await world.run(node.stop());
  });

  it.each<[string, (disk: MemoryFileSystem) => void]>([
    ['a table with a damaged footer', (disk) => changeFile(disk, '.sst', (bytes) => turnBit(bytes, bytes.length - 9))],
    ['a table that is missing', (disk) => disk.unlink(`/data/engine/${fileOf(disk, '.sst')}`)],
    ['no CURRENT', (disk) => disk.unlink('/data/engine/CURRENT')],
    ['a damaged CURRENT', (disk) => changeFile(disk, 'CURRENT', (bytes) => turnBit(bytes, 3))],
    ['a damaged MANIFEST', (disk) => changeFile(disk, 'MANIFEST-', (bytes) => turnBit(bytes, 30))],
    ['a log with a damaged middle', (disk) => changeFile(disk, '.log', (bytes) => turnBit(bytes, 40))],
    ['a table that the disk cannot read', (disk) => makeUnreadable(disk, `/data/engine/${fileOf(disk, '.sst')}`)],
  ])('starts at the first try with %s, keeps what it alone has, and is filled', async (_what, damage) => {
    const world = new World();
    const { disk, others, keys } = await clusterWithDamage(world, damage);
    const again = await world.start(MEMBERS, 'n2', disk);
    expect(world.log).toContain('data-refused');
    expect(again.filling).toMatch(/being rebuilt/);
    await untilWell(world, again);
    expect(keys.map((key) => readHere(again, key))).toEqual(keys.map((key) => `value of ${key}`));
    expect(readHere(again, 'only here')).toBe('1');
    expect(disk.readdir('/data')).toEqual(['FORMAT', 'engine', expect.stringMatching(/^engine\.refused-\d+$/)]);
    await world.run(again.stop());
    // That was done once and for all.
    world.log.length = 0;
    const next = await world.start(MEMBERS, 'n2', disk);
    expect(world.log).not.toContain('data-taken-over');
    for (const node of [...others, next]) await world.run(node.stop());
  });

  it('heals a table that the disk cannot read while the node runs (status went on to say that all is well)', async () => {
    const world = new World();
    const { disk, others, keys } = await clusterWithDamage(world, () => {});
    const again = await world.start(MEMBERS, 'n2', disk);
    await untilWell(world, again);
    const table = fileOf(disk, '.sst');
    makeUnreadable(disk, `/data/engine/${table}`);
    for (let i = 0; i < 400 && fileOf(disk, '.sst') === table; i++)
      await world.run(new Promise((resolve) => world.time.set(50, () => resolve(i))));
    expect(fileOf(disk, '.sst')).not.toBe(table);
    expect(again.services.stats().health).toMatch(/FILLING|MENDED/);
    await untilWell(world, again);
    expect(keys.map((key) => readHere(again, key))).toEqual(keys.map((key) => `value of ${key}`));
    for (const node of [...others, again]) await world.run(node.stop());
  });

  it('takes up at the next start what was to be saved of a damaged directory when there was no room for it', async () => {
    const world = new World();
    const { disk, others } = await clusterWithDamage(world, (each) => each.unlink('/data/engine/CURRENT'));
    disk.onCall = ({ operation, path }) =>
      operation === 'write' && path.endsWith('.sst') ? Object.assign(new Error('full'), { code: 'ENOSPC' }) : undefined;
    await expect(world.start(MEMBERS, 'n2', disk)).rejects.toThrow();
    disk.onCall = undefined;
    const again = await world.start(MEMBERS, 'n2', disk);
    await untilWell(world, again);
    expect(readHere(again, 'only here')).toBe('1');
    for (const node of [...others, again]) await world.run(node.stop());
  });

  it('stops without waiting until a damaged directory is taken over, and takes it over at the next start', async () => {
    const world = new World();
    const { disk, others } = await clusterWithDamage(world, (each) => each.unlink('/data/engine/CURRENT'));
    const node = world.make(MEMBERS, 'n2', disk);
    const started = node.start();
    while (!world.log.includes('data-refused')) await world.run(Promise.resolve());
    const [outcome] = await world.run(Promise.allSettled([started, node.stop()]));
    expect(outcome).toMatchObject({ status: 'rejected', reason: { code: 'NODE_STOPPED' } });
    expect(world.log).not.toContain('data-taken-over');
    const again = await world.start(MEMBERS, 'n2', disk);
    expect(readHere(again, 'only here')).toBe('1');
    for (const each of [...others, again]) await world.run(each.stop());
  });

  it('has lost nothing when it was started, and stopped again, while its disk was full', async () => {
    const world = new World();
    const { disk, others, keys } = await clusterWithDamage(world, () => {});
    const noRoom = Object.assign(new Error('full'), { code: 'ENOSPC' });
    disk.onCall = ({ operation }) => (operation === 'write' ? noRoom : undefined);
    for (let i = 0; i < 2; i++) {
      const full = await world.start(MEMBERS, 'n2', disk);
      expect(full.services.stats().health).toBe('READ_ONLY');
      await world.run(full.stop());
    }
    disk.onCall = undefined;
    world.log.length = 0;
    const again = await world.start(MEMBERS, 'n2', disk);
    await untilWell(world, again);
    // A new number means that it has forgotten what it voted for.
    expect(world.log).toContain('node-begins-again');
    expect(world.log).not.toContain('fill-began');
    expect(keys.map((key) => readHere(again, key))).toEqual(keys.map((key) => `value of ${key}`));
    for (const node of [...others, again]) await world.run(node.stop());
  });

  it('ends when its directory is taken away: what it would write is lost with the process', async () => {
    const world = new World();
    const disk = world.newDisk();
    const node = await world.start(['n1'], 'n1', disk);
    disk.unlink('/data/engine/LOCK');
    const failed = node.failed.then(({ message }) => message);
    for (let i = 0; i < 30; i++) await world.run(new Promise((resolve) => world.time.set(50, () => resolve(i))));
    expect(await failed).toMatch(/was removed/);
    expect(world.write(node, 'a', '1')).toMatchObject([{ status: 'failed' }]);
    await world.run(node.stop().catch(() => {}));
  });

  it('that alone has its data starts with a damaged table, finds the damage unasked, and says which slots it is in', async () => {
    const world = new World();
    const disk = world.newDisk();
    const node = await world.start(['n1'], 'n1', disk);
    const keys = Array.from({ length: 60 }, (_, i) => `key${i}`);
    for (const key of keys) expect(world.write(node, key, 'x'.repeat(500))).toMatchObject([{ status: 'ok' }]);
    await world.run(node.stop());
    // The next open writes what is in the log to tables.
    await world.run((await world.start(['n1'], 'n1', disk)).stop());
    expect(damageTables(disk)).toBe(1);
    const again = await world.start(['n1'], 'n1', disk);
    for (let i = 0; i < 80; i++) await world.run(new Promise((resolve) => world.time.set(50, () => resolve(i))));
    expect(again.services.stats()).toMatchObject({ health: expect.stringMatching(/^DAMAGED \d+-\d+$/) });
    expect(again.services.stats().counters).toMatchObject({ damaged_places_found: 1, damaged_places_healed: 0 });
    const outcomes: unknown[] = [];
    for (const key of keys) {
      const consistency = again.services.consistency({}) as Consistency;
      entryOf(again.services).read(Buffer.from(key), consistency, (outcome) => outcomes.push(outcome));
    }
    await world.run(new Promise((resolve) => world.time.set(1, resolve)));
    const lost = outcomes.filter((outcome) => (outcome as { status: string }).status === 'failed');
    expect(lost.length).toBeGreaterThan(0);
    expect(lost.length).toBeLessThan(keys.length);
    expect(lost[0]).toMatchObject({ detail: expect.stringContaining('corrupt at n1') });
    // Reads that meet it again are no news.
    for (let i = 0; i < 20; i++) await world.run(new Promise((resolve) => world.time.set(50, () => resolve(i))));
    expect(world.log.filter((event) => event === 'data-damaged')).toHaveLength(1);
    await world.run(again.stop());
    // The next start knows it from the first moment.
    const next = await world.start(['n1'], 'n1', disk);
    await world.run(new Promise<void>((resolve) => world.time.set(100, () => resolve())));
    expect(next.services.members()[0]?.health).toMatch(/^DAMAGED/);
    await world.run(next.stop());
    world.time.advance(100);
    expect(world.time.pending).toBe(0);
  });

  it('that alone has its data does not start without CURRENT, and leaves its files where they are', async () => {
    const world = new World();
    const disk = world.newDisk();
    await world.run((await world.start(['n1'], 'n1', disk)).stop());
    disk.unlink('/data/engine/CURRENT');
    const names = disk.readdir('/data/engine');
    await expect(world.start(['n1'], 'n1', disk)).rejects.toMatchObject({ code: 'LSM_CORRUPTION' });
    expect([disk.readdir('/data'), disk.readdir('/data/engine')]).toEqual([['FORMAT', 'engine'], names]);
  });

  it.each([
    ['10\nmore to come', /has data format 10, and this release of kvd supports formats up to 9/],
    ['?', /FORMAT holds no format number/],
  ])('only reads a directory whose FORMAT file says %j, and refuses it', async (text, message) => {
    const world = new World();
    const disk = world.newDisk();
    await world.run((await world.start(['n1'], 'n1', disk)).stop());
    const file = disk.open('/data/FORMAT', 'read-write');
    file.write(Buffer.from(text), 0);
    file.close();
    const calls = new Set<string>();
    disk.onCall = ({ path }) => void calls.add(path);
    const { writes } = disk.counters;
    const refusal = { code: 'NODE_NEWER_FORMAT', message: expect.stringMatching(message) };
    await expect(world.start(['n1'], 'n1', disk)).rejects.toMatchObject(refusal);
    expect([[...calls], disk.counters.writes]).toEqual([['/data/FORMAT'], writes]);
  });

  it('serves if it cannot write its FORMAT file, and writes it at the next start', async () => {
    const world = new World();
    const disk = world.newDisk();
    disk.onCall = ({ operation, path }) =>
      operation === 'write' && path.includes('FORMAT') ? new Error('EIO') : undefined;
    await world.run((await world.start(['n1'], 'n1', disk)).stop());
    expect(disk.readdir('/data')).not.toContain('FORMAT');
    disk.onCall = undefined;
    await world.run((await world.start(['n1'], 'n1', disk)).stop());
    expect(disk.readdir('/data')).toEqual(['FORMAT', 'engine']);
  });

  it('killed on a full disk starts on it, is read, refuses writes, and takes them once there is room', async () => {
    const world = new World();
    const disk = world.newDisk();
    const node = await world.start(['n1'], 'n1', disk);
    expect(world.write(node, 'a', '1')).toMatchObject([{ status: 'ok' }]);
    const copy = disk.fork({ deferAsync: (completion) => void world.time.set(0, completion) });
    copy.crash({ mode: 'keep-all', random: () => 0 });
    await world.run(node.stop());
    const needRoom = ['write', 'sync', 'rename', 'mkdir', 'syncDirectory'];
    copy.onCall = ({ operation, path }) =>
      needRoom.includes(operation) ? Object.assign(new Error(`full: ${path}`), { code: 'ENOSPC' }) : undefined;
    const full = await world.start(['n1'], 'n1', copy);
    expect(readHere(full, 'a')).toBe('1');
    expect(full.services.stats()).toMatchObject({ incarnation: 2, health: 'READ_ONLY' });
    expect(world.write(full, 'a', '2')).toMatchObject([{ status: 'failed' }]);
    copy.onCall = undefined;
    for (let i = 0; i < 50; i++) await world.run(new Promise((resolve) => world.time.set(100, () => resolve(i))));
    expect(full.services.stats()).toMatchObject({ health: 'OK' });
    expect(world.write(full, 'a', '2')).toMatchObject([{ status: 'ok' }]);
    await world.run(full.stop());
    const next = await world.start(['n1'], 'n1', copy);
    expect(readHere(next, 'a')).toBe('2');
    expect(next.services.stats().incarnation).toBe(3);
    await world.run(next.stop());
  });

  it('starts on a disk that is nearly full: its incarnation may use the reserve', async () => {
    const world = new World();
    const disk = world.newDisk();
    await world.run((await world.start(['n1'], 'n1', disk)).stop());
    disk.diskSpace = { freeBytes: 1_000_000, totalBytes: 1_000_000_000 };
    const node = await world.start(['n1'], 'n1', disk);
    expect(node.services.stats()).toMatchObject({ incarnation: 2, health: 'READ_ONLY' });
    expect(world.write(node, 'a', '1')).toMatchObject([{ status: 'failed' }]);
    disk.diskSpace = { freeBytes: 900_000_000, totalBytes: 1_000_000_000 };
    await world.run(new Promise<void>((resolve) => world.time.set(2000, () => resolve())));
    // What the others are told, before anybody asks this node for its numbers.
    expect(node.services.members()[0]).toMatchObject({ id: 'n1', health: 'OK' });
    await world.run(node.stop());
  });
});

it('keeps a hint for a data centre whose last link breaks while a write waits for the disk (it heard of the write after a minute)', async () => {
  const world = new World();
  let syncMs = 0;
  const disk = new MemoryFileSystem({ deferAsync: (completion) => void world.time.set(syncMs, completion) });
  const more = { initialMembers: 'n1=n1:7379+eu:x,n2=n2:7379+us:x', replicas: '1' };
  const near = world.make([], 'n1', disk, more);
  const far = world.make([], 'n2', world.newDisk(), more);
  await Promise.all([world.run(near.start()), world.run(far.start())]);
  while (!near.services.reachable('n2')) await world.run(new Promise<void>((resolve) => world.time.set(10, resolve)));
  // The first write of a node waits until its counters are leased.
  syncMs = 30;
  world.time.set(5, () => world.network.crash('n2'));
  expect(world.write(near, 'a', '1')).toMatchObject([{ status: 'ok' }]);
  expect(near.services.stats().hintsPending).toEqual({ '@us': 1 });
});
