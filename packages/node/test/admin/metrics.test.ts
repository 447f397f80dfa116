import { expect, test } from 'vitest';
import { Metrics } from '../../src/admin/metrics.ts';
import { ClientRegistry } from '../../src/sessions/client-registry.ts';
import { TIME_BOUNDS_SECONDS, TimeHistogram } from '../../src/stats/histograms.ts';
import { MemoryServices } from '../fakes/memory-services.ts';

function metrics(): { text: () => Promise<string>; clients: ClientRegistry } {
  const services = new MemoryServices();
  const clients = new ClientRegistry();
  const peers = () => [
    { id: 'n2', reachable: true },
    { id: 'n"3', reachable: false },
  ];
  const sources = { stats: () => services.stats(), clients, peers, clockAheadMs: () => -1500, heaviestCost: () => 7 };
  return { clients, text: () => new Metrics(() => sources).text() };
}

test('counters, gauges and labels are told, and the process besides', async () => {
  const { text, clients } = metrics();
  clients.authFailures = 2;
  const told = (await text()).split('\n');
  expect(told).toEqual(
    expect.arrayContaining([
      'kvd_up 1',
      '# TYPE kvd_write_ok_total counter',
      'kvd_write_ok_total 3',
      'kvd_engine_arena_bytes 1024',
      'kvd_hints_pending_slots{target="n2"} 2',
      'kvd_peer_reachable{peer="n\\"3"} 0',
      'kvd_client_auth_failures_total 2',
      'kvd_clock_ahead_seconds -1.5',
      'kvd_heavy_client_cost 7',
    ]),
  );
  expect(told.some((line) => line.startsWith('process_resident_memory_bytes '))).toBe(true);
});

test('the CPU limit is read at each scrape', async () => {
  let cores = 0.5;
  const services = new MemoryServices();
  const sources = {
    stats: () => services.stats(),
    clients: new ClientRegistry(),
    peers: () => [],
    clockAheadMs: () => 0,
  };
  const scraped = new Metrics(() => ({ ...sources, cpu: { limitCores: () => cores } }));
  expect(await scraped.text()).toContain('\nkvd_cpu_limit_cores 0.5\n');
  cores = 4;
  expect(await scraped.text()).toContain('\nkvd_cpu_limit_cores 4\n');
});

test('kvd_peer_slow is 1 for each slow member, this node included, and 0 for the other peers', async () => {
  const stats = { ...new MemoryServices().stats(), slowMembers: { n1: 5000, n3: 0 } };
  const peers = () => ['n2', 'n3'].map((id) => ({ id, reachable: true }));
  const sources = { stats: () => stats, clients: new ClientRegistry(), peers, clockAheadMs: () => 0 };
  const lines = (await new Metrics(() => sources).text()).split('\n');
  expect(lines.filter((line) => line.startsWith('kvd_peer_slow')).sort()).toEqual([
    'kvd_peer_slow{peer="n1"} 1',
    'kvd_peer_slow{peer="n2"} 0',
    'kvd_peer_slow{peer="n3"} 1',
  ]);
});

test('a consistent database shows its leader, term and lag', async () => {
  const replicas = [
    { node: 'n1', lag: 0 },
    { node: 'n2', lag: 40 },
  ];
  const stats = {
    ...new MemoryServices().stats(),
    consistent: [{ database: 1, leader: 'n1', term: 7, replicas, problem: null }],
  };
  const sources = { stats: () => stats, clients: new ClientRegistry(), peers: () => [], clockAheadMs: () => 0 };
  const lines = (await new Metrics(() => sources).text()).split('\n');
  expect(lines.filter((line) => line.startsWith('kvd_database') && !line.endsWith(' 0'))).toEqual([
    'kvd_database_available{database="1"} 1',
    'kvd_database_term{database="1"} 7',
    'kvd_database_leader{database="1",replica="n1"} 1',
    'kvd_database_lag_entries{database="1",replica="n2"} 40',
    'kvd_database_shards{database="1"} 1',
    'kvd_database_shards_moving{database="1"} 1',
    'kvd_database_shards_led{database="1",replica="n1"} 1',
  ]);
});

test('buckets of a histogram hold what is below them too', async () => {
  const { text, clients } = metrics();
  for (const ms of [0.05, 0.2, 7, 60_000]) clients.times.read.observe(ms);
  const lines = (await text()).split('\n').filter((line) => /duration_seconds.*kind="read"/.test(line));
  expect(lines).toHaveLength(TIME_BOUNDS_SECONDS.length + 3);
  expect(lines).toEqual(
    expect.arrayContaining([
      'kvd_command_duration_seconds_bucket{kind="read",le="0.0001"} 1',
      'kvd_command_duration_seconds_bucket{kind="read",le="0.00025"} 2',
      'kvd_command_duration_seconds_bucket{kind="read",le="0.01"} 3',
      'kvd_command_duration_seconds_bucket{kind="read",le="5"} 3',
      'kvd_command_duration_seconds_bucket{kind="read",le="+Inf"} 4',
      'kvd_command_duration_seconds_count{kind="read"} 4',
      'kvd_command_duration_seconds_sum{kind="read"} 60.00725',
    ]),
  );
});

test('a time on a bound belongs to the bucket of that bound', () => {
  const times = new TimeHistogram();
  times.observe(0.1);
  expect(times.counts[0]).toBe(1);
});

test('while the node is not there, the process is', async () => {
  expect(await new Metrics(() => undefined).text()).toContain('process_resident_memory_bytes');
});

test('a number that can fall is a gauge', async () => {
  const stats = { ...new MemoryServices().stats(), counters: { swept_databases_pending: 2 } };
  const sources = { stats: () => stats, clients: new ClientRegistry(), peers: () => [], clockAheadMs: () => 0 };
  const text = await new Metrics(() => sources).text();
  expect(text).toContain('# TYPE kvd_swept_databases_pending gauge\nkvd_swept_databases_pending 2\n');
  expect(text).not.toContain('kvd_swept_databases_pending_total');
});
