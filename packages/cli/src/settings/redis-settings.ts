/**
 * The settings of redis.conf that kvd names or does differently. Each becomes a setting of kvd, asks for what kvd does anyway,
 * or is ignored with a warning. It is refused only if ignoring it would change safety or answers.
 */
import { createHash } from 'node:crypto';
import { isLoopback, SHARED_SETTINGS } from '@kvd/node/internal/settings';
import { parseSize } from '../size.ts';

/** `difference` is given if kvd does only a part of what the setting asks for. */
export type Translation =
  | { readonly kind: 'renamed'; readonly name: string; readonly value: unknown; readonly difference?: string }
  | { readonly kind: 'satisfied'; readonly difference?: string }
  /** `instead` is given if users may count on the setting. */
  | { readonly kind: 'ignored'; readonly instead: string | undefined }
  | { readonly kind: 'refused'; readonly advice: string };

/** Returns the value of another setting from the same source. */
export type Siblings = (name: string) => unknown;
/** A value of several words is an array. */
type Translator = (value: unknown, siblings: Siblings) => Translation;

const SATISFIED: Translation = { kind: 'satisfied' };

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

function renamed(name: string): (value: unknown) => Translation {
  return (value) => ({ kind: 'renamed', name, value });
}

/** `actual` are the values that describe what kvd does. */
function refused(advice: string, ...actual: readonly string[]): (value: unknown) => Translation {
  return (value) => (actual.includes(wordOf(value)) ? SATISFIED : { kind: 'refused', advice });
}

function ignored(instead?: string, actual?: string): (value: unknown) => Translation {
  return (value) => (wordOf(value) === actual ? SATISFIED : { kind: 'ignored', instead });
}

function databases(value: unknown): Translation {
  return (Number(wordOf(value)) <= 16 ? ignored : refused)('kvd always has 16 databases', '16')(value);
}

function loadModule(value: unknown): Translation {
  if (/json\.so$/.test(wordOf([value].flat()[0]))) return SATISFIED;
  return { kind: 'refused', advice: 'kvd has JSON documents, Lua scripts and functions, but loads no modules' };
}

export function wordOf(value: unknown): string {
  if (typeof value === 'boolean') return value ? 'yes' : 'no';
  if (Array.isArray(value)) return value.map(wordOf).join(' ');
  return (typeof value === 'string' ? value : JSON.stringify(value)).trim().toLowerCase();
}

function wordsOf(value: unknown): readonly string[] {
  if (Array.isArray(value)) return value.map(String);
  return typeof value === 'string' ? (value.match(/\S+/g) ?? []) : [];
}

function maxMemory(value: unknown): Translation {
  if (parseSize(wordOf(value)) === 0) return SATISFIED;
  const advice = `data lives on disk, so limit a database with ${LIMIT}, and a node's RAM with max-memory-bytes`;
  return { kind: 'refused', advice };
}

/**
 * Redis marks an optional address with `-`, and writes all addresses as `*`. kvd listens on one address, and prefers one
 * that other machines can reach.
 */
function bind(value: unknown): Translation {
  const written = wordsOf(value).flatMap(wordsOf);
  const hostOf = (word: string): string => word.replace(/^-/, '').replace(/^\*$/, '0.0.0.0').replace('::*', '::');
  const required = written.filter((word) => !word.startsWith('-'));
  const candidates = (required.length > 0 ? required : written).map(hostOf);
  const host = candidates.find((each) => !isLoopback(each)) ?? candidates[0];
  if (host === undefined) return { kind: 'refused', advice: 'kvd needs an address, such as 127.0.0.1' };
  const others = written.map(hostOf).filter((each) => each !== host);
  if (others.length === 0) return renamed('host')(host);
  const all = others.some((each) => each.includes(':')) ? '::' : '0.0.0.0';
  const difference = `kvd listens on ${host}, and not on ${others.join(' or ')}; "bind ${all}" with requirepass opens all addresses`;
  return { kind: 'renamed', name: 'host', value: host, difference };
}

/** redis-defaults.ts checks that there is a certificate. */
function tlsPort(value: unknown, siblings: Siblings): Translation {
  if (wordOf(value) === '0') return SATISFIED;
  if (wordOf(siblings('port') ?? '0') === '0') return renamed('port')(value);
  const advice =
    'kvd has one client port; set "port 0" for TLS only, or remove tls-port and set "tls-clients allow" for both kinds of client';
  return { kind: 'refused', advice };
}

/** redis-defaults.ts applies the value, because it means nothing without a certificate. */
function tlsAuthClients(value: unknown, siblings: Siblings): Translation {
  if (wordOf(value) === 'yes' && wordOf(siblings('tls-clients') ?? 'mutual') !== 'mutual')
    return { kind: 'refused', advice: 'tls-clients lets clients in without a certificate, so remove one of them' };
  return refused('it must be yes, no or optional', 'yes', 'no', 'optional')(value);
}

const ALL_KEYS = ['~*', 'allkeys'];
const ALL_CHANNELS = ['&*', 'allchannels'];
const ALL_COMMANDS = ['+@all', 'allcommands'];
const NO_RESTRICTION = ['on', 'nopass', 'alldbs', 'sanitize-payload', 'skip-sanitize-payload'].concat(
  ALL_KEYS,
  ALL_CHANNELS,
  ALL_COMMANDS,
);

/** CONFIG REWRITE adds a line for the user `default` to every file. In Redis, that line overrides `requirepass`. */
function user(value: unknown, siblings: Siblings): Translation {
  const [name, ...words] = wordsOf(value);
  const passwords = words.filter((word) => /^[#>]/.test(word));
  const rules = words.filter((word) => !passwords.includes(word)).map(wordOf);
  const hasAny = (wanted: readonly string[]): boolean => rules.some((rule) => wanted.includes(rule));
  const hasAllRights = [['on'], ALL_KEYS, ALL_COMMANDS].every(hasAny) && rules.every((r) => NO_RESTRICTION.includes(r));
  if (name !== 'default' || !hasAllRights) return { kind: 'refused', advice: USERS };
  const password = String(siblings('requirepass') ?? '');
  const spellings = password === '' ? [] : [`>${password}`, `#${createHash('sha256').update(password).digest('hex')}`];
  const isOpen = passwords.length === 0 && rules.includes('nopass');
  if (!isOpen && !(passwords.length > 0 && passwords.every((each) => spellings.includes(each)))) {
    const advice = 'the password of the user default must be that of requirepass; set requirepass and remove this line';
    return { kind: 'refused', advice };
  }
  if (isOpen && password !== '')
    return { kind: 'satisfied', difference: 'kvd asks for requirepass despite nopass; remove one of them' };
  // Redis 6.0 has no rights for channels.
  if (!hasAny(ALL_CHANNELS))
    return { kind: 'satisfied', difference: 'the user default may use all channels; add "&*"' };
  return SATISFIED;
}

const TRANSLATORS: ReadonlyMap<string, Translator> = new Map<string, Translator>([
  ['bind', bind],
  ['dir', renamed('data')],
  ['loglevel', (value) => renamed('log-level')(LOG_LEVELS.get(wordOf(value)) ?? value)],
  ['tls-ca-cert-file', (value) => (value === '' ? SATISFIED : renamed('tls-ca-file')(value))],
  ['maxmemory', maxMemory],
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
  ['replicaof', refused(REPLICATION, '', 'no one')],
  ['slaveof', refused(REPLICATION, '', 'no one')],
  [
    'cluster-enabled',
    refused(`${REPLICATION}, while cluster and standalone clients both work without a setting`, 'no'),
  ],
  ['cluster-announce-ip', refused('advertise sets the address at which others reach this node', '')],
  ['masterauth', ignored('nodes authenticate each other with peer-secret', '')],
  ['min-replicas-to-write', refused(WRITE_QUORUM, '0')],
  ['user', user],
  ['aclfile', refused(USERS, '')],
  ['rename-command', refused(USERS)],
  ['tls-port', tlsPort],
  ['tls-auth-clients', tlsAuthClients],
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
  [/^tls-(?:replication|cluster)$/, refused(TLS, 'no', 'yes')],
  [/^tls-protocols$/, refused('kvd accepts TLSv1.2 and TLSv1.3', '', 'tlsv1.2 tlsv1.3', 'tlsv1.3 tlsv1.2')],
  [/^tls-auth-clients-user$/, refused(TLS, 'off')],
  [/^tls-(?:ca-cert-dir|cipher|client-|dh-|key-file-pass)/, refused(TLS, '')],
  [new RegExp(`^(?:${TUNING.replace(/\s+/g, '|')})(?:[-_][\\w-]+)?$`), ignored()],
  // These leave out mistyped names of kvd, such as cluster-sate and maxmemory-bytes.
  [/^cluster-(?:slot|slave|[a-r])[\w-]+$/, ignored()],
  [/^maxmemory-(?:samples|clients|eviction-tenacity)$/, ignored()],
];

export const REDIS_FLAGS: readonly string[] = [...TRANSLATORS.keys()];

/** Undefined if the name is not known from Redis. */
export function translateRedisSetting(name: string, value: unknown, siblings: Siblings): Translation | undefined {
  return (TRANSLATORS.get(name) ?? FAMILIES.find(([names]) => names.test(name))?.[1])?.(value, siblings);
}

/** The names that kvd and Redis or Valkey both have. */
export const SHARED_NAMES: readonly string[] = `port requirepass timeout tls-cert-file tls-key-file log-format
  notify-keyspace-events slowlog-log-slower-than slowlog-max-len latency-monitor-threshold tracking-table-max-keys`.split(
  /\s+/,
);

/** Translates a value of redis.conf that kvd's setting of the same name does not take. Undefined for any other value. */
export function translateSharedSetting(name: string, value: unknown, siblings: Siblings): Translation | undefined {
  if (value === '' && ['requirepass', 'tls-cert-file', 'tls-key-file'].includes(name)) return SATISFIED;
  if (name === 'port' && value === '0' && wordOf(siblings('tls-port') ?? '0') !== '0') return SATISFIED;
  if (name === 'log-format' && ['legacy', 'logfmt'].includes(wordOf(value)))
    return ignored('kvd logs as text or json', 'legacy')(value);
  const { most } = SHARED_SETTINGS.slowLogLengthMax;
  if (name === 'slowlog-max-len' && Number(value) > most)
    return { kind: 'renamed', name, value: most, difference: `kvd keeps at most ${most} entries` };
  return undefined;
}
