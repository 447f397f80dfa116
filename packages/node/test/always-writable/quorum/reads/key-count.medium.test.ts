/** The number of keys of a cluster, over real nodes and engines, driven by hand: with owners that are away, silent, or of version 0.1. */
import { describe, expect, it } from 'vitest';
import type { KeyCountOutcome } from '../../../../src/always-writable/quorum/reads/key-count.ts';
import { DriverCluster } from '../../../driver-cluster.ts';

const KEYS = Array.from({ length: 40 }, (_, i) => `key ${i}`);

async function clusterWithKeys(members: number): Promise<DriverCluster> {
  const cluster = await DriverCluster.start(members);
  for (const key of KEYS) cluster.node('n1').write(key, 'v');
  cluster.settle();
  return cluster;
}

function count(cluster: DriverCluster, id: string, meanwhile: () => void = () => {}): KeyCountOutcome | undefined {
  let outcome: KeyCountOutcome | undefined;
  cluster.node(id).entry.countKeys((counted) => {
    outcome = counted;
  });
  for (let ms = 0; ms < 7000 && outcome === undefined; ms += 50) {
    meanwhile();
    cluster.settle();
    if (outcome === undefined) cluster.time.advance(50);
  }
  return outcome;
}

describe('the number of keys', () => {
  it('is that of the whole cluster, whoever is asked, with one question to each first owner', async () => {
    const cluster = await clusterWithKeys(5);
    for (const id of cluster.nodes.keys()) {
      cluster.said.length = 0;
      expect(count(cluster, id)).toEqual({ status: 'ok', keys: KEYS.length });
      expect(cluster.said.filter(({ message }) => message.kind === 'scan')).toHaveLength(4);
    }
  });

  it('follows deletes and flushes', async () => {
    const cluster = await clusterWithKeys(3);
    cluster.node('n2').run('key 7', { type: 'delete', supersedes: 'held' });
    cluster.settle();
    expect(count(cluster, 'n3')).toEqual({ status: 'ok', keys: KEYS.length - 1 });
    cluster.node('n3').entry.flush({ databases: [0] }, () => {});
    cluster.settle();
    expect(count(cluster, 'n1')).toEqual({ status: 'ok', keys: 0 });
  });

  it('is told by the next owner when the first is away, or goes while it is asked', async () => {
    const cluster = await clusterWithKeys(5);
    cluster.cut('n2');
    expect(count(cluster, 'n1')).toEqual({ status: 'ok', keys: KEYS.length });
    let isCut = false;
    const cutOne = (): void => {
      if (!isCut) cluster.cut('n3');
      isCut = true;
    };
    expect(count(cluster, 'n1', cutOne)).toEqual({ status: 'ok', keys: KEYS.length });
  });

  it('is told by the next owner when one does not know how to count', async () => {
    const cluster = await clusterWithKeys(5);
    const old = cluster.node('n2').driver;
    const { receive } = old;
    old.receive = (from, message, sentAt) => {
      if (message.kind === 'scan') {
        const { counted: _, ...page } = message;
        receive.call(old, from, page, sentAt);
      } else receive.call(old, from, message, sentAt);
    };
    expect(count(cluster, 'n1')).toEqual({ status: 'ok', keys: KEYS.length });
  });

  it.each([true, false])('waits for a late first owner only beside a long write: %s', async (isLong) => {
    const cluster = await clusterWithKeys(3);
    const { driver } = cluster.node('n2');
    const { receive } = driver;
    const late = [];
    driver.receive = (...args) => (args[1].kind === 'scan' ? late.push(args) : receive.apply(driver, args));
    cluster.said.length = 0;
    let steps = 0;
    const work = (): void => {
      if (isLong) cluster.node('n1').driver.longWorkMs = cluster.time.monotonicMs();
      if (++steps === 30) receive.apply(driver, late[0]);
    };
    expect(count(cluster, 'n1', work)).toEqual({ status: 'ok', keys: KEYS.length });
    expect(steps === 30).toBe(isLong);
  });

  it('is an error when some slots have no owner that can be reached', async () => {
    const cluster = await clusterWithKeys(5);
    for (const id of ['n2', 'n3', 'n4']) cluster.cut(id);
    expect(count(cluster, 'n1')).toMatchObject({ status: 'failed', reason: 'unreachable' });
  });

  it('is an error when nobody answers in time', async () => {
    const cluster = await clusterWithKeys(5);
    const lose = (): void => void (cluster.wire = []);
    expect(count(cluster, 'n1', lose)?.status).toBe('failed');
  });
});
