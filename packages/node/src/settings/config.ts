/**
 * Configuration of one node: plain data, as the command line, the environment or a file give it. `resolveConfig` fills in the
 * defaults and checks every value.
 */
import type { EngineOptions } from '@kvd/lsm';
import { type Consistency, checkConsistency, DATABASES, type MemberAddress } from '@kvd/replication';
import { isDatacenterName, isZoneName, parseInitialMembers, parseReplicas, type Ring, RingError } from '@kvd/ring';
import { EVENT_FLAGS, readEventFlags } from './event-flags.ts';
import { NodeError } from '../errors.ts';
import { isLoopback } from '../runtime/address.ts';
import { MAX_MEMORY_BYTES, MAX_MEMORY_BYTES_LEAST } from './memory-shares.ts';

export interface NodeConfig {
  /** Name of this node, one of the initial members: 1-32 characters of [A-Za-z0-9._-]. */
  readonly id: string;
  /**
   * Address to listen on.
   * @default '127.0.0.1'
   */
  readonly host?: string;
  /**
   * RESP port.
   * @default 7379
   */
  readonly port?: number;
  /** Port for peers. Default: port + 10000. */
  readonly peerPort?: number;
  /**
   * For a core of a node: a port that leads to this process alone. CLUSTER SLOTS, SHARDS and NODES name it instead of
   * the shared port. The node does not listen on it; `kvd start --direct-port` does. 0: none.
   * @default 0
   */
  readonly announcedPort?: number;
  /**
   * Port on which the node behaves as a Redis Sentinel, with the users and TLS of the client port. 0: none.
   * @default 0
   */
  readonly sentinelPort?: number;
  /**
   * More master names for clients of Sentinel, each with its database: `mymaster=0,jobs=1`. The same at all members.
   * @default ''
   */
  readonly sentinelNames?: string;
  /**
   * Whether the client port answers SENTINEL too. Some tools refuse a database that does.
   * @default 'yes'
   */
  readonly clientPortSentinel?: 'yes' | 'no';
  /** Directory of this node's data; made when missing. */
  readonly dataDirectory: string;
  /**
   * `id=host:port[@peerPort][/weight][+[datacenter:]zone],…`: every member of the first ring, this one included. Read at the first start only. '' for a
   * node that joins.
   */
  readonly initialMembers: string;
  /**
   * `host:port` for clients of any member of a running cluster that this node is to join; '' where it is an initial member. Read at the
   * first start only.
   * @default ''
   */
  readonly join?: string;
  /**
   * With `existing`, a node whose directory is empty starts, but refuses requests until it has heard from a member that
   * has data. With `new`, such a node may found the cluster together with other empty nodes.
   * @default 'new'
   */
  readonly clusterState?: 'new' | 'existing';
  /**
   * `host:port[@peerPort]` where clients and the other nodes reach this one. A joining node needs it if that is not
   * where it listens. A member needs it if it has moved; the ring then takes the new address. The others may have moved
   * too, so they are also looked for where `initialMembers` says.
   * @default ''
   */
  readonly advertise?: string;
  /**
   * A joining node's share of the data, relative to the others: above 0, at most 1000.
   * @default 1
   */
  readonly weight?: number;
  /**
   * Copies of each key: `3`, or by data centre, `eu=3,us=2`. The same at all initial members. Read at the first start only. '': as many as the N of `consistency`.
   * @default ''
   */
  readonly replicas?: string;
  /**
   * Data centre that this node is in: 1-31 characters of [A-Za-z0-9._-]. The ring knows it, and a node that is given
   * another one does not start; '' skips this check.
   * @default ''
   */
  readonly datacenter?: string;
  /**
   * Zone that this node is in: 1-63 characters of [A-Za-z0-9._-]. The ring knows it, and a node that is given another
   * one does not start; '' skips this check.
   * @default ''
   */
  readonly zone?: string;
  /**
   * @default 'info'
   */
  readonly logLevel?: 'debug' | 'info' | 'warn' | 'error';
  /**
   * Form of the log on stderr: lines for people, or one JSON object per line for machines.
   * @default 'text'
   */
  readonly logFormat?: 'text' | 'json';
  /**
   * Password that clients must give, 1 to 512 characters; '' asks for none. Costs: nothing after AUTH.
   * @default ''
   */
  readonly requirepass?: string;
  /**
   * Secret that nodes prove to each other when they connect, the same at all of them, 16 to 512 characters; '' asks for none.
   * @default ''
   */
  readonly peerSecret?: string;
  /**
   * Lets `host` be an address that other machines can reach although there is no password or no peer secret.
   * @default false
   */
  readonly unsafeNoAuth?: boolean;
  /**
   * Whether FLUSHDB and FLUSHALL are allowed at this node.
   * @default 'yes'
   */
  readonly flush?: 'yes' | 'no';
  /**
   * What EXEC does with keys of several slots. `one-slot`: it refuses them. `per-slot`: the commands on each slot are a transaction of their own. Costs: others may
   * see one of them without the others, and one may fail alone.
   * @default 'one-slot'
   */
  readonly transactions?: 'one-slot' | 'per-slot';
  /**
   * What INFO tells tools that choose their mode by it. `auto`: a cluster in database 0, and a standalone server in the
   * others. `standalone`: a standalone server in all.
   * @default 'auto'
   */
  readonly clientMode?: 'auto' | 'standalone';
  /**
   * The keyspace notifications to publish, as in Redis. The same at all members. CONFIG SET overrides it.
   * @default ''
   */
  readonly notifyKeyspaceEvents?: string;
  /**
   * The single-slot databases of a new cluster, such as `1,2` or `1-15`. The same at all initial members. Read at the
   * first start only.
   * @default ''
   */
  readonly singleSlotDatabases?: string;
  /**
   * The consistent databases of a new cluster, in the same form.
   * @default ''
   */
  readonly consistentDatabases?: string;
  /**
   * PEM file with this node's certificate, followed by any intermediate ones; '' for no TLS. The three files are read
   * again when they change.
   * @default ''
   */
  readonly tlsCertFile?: string;
  /**
   * PEM file with the certificate's private key.
   * @default ''
   */
  readonly tlsKeyFile?: string;
  /**
   * PEM file with the authorities that sign the certificates of nodes, and of clients under `mutual`.
   * @default ''
   */
  readonly tlsCaFile?: string;
  /**
   * With a certificate: clients may use TLS, must use it, or must also present a certificate.
   * @default 'require'
   */
  readonly tlsClients?: 'allow' | 'require' | 'mutual';
  /**
   * With a certificate: `allow` accepts both kinds of peer connection and dials in plain text, `prefer` accepts both and
   * dials with TLS, `require` uses only TLS. Nodes work together while they are at most one step apart.
   * @default 'require'
   */
  readonly tlsPeers?: 'allow' | 'prefer' | 'require';
  /**
   * Address on which metrics and health are served. That port has neither authentication nor TLS.
   * @default '127.0.0.1'
   */
  readonly adminHost?: string;
  /** Port of metrics and health; 0: none. Default: port + 20000, or none where that is no port. */
  readonly adminPort?: number;
  /**
   * Largest value a client may write, bytes; at most 64 MiB.
   * @default 8 MiB
   */
  readonly maxValueBytes?: number;
  /**
   * Steps after which a Lua script is ended; a simple Lua instruction takes one. Larger: longer scripts can finish. Costs:
   * the node serves nobody while a script runs, and others give up on it after 1.5 s.
   * @default 500000000
   */
  readonly scriptStepsMax?: number;
  /**
   * Memory that a running Lua script may take, garbage included, bytes. It comes on top of `maxMemoryBytes`.
   * @default 64 MiB
   */
  readonly scriptMemoryBytes?: number;
  /**
   * Memory that the node's process is to stay below, bytes, its heap included; at least 384 MiB. Smaller: more reads from disk, and
   * clients are held back sooner. The heap keeps to its share when Node was started with `heapFlags`, as `kvd` does.
   * @default 512 MiB
   */
  readonly maxMemoryBytes?: number;
  /**
   * Milliseconds between two gossip exchanges. Shorter: members are known dead sooner. Costs: messages.
   * @default 1000
   */
  readonly gossipIntervalMs?: number;
  /**
   * Milliseconds between two comparisons with each other owner. Shorter: divergence heals sooner. Costs: reads of leaves.
   * @default 60000
   */
  readonly antiEntropyIntervalMs?: number;
  /**
   * Milliseconds for which deletes are remembered at least. Shorter: their room is free sooner. Costs: below twice the longest timeout of a
   * request, one that is still under way could bring an old value back.
   * @default 600000
   */
  readonly deleteGraceMs?: number;
  /**
   * The minimum reply time at which a member is slow. Raise it on busy machines, where short delays are normal.
   * @default 40
   */
  readonly slowMemberMs?: number;
  /**
   * Bytes that the node sends to other data centres in a second at most; 0: as many as the links take. Lower: room for others on the link. Costs: the other data
   * centres hear of writes later, and requests that they must answer take longer.
   * @default 0
   */
  readonly linkBytesPerSecond?: number;
  /** Defaults of the one keyspace: see DEFAULT_CONSISTENCY. */
  readonly consistency?: Partial<Consistency>;
  /** Options of the storage engine. */
  readonly engine?: EngineOptions;
}

/** N=3, R=2, W=2, sloppy, answered after fdatasync. */
export const DEFAULT_CONSISTENCY: Consistency = Object.freeze({
  n: 3,
  r: 2,
  w: 2,
  pr: 0,
  pw: 0,
  dw: 0,
  mode: 'sloppy',
  durability: 'sync',
  timeoutMs: 5000,
});

export const VALUE_BYTES_MAX = 64 * 1024 * 1024;
export const KEY_BYTES_MAX = 64 * 1024;
export const SENTINEL_NAME_LENGTH_MAX = 64;

/** The most replicas that a ring allows; see its options. */
const REPLICAS_MAX = 16;
/** The timeout must be shorter than the time for which repeated requests are remembered (driver.ts). */
export const TIMEOUT_MS_MAX = 30_000;
const ADMIN_PORT_OFFSET = 20_000;
/** The same limit as in Redis. */
export const PASSWORD_CHARACTERS_MAX = 512;
/** A shorter secret could be found by brute force from one observed handshake. */
const PEER_SECRET_CHARACTERS_MIN = 16;

export const DEFAULTS = Object.freeze({
  host: '127.0.0.1',
  port: 7379,
  announcedPort: 0,
  sentinelPort: 0,
  sentinelNames: '',
  clientPortSentinel: 'yes' as const,
  join: '',
  clusterState: 'new' as const,
  advertise: '',
  weight: 1,
  replicas: '',
  datacenter: '',
  zone: '',
  logLevel: 'info' as const,
  logFormat: 'text' as const,
  requirepass: '',
  peerSecret: '',
  unsafeNoAuth: false,
  tlsCertFile: '',
  tlsKeyFile: '',
  tlsCaFile: '',
  tlsClients: 'require' as const,
  tlsPeers: 'require' as const,
  adminHost: '127.0.0.1',
  flush: 'yes' as const,
  transactions: 'one-slot' as const,
  clientMode: 'auto' as const,
  notifyKeyspaceEvents: '',
  singleSlotDatabases: '',
  consistentDatabases: '',
  maxValueBytes: 8 * 1024 * 1024,
  scriptStepsMax: 500_000_000,
  scriptMemoryBytes: 64 * 1024 * 1024,
  maxMemoryBytes: MAX_MEMORY_BYTES,
  gossipIntervalMs: 1000,
  antiEntropyIntervalMs: 60_000,
  deleteGraceMs: 600_000,
  slowMemberMs: 40,
  linkBytesPerSecond: 0,
});

/** At a lower rate, the messages that nodes always exchange would fill the link. */
const LINK_BYTES_PER_SECOND_LEAST = 64 * 1024;

/** Fills in defaults. Throws NodeError NODE_BAD_CONFIG that names the setting. */
export function resolveConfig(config: NodeConfig): Required<NodeConfig> {
  const port = config.port ?? DEFAULTS.port;
  const resolved: Required<NodeConfig> = {
    ...DEFAULTS,
    ...config,
    port,
    peerPort: config.peerPort ?? port + 10_000,
    adminPort: config.adminPort ?? defaultAdminPort(port),
    consistency: resolveConsistency({ ...consistencyFor(config.replicas), ...config.consistency }),
    engine: config.engine ?? {},
  };
  check(resolved);
  return resolved;
}

function defaultAdminPort(port: number): number {
  return port + ADMIN_PORT_OFFSET > 65_535 ? 0 : port + ADMIN_PORT_OFFSET;
}

function consistencyFor(text = ''): Partial<Consistency> {
  if (text === '') return {};
  const { replicas, datacenters = {} } = replicasOf(text);
  return quorumOf(replicas ?? Math.max(...Object.values(datacenters)));
}

/** A quorum of all copies. In a data centre with fewer copies, it is reduced to fit them. */
function quorumOf(n: number): Pick<Consistency, 'n' | 'r' | 'w'> {
  const quorum = Math.floor(n / 2) + 1;
  return { n, r: quorum, w: quorum };
}

/**
 * The configuration in an existing cluster. `replicas` only applies to a new cluster; after that the ring says how many
 * copies a key has. Otherwise a node with another number would use other quorums, which might not overlap with those of
 * the rest.
 */
export function configIn({ replicas, datacenters }: Ring, config: Required<NodeConfig>): Required<NodeConfig> {
  if (config.replicas === '') return config;
  const n = datacenters.size === 0 ? replicas : Math.max(...[...datacenters.values()].map((each) => each.replicas));
  return { ...config, consistency: { ...config.consistency, ...quorumOf(n) } };
}

/** Throws NODE_BAD_CONFIG. */
export function replicasOf(text: string): ReturnType<typeof parseReplicas> {
  if (text === '') return {};
  try {
    return parseReplicas(text);
  } catch (error) {
    if (!(error instanceof RingError)) throw error;
    return bad('replicas', text, '1 to 16, or datacenter=number,… as in eu=3,us=2');
  }
}

/** The numbers in a list such as `1,4-6`, ascending. Throws NODE_BAD_CONFIG. */
export function databasesOf(text: string, setting = 'single-slot-databases'): readonly number[] {
  const ranges = (text === '' ? [] : text.split(',')).map((item) => {
    const [, from, to = from] = /^\s*(\d+)(?:-(\d+))?\s*$/.exec(item) ?? [];
    if (Number(from) <= Number(to) && Number(to) < DATABASES) return [Number(from), Number(to)] as const;
    return bad(setting, text, `numbers from 0 to ${DATABASES - 1}, as in 1,2 or 1-15`);
  });
  const all = Array.from({ length: DATABASES }, (_, database) => database);
  return all.filter((database) => ranges.some(([from, to]) => from <= database && database <= to));
}

/** The database of each name in a list such as `mymaster=0,jobs=1`. Throws NODE_BAD_CONFIG. */
export function sentinelNamesOf(text: string): ReadonlyMap<string, number> {
  const names = new Map<string, number>();
  for (const item of text === '' ? [] : text.split(',')) {
    const [, name = '', database] = /^([A-Za-z0-9._-]+)=(\d+)$/.exec(item.trim()) ?? [];
    if (!(Number(database) < DATABASES) || name.length > SENTINEL_NAME_LENGTH_MAX) {
      const form = `each name of up to ${SENTINEL_NAME_LENGTH_MAX} characters of A-Z a-z 0-9 . _ -, each database from 0 to ${DATABASES - 1}`;
      bad('sentinel-names', text, `name=database,… as in mymaster=0,jobs=1, ${form}`);
    }
    if (names.has(name) || /^db(?:\d|1[0-5])$/.test(name))
      bad('sentinel-names', text, `a list of different names other than db0 to db15, and '${name}' is taken`);
    names.set(name, Number(database));
  }
  return names;
}

/** If only N is given, R and W are limited to N. */
function resolveConsistency(given: Partial<Consistency> = {}): Consistency {
  const { n, r, w } = { ...DEFAULT_CONSISTENCY, ...given };
  return { ...DEFAULT_CONSISTENCY, r: Math.min(r, n), w: Math.min(w, n), ...given };
}

function check(config: Required<NodeConfig>): void {
  if (!/^[A-Za-z0-9._-]{1,32}$/.test(config.id)) bad('id', config.id, '1-32 characters of A-Z a-z 0-9 . _ -');
  if (config.dataDirectory === '') bad('data', config.dataDirectory, 'the path of a directory');
  if (config.initialMembers === '' && config.join === '') {
    bad(
      'initial-members',
      '',
      `id=host:port,…, the same at all nodes, or --join must be given. For a cluster of one: --initial-members ${config.id}=${config.host}:${config.port}; to try kvd, kvd dev --nodes 1`,
    );
  }
  if (config.join !== '' && config.advertise === '' && ['0.0.0.0', '::'].includes(config.host)) {
    bad('host', config.host, 'with --join the address at which others reach this node, unless --advertise says it');
  }
  checkOneOf('cluster-state', config.clusterState, ['new', 'existing']);
  if (config.advertise !== '') advertisedAddress(config);
  if (!(config.weight > 0 && config.weight <= 1000)) bad('weight', String(config.weight), 'above 0 and at most 1000');
  if (config.datacenter !== '' && !isDatacenterName(config.datacenter)) {
    bad('datacenter', config.datacenter, '1-31 characters of A-Z a-z 0-9 . _ -');
  }
  if (config.zone !== '' && !isZoneName(config.zone)) bad('zone', config.zone, '1-63 characters of A-Z a-z 0-9 . _ -');
  checkRange('port', config.port, 1, 65_535);
  checkRange('peer-port', config.peerPort, 1, 65_535);
  checkRange('direct-port', config.announcedPort, 0, 65_535);
  if (config.peerPort === config.port) bad('peer-port', String(config.peerPort), 'a port other than --port');
  checkOneOf('log-level', config.logLevel, ['debug', 'info', 'warn', 'error']);
  checkOneOf('log-format', config.logFormat, ['text', 'json']);
  if (config.flush !== 'yes' && config.flush !== 'no') bad('flush', String(config.flush), 'yes or no');
  checkOneOf('transactions', config.transactions, ['one-slot', 'per-slot']);
  checkOneOf('client-mode', config.clientMode, ['auto', 'standalone']);
  if (readEventFlags(config.notifyKeyspaceEvents) === undefined)
    bad('notify-keyspace-events', config.notifyKeyspaceEvents, `some of the characters ${EVENT_FLAGS}`);
  const consistent = databasesOf(config.consistentDatabases, 'consistent-databases');
  if (databasesOf(config.singleSlotDatabases).some((database) => consistent.includes(database)))
    bad('consistent-databases', config.consistentDatabases, 'other numbers than in --single-slot-databases');
  if (config.host === '') bad('host', '', 'a host name or an address');
  checkRange('max-value-bytes', config.maxValueBytes, 1, VALUE_BYTES_MAX);
  checkRange('script-max-steps', config.scriptStepsMax, 100_000, 2_000_000_000);
  checkRange('script-max-memory-bytes', config.scriptMemoryBytes, 1024 * 1024, 512 * 1024 * 1024);
  checkRange('max-memory-bytes', config.maxMemoryBytes, MAX_MEMORY_BYTES_LEAST, 2 ** 40);
  checkRange('gossip-interval-ms', config.gossipIntervalMs, 10, 60_000);
  checkRange('anti-entropy-interval-ms', config.antiEntropyIntervalMs, 100, 86_400_000);
  checkRange('delete-grace-ms', config.deleteGraceMs, 1000, 30 * 86_400_000);
  checkRange('slow-member-ms', config.slowMemberMs, 10, 1000);
  if (config.linkBytesPerSecond !== 0) {
    checkRange('link-bytes-per-second', config.linkBytesPerSecond, LINK_BYTES_PER_SECOND_LEAST, 2 ** 40);
  }
  checkAdminPort(config);
  checkSentinel(config);
  checkSecrets(config);
  checkTls(config);
  checkDefaults(config.consistency as Consistency);
}

/** Where others reach the node, by `advertise`. Throws NODE_BAD_CONFIG. */
export function advertisedAddress({ id, advertise }: Pick<Required<NodeConfig>, 'id' | 'advertise'>): MemberAddress {
  try {
    const [member, second] = /[/+,]/.test(advertise) ? [] : parseInitialMembers(`${id}=${advertise}`);
    if (member !== undefined && second === undefined) return member;
  } catch (error) {
    if (!(error instanceof RingError)) throw error;
  }
  return bad('advertise', advertise, 'host:port[@peerPort], where clients and the other nodes reach this one');
}

function checkAdminPort({ adminHost, adminPort, port, peerPort }: Required<NodeConfig>): void {
  if (adminHost === '') bad('admin-host', '', 'a host name or an address');
  checkRange('admin-port', adminPort, 0, 65_535);
  if (adminPort === port || adminPort === peerPort) {
    bad('admin-port', String(adminPort), 'a port other than --port and --peer-port');
  }
}

function checkSentinel(config: Required<NodeConfig>): void {
  const { sentinelPort, port, peerPort, adminPort, announcedPort } = config;
  checkRange('sentinel-port', sentinelPort, 0, 65_535);
  if (sentinelPort !== 0 && [port, peerPort, adminPort, announcedPort].includes(sentinelPort))
    bad('sentinel-port', String(sentinelPort), 'a port other than --port, --peer-port, --admin-port and --direct-port');
  checkOneOf('client-port-sentinel', config.clientPortSentinel, ['yes', 'no']);
  sentinelNamesOf(config.sentinelNames);
}

function checkTls({ tlsCertFile, tlsKeyFile, tlsCaFile, tlsClients, tlsPeers }: Required<NodeConfig>): void {
  checkOneOf('tls-clients', tlsClients, ['allow', 'require', 'mutual']);
  checkOneOf('tls-peers', tlsPeers, ['allow', 'prefer', 'require']);
  const files = Object.entries({ 'tls-cert-file': tlsCertFile, 'tls-key-file': tlsKeyFile, 'tls-ca-file': tlsCaFile });
  const missing = files.find(([, path]) => path === '');
  if (missing === undefined || (files.every(([, path]) => path === '') && tlsClients !== 'mutual')) return;
  bad(missing[0], '', 'given for TLS, which needs a certificate, its key and an authority; "kvd certs" makes them');
}

/** Messages say how long a secret is, never what it is. */
function checkSecrets({ requirepass, peerSecret, host, unsafeNoAuth }: Required<NodeConfig>): void {
  if (requirepass.length > PASSWORD_CHARACTERS_MAX) {
    badSecret('requirepass', requirepass, `at most ${PASSWORD_CHARACTERS_MAX}`);
  }
  const length = peerSecret.length;
  if (length !== 0 && (length < PEER_SECRET_CHARACTERS_MIN || length > PASSWORD_CHARACTERS_MAX)) {
    badSecret('peer-secret', peerSecret, `${PEER_SECRET_CHARACTERS_MIN} to ${PASSWORD_CHARACTERS_MAX}`);
  }
  if (unsafeNoAuth || isLoopback(host)) return;
  const missing = [
    ...(requirepass === '' ? ['a password for clients (--requirepass-file)'] : []),
    ...(peerSecret === '' ? ['a secret for peers (--peer-secret-file)'] : []),
  ];
  if (missing.length === 0) return;
  const text = `--host is '${host}', which other machines may reach, so kvd requires ${missing.join(' and ')}; --unsafe-no-auth turns this check off`;
  throw new NodeError('NODE_BAD_CONFIG', text);
}

function badSecret(name: string, value: string, allowed: string): never {
  throw new NodeError('NODE_BAD_CONFIG', `--${name} has ${value.length} characters: it must have ${allowed}`);
}

/** Fewer members than N are fine: N is then their number. */
function checkDefaults(consistency: Consistency): void {
  const problem = checkConsistency(consistency, REPLICAS_MAX);
  if (problem !== undefined) throw new NodeError('NODE_BAD_CONFIG', `consistency: ${problem}`);
  if (consistency.timeoutMs <= TIMEOUT_MS_MAX) return;
  throw new NodeError('NODE_BAD_CONFIG', `consistency: TIMEOUT must be at most ${TIMEOUT_MS_MAX} ms`);
}

function checkOneOf(name: string, value: string, allowed: readonly string[]): void {
  if (!allowed.includes(value)) bad(name, String(value), `one of ${allowed.join(', ')}`);
}

function checkRange(name: string, value: number, least: number, most: number): void {
  if (!Number.isSafeInteger(value) || value < least || value > most) {
    bad(name, String(value), `a whole number from ${least} to ${most}`);
  }
}

function bad(name: string, value: string, allowed: string): never {
  const what = value === '' ? 'is missing' : `is '${value}'`;
  throw new NodeError('NODE_BAD_CONFIG', `--${name} ${what}: it must be ${allowed}`);
}
