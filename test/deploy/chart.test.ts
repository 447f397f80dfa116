/** The chart's objects, as Helm and a real API server judge them. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type ApiObject, CHART, ControlPlane } from './support/control-plane.ts';
import { succeed } from './support/processes.ts';

const EVERYTHING = {
  cores: 2,
  auth: { existingSecret: 'mine' },
  tls: { secretName: 'tls', clients: 'mutual' },
  settings: { 'max-value-bytes': 16_000_000, flush: false },
  persistence: { storageClass: 'fast' },
  image: { tag: '1.0', pullSecrets: [{ name: 'registry' }] },
  service: { type: 'LoadBalancer', annotations: { a: 'b' } },
  serviceMonitor: { enabled: true, labels: { release: 'prometheus' } },
  prometheusRule: { enabled: true, labels: { release: 'prometheus' } },
  backup: { enabled: true, existingClaim: 'backups', user: 'backup', existingSecret: 'backup', keep: 2 },
  antiAffinity: 'preferred',
  nodeSelector: { disk: 'ssd' },
  tolerations: [{ key: 'storage', operator: 'Exists' }],
  topologySpreadConstraints: [
    { maxSkew: 1, topologyKey: 'zone', whenUnsatisfiable: 'ScheduleAnyway', labelSelector: {} },
  ],
  priorityClassName: 'high',
  podAnnotations: { a: 'b' },
};
const plane = new ControlPlane();
const valuesFile = join(plane.directory, 'values.json');

/** Returns the objects as the API server would store them. A pod security warning counts as an error. */
async function dryRun(...flags: string[]): Promise<ApiObject[]> {
  const file = join(plane.directory, 'rendered.yaml');
  writeFileSync(file, await plane.succeed('helm', 'template', 'orders', CHART, ...flags));
  const strictly = ['--dry-run=server', '--validate=strict', '--warnings-as-errors'];
  return JSON.parse(await plane.succeed('kubectl', 'apply', ...strictly, '-f', file, '-o', 'json')).items;
}

/** The Prometheus Operator's kinds, without their schemas. */
function defineKind(kind: string): Promise<unknown> {
  const [group, plural] = ['monitoring.coreos.com', `${kind.toLowerCase()}s`];
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  const versions = [{ name: 'v1', served: true, storage: true, schema }];
  return plane.api('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    metadata: { name: `${plural}.${group}` },
    spec: { group, scope: 'Namespaced', names: { kind, plural }, versions },
  });
}

beforeAll(async () => {
  writeFileSync(valuesFile, JSON.stringify(EVERYTHING));
  await plane.start();
  await Promise.all(['ServiceMonitor', 'PrometheusRule'].map(defineKind));
  await plane.succeed('kubectl', 'wait', '--for=condition=established', 'crd', '--all');
});

afterAll(() => plane.stop());

test('the defaults pass helm lint and a server-side dry run', async () => {
  await plane.succeed('helm', 'lint', '--strict', CHART);
  expect((await dryRun()).map(({ kind }) => kind)).toContain('PodDisruptionBudget');
});

test.each([[[]], [['--set-json', 'affinity={"nodeAffinity":{}}']]])(
  'no two pods share a machine, with %j',
  async (flags) => {
    const { affinity } = (await dryRun(...flags)).find(({ kind }) => kind === 'StatefulSet').spec.template.spec;
    expect(affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution).toMatchObject([
      { topologyKey: 'kubernetes.io/hostname' },
    ]);
  },
);

test('all options together pass too, and the alert rules select only this release', async () => {
  await plane.succeed('helm', 'lint', '--strict', CHART, '-f', valuesFile);
  const objects = Object.fromEntries(
    (await dryRun('-f', valuesFile)).map((object) => [object.kind, object.spec ?? {}]),
  );
  expect(objects).not.toHaveProperty('Secret');
  const { env } = objects.StatefulSet.template.spec.containers[0];
  expect(env).toContainEqual({ name: 'KVD_MAX_VALUE_BYTES', value: '16000000' });

  const job = objects.ServiceMonitor.endpoints[0].relabelings[0].replacement;
  const expressions = objects.PrometheusRule.groups.flatMap(({ rules }: ApiObject) => rules.map(({ expr }) => expr));
  expect(new Set(expressions.join().match(/job=~?"[^"]*"/g))).toEqual(new Set([`job="${job}"`]));
  const rules = join(plane.directory, 'rules.json');
  writeFileSync(rules, JSON.stringify(objects.PrometheusRule));
  await succeed(['promtool', 'check', 'rules', rules]);
});

test('the values of a release from before the backup job are enough', async () => {
  expect((await dryRun('--set', 'backup=null')).map(({ kind }) => kind)).not.toContain('CronJob');
});

test('frequent backups to a bucket need no volume, and take their credentials and key from Secrets', async () => {
  const values = [
    'enabled=true',
    'every=5m',
    'keep=12',
    'keepHourly=null',
    'location=s3://b/p',
    's3Secret=s3',
    'keySecret=key',
  ];
  const objects = await dryRun('--set', values.map((value) => `backup.${value}`).join());
  expect(objects.map(({ kind }) => kind)).not.toContain('CronJob');
  const { containers, volumes } = objects.find(({ kind }) => kind === 'Deployment').spec.template.spec;
  expect(containers[0].command[2]).toMatch(/--every '5m' --keep 12\W+--keep-hourly 24 --keep-daily 14/);
  expect(containers[0].env).toContainEqual({ name: 'BACKUPS', value: 's3://b/p' });
  expect(containers[0].envFrom).toEqual([{ secretRef: { name: 's3' } }]);
  expect(volumes).toMatchObject([{ secret: { secretName: 'key' } }, { name: 'tmp' }]);
});

test.each([
  ['backup.enabled=true,backup.location=/tmp/lost', 'location'],
  ['replicaCount=2', 'at least replicationFactor'],
  ['backup.enabled=true', 'backup.existingClaim must name'],
  ['backup.enabled=true,backup.existingClaim=a,backup.user=b', 'set both'],
  ['replicas=5', 'replicas'],
  ['settings.join=a:1', 'the chart manages it'],
])('%s is refused', async (values, message) => {
  const { code, stderr } = await plane.attempt('helm', 'template', 'kvd', CHART, '--set', values);
  expect([code, stderr]).toEqual([1, expect.stringContaining(message)]);
});

test('an upgrade cannot change what the cluster was founded with', async () => {
  await plane.succeed('helm', 'install', 'kvd', CHART);
  const { code, stderr } = await plane.attempt('helm', 'upgrade', 'kvd', CHART, '--set', 'cores=2');
  expect([code, stderr]).toEqual([1, expect.stringContaining('cores cannot change')]);
  await plane.succeed('helm', 'upgrade', 'kvd', CHART, '--set', 'cores=1');
});
