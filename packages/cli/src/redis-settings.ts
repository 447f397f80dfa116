/**
 * The settings of redis.conf that kvd names or does differently. Each becomes a setting of kvd, asks for what kvd does anyway,
 * or is ignored with a warning. It is refused only if ignoring it would change safety or answers.
 */

export type Translation =
  | { readonly kind: 'renamed'; readonly name: string; readonly value: unknown }
  | { readonly kind: 'satisfied' }
  /** `instead` is given if users may count on the setting. */
  | { readonly kind: 'ignored'; readonly instead: string | undefined }
  | { readonly kind: 'refused'; readonly advice: string };

/** A value of several words is an array. */
type Translator = (value: unknown) => Translation;

const LIMIT = '"kvctl database set 0 --max-bytes 50GiB --evict lru"';
const REPLICATION = 'kvd nodes form a cluster through initial-members or join, and replicas sets the number of copies';
const WRITE_QUORUM = '"kvctl keyspace set --default --w 2" sets how many nodes must hold a write';
const USERS = 'ACL SETUSER creates a user or denies a command, and the cluster stores that';
const TLS =
  'tls-cert-file, tls-key-file and tls-ca-file switch TLS on for all ports, and tls-clients and tls-peers say who must use it';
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

function ignored(instead?: string, actual?: string): Translator {
  return (value) => (wordOf(value) === actual ? { kind: 'satisfied' } : { kind: 'ignored', instead });
}

function databases(value: unknown): Translation {
  return (Number(wordOf(value)) <= 16 ? ignored : refused)('kvd always has 16 databases', '16')(value);
}

function loadModule(value: unknown): Translation {
  if ([value].flat().every((path) => /json\.so$/.test(wordOf(path)))) return { kind: 'satisfied' };
  return { kind: 'refused', advice: 'kvd has JSON documents, Lua scripts and functions, but loads no modules' };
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
    return {
      kind: 'refused',
      advice: 'kvd listens on one address, so keep one, such as 127.0.0.1 for this machine only',
    };
  return renamed('host')(address === '*' ? '0.0.0.0' : address.replace('::*', '::'));
}

const TRANSLATORS: ReadonlyMap<string, Translator> = new Map<string, Translator>([
  ['bind', bind],
  ['dir', renamed('data')],
  ['loglevel', (value) => renamed('log-level')(LOG_LEVELS.get(wordOf(value)) ?? value)],
  ['tls-ca-cert-file', renamed('tls-ca-file')],
  [
    'maxmemory',
    refused(`data lives on disk, so limit a database with ${LIMIT}, and a node's RAM with max-memory-bytes`, '0'),
  ],
  ['maxmemory-policy', ignored(`each database has its own eviction policy, which you set with ${LIMIT}`, 'noeviction')],
  ['appendonly', ignored('kvd logs every write', 'yes')],
  [
    'appendfsync',
    ignored('kvd syncs every write, unless you run "kvctl keyspace set --default --durability interval"', 'always'),
  ],
  ['save', ignored('kvd keeps all data on disk, and "kvctl backup" takes a backup', '')],
  ['dbfilename', ignored('kvd does not load this file at its start, but "kvctl import" does')],
  ['daemonize', ignored('kvd stays in the foreground, so run it under systemd or in a container', 'no')],
  ['pidfile', ignored('kvd writes its process id to kvd.pid in the data directory')],
  ['logfile', ignored('kvd logs to stderr', '')],
  ['databases', databases],
  ['protected-mode', ignored('other machines need requirepass and peer-secret, unless you set unsafe-no-auth', 'yes')],
  ['maxclients', ignored('a process takes 10000 clients, or fewer if "ulimit -n" is low', '10000')],
  ['unixsocket', refused('kvd listens on TCP only, at host and port', '')],
  ['replicaof', refused(REPLICATION, '')],
  ['slaveof', refused(REPLICATION, '')],
  [
    'cluster-enabled',
    refused(`${REPLICATION}, while cluster and standalone clients both work without a setting`, 'no'),
  ],
  ['cluster-announce-ip', refused('advertise sets the address at which others reach this node', '')],
  ['masterauth', ignored('nodes authenticate each other with peer-secret', '')],
  ['min-replicas-to-write', refused(WRITE_QUORUM, '0')],
  ['user', refused(USERS)],
  ['aclfile', refused(USERS, '')],
  ['rename-command', refused(USERS)],
  ['tls-port', refused(TLS, '0')],
  ['tls-auth-clients', refused('set tls-clients to mutual to require client certificates', 'no')],
  ['io-threads', ignored('cores sets the number of processes of a node', '1')],
  ['proto-max-bulk-len', ignored('max-value-bytes sets the largest value')],
  ['lua-time-limit', ignored('script-max-steps limits a script')],
  ['busy-reply-threshold', ignored('script-max-steps limits a script')],
  ['include', refused('kvd reads one config file, and flags and KVD_* variables override it')],
  ['loadmodule', loadModule],
  ['tcp-keepalive', ignored()],
]);

/** The first words of the settings that tune parts of Redis and Valkey which kvd does not have. */
const TUNING = `acllog active activedefrag activerehashing always-show-logo aof appenddirname appendfilename array auto-aof
  availability-zone bgsave bind-source-addr bio client-output-buffer-limit client-query-buffer-limit commandlog crash
  disable-thp dual-channel dynamic-hz enable events-per-io-thread extended-redis hash hide-user-data hll hz ignore-warnings
  io-threads jemalloc key-memory latency-tracking lazyfree lfu list locale log-timestamp lookahead masteruser max-new
  min-replicas-max-lag min-slaves-max-lag mptcp no-appendfsync oom prefetch primaryauth primaryuser proc propagation
  rdb rdbchecksum rdbcompression rdma repl replica sanitize server set shutdown slave slot-migration slowlog-entry socket-mark
  stop-writes stream supervised syslog tcp tls-auto-reload tls-prefer tls-session unixsocketgroup unixsocketperm vset zset`;

/** The rest of redis.conf. These names are recognized in files and variables, but are not flags. */
const FAMILIES: readonly (readonly [names: RegExp, translator: Translator])[] = [
  [/^min-slaves-to-write$/, refused(WRITE_QUORUM, '0')],
  [/^acl-pubsub-default$/, refused('give each user its channels with ACL SETUSER', 'resetchannels')],
  [/^import-mode$/, refused('keys always expire, and "kvctl import" copies those of another server', 'no')],
  [/^tls-(?:replication|cluster)$/, refused(TLS, 'no')],
  [/^tls-auth-clients-user$/, refused(TLS, 'off')],
  [/^tls-(?:ca-cert-dir|cipher|client-|dh-|key-file-pass|protocols)/, refused(TLS, '')],
  [new RegExp(`^(?:${TUNING.replace(/\s+/g, '|')})(?:[-_][\\w-]+)?$`), ignored()],
  // These leave out mistyped names of kvd, such as cluster-sate and maxmemory-bytes.
  [/^cluster-(?:slot|slave|[a-r])[\w-]+$/, ignored()],
  [/^maxmemory-(?:samples|clients|eviction-tenacity)$/, ignored()],
];

export const REDIS_FLAGS: readonly string[] = [...TRANSLATORS.keys()];

/** Undefined if the name is not known from Redis. */
export function translateRedisSetting(name: string, value: unknown): Translation | undefined {
  return (TRANSLATORS.get(name) ?? FAMILIES.find(([names]) => names.test(name))?.[1])?.(value);
}
