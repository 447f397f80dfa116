/** Backups and restarts of a Helm release with TLS, in order. Restarts must never take two nodes out of service. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { blocksOf } from '../integration/support/document-blocks.ts';
import { CHART, ControlPlane } from './support/control-plane.ts';
import { Kubelet } from './support/kubelet.ts';

const TIMEOUT_SECONDS = 15;
const plane = new ControlPlane();
let kubelet: Kubelet;
let hasFailed = false;

const kvctl = (...args: string[]) => kubelet.exec('kvd-1', ['kvctl', ...args]);
const expectHealthy = () => expect.poll(() => kvctl('status')).toMatchObject({ code: 0 });
const expectComplete = (job: string) =>
  plane.succeed('kubectl', 'wait', '--for=condition=complete', '--timeout=2m', `job/${job}`);

beforeAll(async () => {
  await plane.start();
  plane.startControllers();
  kubelet = new Kubelet(plane);
  await plane.createTlsSecret(join(plane.directory, 'certificates'));
  const values = `tls.secretName=tls,tls.clients=mutual,minReadySeconds=0,safeToStopTimeoutSeconds=${TIMEOUT_SECONDS}`;
  await plane.succeed('helm', 'install', 'kvd', CHART, '--set', values);
});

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

test('the commands of the README take a backup and restore a deleted key', async () => {
  const [backUp, restore] = blocksOf(readFileSync('deploy/README.md', 'utf8')).filter(({ text }) =>
    text.includes('cronjob/'),
  );
  const run = ({ text }) => plane.succeed('sh', '-ec', text.replaceAll('job.json', join(plane.directory, 'job.json')));
  await expectHealthy();
  expect(await kvctl('put', 'greeting', 'hello')).toMatchObject({ code: 0 });
  await run(backUp);
  await expectComplete('first');
  expect(await kvctl('del', 'greeting')).toMatchObject({ code: 0 });
  await run(restore);
  await expectComplete('restore');
  expect(await kvctl('get', 'greeting')).toMatchObject({ stdout: 'hello\n' });
});

test('with backup.every, a pod takes encrypted backups again and again, and restores one key', async () => {
  const upgrade = (...values: string[]) =>
    plane.succeed(
      'helm',
      'upgrade',
      'kvd',
      CHART,
      '--reuse-values',
      '--set',
      values.map((value) => `backup.${value}`).join(),
    );
  const pod = () => kubelet.starts.find((name) => name.startsWith('kvd-backup-'));
  await plane.succeed('kubectl', 'create', 'secret', 'generic', 'key', `--from-literal=key=${'5a'.repeat(32)}`);
  await upgrade('every=3s', 'existingClaim=encrypted', 'keySecret=key');
  await expect.poll(() => kubelet.log(pod())).toMatch(/is complete.*is complete/s);
  const restore = `kvctl restore $BACKUPS --key greeting --before ${Date.now()}`;
  await kvctl('del', 'greeting');
  expect(await kubelet.exec(pod(), ['sh', '-c', restore])).toMatchObject({ code: 2 });
  // With a client certificate, --key has two meanings.
  expect(
    await kubelet.exec(pod(), ['sh', '-c', `env -u KVCTL_KEY ${restore} --key-file $KEY_FILE --key $KVCTL_KEY`]),
  ).toMatchObject({ code: 0 });
  expect(await kvctl('get', 'greeting')).toMatchObject({ stdout: 'hello\n' });
  await upgrade('every=');
});

test('while a pod is down, a rollout stops no other node, and backups go on', async () => {
  await kubelet.hold('kvd-0');
  await plane.succeed('kubectl', 'rollout', 'restart', 'statefulset/kvd');
  await expect.poll(() => kubelet.log('kvd-2')).toContain('safe-to-stop: kvd-0 does not answer');
  await plane.succeed('kubectl', 'create', 'job', 'second', '--from=cronjob/kvd-backup');
  await Promise.all([expectComplete('second'), sleep(2000 * TIMEOUT_SECONDS)]);
  expect(kubelet.log('kvd-2')).not.toContain('chart: stopping');
});

test('the rollout finishes once the pod is back, also with a new password', async () => {
  const before = kubelet.starts.length;
  await plane.api('PATCH', 'secrets/kvd', { data: { password: btoa('a new password') } });
  kubelet.held.clear();
  await expect
    .poll(() => kubelet.starts.slice(before), { timeout: 250_000 })
    .toEqual(['kvd-0', 'kvd-2', 'kvd-1', 'kvd-0']);
  await expectHealthy();
  expect(await kvctl('-a', 'a new password', 'get', 'greeting')).toMatchObject({ stdout: 'hello\n' });
});

test('of two pods that are deleted together one waits, until the operator tells it to stop', async () => {
  const [before, logged] = [kubelet.starts.length, kubelet.log('kvd-2').length];
  const log = () => kubelet.log('kvd-2').slice(logged);
  kubelet.held.add('kvd-0');
  await plane.succeed('kubectl', 'delete', 'pod', '--wait=false', 'kvd-0', 'kvd-2');
  await expect.poll(log).toMatch(/chart: stopping|kvd-0 does not answer/);
  expect(log()).not.toContain('chart: stopping');
  await kubelet.exec('kvd-2', ['touch', '/tmp/stop-now']);
  await expect.poll(() => kubelet.starts.slice(before)).toEqual(['kvd-2']);
});
