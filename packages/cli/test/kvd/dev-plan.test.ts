import { expect, test } from 'vitest';
import { resolveSettings } from '../../src/settings/config.ts';
import { nextSteps, planNodes, portUses, withDatacenters } from '../../src/kvd/dev-plan.ts';
import { createProgram } from '../../src/command-line.ts';
import { addSettingFlags, settingsOf } from '../../src/settings/setting-flags.ts';
import { devSettings, nodeSettings } from '../../src/settings/settings.ts';
import { FakeTerminal } from '../fake-terminal.ts';

const plan = planNodes(resolveSettings(devSettings, { flags: {}, environment: {} }));

const host = '127.0.0.1';

test('an IPv6 address stands in brackets among the members, and in what to type next', () => {
  const [first] = planNodes(resolveSettings(devSettings, { flags: { host: '::1', nodes: '1' }, environment: {} }));
  expect(first?.flags).toContain('node-1=[::1]:7379');
  const hints = nextSteps(first ? [first] : [], {
    host: '::1',
    needsPassword: false,
    hasRedisCli: true,
    kvctl: 'kvctl',
  });
  expect(hints).toContain('  kvctl -h ::1 -p 7379 status');
});

test('the direct ports of a node follow those of the node before it', () => {
  const nodes = planNodes(resolveSettings(devSettings, { flags: { cores: '2', directPort: '7400' }, environment: {} }));
  expect(nodes.map(({ flags }) => flags[flags.indexOf('--direct-port') + 1])).toEqual(['7400', '7402', '7404']);
});

test('node i has the i-th port, its peers 10000 above, and a folder of its own', () => {
  expect(plan.map(({ id, port, peerPort, data }) => [id, port, peerPort, data])).toEqual([
    ['node-1', 7379, 17_379, './data/node-1'],
    ['node-2', 7380, 17_380, './data/node-2'],
    ['node-3', 7381, 17_381, './data/node-3'],
  ]);
});

test('the flags that a node is given are understood by kvd start, and give every setting', () => {
  const terminal = new FakeTerminal();
  const command = addSettingFlags(createProgram({ name: 'x', description: '', version: '' }, terminal), nodeSettings);
  command.action(() => {}).parse([...(plan[1]?.flags ?? [])], { from: 'user' });
  const settings = settingsOf(command, nodeSettings, {});
  expect(settings).toEqual({
    weight: 1,
    'warm-up-ms': 16_000,
    shards: 1,
    console: 'yes',
    'console-idle-ms': 1_800_000,
    'cluster-state': 'new',
    cores: 1,
    replicas: '3',
    id: 'node-2',
    host: '127.0.0.1',
    port: 7380,
    'peer-port': 17_380,
    'admin-port': 27_380,
    'admin-host': '127.0.0.1',
    'tls-clients': 'require',
    'tls-peers': 'require',
    data: './data/node-2',
    'initial-members': 'node-1=127.0.0.1:7379,node-2=127.0.0.1:7380,node-3=127.0.0.1:7381',
    'log-level': 'warn',
    'log-format': 'text',
    'unsafe-no-auth': false,
    'max-value-bytes': 8 * 1024 * 1024,
    'script-max-steps': 500_000_000,
    'slow-member-ms': 40,
    'script-max-memory-bytes': 64 * 1024 * 1024,
    'max-memory-bytes': 512 * 1024 * 1024,
    'gossip-interval-ms': 1000,
    'anti-entropy-interval-ms': 60_000,
    'delete-grace-ms': 600_000,
    'keep-flushed': 0,
    'kvd-keys-max': 100_000,
    'latency-monitor-threshold': 0,
    'slowlog-log-slower-than': 10_000,
    'slowlog-max-len': 128,
    'tracking-table-max-keys': 1_000_000,
    timeout: 0,
    'link-bytes-per-second': 0,
    flush: 'yes',
    transactions: 'one-slot',
    'client-mode': 'auto',
    'client-port-sentinel': 'yes',
  });
});

test('nodes are in zones by turns when there are to be some', () => {
  const flags = { nodes: '3', zones: '2' };
  const [first] = planNodes(resolveSettings(devSettings, { flags, environment: {} }));
  expect(first?.flags).toContain(
    'node-1=127.0.0.1:7379+zone-1,node-2=127.0.0.1:7380+zone-2,node-3=127.0.0.1:7381+zone-1',
  );
});

test('nodes are in data centres one after the other', () => {
  const flags = { datacenters: 'eu=2,us=1', zones: '2', replicas: 'eu=2,us=1' };
  const settings = withDatacenters(resolveSettings(devSettings, { flags, environment: {} }));
  const nodes = planNodes(settings);
  expect(nodes).toHaveLength(3);
  expect(nodes[0]?.flags).toContain(
    'node-1=127.0.0.1:7379+eu:zone-1,node-2=127.0.0.1:7380+eu:zone-2,node-3=127.0.0.1:7381+us:zone-1',
  );
  expect(nodes[0]?.flags).toContain('eu=2,us=1');
});

test('every port of every node is checked before the start', () => {
  expect(portUses(plan).map(({ port }) => port)).toEqual([
    7379, 17_379, 27_379, 7380, 17_380, 27_380, 7381, 17_381, 27_381,
  ]);
});

test('what to type next uses redis-cli, or kvctl where there is none', () => {
  expect(nextSteps(plan, { host, needsPassword: false, hasRedisCli: true, kvctl: 'npx kvctl' }).join('\n')).toContain(
    'redis-cli -p 7381 get k',
  );
  const without = nextSteps(plan, { host, needsPassword: false, hasRedisCli: false, kvctl: 'npx kvctl' }).join('\n');
  expect(without).toContain('npx kvctl -p 7379 put k v');
  expect(without).toContain('apt-get install redis-tools');
});

test('with a password the hints say where it goes', () => {
  const hints = nextSteps(plan, { host, hasRedisCli: true, kvctl: 'kvctl', needsPassword: true });
  expect(hints[1]).toMatch(/REDISCLI_AUTH.*KVCTL_PASSWORD/);
});

test('with several cores each node has an address of its own, and ports for each core', () => {
  const flags = { nodes: '3', cores: '2' };
  const [, second] = planNodes(resolveSettings(devSettings, { flags, environment: {} }));
  expect(second).toMatchObject({ host: '127.0.0.2', port: 7380, peerPort: 17_380, adminPort: 27_381 });
  expect(second?.flags.join(' ')).toContain('--cores 2');
  expect(second?.flags).toContain('node-1=127.0.0.1:7379x2,node-2=127.0.0.2:7380x2,node-3=127.0.0.3:7381x2');
});

test.each([
  [{}, /kvctl -p 7379 database set 1 --consistent, and end the URL in \/1\n.*--consistent-databases 0/],
  [{ consistent: '0' }, /database 0 is one/],
  [{ consistent: '12-15' }, /end its URL in \/12/],
  [{ consistent: '0', isRestart: true }, /applies only to the first start/],
])('the hints say how to run Redis code unchanged, with %j', (more, hint) => {
  const context = { host, hasRedisCli: true, kvctl: 'kvctl', needsPassword: false, ...more };
  expect(nextSteps(plan, context).join('\n')).toMatch(hint);
});
