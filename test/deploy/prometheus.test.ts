/** A real Prometheus, with the shipped rules, scrapes a TLS cluster. One of its nodes has two cores. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { freeBasePort } from '../integration/support/free-ports.ts';
import { rootDirectory } from '../tidy/sources.ts';
import { Daemon, succeed } from './support/processes.ts';

const directory = mkdtempSync(join(tmpdir(), 'kvd-prometheus-'));
const file = (name: string) => join(directory, name);
const dashboard = JSON.parse(readFileSync(join(rootDirectory, 'deploy/grafana/kvd.json'), 'utf8'));
const daemons: Daemon[] = [];
let port: number;

const adminAddress = (node: number) => `127.0.0.1:${port + node + 20_000}`;
const kvctl = (...args: string[]) => succeed(['kvctl', '-p', `${port}`, '--cacert', file('ca.crt'), ...args]);

async function api(path: string, parameters: Record<string, string> = {}) {
  const response = await fetch(`http://127.0.0.1:${port + 4}/api/v1/${path}?${new URLSearchParams(parameters)}`);
  const { data, error } = await response.json();
  if (error !== undefined) throw new Error(`${JSON.stringify(parameters)}: ${error}`);
  return data;
}

/** The queries whose result is empty or not a number. */
async function withoutData(queries: readonly string[]): Promise<string[]> {
  const results = await Promise.all(queries.map((query) => api('query', { query })));
  return queries.filter((_, i) => !results[i].result.some(({ value }) => Number.isFinite(Number(value[1]))));
}

const rules = async () => (await api('rules')).groups.flatMap(({ rules }) => rules);
const firing = async () => (await api('alerts')).alerts.filter(({ state }) => state === 'firing');

beforeAll(async () => {
  port = await freeBasePort(5);
  await succeed(['kvd', 'certs', directory]);
  const members = [0, 1, 2].map((i) => `n${i}=127.0.0.1:${port + i}${i === 2 ? 'x2' : ''}`).join();
  for (const i of [0, 1, 2]) {
    const command = [
      ...['kvd', 'start', '--id', `n${i}`, '--port', `${port + i}`, '--cores', i === 2 ? '2' : '1'],
      ...['--data', file(`n${i}`), '--initial-members', members, '--tls-ca-file', file('ca.crt')],
      ...['--consistent-databases', '1'],
      ...['--tls-cert-file', file('localhost.crt'), '--tls-key-file', file('localhost.key')],
    ];
    daemons.push(new Daemon(command, file(`n${i}.log`)));
  }
  await vi.waitFor(() => kvctl('status'), { timeout: 120_000, interval: 1000 });
  await kvctl('put', 'greeting', 'hello');
  await kvctl('backup', file('backup'));
  // Database 1 becomes a standby that stays current for an hour.
  const redisCli = ['redis-cli', '-e', '-p', `${port}`, '--tls', '--cacert', file('ca.crt'), '-n', '1'];
  await succeed([...redisCli, 'KVD.DATABASE', 'ROLE', '1', 'STANDBY']);
  await succeed([...redisCli, 'KVD.ADVANCE', '', 'a', `${Date.now() + 3_600_000}`]);

  const config = {
    global: { scrape_interval: '2s', evaluation_interval: '2s' },
    rule_files: [join(rootDirectory, 'deploy/prometheus/alerts.yml')],
    scrape_configs: [{ job_name: 'kvd', static_configs: [{ targets: [0, 1, 2].map(adminAddress) }] }],
  };
  writeFileSync(file('prometheus.json'), JSON.stringify(config));
  const flags = [`--config.file=${file('prometheus.json')}`, `--storage.tsdb.path=${file('tsdb')}`];
  daemons.push(new Daemon(['prometheus', ...flags, `--web.listen-address=127.0.0.1:${port + 4}`], file('server.log')));
  const isScraped = async () => expect(await withoutData(['sum(kvd_up) == 4'])).toEqual([]);
  await vi.waitFor(isScraped, { timeout: 120_000, interval: 500 });
});

afterAll(async () => {
  await Promise.all(daemons.map((daemon) => daemon.stop('SIGKILL')));
  rmSync(directory, { recursive: true, force: true });
});

test.each([
  ['one core', 0],
  ['two cores', 2],
])('every query of the dashboard returns data for a node with %s', async (_, node) => {
  const fill = (query: string) =>
    query.replaceAll('$job', 'kvd').replaceAll('$instance', adminAddress(node)).replaceAll('$__rate_interval', '1m');
  const ofPanels = dashboard.panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
  const ofVariables = dashboard.templating.list.flatMap(
    ({ query }) => /^label_values\((.*), \w+\)$/.exec(query)?.[1] ?? [],
  );
  expect([ofPanels.length > 30, ofVariables.length]).toEqual([true, 2]);
  // Latency has a quantile only while requests arrive.
  const afterRequest = async () => {
    await kvctl('-p', `${port + node}`, 'get', 'greeting');
    return withoutData([...ofPanels, ...ofVariables].map(fill));
  };
  await expect.poll(afterRequest, { timeout: 30_000 }).toEqual([]);
});

test('every series that an alert names exists, every rule evaluates, and none fires', async () => {
  const all = await rules();
  const selectors = all.flatMap(({ query }) => query.match(/\w+\{.*?\}/g));
  expect(selectors.length).toBeGreaterThan(all.length);
  expect(await withoutData(selectors)).toEqual([]);
  expect(all.filter(({ health }) => health !== 'ok')).toEqual([]);
  expect(await firing()).toEqual([]);
});

test('killing a node fires its alert', async () => {
  await daemons[1]!.stop('SIGKILL');
  await expect
    .poll(firing)
    .toMatchObject([
      { labels: { alertname: 'KvdNodeDown' }, annotations: { summary: `${adminAddress(1)} does not answer scrapes.` } },
    ]);
  const unreachable = 'ALERTS{alertname="KvdPeerUnreachable",peer="n1"}';
  expect(await withoutData([unreachable])).toEqual([]);
});
