/** INFO: the sections of Redis that tools read, and one of kvd's own. Numbers that a node does not have are left out. */
import { verbatim } from '@kvd/redis';
import { readHealth } from '../../cluster/replicas/rebuild-progress.ts';
import { type Call, type CommandSpec, kindOf, type DatabaseServices } from '../../database/database.ts';
import type { DatabaseStatus, NodeStats } from '../../database/node-stats.ts';
import { catalogOf } from '../../database/scripts/libraries.ts';
import { KVD_VERSION, REDIS_VERSION } from '../../settings/config.ts';
import { allocatedBytes, memoryParts } from '../../stats/memory-parts.ts';
import { clusterIdOf } from '../cluster/cluster-id.ts';
import { cacheStatusOf, limitOf } from '../databases/size-limit.ts';
import type { Granted } from '../grants.ts';
import { mastersOf, otherSentinels } from '../sentinel/masters.ts';
import { family } from '../spec-builders.ts';

type Services = Granted<'membership' | 'status' | 'time'>;

/** The names and values of an INFO section's fields. A field whose value is undefined is left out of the reply. */
type Fields = readonly (readonly [string, string | number | undefined])[];

interface Section {
  readonly title: string;
  /** The section is shown only when it is asked for by name, or when everything is. */
  readonly isExtra?: boolean;
  readonly fields: (call: Call<Services>, stats: NodeStats) => Fields;
}

/** The sections by the name that a client asks for, in the same order as in Redis. */
const SECTIONS: ReadonlyMap<string, Section> = new Map([
  ['server', { title: 'Server', fields: server }],
  ['clients', { title: 'Clients', fields: clients }],
  ['memory', { title: 'Memory', fields: memory }],
  ['persistence', { title: 'Persistence', fields: persistence }],
  ['stats', { title: 'Stats', fields: statistics }],
  ['replication', { title: 'Replication', fields: replication }],
  ['cpu', { title: 'CPU', fields: cpu }],
  ['modules', { title: 'Modules', fields: () => [] }],
  ['commandstats', { title: 'Commandstats', fields: commandStats, isExtra: true }],
  ['errorstats', { title: 'Errorstats', fields: errorStats }],
  ['latencystats', { title: 'Latencystats', fields: latencyStats, isExtra: true }],
  ['cluster', { title: 'Cluster', fields: cluster }],
  ['keyspace', { title: 'Keyspace', fields: keyspace }],
  ['kvd', { title: 'kvd', fields: kvd }],
]);
/** The only sections that the Sentinel port has. */
const SENTINEL_SECTIONS: ReadonlyMap<string, Section> = new Map([
  ...['server', 'clients', 'stats', 'cpu'].map((name) => [name, SECTIONS.get(name) as Section] as const),
  ['sentinel', { title: 'Sentinel', fields: sentinel }],
]);
const ALL = new Set(['all', 'everything', 'default']);
const PERCENTILES = [50, 99, 99.9];

function info(call: Call<Services>): void {
  const wanted = new Set(call.args.slice(1).map((word) => word.toString('latin1', 0, 32).toLowerCase()));
  const isAll = wanted.size === 0 || [...wanted].some((name) => ALL.has(name));
  const isEverything = wanted.has('all') || wanted.has('everything');
  const stats = call.services.stats();
  const texts: string[] = [];
  for (const [name, section] of call.session.sentinel === undefined ? SECTIONS : SENTINEL_SECTIONS) {
    const isShown = wanted.has(name) || (section.isExtra ? isEverything : isAll);
    if (!isShown) continue;
    const fields = section.fields(call, stats).filter(([, value]) => value !== undefined);
    const lines = fields.map(([field, value]) => `${field}:${value}\r\n`);
    texts.push(`# ${section.title}\r\n${lines.join('')}`);
  }
  call.reply(verbatim(texts.join('\r\n')));
}

function server({ services, session }: Call, stats: NodeStats): Fields {
  const { config, runtime } = services;
  const usage = runtime.processUsage?.();
  const seconds = Math.floor(stats.uptimeMs / 1000);
  return [
    ['redis_version', REDIS_VERSION],
    ['redis_mode', session.sentinel === undefined ? 'standalone' : 'sentinel'],
    ['arch_bits', 64],
    ['kvd_version', KVD_VERSION],
    ['process_id', usage?.processId],
    ['run_id', clusterIdOf(`${config.id}#${stats.incarnation}`)],
    ['tcp_port', session.sentinel === undefined ? config.port : config.sentinelPort],
    ['server_time_usec', services.nowMs() * 1000],
    ['uptime_in_seconds', seconds],
    ['uptime_in_days', Math.floor(seconds / 86_400)],
    ['kvd_certificate_expires_at', runtime.tls && runtime.tls.expiresAtMs / 1000],
  ];
}

/**
 * The Sentinel section of INFO. kvd has no TILT mode and no notification scripts, but monitoring tools expect their
 * fields.
 */
function sentinel({ services, session }: Call<Services>): Fields {
  const masters = mastersOf(services);
  const sentinels = 1 + otherSentinels(services, session.sentinel).length;
  return [
    ['sentinel_masters', masters.length],
    ['sentinel_tilt', 0],
    ['sentinel_tilt_since_seconds', -1],
    ['sentinel_running_scripts', 0],
    ['sentinel_scripts_queue_length', 0],
    ['sentinel_simulate_failure_flags', 0],
    ...masters.map(({ name, isDown, host, port }, i) => {
      const state = `status=${isDown ? 'sdown' : 'ok'},address=${host}:${port}`;
      return [`master${i}`, `name=${name},${state},slaves=0,sentinels=${sentinels}`] as const;
    }),
  ];
}

/**
 * The Cluster section of INFO. It reports a cluster only in database 0, because tools that see `cluster_enabled:1`
 * reconnect as cluster clients, which can use only that database.
 */
function cluster({ services }: Call): Fields {
  return [['cluster_enabled', Number(services.database === 0 && services.config.clientMode === 'auto')]];
}

function clients({ session, services }: Call<Services>): Fields {
  return [
    ['connected_clients', session.clients.size],
    ['maxclients', session.clients.most],
    // As in Redis, clients held back by CLIENT PAUSE count too.
    ['blocked_clients', services.blockedClients() + session.clients.pause.heldCount],
    ['tracking_clients', services.tracking.counts.clients],
    ['kvd_admission_limit', session.clients.admission.limit],
    ['kvd_admission_waiting_clients', session.clients.admission.waiting],
  ];
}

/** The Memory section of INFO. The `kvd_memory_*` fields add up to `used_memory_rss`. */
function memory({ services, session }: Call<Services>, { engine }: NodeStats): Fields {
  const usage = services.runtime.processUsage?.();
  const resident = usage?.residentBytes;
  const parts = memoryParts(usage, engine);
  const bytes = allocatedBytes(parts);
  const peak = (session.clients.usedMemoryPeak = Math.max(session.clients.usedMemoryPeak, bytes));
  return [
    ['used_memory', bytes],
    ['used_memory_human', inMegabytes(bytes)],
    ['used_memory_peak', peak],
    ['used_memory_peak_human', inMegabytes(peak)],
    ['used_memory_rss', resident],
    ['used_memory_rss_human', resident === undefined ? undefined : inMegabytes(resident)],
    ['mem_fragmentation_ratio', resident === undefined ? undefined : (resident / Math.max(1, bytes)).toFixed(2)],
    ['kvd_requests_memory', services.memory.bytes],
    ['kvd_requests_waiting_for_memory', services.memory.waiting],
    // Only replies are counted, not incomplete requests.
    ['mem_clients_normal', session.clients.output.bytes],
    ['used_memory_lua', services.lua.usedBytes],
    ['number_of_cached_scripts', services.scripts.size],
    ['number_of_functions', catalogOf(services.keyspaces()).functions.size],
    ['number_of_libraries', catalogOf(services.keyspaces()).libraries.length],
    ['kvd_memory_max', services.config.maxMemoryBytes],
    ['kvd_memory_heap', parts.heap],
    ['kvd_memory_memtables', parts.memtables],
    ['kvd_memory_block_cache', parts.blockCache],
    ['kvd_memory_buffers', parts.buffers],
    ['kvd_memory_threads', parts.threads],
    ['kvd_memory_program', parts.program],
    ['maxmemory', limitOf(services).maxBytes],
    ['maxmemory_policy', limitOf(services).policy],
    ['used_memory_dataset', cacheStatusOf(services)?.bytes],
  ];
}

function inMegabytes(bytes: number): string {
  return `${(bytes / (1024 * 1024)).toFixed(2)}M`;
}

/**
 * The Persistence section of INFO. kvd takes no RDB snapshots. The log has every write, so no change is ever reported
 * as unsaved.
 */
function persistence({ services }: Call, { keptFlushes }: NodeStats): Fields {
  return [
    ['loading', 0],
    ['async_loading', 0],
    ['rdb_changes_since_last_save', 0],
    ['rdb_bgsave_in_progress', 0],
    ['rdb_last_save_time', Math.floor(services.nowMs() / 1000)],
    ['aof_enabled', 1],
    ['kept_flushes', keptFlushes?.count ?? 0],
    ['kept_flushes_bytes', keptFlushes?.bytes ?? 0],
    ['kept_flushes_dropped', keptFlushes?.dropped ?? 0],
  ];
}

function statistics({ session, services }: Call, stats: NodeStats): Fields {
  const { c: channels, p: patterns, s: shardChannels } = services.subscriptions.topicsHere;
  const { clients } = session;
  const tracked = services.tracking.counts;
  return [
    ['total_connections_received', clients.connectionsReceived],
    ['total_commands_processed', clients.commandsProcessed],
    ['instantaneous_ops_per_sec', Math.round(clients.rates.commands)],
    ['total_net_input_bytes', clients.bytesReceived],
    ['total_net_output_bytes', clients.bytesSent],
    ['instantaneous_input_kbps', kilobytes(clients.rates.bytesReceived)],
    ['instantaneous_output_kbps', kilobytes(clients.rates.bytesSent)],
    ['rejected_connections', clients.connectionsRefused],
    ['expired_keys', expiredKeys(stats) - clients.expiredKeysAtReset],
    ['evicted_keys', services.caches.reduce((sum, cache) => sum + (cache?.counters.evictions ?? 0), 0)],
    ['keyspace_hits', clients.commandStats.keyHits],
    ['keyspace_misses', clients.commandStats.keyMisses],
    ['pubsub_channels', channels],
    ['pubsub_patterns', patterns],
    ['tracking_total_keys', tracked.keys],
    ['tracking_total_items', tracked.items],
    ['tracking_total_prefixes', tracked.prefixes],
    ['pubsubshard_channels', shardChannels],
    ['total_error_replies', clients.errorReplies],
    ['acl_access_denied_auth', clients.denials.byReason.get('auth') ?? 0],
    ['acl_access_denied_cmd', clients.denials.byReason.get('command') ?? 0],
    ['acl_access_denied_key', clients.denials.byReason.get('key') ?? 0],
    ['acl_access_denied_channel', clients.denials.byReason.get('channel') ?? 0],
  ];
}

/** The number of keys that have expired on this node since the node started. */
export function expiredKeys({ counters }: NodeStats): number {
  return counters['expiry_keys'] ?? 0;
}

/** Formats a byte count as kilobytes with two decimals, as Redis does. */
function kilobytes(bytes: number): string {
  return (bytes / 1024).toFixed(2);
}

function replication(): Fields {
  return [
    ['role', 'master'],
    ['connected_slaves', 0],
  ];
}

/** The CPU time of the process, in seconds, with as many digits as in Redis, and the cores that it may use. */
function cpu({ services }: Call): Fields {
  const usage = services.runtime.processUsage?.();
  if (usage === undefined) return [];
  return [
    ['used_cpu_sys', (usage.cpuSystemUs / 1e6).toFixed(6)],
    ['used_cpu_user', (usage.cpuUserUs / 1e6).toFixed(6)],
    ['kvd_cpu_limit_cores', services.runtime.cpu?.limitCores().toFixed(3)],
  ];
}

function errorStats({ session }: Call): Fields {
  const counts = [...session.clients.errorCounts].sort(([a], [b]) => (a < b ? -1 : 1));
  return counts.map(([word, count]) => [`errorstat_${word}`, `count=${count}`]);
}

function latencyStats({ session }: Call): Fields {
  const called = session.clients.commandStats.counts().filter(({ times }) => times.count > 0);
  return called.map(({ name, times }) => {
    const fields = PERCENTILES.map((percent) => `p${percent}=${times.percentileUs(percent).toFixed(3)}`);
    return [`latency_percentiles_usec_${name}`, fields.join(',')];
  });
}

function commandStats({ session }: Call): Fields {
  return session.clients.commandStats.counts().map(({ name, calls, tookMs, failures, rejected }) => {
    const us = Math.round(tookMs * 1000);
    const perCall = (calls === 0 ? 0 : us / calls).toFixed(2);
    const counted = `calls=${calls},usec=${us},usec_per_call=${perCall}`;
    const fields = `${counted},rejected_calls=${rejected},failed_calls=${failures}`;
    return [`cmdstat_${name}`, fields];
  });
}

/** The number of keys that this node stores, summed over all databases. */
export function keysHere(services: DatabaseServices): number {
  return services.databases().reduce((sum, database) => sum + kindOf(services.inDatabase(database)).keysHeld().keys, 0);
}

/** The number of keys with a conflict that this node stores, summed over all databases. */
export function conflictsHere(services: DatabaseServices): number {
  const held = services.databases().map((database) => kindOf(services.inDatabase(database)).conflicts?.held() ?? 0);
  return held.reduce((sum, count) => sum + count, 0);
}

function keyspace({ services }: Call): Fields {
  return services.databases().flatMap((database) => {
    const { keys, expiring } = kindOf(services.inDatabase(database)).estimatedKeys();
    return keys === 0 ? [] : [[`db${database}`, `keys=${keys},expires=${expiring},avg_ttl=0`] as const];
  });
}

function shardFields({ database, shards }: DatabaseStatus, self: string): Fields {
  if (shards === undefined) return [];
  const { count, unavailable, degraded, moving, leaders, voters } = shards;
  const own = (byNode: typeof leaders): number => (Object.hasOwn(byNode, self) ? (byNode[self] as number) : 0);
  const troubled = `unavailable=${unavailable.length},degraded=${degraded.length},moving=${moving.length}`;
  return [[`shards_db${database}`, `count=${count},${troubled},led=${own(leaders)},held=${own(voters)}`]];
}

function kvd({ services }: Call<Services>, stats: NodeStats): Fields {
  const ring = services.ring();
  const hints = Object.values(stats.hintsPending).reduce((sum, count) => sum + count, 0);
  const { id } = services.config;
  let slotsOwned = 0;
  for (const { from, to, row } of ring.runs()) if (row.includes(id)) slotsOwned += to - from + 1;
  return [
    ['node_id', id],
    ['cluster_id', stats.clusterId],
    ['incarnation', stats.incarnation],
    ['health', readHealth(stats.health).word],
    ['slots_not_whole', stats.copies.left],
    ['slots_missing', stats.copies.missing],
    ['time_agreed', services.isTimeAgreed() ? 1 : 0],
    ['clock_ahead_ms', services.clockAheadMs(id) ?? 0],
    ['ring_epoch', ring.epoch],
    ['ring_members', ring.members.length],
    ['slots_owned', slotsOwned],
    ['hints_pending', hints],
    ['conflicts', conflictsHere(services)],
    ['keys_counted_percent', Math.floor(kindOf(services).keysHeld().progress * 100)],
    ...(stats.consistent ?? []).flatMap((status) => shardFields(status, id)),
    ...services.cacheStatuses().map(({ database, bytes, maxBytes, policy, hits, misses, evictions }) => {
      const counted = `hits=${hits},misses=${misses},evictions=${evictions}`;
      return [`cache_db${database}`, `bytes=${bytes},max_bytes=${maxBytes},policy=${policy},${counted}`] as const;
    }),
    ...Object.entries(stats.counters),
  ];
}

const report = family({ flags: ['loading', 'stale'], categories: ['dangerous'], group: 'server' });

export const INFO_COMMANDS: readonly CommandSpec<Services>[] = [report('info', -1, info)];
