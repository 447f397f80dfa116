/** The directories that earlier releases wrote open with all their data. directories/make-fixture.ts makes the fixtures. */
import { fileURLToPath } from 'node:url';
import { afterAll, describe, expect, test } from 'vitest';
import { recordedState } from '../../packages/lsm/src/checks/inspection.ts';
import { checkFormat, DATA_FORMAT } from '../../packages/node/src/cluster/directory/directory-format.ts';
import { AnyOrder, AWAY, contentsOf, type Read } from './directories/contents.ts';
import { OpenedCluster } from './directories/opened-cluster.ts';

type Send = (command: string) => Promise<unknown>;

async function expectReply(send: Send, [command, expected]: Read, where: string): Promise<void> {
  const reply = await send(command);
  if (expected instanceof RegExp) return expect(String(reply), `${command} at ${where}`).toMatch(expected);
  const values = command.includes('KVD.GET') && Array.isArray(reply) ? reply[1] : reply;
  const isAnyOrder = expected instanceof AnyOrder && Array.isArray(values);
  expect(isAnyOrder ? values.toSorted() : values, `${command} at ${where}`).toEqual(
    isAnyOrder ? [...expected].sort() : expected,
  );
}

// The tests of one format are the steps of one upgrade, and depend on their order.
describe.each([1, 2, 3, 4, 5, 6, 7, 8])('a cluster with data format %i', (dataFormat) => {
  const cluster = new OpenedCluster(fileURLToPath(new URL(`fixtures/format-${dataFormat}`, import.meta.url)));
  const { reads, keys } = contentsOf(dataFormat);
  const ids = cluster.fixture.nodes.map(({ id }) => id);
  const stats = () => [...cluster.nodes.values()].map(({ services }) => services.stats());
  const slotsWithHints = (): number => stats().reduce((sum, { hintsPending }) => sum + (hintsPending[AWAY] ?? 0), 0);
  const inSync = () => cluster.until('all copies are in sync', () => stats().every(({ copies }) => copies.left === 0));
  afterAll(() => cluster.stop());

  async function expectContents(): Promise<void> {
    for (const id of ids) {
      const send = cluster.connect(id);
      for (const read of reads) await expectReply(send, read, id);
      await expectReply(send, ['KEYS *', new AnyOrder(keys)], id);
      await expectReply(send, ['DBSIZE', keys.length], id);
    }
  }

  test('opens with its ring, keyspaces and hints', async () => {
    await cluster.start(ids.filter((id) => id !== AWAY));
    for (const [id, { services }] of cluster.nodes) {
      const send = cluster.connect(id);
      expect(services.ring().members.map((member) => member.id)).toEqual(ids);
      expect(services.ring().epoch).toBe(cluster.fixture.ringEpoch);
      expect(String(await send('KVD.KEYSPACE SHOW lww:key'))).toMatch(/^prefix,lww:,.*,rule,lww,/);
      expect(String(await send('KVD.KEYSPACE SHOW two:key'))).toMatch(/^prefix,two:,.*,n,2,r,1,w,2,/);
    }
    expect(slotsWithHints()).toBeGreaterThan(10);
  });

  test('delivers its hints, so that each owner holds each string and no deleted one', async () => {
    const hints = slotsWithHints();
    await cluster.start([AWAY]);
    await cluster.until('all hints are delivered', () => slotsWithHints() === 0);
    const delivered = stats().reduce((sum, { counters }) => sum + (counters['handoff_hints_delivered'] ?? 0), 0);
    expect(delivered, 'hints delivered').toBeGreaterThanOrEqual(hints);
    await inSync();
    for (const id of ids) {
      const send = cluster.connect(id);
      for (const [command, reply] of reads) {
        const [name = '', key] = command.split(' ');
        if (name === 'SELECT') await send(command);
        if (name !== 'GET' && name !== 'KVD.GET') continue;
        const { row } = JSON.parse(String(await send(`KVD.LOCATE ${key}`))) as { row: string[] };
        if (row.includes(id)) await expectReply(send, [`KVD.LOCAL ${command}`, reply], id);
      }
    }
  });

  test('returns every value through every node', expectContents);

  test('is marked with the format of this release, which earlier releases refuse', () => {
    for (const fileSystem of cluster.disks.values()) {
      expect(checkFormat({ fileSystem, path: '/data' })).toBe(DATA_FORMAT);
      expect(recordedState('/data/engine', fileSystem).state.features).not.toBe(0);
    }
  });

  test('returns every value after a restart, and takes writes on top of them', async () => {
    await cluster.stop();
    await cluster.start(ids);
    await inSync();
    await expectContents();
    const send = cluster.connect(AWAY);
    expect([await send('INCR counter'), await send('SET siblings one')]).toEqual([43, 'OK']);
    await expectReply(send, ['KVD.GET siblings', new AnyOrder(['one'])], AWAY);
    if (dataFormat >= 5) expect([await send('SELECT 4'), await send('FCALL add 1 counter')]).toEqual(['OK', 44]);
    expect(cluster.errors).toEqual([]);
  });
});
