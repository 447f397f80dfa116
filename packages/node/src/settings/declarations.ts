/**
 * The name, range and default of each setting of a node. `NodeConfig` and its checks come from these tables, and so do
 * the flags, variables and config keys of `kvd`. In a `NodeConfig`, '' or 0 stands for a setting that is not set.
 *
 * `kvd` reads its settings before it loads a node, so this file is an entry point and imports little.
 */
import { EVENT_FLAGS, readEventFlags } from './event-flags.ts';
import { LIVE_DECLARATIONS } from './live-settings.ts';
import { MAX_MEMORY_BYTES, MAX_MEMORY_BYTES_LEAST } from './memory-shares.ts';
import {
  ANY_TEXT,
  choice,
  type Declarations,
  host,
  identifier,
  type Kind,
  list,
  milliseconds,
  offByDefault,
  onByDefault,
  path,
  port,
  PORT_MAX,
  range,
  secret,
  size,
  text,
  wholeNumber,
} from './setting-kinds.ts';

export { isLoopback } from '../runtime/address.ts';
/** @public The inferred types of the command line's settings name it. */
export type { LiveDeclaration } from './live-settings.ts';
/** @public The inferred types of the command line's settings name them. */
export type { Form, Rule } from './setting-kinds.ts';
export {
  type Declaration,
  type Declarations,
  identifier,
  isNumeric,
  type Kind,
  list,
  milliseconds,
  nameOf,
  offByDefault,
  path,
  port,
  PORT_MAX,
  text,
  type ValueOf,
  wholeNumber,
} from './setting-kinds.ts';

export const PEER_PORT_OFFSET = 10_000;
export const ADMIN_PORT_OFFSET = 20_000;
const MEBIBYTE = 1024 * 1024;
const DAY_MS = 86_400_000;
const DELETE_GRACE_MS_MAX = 30 * DAY_MS;
const KEEP_FLUSHED_MS = { least: 120_000, most: 30 * DAY_MS };
const WEIGHT_MAX = 1000;

export function defaultAdminPort(clientPort: number): number {
  return clientPort + ADMIN_PORT_OFFSET > PORT_MAX ? 0 : clientPort + ADMIN_PORT_OFFSET;
}

function databases(description: string): Kind<string> {
  return list(/^(\d|1[0-5])([,-](\d|1[0-5]))*$/, 'numbers from 0 to 15, as in 1,2 or 1-15', 'numbers', description);
}

/** The settings that `kvd dev` and `kvd autoscale` choose for each of their nodes. */
export const OWN_SETTINGS = {
  id: { ...identifier(32, 'id', 'name of this node'), isRequired: true },
  host: { ...host('address to listen on'), defaultValue: '127.0.0.1' },
  port: { ...port(1, 'port for Redis clients'), defaultValue: 7379 },
  peerPort: port(1, `port for the other nodes (default: port + ${PEER_PORT_OFFSET})`),
  adminPort: port(
    0,
    `port of the console, metrics and health; 0: none (default: port + ${ADMIN_PORT_OFFSET}, if that is a port)`,
  ),
  /** It has the users and the TLS of the client port. */
  sentinelPort: port(0, 'port on which the node behaves as a Redis Sentinel (default: none)'),
  dataDirectory: {
    ...path('directory', "directory of this node's data, created if missing"),
    name: 'data',
    isRequired: true,
  },
  /** Every member of the first ring, as `id=host:port,…`. A node that joins has ''. */
  initialMembers: list(
    /^[^=\s]+=\S+$/,
    'id=host:port,… with every member of the cluster, this node included',
    'members',
    'id=host:port[@peerPort][xCORES][/weight][+[datacenter:]zone],…: the founding members, including this node; give the same list at every start',
  ),
  /** Read at the first start only. */
  join: {
    ...text(
      /^(?:\[[^\]\s]+\]|[^:\s[\]]+):\d{1,5}$/,
      'host:port of any member, with its client port',
      'host:port',
      'any member of a running cluster that this node is to join, in place of --initial-members',
    ),
    inCode: ANY_TEXT,
  },
  /** With `new`, an empty node may found the cluster together with other empty nodes. */
  clusterState: {
    ...choice(
      ['new', 'existing'],
      'with existing, a node whose directory is empty starts, but refuses requests until it has heard from a member that has data',
    ),
    defaultValue: 'new',
  },
  /**
   * A joining node needs it if others do not reach it where it listens, and a member needs it if it has moved. The others
   * may have moved too, so they are also looked for where `initialMembers` says.
   */
  advertise: {
    ...text(
      /^(?:\[[^\]\s]+\]|[^:\s[\]]+):\d{1,5}(?:@\d{1,5})?$/,
      'host:port[@peerPort]',
      'host:port',
      'where others reach this node, if it has moved to another address; the cluster adopts the new one',
    ),
    inCode: ANY_TEXT,
  },
  /** Read at the first start only. Without it, a key has as many replicas as the N of `consistency`. */
  replicas: list(
    /^(?:\d{1,2}|[A-Za-z0-9._-]{1,31}=\d{1,2}(?:,[A-Za-z0-9._-]{1,31}=\d{1,2})*)$/,
    '1 to 16, or datacenter=number,… as in eu=3,us=2',
    'count',
    'replicas of each key in a new cluster; the same on all its nodes',
  ),
  datacenter: identifier(31, 'name', 'data centre that this node is in; it must match --initial-members'),
  zone: identifier(63, 'zone', 'zone that this node is in; it must match --initial-members'),
  weight: {
    ...wholeNumber(1, WEIGHT_MAX, 'number', 'with --join: its share of the keys, relative to a node of weight 1'),
    defaultValue: 1,
    inCode: {
      allowed: `above 0 and at most ${WEIGHT_MAX}`,
      accepts: (value: unknown): value is number => typeof value === 'number' && value > 0 && value <= WEIGHT_MAX,
    },
  },
  /** CLUSTER SLOTS, SHARDS and NODES name it instead of the shared port. `kvd start` listens on it, and the node does not. */
  announcedPort: {
    ...port(
      1,
      'with --cores: first of consecutive ports, one for each process, through which cluster clients reach it directly (default: none)',
    ),
    name: 'direct-port',
  },
  logLevel: {
    ...choice(['debug', 'info', 'warn', 'error'], 'how much is logged to stderr', 'level'),
    defaultValue: 'info',
  },
} as const satisfies Declarations;

/** The settings that `kvd dev` and `kvd autoscale` pass on to all their nodes. */
export const SHARED_SETTINGS = {
  logFormat: { ...choice(['text', 'json'], 'log lines for people, or for machines', 'format'), defaultValue: 'text' },
  requirepass: secret(1, 'password', 'password that clients must give'),
  /** A shorter secret could be found by brute force from one observed handshake. */
  peerSecret: secret(16, 'secret', 'shared secret with which nodes authenticate each other'),
  unsafeNoAuth: offByDefault('lets other machines in without a password or a peer secret'),
  /** Intermediate certificates follow the node's own. */
  tlsCertFile: path('file', "the node's certificate in PEM; switches TLS on, and is read again when it changes"),
  tlsKeyFile: path('file', 'the private key of that certificate'),
  /** Under `mutual`, these authorities also sign the certificates of clients. */
  tlsCaFile: path('file', 'the authorities that sign the certificates of nodes'),
  tlsClients: {
    ...choice(
      ['allow', 'require', 'mutual'],
      'with a certificate: clients may use TLS, must use it, or must also present a certificate',
    ),
    defaultValue: 'require',
  },
  /**
   * `allow` accepts both kinds of peer connection and dials in plain text, `prefer` accepts both and dials with TLS, and
   * `require` uses only TLS. Nodes work together while they are at most one step apart.
   */
  tlsPeers: {
    ...choice(
      ['allow', 'prefer', 'require'],
      'with a certificate: the three steps by which a running cluster switches to TLS between its nodes',
    ),
    defaultValue: 'require',
  },
  flush: onByDefault('whether FLUSHDB and FLUSHALL are allowed'),
  /** Longer: more time to notice a mistake. Costs: the flushed data keeps its disk space for that long. */
  keepFlushedMs: {
    ...milliseconds(
      0,
      KEEP_FLUSHED_MS.most,
      'time for which FLUSHDB and FLUSHALL can be undone, such as 1h; 0: no undo',
    ),
    // Whoever writes 3600 means seconds, and would find out only when the undo is needed.
    accepts: (value): value is number =>
      value === 0 || range(KEEP_FLUSHED_MS.least, KEEP_FLUSHED_MS.most).accepts(value),
    allowed: '0, or 2 minutes to 30 days',
    inCode: range(0, KEEP_FLUSHED_MS.most),
    name: 'keep-flushed',
    placeholder: 'duration',
    defaultValue: 0,
  },
  /** With `per-slot`, others may see one slot's transaction without the rest, and one may fail alone. */
  transactions: {
    ...choice(
      ['one-slot', 'per-slot'],
      'EXEC on several slots with more than SET, DEL and EXPIRE: refused (one-slot), or run slot by slot (per-slot)',
    ),
    defaultValue: 'one-slot',
  },
  clientMode: {
    ...choice(
      ['auto', 'standalone'],
      'what INFO tells tools: a cluster in database 0 only (auto), or never (standalone)',
    ),
    defaultValue: 'auto',
  },
  clientPortSentinel: onByDefault('whether the client port answers SENTINEL too; Redis Insight needs no'),
  sentinelNames: list(
    /^[A-Za-z0-9._-]{1,64}=(?:\d|1[0-5])(?:,[A-Za-z0-9._-]{1,64}=(?:\d|1[0-5]))*$/,
    'name=database,… as in mymaster=0,jobs=1, with databases from 0 to 15',
    'name=database,…',
    'master names for clients of Sentinel, besides db0 to db15',
  ),
  /** CONFIG SET overrides it. */
  notifyKeyspaceEvents: text(
    { test: (flags) => readEventFlags(flags) !== undefined },
    `some of the characters ${EVENT_FLAGS}, such as KEA for all events or Ex for expired keys`,
    'flags',
    'keyspace notifications to publish, as in Redis',
  ),
  consistentDatabases: databases('in a new cluster: databases that are strictly serializable, for queues and locks'),
  shards: {
    ...wholeNumber(
      1,
      256,
      'count',
      'in a new cluster: shards of each consistent database; four for each core that it should ever use',
    ),
    defaultValue: 1,
  },
  singleSlotDatabases: databases(
    'in a new cluster: databases that keep all their keys in one slot, so that any keys work together',
  ),
  maxValueBytes: { ...size(1, 64 * MEBIBYTE, 'largest value that a client may write'), defaultValue: 8 * MEBIBYTE },
  /**
   * Smaller: more reads from disk, and clients are held back sooner. The heap keeps to its share when Node was started
   * with `heapFlags`, as `kvd` does.
   */
  maxMemoryBytes: {
    ...size(MAX_MEMORY_BYTES_LEAST, 2 ** 40, 'memory limit of a node process'),
    defaultValue: MAX_MEMORY_BYTES,
  },
  /** A simple Lua instruction takes one step. The node serves nobody while a script runs, and others give up on it after 1.5 s. */
  scriptStepsMax: {
    ...wholeNumber(100_000, 2_000_000_000, 'steps', 'steps after which a Lua script is ended'),
    name: 'script-max-steps',
    defaultValue: 500_000_000,
  },
  /** It includes garbage, and comes on top of `maxMemoryBytes`. */
  scriptMemoryBytes: {
    ...size(MEBIBYTE, 512 * MEBIBYTE, 'memory that a running Lua script may take'),
    name: 'script-max-memory-bytes',
    defaultValue: 64 * MEBIBYTE,
  },
  /** Shorter: members are known to be dead sooner. Costs: messages. */
  gossipIntervalMs: { ...milliseconds(10, 60_000, 'time between two rounds of gossip'), defaultValue: 1000 },
  /** Shorter: divergence heals sooner. Costs: reads of leaves. */
  antiEntropyIntervalMs: {
    ...milliseconds(100, DAY_MS, 'time between two comparisons with another owner'),
    defaultValue: 60_000,
  },
  /** Shorter: space is freed sooner. Below twice the longest request timeout, a late request could bring an old value back. */
  deleteGraceMs: {
    ...milliseconds(60_000, DELETE_GRACE_MS_MAX, 'minimum time for which tombstones are kept'),
    defaultValue: 600_000,
    inCode: range(1000, DELETE_GRACE_MS_MAX),
  },
  /** Raise it on busy machines, where short delays are normal. */
  slowMemberMs: { ...milliseconds(10, 1000, 'minimum reply time at which requests avoid a member'), defaultValue: 40 },
  /** Shorter: a restart ends sooner. Costs: the first clients of a node that is still cold wait longer. */
  warmUpMs: {
    ...milliseconds(0, 600_000, 'longest time for which a node that starts in a busy cluster warms up; 0: no warm-up'),
    defaultValue: 16_000,
  },
  /** Lower: other data centres get writes later, and requests that they must answer take longer. */
  linkBytesPerSecond: {
    ...size(0, 2 ** 40, 'maximum bytes per second that a node sends to other data centres; 0: no limit'),
    defaultValue: 0,
  },
  /** Metrics and health need neither a login nor TLS. */
  adminHost: { ...host('address of the console, metrics and health'), defaultValue: '127.0.0.1' },
  console: onByDefault('whether the admin port serves the web console; metrics and health stay on'),
  ...LIVE_DECLARATIONS,
} as const satisfies Declarations;

export const NODE_SETTINGS: Declarations = { ...OWN_SETTINGS, ...SHARED_SETTINGS };
