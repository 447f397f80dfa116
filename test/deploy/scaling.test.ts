/**
 * The life of a Helm release with TLS, in order. Helm, the API server and the StatefulSet controller are real, and the
 * pods are plain processes. A client keeps writing, and no acknowledged write may be lost.
 */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { createClient } from 'redis';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { type ApiObject, CHART, ControlPlane, NAMESPACE } from './support/control-plane.ts';
import { isReady, Kubelet } from './support/kubelet.ts';
import { containerAddress } from './support/processes.ts';

const DOMAIN = `kvd-peers.${NAMESPACE}.svc.cluster.local`;
const plane = new ControlPlane();
const certificates = join(plane.directory, 'certificates');
const acknowledged: string[] = [];
let kubelet: Kubelet;
let password: string;
let hasFailed = false;

const pods = (count: number) => Array.from({ length: count }, (_, i) => `kvd-${i}`);
const scale = (count: number) => plane.succeed('kubectl', 'scale', 'statefulset/kvd', `--replicas=${count}`);
const upgrade = (values: string) =>
  plane.succeed('helm', 'upgrade', '-i', 'kvd', CHART, '--set', `tls.secretName=tls,minReadySeconds=0,${values}`);
const storedPassword = async () => atob((await plane.api('GET', 'secrets/kvd')).data.password);
const marker = async () => (await plane.api('GET', 'configmaps/kvd-state')).data?.['cluster-state'];
const starts = (pod: string) => kubelet.starts.filter((name) => name === pod).length;

async function podStates(): Promise<string[]> {
  const { items } = await plane.api('GET', 'pods');
  return items.map(
    (pod: ApiObject) => pod.metadata.name + (isReady(pod) && !pod.metadata.deletionTimestamp ? '' : '!'),
  );
}

/** Runs `work` on a connection to the pod. */
async function withClient<Result>(
  pod: string,
  work: (send: (...args: string[]) => Promise<unknown>) => Promise<Result>,
): Promise<Result> {
  const tls = { tls: true, ca: readFileSync(join(certificates, 'ca.crt')), servername: `${pod}.${DOMAIN}` } as const;
  const socket = { host: containerAddress(pod), port: 7379, reconnectStrategy: false, ...tls } as const;
  const client = createClient({ socket, password }).on('error', () => {});
  await client.connect();
  try {
    return await work((...args) => client.sendCommand(args));
  } finally {
    if (client.isOpen) client.destroy();
  }
}

function clusterState(): Promise<ApiObject> {
  return withClient('kvd-2', async (send) => JSON.parse(`${await send('KVD.CLUSTER', 'STATUS')}`));
}

/** Waits for `count` ready pods that are the members of a healthy cluster, and reads every key. */
async function expectSettled(count: number): Promise<void> {
  await expect.poll(podStates).toEqual(pods(count));
  const members = async () => {
    const { members, change } = await clusterState();
    return [members.map(({ id }: ApiObject) => id).sort(), change];
  };
  await expect.poll(members).toEqual([pods(count), undefined]);
  await expect.poll(() => kubelet.exec('kvd-0', ['kvctl', 'status'])).toMatchObject({ code: 0 });
  const keys = [...acknowledged];
  expect(await withClient(`kvd-${count - 1}`, (send) => Promise.all(keys.map((key) => send('GET', key))))).toEqual(
    keys,
  );
}

/** Runs `work` while a client writes through a pod that stays. No write may fail. */
async function underLoad(work: () => Promise<void>): Promise<void> {
  let isDone = false;
  const writing = withClient('kvd-2', async (send) => {
    for (; !isDone; await sleep(30)) {
      const key = `key-${acknowledged.length}`;
      await send('SET', key, key);
      acknowledged.push(key);
    }
  });
  await Promise.all([writing, work().finally(() => (isDone = true))]);
}

beforeAll(async () => {
  await plane.start();
  plane.startControllers();
  kubelet = new Kubelet(plane);
  await plane.createTlsSecret(certificates);
});

// Each step builds on the one before.
beforeEach(({ skip }) => skip(hasFailed));

afterEach(({ task }) => {
  if (task.result?.state !== 'fail') return;
  hasFailed = true;
  for (const pod of new Set(kubelet.starts)) console.log(`${pod}:\n${kubelet.log(pod).slice(-3000)}`);
});

afterAll(async () => {
  await kubelet?.stop();
  await plane.stop();
});

test('three pods form a cluster and record that', async () => {
  await upgrade('replicaCount=3');
  password = await storedPassword();
  await expectSettled(3);
  await expect.poll(marker).toBe('existing');
  const keys = Array.from({ length: 1000 }, (_, i) => `first-${i}`);
  await withClient('kvd-0', (send) => Promise.all(keys.map((key) => send('SET', key, key))));
  acknowledged.push(...keys);
});

test('an upgrade to five pods joins two, restarts none, and keeps the secrets and the marker', async () => {
  await underLoad(async () => {
    await upgrade('replicaCount=5');
    await expectSettled(5);
  });
  expect(kubelet.starts.toSorted()).toEqual(pods(5));
  expect([await storedPassword(), await marker()]).toEqual([password, 'existing']);
});

test('an evicted pod does not drain, and the budget refuses a second eviction', async () => {
  const evict = (name: string) =>
    plane.api('POST', `pods/${name}/eviction`, { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } });
  const { epoch } = await clusterState();
  await underLoad(async () => {
    await expect.poll(() => evict('kvd-4')).toBeDefined();
    await expect(evict('kvd-3')).rejects.toThrow('disruption budget');
    await expect.poll(() => starts('kvd-4')).toBe(2);
    await expectSettled(5);
  });
  expect((await clusterState()).epoch).toBe(epoch);
});

test('scaling to three drains two pods in one change', async () => {
  await underLoad(async () => {
    await scale(3);
    await expectSettled(3);
  });
  expect(kubelet.log('kvd-3')).toContain('draining kvd-3, kvd-4');
});

test('a drained pod joins again on its old volume, and deletes the old data', async () => {
  expect(readdirSync(kubelet.volume('kvd-3'))).not.toEqual([]);
  await underLoad(async () => {
    await scale(4);
    await expectSettled(4);
  });
  expect(readdirSync(kubelet.volume('kvd-3'))).toEqual(['data']);
});

test('a scale-down that is taken back during the drain ends with the pod as a member', async () => {
  const before = starts('kvd-3');
  await underLoad(async () => {
    await scale(3);
    await expect.poll(async () => (await clusterState()).change?.state, { interval: 50 }).toBe('moving');
    await scale(4);
    await expect.poll(() => starts('kvd-3')).toBeGreaterThan(before);
    await expectSettled(4);
  });
});

test('a pod that joined rebuilds a lost volume', async () => {
  await underLoad(async () => {
    const before = starts('kvd-3');
    await kubelet.loseVolume('kvd-3');
    await expect.poll(() => starts('kvd-3')).toBe(before + 1);
    await expectSettled(4);
  });
});

test('a rolling update restarts each pod once, and drains none', async () => {
  const [{ epoch }, before] = [await clusterState(), kubelet.starts.length];
  await upgrade('replicaCount=4,settings.log-format=json');
  await expect.poll(() => kubelet.starts.slice(before)).toEqual(pods(4).toReversed());
  await expectSettled(4);
  expect((await clusterState()).epoch).toBe(epoch);
});

test('below the replication factor, pods stop without a drain', async () => {
  await scale(2);
  await expect.poll(podStates).toEqual(pods(2));
  expect(kubelet.log('kvd-3')).toContain('stopping without a drain');
});

test('a pod waits while it is not safe to stop, until the release is uninstalled', async () => {
  await plane.api('DELETE', 'pods/kvd-1');
  await expect.poll(() => kubelet.log('kvd-1')).toMatch(/"event":"chart".*safe-to-stop: .*kvd-2/);
  const before = starts('kvd-1');
  await sleep(3000);
  expect([await podStates(), starts('kvd-1')]).toEqual([['kvd-0', 'kvd-1!'], before]);
  await plane.succeed('helm', 'uninstall', 'kvd');
  await expect.poll(podStates).toEqual([]);
});

test('after a reinstall, a founder without its volume waits for the cluster instead of founding one', async () => {
  rmSync(kubelet.volume('kvd-0'), { recursive: true });
  await upgrade('replicaCount=0');
  await scale(1);
  const readiness = async () => (await fetch(`http://${containerAddress('kvd-0')}:27379/readyz`)).text();
  await expect.poll(readiness).toContain('--cluster-state existing');
  await scale(4);
  await expectSettled(4);
});
