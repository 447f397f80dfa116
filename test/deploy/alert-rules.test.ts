/** promtool evaluates each alert on made-up series of a node with one core, and of a node with two. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { rootDirectory } from '../tidy/sources.ts';
import { succeed } from './support/processes.ts';

type Series = Readonly<Record<string, string>>;

const RULES = join(rootDirectory, 'deploy/prometheus/alerts.yml');
const LATENCY = (le: string) => `kvd_command_duration_seconds_bucket,kind="read",le="${le}"`;
const EXPIRY = 'kvd_tls_certificate_expiry_timestamp_seconds';
const BACKUP = 'kvd_backup_last_success_timestamp_seconds';

/** A value is `start` or `start+step`, with one sample a minute from time 0. Labels follow the name after commas. */
const HEALTHY: Series = {
  up: '1',
  kvd_up: '1',
  kvd_core_up: '1',
  kvd_uptime_seconds: '0+60',
  process_start_time_seconds: '0',
  'kvd_peer_reachable,peer="b"': '1',
  'kvd_peer_slow,peer="b"': '0',
  kvd_database_available: '1',
  kvd_database_lag_entries: '3',
  kvd_database_standby_lag_seconds: '2',
  kvd_database_term: '2',
  kvd_write_failed_total: '7',
  kvd_read_failed_total: '7',
  kvd_write_indeterminate_total: '7',
  [LATENCY('0.5')]: '0+100',
  [LATENCY('1')]: '0+100',
  [LATENCY('+Inf')]: '0+100',
  kvd_engine_space_free_bytes: '1e10',
  kvd_engine_space_reserve_bytes: '1e8',
  kvd_slots_missing: '0',
  'kvd_hints_pending_slots,target="b"': '0',
  kvd_damaged_places_found_total: '0',
  kvd_damaged_places_healed_total: '0',
  kvd_engine_compaction_debt_bytes: '1e6',
  kvd_engine_write_delay_ms: '0',
  [BACKUP]: '1+60',
  kvd_clock_ahead_seconds: '0.1',
  process_resident_memory_bytes: '4e8',
  kvd_memory_max_bytes: '5e8',
  kvd_client_connections_refused_total: '7',
  'kvd_build_info,version="1"': '1',
  [EXPIRY]: '1e8',
  kvd_tls_authority_expiry_timestamp_seconds: '1e8',
  kvd_tls_files_unusable: '0',
  kvd_client_auth_failures_total: '0+1',
  kvd_tls_refusals_total: '0+1',
};

/** The alert, the minute by which it fires, and the series that differ. `_` is a missing sample. */
const FAULTS: readonly (readonly [string, number, Series])[] = [
  ['KvdNodeDown', 2, { up: '0' }],
  ['KvdNoTargets', 6, { up: '_' }],
  ['KvdNodeNotServing', 11, { kvd_up: '_' }],
  ['KvdCoreDown', 3, { kvd_core_up: '0' }],
  ['KvdNodeRestarting', 4, { process_start_time_seconds: '0+60' }],
  ['KvdPeerUnreachable', 3, { 'kvd_peer_reachable,peer="b"': '0' }],
  ['KvdPeerSlow', 8, { 'kvd_peer_slow,peer="b"': '1' }],
  ['KvdRequestsFailing', 5, { kvd_read_failed_total: '0+1' }],
  ['KvdRequestsFailing', 5, { kvd_write_failed_total: '0+1' }],
  ['KvdDatabaseUnavailable', 2, { kvd_database_available: '0' }],
  ['KvdDatabaseReplicaBehind', 11, { kvd_database_lag_entries: '5000' }],
  ['KvdStandbyBehind', 6, { kvd_database_standby_lag_seconds: '90' }],
  ['KvdDatabaseElections', 10, { kvd_database_term: '2+1' }],
  ['KvdWritesUncertain', 5, { kvd_write_indeterminate_total: '0+1' }],
  ['KvdRequestsSlow', 12, { [LATENCY('0.5')]: '0+90' }],
  ['KvdNotWritable', 2, { kvd_up: '0' }],
  ['KvdDiskFillingUp', 32, { kvd_engine_space_free_bytes: '1.5e8' }],
  ['KvdDiskFillingUp', 32, { kvd_engine_space_free_bytes: '1e10-5e7' }],
  ['KvdRebuildSlow', 31, { kvd_slots_missing: '9' }],
  ['KvdHintsPilingUp', 31, { 'kvd_hints_pending_slots,target="b"': '9' }],
  ['KvdCorruptionFound', 2, { kvd_damaged_places_found_total: '1' }],
  ['KvdCorruptionFound', 70, { kvd_damaged_places_found_total: '0+1' }],
  ['KvdCorruptionNotRepaired', 31, { kvd_damaged_places_found_total: '1' }],
  ['KvdCompactionBehind', 16, { kvd_engine_compaction_debt_bytes: '2e9' }],
  ['KvdCompactionBehind', 16, { kvd_engine_write_delay_ms: '3' }],
  ['KvdBackupStale', 27 * 60, { [BACKUP]: '1' }],
  ['KvdBackupStale', 95, { [BACKUP]: '1+60x60 3601+0' }],
  ['KvdBackupMissing', 27 * 60, { [BACKUP]: '0' }],
  ['KvdClockWrong', 6, { kvd_clock_ahead_seconds: '-90' }],
  ['KvdMemoryHigh', 11, { process_resident_memory_bytes: '6e8' }],
  ['KvdConnectionsRefused', 7, { kvd_client_connections_refused_total: '0+1' }],
  ['KvdMixedVersions', 5 * 60, { 'kvd_build_info,version="2"': '1' }],
  ['KvdCertificateExpiresSoon', 1, { [EXPIRY]: '1e6' }],
  ['KvdCertificateExpiresNow', 1, { [EXPIRY]: '1e5' }],
  ['KvdAuthorityExpiresSoon', 1, { kvd_tls_authority_expiry_timestamp_seconds: '1e6' }],
  ['KvdCertificateFilesUnusable', 3, { kvd_tls_files_unusable: '1' }],
  ['KvdLoginsFailing', 9, { kvd_client_auth_failures_total: '0+60' }],
  ['KvdTlsHandshakesFailing', 9, { kvd_tls_refusals_total: '0+60' }],
];

const directory = mkdtempSync(join(tmpdir(), 'kvd-alerts-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** A promtool test that `query` has a result at that minute. */
function ruleTest(query: string, minute: number, changed: Series, cores: readonly string[]): object {
  const input_series = Object.entries({ ...HEALTHY, ...changed }).flatMap(([key, value]) => {
    const [name, ...labels] = key.split(',');
    const values = `${value}${/.[+-]|_/.test(value) ? '' : '+0'}x${minute}`;
    const selector = (core: string) => `${name}{${['job="kvd"', 'instance="a"', ...labels, core]}}`;
    return (name === 'up' ? [''] : cores).map((core) => ({ series: selector(core), values }));
  });
  const check = { expr: `group(${query})`, eval_time: `${minute}m`, exp_samples: [{ labels: '{}', value: 1 }] };
  return { interval: '1m', input_series, promql_expr_test: [check] };
}

async function promtool(evaluation_interval: string, tests: readonly object[]): Promise<void> {
  const file = join(directory, 'tests.json');
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], evaluation_interval, tests }));
  await succeed(['promtool', 'test', 'rules', file]);
}

test('the example configuration and the rules pass promtool', async () => {
  await succeed(['promtool', 'check', 'config', 'deploy/prometheus/prometheus.yml']);
  await succeed(['promtool', 'check', 'rules', RULES]);
});

test('every alert says what to do, and has a fault here', () => {
  const alerts = readFileSync(RULES, 'utf8').split('- alert: ').slice(1);
  expect(alerts.filter((alert) => !/severity: .*summary: .*action: /s.test(alert))).toEqual([]);
  expect(new Set(alerts.map((alert) => alert.split('\n')[0]))).toEqual(new Set(FAULTS.map(([name]) => name)));
});

test.each([
  ['one core', ['']],
  ['two cores', ['core="a"', 'core="a.2"']],
])('with %s, each fault fires its alert, and a healthy node fires none', async (_, cores) => {
  const faults = (isLong: boolean) =>
    FAULTS.filter(([, minute]) => minute > 120 === isLong).map(([name, minute, changed]) =>
      ruleTest(`ALERTS{alertname="${name}",alertstate="firing"}`, minute, changed, cores),
    );
  const daily = ruleTest('absent(ALERTS)', 90, { [BACKUP]: '1x10 600+0' }, cores);
  await promtool('1m', [daily, ruleTest('absent(ALERTS)', 90, {}, cores), ...faults(false)]);
  // To evaluate the rules every minute for a day would take long.
  await promtool('1h', [ruleTest('absent(ALERTS)', 27 * 60, {}, cores), ...faults(true)]);
});
