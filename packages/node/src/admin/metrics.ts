/**
 * The Prometheus metrics of a node. Values are read at each scrape, so a request only updates the counters that it
 * updates anyway. This is the only file that imports prom-client. Its default metrics (process, event loop, garbage
 * collection) have their own timers, so this file belongs to the real entry.
 *
 * Metrics need no login, so no label may name a client, a user or a key.
 */
import { collectDefaultMetrics, type Metric, Registry } from 'prom-client';
import { takesWrites } from '../cluster/replicas/rebuild-progress.ts';
import type { CacheStatus } from '../database/eviction/cache-reports.ts';
import type { DatabaseStatus, NodeStats } from '../database/node-stats.ts';
import type { GroupTotals } from '../resources/group-times.ts';
import type { Cpu, TlsStatus } from '../runtime/runtime.ts';
import type { ClientRegistry } from '../sessions/client-registry.ts';
import type { Session } from '../sessions/session.ts';
import { KVD_VERSION } from '../settings/config.ts';
import { TIME_BOUNDS_SECONDS, TimeHistogram } from '../stats/histograms.ts';

/** The sources that each scrape reads. */
export interface MetricSources {
  stats(): NodeStats;
  /** The status of each shard of all consistent databases. */
  shards?(): readonly DatabaseStatus[];
  readonly clients: ClientRegistry<Session>;
  /** Other members of the ring, and whether each can be reached. */
  peers(): readonly { readonly id: string; readonly reachable: boolean }[];
  /** How far this node's wall clock is ahead of the cluster's agreed time. */
  clockAheadMs(): number;
  readonly tls?: TlsStatus | undefined;
  readonly memoryMaxBytes?: number;
  readonly cpu?: Pick<Cpu, 'limitCores'> | undefined;
  /** The number of keys of which this node holds a replica. */
  keys?(): number;
  /** How many of those keys have a conflict. */
  conflicts?(): number;
  lastBackupMs?(): number;
  /** The highest recent cost per second of any client connection, in the units of resources/client-usage.ts. */
  heaviestCost?(): number;
  /** The status of each database that is used as a cache. The counters cover only this node, not the whole cluster. */
  caches?(): readonly CacheStatus[];
}

export interface Sample {
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
  /** The sample's name, if it differs from the family's: `…_bucket`, `…_sum`, `…_count`. */
  readonly metricName?: string;
}

export interface MetricFamily {
  readonly name: string;
  readonly help: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  readonly values: readonly Sample[];
}

/** Engine statistics that only grow (counters). The others are gauges. */
const ENGINE_COUNTERS = /^(?:log|background(?!LastThreadId)[A-Z]|delayedAnswers$)/;

/** Statistics of the node that can fall (gauges). The others are counters. */
const NODE_GAUGES: ReadonlySet<string> = new Set(['swept_databases_pending']);

/** Produces the text of /metrics. `sources` returns undefined until the node has started. */
export class Metrics {
  readonly contentType = Registry.PROMETHEUS_CONTENT_TYPE;
  readonly #process = new Registry();
  readonly #sources: () => MetricSources | undefined;
  readonly #turns: TimeHistogram;

  /** `turns` is the histogram of how long the event loop worked in each of its turns. */
  constructor(sources: () => MetricSources | undefined, turns = new TimeHistogram()) {
    this.#sources = sources;
    this.#turns = turns;
  }

  async text(): Promise<string> {
    // Start prom-client's default metrics only at the first scrape, because they wake the process every 10 ms to sample
    // the event loop's lag.
    if (this.#process.getMetricsAsArray().length === 0) collectDefaultMetrics({ register: this.#process });
    const sources = this.#sources();
    const families = [pauseFamily(this.#turns), ...(sources === undefined ? [] : metricFamilies(sources))];
    return `${await textOf(families)}${await this.#process.metrics()}`;
  }
}

async function textOf(families: readonly MetricFamily[]): Promise<string> {
  const registry = new Registry();
  for (const family of families) {
    // A registry only needs the name and the values of a metric, and a family has both.
    const metric = { name: family.name, get: async () => ({ ...family, aggregator: 'sum' }) };
    registry.registerMetric(metric as unknown as Metric);
  }
  return registry.metrics();
}

function pauseFamily(turns: TimeHistogram): MetricFamily {
  const name = 'kvd_event_loop_pause_seconds';
  const help = 'Duration of each turn of the event loop.';
  return family(name, 'histogram', help, histogramSamples(name, {}, turns));
}

/** All of kvd's own metrics, without those of the process. */
export function metricFamilies(sources: MetricSources): readonly MetricFamily[] {
  const {
    stats,
    clients,
    peers,
    clockAheadMs,
    tls,
    cpu,
    memoryMaxBytes = 0,
    keys,
    conflicts,
    lastBackupMs,
    heaviestCost,
  } = sources;
  const node = stats();
  const zeros = Object.fromEntries(peers().map(({ id }) => [id, 0]));
  const hints = Object.entries({ ...zeros, ...node.hintsPending });
  const reached = peers().map(({ id, reachable }) => [id, Number(reachable)] as const);
  const slowMembers = node.slowMembers ?? {};
  const slow = Object.keys({ ...zeros, ...slowMembers }).map(
    (id) => [id, Number(Object.hasOwn(slowMembers, id))] as const,
  );
  return [
    gauge('kvd_up', 'Whether the engine takes writes.', takesWrites(node.health) ? 1 : 0),
    gauge('kvd_warming_up', 'Whether the node is warming up.', node.health.startsWith('WARMING') ? 1 : 0),
    family('kvd_build_info', 'gauge', 'Always 1. The label has the release.', labelled('version', [[KVD_VERSION, 1]])),
    gauge('kvd_keys', 'Keys of which this node holds a replica.', keys?.() ?? 0),
    gauge('kvd_conflicts', 'Keys with unresolved siblings, of which this node holds a replica.', conflicts?.() ?? 0),
    gauge('kvd_memory_max_bytes', 'The setting max-memory-bytes.', memoryMaxBytes),
    ...(cpu === undefined ? [] : [gauge('kvd_cpu_limit_cores', 'Cores that this process may use.', cpu.limitCores())]),
    gauge(
      'kvd_backup_last_success_timestamp_seconds',
      'When this node last took part in a complete backup; 0: never.',
      (lastBackupMs?.() ?? 0) / 1000,
    ),
    gauge(
      'kvd_kept_flushes',
      'Flushes of a database for which this node keeps a checkpoint.',
      node.keptFlushes?.count ?? 0,
    ),
    gauge('kvd_kept_flushes_bytes', 'Size of the files of those checkpoints.', node.keptFlushes?.bytes ?? 0),
    counter(
      'kvd_kept_flushes_dropped',
      'Flushes that were given up before their time.',
      node.keptFlushes?.dropped ?? 0,
    ),
    gauge('kvd_uptime_seconds', 'Time since the node started.', node.uptimeMs / 1000),
    gauge('kvd_incarnation', 'Number of this start of the node.', node.incarnation),
    gauge('kvd_slots_not_whole', 'Copies of slots here that have to be compared with the others.', node.copies.left),
    gauge('kvd_slots_missing', 'Replicas of slots here that lack data and are being rebuilt.', node.copies.missing),
    gauge('kvd_clock_ahead_seconds', "This node's wall clock, against the agreed time.", clockAheadMs() / 1000),
    family('kvd_hints_pending_slots', 'gauge', 'Slots with hints kept for another node.', labelled('target', hints)),
    family('kvd_peer_reachable', 'gauge', 'Whether requests to the member can be sent now.', labelled('peer', reached)),
    family('kvd_peer_slow', 'gauge', 'Whether requests avoid the member because it is slow.', labelled('peer', slow)),
    ...Object.entries(node.counters).map(([name, value]) => nodeFamily(name, value)),
    ...Object.entries(node.engine).map(([name, value]) => engineFamily(name, value)),
    ...databaseFamilies(sources.shards?.() ?? node.consistent ?? []),
    ...transactionFamilies(node.consistent ?? []),
    ...cacheFamilies(sources.caches?.() ?? []),
    ...groupFamilies(node.groups ?? []),
    gauge('kvd_heavy_client_cost', 'The recent cost per second of the heaviest connection.', heaviestCost?.() ?? 0),
    ...clientFamilies(clients),
    ...(tls === undefined ? [] : tlsFamilies(tls)),
  ];
}

function groupFamilies(groups: readonly GroupTotals[]): readonly MetricFamily[] {
  const each = (name: string, help: string, valueIn: (totals: GroupTotals) => number): MetricFamily =>
    family(
      `kvd_scheduler_${name}_total`,
      'counter',
      help,
      groups.map((totals) => ({ labels: { group: totals.group }, value: valueIn(totals) })),
    );
  return [
    each('run_seconds', 'Time of the main thread that the scheduling group has used.', ({ runMs }) => runMs / 1000),
    each('steps', 'Steps of the group that were queued.', ({ steps }) => steps),
    each('wait_seconds', 'The sum of the waits of those steps.', ({ waitedMs }) => waitedMs / 1000),
  ];
}

function transactionFamilies(databases: readonly DatabaseStatus[]): readonly MetricFamily[] {
  const counter = (name: 'transactions' | 'retries', help: string): MetricFamily =>
    family(
      `kvd_database_cross_shard_${name}_total`,
      'counter',
      help,
      databases.map(({ database, shards }) => ({ labels: { database: `${database}` }, value: shards?.[name] ?? 0 })),
    );
  return [
    counter('transactions', 'Transactions across shards that this node has coordinated.'),
    counter('retries', 'How often they have started again, mostly after a conflict.'),
  ];
}

/**
 * Returns the metrics of the consistent databases. No metric has a shard label, so the number of series does not grow
 * with the number of shards.
 */
function databaseFamilies(statuses: readonly DatabaseStatus[]): readonly MetricFamily[] {
  type Shards = readonly DatabaseStatus[];
  const databases = [...Map.groupBy(statuses, ({ database }) => String(database))];
  const each = (name: string, help: string, valueIn: (shards: Shards) => number): MetricFamily =>
    family(
      `kvd_database_${name}`,
      'gauge',
      help,
      databases.map(([database, shards]) => ({ labels: { database }, value: valueIn(shards) })),
    );
  const byReplica = (
    name: string,
    help: string,
    valueIn: (shards: Shards, node: string) => number | undefined,
  ): MetricFamily => {
    const samples = databases.flatMap(([database, shards]) =>
      [...new Set(shards.flatMap(({ replicas }) => replicas.map(({ node }) => node)))].flatMap((replica) => {
        const value = valueIn(shards, replica);
        return value === undefined ? [] : { labels: { database, replica }, value };
      }),
    );
    return family(`kvd_database_${name}`, 'gauge', help, samples);
  };
  const unavailable = (shards: Shards): number => shards.filter(({ problem }) => problem !== null).length;
  const led = (shards: Shards, node: string): number => shards.filter(({ leader }) => leader === node).length;
  return [
    each('available', 'Whether this node reaches a leader of each shard of the consistent database.', (shards) =>
      Number(unavailable(shards) === 0),
    ),
    each('term', 'The highest Raft term of a shard. It rises with each election.', (shards) =>
      Math.max(...shards.map(({ term }) => term)),
    ),
    byReplica('leader', '1 for a replica that leads a shard.', (shards, node) => Number(led(shards, node) > 0)),
    byReplica('lag_entries', 'Committed log entries that the replica lacks, in its worst shard.', (shards, node) => {
      const lags = shards.flatMap(({ replicas }) => replicas.find((each) => each.node === node)?.lag ?? []);
      return lags.length === 0 ? undefined : Math.max(...lags);
    }),
    each('shards', 'The shards of the consistent database.', ({ length }) => length),
    each('shards_unavailable', 'Shards that do not serve this node.', unavailable),
    each(
      'shards_moving',
      'Shards that do not have their planned voters yet.',
      (shards) => shards.filter(({ isSettled }) => !isSettled).length,
    ),
    byReplica('shards_led', 'Shards that the replica leads.', led),
    family(
      'kvd_database_standby_lag_seconds',
      'gauge',
      "How far a standby is behind its source. Only the leader of the standby's first shard reports it.",
      statuses.flatMap(({ database, standbyLagMs }) =>
        standbyLagMs === undefined ? [] : { labels: { database: `${database}` }, value: standbyLagMs / 1000 },
      ),
    ),
  ];
}

function cacheFamilies(caches: readonly CacheStatus[]): readonly MetricFamily[] {
  const each = (field: Exclude<keyof CacheStatus, 'policy'>): readonly Sample[] =>
    labelled(
      'database',
      caches.map((cache) => [String(cache.database), cache[field]]),
    );
  return [
    family('kvd_cache_size_bytes', 'gauge', 'One copy of the data of a database with a size limit.', each('bytes')),
    family('kvd_cache_max_bytes', 'gauge', 'The size limit of the database.', each('maxBytes')),
    family('kvd_cache_hits_total', 'counter', 'Reads on this node that found their key.', each('hits')),
    family('kvd_cache_misses_total', 'counter', 'Reads on this node that found no key.', each('misses')),
    family('kvd_cache_evictions_total', 'counter', 'Keys that this node has evicted.', each('evictions')),
  ];
}

function tlsFamilies({ expiresAtMs, refusals, certificates }: TlsStatus): readonly MetricFamily[] {
  const expiries = certificates?.authorities.map((authority) => authority.expiresAtMs) ?? [expiresAtMs];
  return [
    gauge(
      'kvd_tls_certificate_expiry_timestamp_seconds',
      'When the certificate or its authority expires.',
      expiresAtMs / 1000,
    ),
    gauge(
      'kvd_tls_authority_expiry_timestamp_seconds',
      'When the first of the trusted authorities expires.',
      Math.min(...expiries) / 1000,
    ),
    gauge(
      'kvd_tls_files_unusable',
      '1 while the certificate files on disk are refused.',
      Number(certificates?.problem !== undefined),
    ),
    counter('kvd_tls_refusals', 'Connections refused before or during their TLS handshake.', refusals),
  ];
}

function clientFamilies(clients: ClientRegistry): readonly MetricFamily[] {
  return [
    gauge('kvd_clients_connected', 'Client connections.', clients.size),
    counter('kvd_client_connections', 'Client connections accepted.', clients.connectionsReceived),
    counter('kvd_client_connections_refused', 'Refused client connections.', clients.connectionsRefused),
    counter('kvd_client_auth_failures', 'AUTH and HELLO with a wrong name or password.', clients.authFailures),
    counter('kvd_client_denied_commands', 'Commands that their user may not run.', clients.denials.commands),
    counter('kvd_commands', 'Commands run, also within transactions and scripts.', clients.commandsProcessed),
    counter('kvd_error_replies', 'Commands answered with an error.', clients.errorReplies),
    counter('kvd_client_received_bytes', 'Bytes from clients.', clients.bytesReceived),
    counter('kvd_client_sent_bytes', 'Bytes to clients.', clients.bytesSent),
    family(
      'kvd_command_duration_seconds',
      'histogram',
      'From the arrival of a command to its reply, by kind of command.',
      Object.entries(clients.times).flatMap(([kind, times]) =>
        histogramSamples('kvd_command_duration_seconds', { kind }, times),
      ),
    ),
  ];
}

/** Converts a histogram to Prometheus samples. Their buckets are cumulative: each includes the buckets below it. */
function histogramSamples(
  name: string,
  labels: Sample['labels'],
  { counts, totalMs }: TimeHistogram,
): readonly Sample[] {
  const samples: Sample[] = [];
  let sum = 0;
  counts.forEach((count, bucket) => {
    sum += count;
    const le = TIME_BOUNDS_SECONDS[bucket] ?? '+Inf';
    samples.push({ labels: { ...labels, le }, value: sum, metricName: `${name}_bucket` });
  });
  samples.push({ labels, value: totalMs / 1000, metricName: `${name}_sum` });
  samples.push({ labels, value: sum, metricName: `${name}_count` });
  return samples;
}

function nodeFamily(name: string, value: number): MetricFamily {
  const make = NODE_GAUGES.has(name) ? gauge : counter;
  return make(`kvd_${name}`, `${name}: as in INFO kvd.`, value);
}

function engineFamily(name: string, value: number): MetricFamily {
  const make = ENGINE_COUNTERS.test(name) ? counter : gauge;
  return make(`kvd_engine_${snake(name)}`, `Storage engine statistic: ${name}.`, value);
}

function counter(name: string, help: string, value: number): MetricFamily {
  return family(`${name}_total`, 'counter', help, [{ labels: {}, value }]);
}

function gauge(name: string, help: string, value: number): MetricFamily {
  return family(name, 'gauge', help, [{ labels: {}, value }]);
}

function family(name: string, type: MetricFamily['type'], help: string, values: readonly Sample[]): MetricFamily {
  return { name, type, help, values };
}

function labelled(label: string, entries: readonly (readonly [string, number])[]): readonly Sample[] {
  return entries.map(([name, value]) => ({ labels: { [label]: name }, value }));
}

function snake(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
