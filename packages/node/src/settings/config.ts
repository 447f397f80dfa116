/**
 * Configuration of one node: plain data, as the command line, the environment or a file give it. `resolveConfig` fills in the
 * defaults and checks every value.
 */
import type { EngineOptions } from '@kvd/lsm';
import { type Consistency, checkConsistency, DATABASES, type MemberAddress } from '@kvd/replication';
import { parseInitialMembers, parseReplicas, type Ring, RingError } from '@kvd/ring';
import { NodeError } from '../errors.ts';
import { isLoopback } from '../runtime/address.ts';
import {
  defaultAdminPort,
  NODE_SETTINGS,
  OWN_SETTINGS,
  PEER_PORT_OFFSET,
  type SHARED_SETTINGS,
} from './declarations.ts';
import { isNumeric, nameOf, type ValueOf } from './setting-kinds.ts';

export { PASSWORD_CHARACTERS_MAX } from './setting-kinds.ts';

type Declared = typeof OWN_SETTINGS & typeof SHARED_SETTINGS;
type Values = { readonly [Field in keyof Declared]: ValueOf<Declared[Field]> };
type Mandatory = 'id' | 'dataDirectory' | 'initialMembers';
/** The defaults of these follow `port`. */
type Derived = 'peerPort' | 'adminPort';

/** The settings of `kvd start` in camel case. docs/manual/reference/configuration.md has their ranges and defaults. */
export interface NodeConfig extends Pick<Values, Mandatory>, Partial<Omit<Values, Mandatory>> {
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

export const KEY_BYTES_MAX = 64 * 1024;
export const SENTINEL_NAME_LENGTH_MAX = 64;

/** The most replicas that a ring allows; see its options. */
const REPLICAS_MAX = 16;
/** The timeout must be shorter than the time for which repeated requests are remembered (driver.ts). */
export const TIMEOUT_MS_MAX = 30_000;

export const DEFAULTS = Object.freeze(
  Object.fromEntries(
    Object.entries(NODE_SETTINGS)
      .filter(([field, { isRequired }]) => !isRequired && field !== 'peerPort' && field !== 'adminPort')
      .map(([field, declaration]) => [field, declaration.defaultValue ?? (isNumeric(declaration) ? 0 : '')]),
  ),
) as Omit<Values, 'id' | 'dataDirectory' | Derived>;

/** At a lower rate, the messages that nodes always exchange would fill the link. */
const LINK_BYTES_PER_SECOND_LEAST = 64 * 1024;

/** Fills in defaults. Throws NodeError NODE_BAD_CONFIG that names the setting. */
export function resolveConfig(config: NodeConfig): Required<NodeConfig> {
  const port = config.port ?? DEFAULTS.port;
  const given = Object.fromEntries(Object.entries(config).filter(([, value]) => value !== undefined)) as NodeConfig;
  const resolved: Required<NodeConfig> = {
    ...DEFAULTS,
    ...given,
    peerPort: config.peerPort ?? port + PEER_PORT_OFFSET,
    adminPort: config.adminPort ?? defaultAdminPort(port),
    consistency: resolveConsistency({ ...consistencyFor(config.replicas), ...config.consistency }),
    engine: config.engine ?? {},
  };
  checkEach(resolved);
  checkTogether(resolved);
  return resolved;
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
    return bad('replicas', text, OWN_SETTINGS.replicas.allowed);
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

/** Messages say how long a secret is, never what it is. */
function checkEach(config: Readonly<Record<string, unknown>>): void {
  const defaults: Readonly<Record<string, unknown>> = DEFAULTS;
  for (const [field, declaration] of Object.entries(NODE_SETTINGS)) {
    const { accepts, allowed } = declaration.inCode ?? declaration;
    const value = config[field] ?? '';
    if (value === defaults[field] || accepts(value)) continue;
    const [name, text] = [nameOf(field, declaration), String(value)];
    if (!declaration.isSecret) bad(name, text, allowed);
    throw new NodeError('NODE_BAD_CONFIG', `--${name} has ${text.length} characters: it must have ${allowed}`);
  }
}

/** Checks the settings that depend on each other, or that need a parser. */
function checkTogether(config: Required<NodeConfig>): void {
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
  if (config.advertise !== '') advertisedAddress(config);
  const consistent = databasesOf(config.consistentDatabases, 'consistent-databases');
  if (databasesOf(config.singleSlotDatabases).some((database) => consistent.includes(database)))
    bad('consistent-databases', config.consistentDatabases, 'other numbers than in --single-slot-databases');
  if (config.shards > 1 && consistent.length === 0)
    bad('shards', String(config.shards), '1 without --consistent-databases');
  if (config.linkBytesPerSecond !== 0 && config.linkBytesPerSecond < LINK_BYTES_PER_SECOND_LEAST)
    bad('link-bytes-per-second', String(config.linkBytesPerSecond), `0, or at least ${LINK_BYTES_PER_SECOND_LEAST}`);
  sentinelNamesOf(config.sentinelNames);
  checkPortsDiffer(config);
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

function checkPortsDiffer({ port, peerPort, adminPort, sentinelPort, announcedPort }: Required<NodeConfig>): void {
  if (peerPort === port) bad('peer-port', String(peerPort), 'a port other than --port');
  if (adminPort === port || adminPort === peerPort)
    bad('admin-port', String(adminPort), 'a port other than --port and --peer-port');
  if (sentinelPort !== 0 && [port, peerPort, adminPort, announcedPort].includes(sentinelPort))
    bad('sentinel-port', String(sentinelPort), 'a port other than --port, --peer-port, --admin-port and --direct-port');
}

function checkTls({ tlsCertFile, tlsKeyFile, tlsCaFile, tlsClients }: Required<NodeConfig>): void {
  const files = Object.entries({ 'tls-cert-file': tlsCertFile, 'tls-key-file': tlsKeyFile, 'tls-ca-file': tlsCaFile });
  const missing = files.find(([, path]) => path === '');
  if (missing === undefined || (files.every(([, path]) => path === '') && tlsClients !== 'mutual')) return;
  bad(missing[0], '', 'given for TLS, which needs a certificate, its key and an authority; "kvd certs" makes them');
}

function checkSecrets({ requirepass, peerSecret, host, unsafeNoAuth }: Required<NodeConfig>): void {
  if (unsafeNoAuth || isLoopback(host)) return;
  const missing = [
    ...(requirepass === '' ? ['a password for clients (--requirepass-file)'] : []),
    ...(peerSecret === '' ? ['a secret for peers (--peer-secret-file)'] : []),
  ];
  if (missing.length === 0) return;
  const text = `--host is '${host}', which other machines may reach, so kvd requires ${missing.join(' and ')}; --unsafe-no-auth turns this check off`;
  throw new NodeError('NODE_BAD_CONFIG', text);
}

/** Fewer members than N are fine: N is then their number. */
function checkDefaults(consistency: Consistency): void {
  const problem = checkConsistency(consistency, REPLICAS_MAX);
  if (problem !== undefined) throw new NodeError('NODE_BAD_CONFIG', `consistency: ${problem}`);
  if (consistency.timeoutMs <= TIMEOUT_MS_MAX) return;
  throw new NodeError('NODE_BAD_CONFIG', `consistency: TIMEOUT must be at most ${TIMEOUT_MS_MAX} ms`);
}

function bad(name: string, value: string, allowed: string): never {
  const what = value === '' ? 'is missing' : `is '${value}'`;
  throw new NodeError('NODE_BAD_CONFIG', `--${name} ${what}: it must be ${allowed}`);
}

/** The Redis whose commands and replies kvd follows: clients switch features on by it. */
export const REDIS_VERSION = '7.4.0';

/** The version of this package. */
export const KVD_VERSION = '0.7.0';
