/**
 * The settings of redis.conf that kvd names or does differently. Each one becomes a setting of kvd, or asks for what kvd
 * does anyway, or is refused with its counterpart. None is ignored.
 */
import { LIVE_SETTINGS, liveSettings } from '@kvd/node/internal/settings';

export type Translation =
  | { readonly kind: 'renamed'; readonly name: string; readonly value: unknown }
  | { readonly kind: 'satisfied' }
  | { readonly kind: 'refused'; readonly advice: string };

/** A value of several words is an array. */
type Translator = (value: unknown) => Translation;

const LIMIT = '"kvctl database set 0 --max-bytes 50GiB --evict lru"';
const DURABILITY =
  'kvd logs every write, and "kvctl keyspace set --default --durability interval" syncs the log only once a second';
const SNAPSHOTS =
  'kvd keeps all data on disk without snapshots, "kvctl backup" takes a backup, and "kvctl import" loads an RDB file';
const REPLICATION = 'kvd nodes form a cluster through initial-members or join, and replicas sets the number of copies';
const FOREGROUND = 'kvd stays in the foreground, so run it under systemd or in a container';
const USERS = 'ACL SETUSER creates a user or denies a command, and the cluster stores that';
const TLS =
  'tls-cert-file, tls-key-file and tls-ca-file switch TLS on for all ports, and tls-clients and tls-peers say who must use it';
const TUNING = 'it tunes a part of Redis that kvd does not have, so remove it';
const LOG_LEVELS = new Map([
  ['verbose', 'info'],
  ['notice', 'info'],
  ['warning', 'warn'],
  ['nothing', 'error'],
]);

function renamed(name: string): Translator {
  return (value) => ({ kind: 'renamed', name, value });
}

/** `actual` is the value that describes what kvd does. */
function refused(advice: string, actual?: string): Translator {
  return (value) => (wordOf(value) === actual ? { kind: 'satisfied' } : { kind: 'refused', advice });
}

function wordOf(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  return (typeof value === 'string' ? value : JSON.stringify(value)).trim().toLowerCase();
}

/** Redis marks an optional address with `-`, and writes all addresses as `*`. */
function bind(value: unknown): Translation {
  const addresses = [value].flat().flatMap((each) => (typeof each === 'string' ? each.trim().split(/\s+/) : []));
  const [address, second] = addresses.filter((each) => !each.startsWith('-'));
  if (address === undefined || second !== undefined)
    return { kind: 'refused', advice: 'kvd listens on one address, so give one, or 0.0.0.0 for all' };
  return renamed('host')(address === '*' ? '0.0.0.0' : address.replace('::*', '::'));
}

const TRANSLATORS: ReadonlyMap<string, Translator> = new Map<string, Translator>([
  ['bind', bind],
  ['dir', renamed('data')],
  ['loglevel', (value) => renamed('log-level')(LOG_LEVELS.get(wordOf(value)) ?? value)],
  ['tls-ca-cert-file', renamed('tls-ca-file')],
  [
    'maxmemory',
    refused(`data lives on disk, so limit a database with ${LIMIT}, and a node's RAM with max-memory-bytes`),
  ],
  ['maxmemory-policy', refused(`each database has its own eviction policy, which you set with ${LIMIT}`)],
  ['appendonly', refused(DURABILITY, 'yes')],
  ['appendfsync', refused(DURABILITY, 'always')],
  ['save', refused(SNAPSHOTS, '')],
  ['dbfilename', refused(SNAPSHOTS)],
  ['daemonize', refused(FOREGROUND, 'no')],
  ['pidfile', refused('kvd writes its process id to kvd.pid in the data directory')],
  ['logfile', refused('kvd logs to stderr, so redirect that, and choose text or JSON with log-format', '')],
  ['databases', refused('kvd always has 16 databases', '16')],
  ['protected-mode', refused('other machines need requirepass and peer-secret, unless you set unsafe-no-auth', 'yes')],
  ['maxclients', refused('a process takes 10000 clients, or fewer if "ulimit -n" is low', '10000')],
  ['unixsocket', refused('kvd listens on TCP only, at host and port')],
  ['replicaof', refused(REPLICATION)],
  ['slaveof', refused(REPLICATION)],
  ['cluster-enabled', refused(`${REPLICATION}, while cluster and standalone clients both work without a setting`)],
  ['cluster-announce-ip', refused('advertise sets the address at which others reach this node')],
  ['masterauth', refused('nodes authenticate each other with peer-secret')],
  ['min-replicas-to-write', refused('"kvctl keyspace set --default --w 2" sets how many nodes must hold a write')],
  ['user', refused(USERS)],
  ['aclfile', refused(USERS)],
  ['rename-command', refused(USERS)],
  ['tls-port', refused(TLS)],
  ['tls-auth-clients', refused('set tls-clients to mutual to require client certificates')],
  ['io-threads', refused('cores sets the number of processes of a node')],
  ['proto-max-bulk-len', refused('max-value-bytes sets the largest value')],
  ['lua-time-limit', refused('script-max-steps limits a script')],
  ['busy-reply-threshold', refused('script-max-steps limits a script')],
  ['include', refused('kvd reads one config file, and flags and KVD_* variables override it')],
  ['loadmodule', refused('kvd has no modules, but runs Lua scripts and functions')],
  ['tcp-keepalive', refused('kvd chooses its socket options itself, and "CONFIG SET timeout" closes idle clients')],
  ...[...LIVE_SETTINGS].map(([name, { field }]): [string, Translator] => [
    name,
    refused(`use "CONFIG SET ${name}" while the node runs`, String(liveSettings()[field])),
  ]),
]);

/** The rest of the redis.conf that Redis ships. These names are recognized in files and variables, but are not flags. */
const FAMILIES: readonly (readonly [names: RegExp, translator: Translator])[] = [
  [/^supervised$/, refused(FOREGROUND, 'no')],
  [/^(?:rdb|stop-writes-on-bgsave)/, refused(SNAPSHOTS)],
  [/^(?:aof-|auto-aof-|append(?:file|dir)name|no-appendfsync)/, refused(DURABILITY)],
  [/^(?:repl-|replica-|slave-|cluster-(?:config-file|node-timeout|require-))/, refused(REPLICATION)],
  [/^tls-(?:replication|cluster)$/, refused(TLS)],
  [/^(?:hash|list|set|zset|hll|stream|lazyfree|lfu|maxmemory|oom|jemalloc|acllog|proc|locale|tcp)-/, refused(TUNING)],
  [
    /^(?:hz|dynamic-hz|active(?:rehashing|defrag)|always-show-logo|disable-thp|client-\w+-buffer-limit)$/,
    refused(TUNING),
  ],
];

export const REDIS_FLAGS: readonly string[] = [...TRANSLATORS.keys()];

/** Undefined if the name is not known from Redis. */
export function translateRedisSetting(name: string, value: unknown): Translation | undefined {
  return (TRANSLATORS.get(name) ?? FAMILIES.find(([names]) => names.test(name))?.[1])?.(value);
}
