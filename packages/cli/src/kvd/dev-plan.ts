/** From the settings of `kvd dev` to the nodes that it runs: pure. */
import { join } from 'node:path';
import { formatAddress } from '../address.ts';
import { plainFlags } from '../settings/secrets.ts';
import { type DevSettings, sharedOf } from '../settings/settings.ts';
import type { KnownNodes } from './growth.ts';
import { ADMIN_PORT_OFFSET, PEER_PORT_OFFSET, PORT_MAX, type PortUse } from './ports.ts';

export interface PlannedNode {
  readonly number: number;
  readonly id: string;
  readonly host: string;
  readonly port: number;
  readonly peerPort: number;
  /** 0: none. */
  readonly adminPort: number;
  /** 0: none. */
  readonly sentinelPort: number;
  readonly data: string;
  /** True if the node was not an initial member of the cluster. */
  readonly joins: boolean;
  /** Flags of `kvd start`. */
  readonly flags: readonly string[];
}

/**
 * Node i: id node-i, RESP on port + i - 1, peers 10000 above, data in DATA/node-i; with 3 zones, node 4 is in zone-1
 * again. `known`: the existing cluster; nodes that are not in it join.
 */
export function planNodes(settings: DevSettings, known?: KnownNodes): readonly PlannedNode[] {
  const { madeWith = settings.nodes, members: present = [] } = known ?? {};
  const numbers = Array.from({ length: settings.nodes }, (_, index) => index + 1);
  const addressOf = (number: number): string => formatAddress(hostOfNode(settings, number), settings.port + number - 1);
  const cores = settings.cores > 1 ? `x${settings.cores}` : '';
  const datacenters = datacentersOf(settings).flatMap(([name, nodes]) => new Array<string>(nodes).fill(name));
  const placeOf = (number: number): Readonly<Record<string, string>> => ({
    ...(datacenters.length > 0 && { datacenter: datacenters[number - 1] ?? '' }),
    ...(settings.zones !== undefined && { zone: `zone-${((number - 1) % settings.zones) + 1}` }),
  });
  const placeTextOf = (number: number): string => {
    const { datacenter, zone = '' } = placeOf(number);
    return datacenter === undefined ? zone && `+${zone}` : `+${datacenter}:${zone}`;
  };
  const members = Array.from({ length: madeWith }, (_, index) => index + 1)
    .map((number) => `node-${number}=${addressOf(number)}${cores}${placeTextOf(number)}`)
    .join(',');
  const waysIn = (number: number): Readonly<Record<string, string>> => {
    if (number <= madeWith && (known === undefined || present.includes(number)))
      return { 'initial-members': members, replicas: settings.replicas };
    const [member = 1] = present;
    return { join: addressOf(member), ...placeOf(number) };
  };
  return numbers.map((number) => planNode(settings, { id: `node-${number}`, number }, waysIn(number)));
}

/** Names and numbers of nodes. Nodes are numbered one data centre after the other. */
function datacentersOf({ datacenters }: Pick<DevSettings, 'datacenters'>): readonly (readonly [string, number])[] {
  return (datacenters?.split(',') ?? []).map((part) => {
    const [name = '', nodes] = part.split('=');
    return [name, Number(nodes)];
  });
}

/** If data centres are given, sets the number of nodes to their total. */
export function withDatacenters(settings: DevSettings): DevSettings {
  const nodes = datacentersOf(settings).reduce((sum, [, count]) => sum + count, 0);
  return nodes === 0 ? settings : { ...settings, nodes };
}

/**
 * With several cores, each node gets its own loopback address. Copies of a key are never on two cores of one host if
 * there are other hosts.
 */
function hostOfNode(
  { host, cores = 1 }: Pick<DevSettings, 'host'> & Partial<Pick<DevSettings, 'cores'>>,
  number: number,
): string {
  return cores > 1 && host === '127.0.0.1' ? `127.0.0.${number}` : host;
}

/** `wayIn`: `join` or `initial-members`, and the place. */
export function planNode(
  settings: Omit<DevSettings, 'nodes' | 'datacenters' | 'replicas' | 'zones' | 'cores'> &
    Partial<Pick<DevSettings, 'cores'>>,
  { id, number }: Pick<PlannedNode, 'id' | 'number'>,
  wayIn: Readonly<Record<string, string>>,
): PlannedNode {
  const { 'direct-port': firstDirectPort, 'sentinel-port': firstSentinelPort = 0, cores = 1 } = settings;
  const port = settings.port + number - 1;
  const host = hostOfNode(settings, number);
  const peerPort = port + PEER_PORT_OFFSET;
  // All admin ports are on one address, and a node has one for each core.
  const firstAdminPort = port + ADMIN_PORT_OFFSET + (number - 1) * (cores - 1);
  const adminPort = firstAdminPort > PORT_MAX ? 0 : firstAdminPort;
  const sentinelPort = firstSentinelPort === 0 ? 0 : firstSentinelPort + number - 1;
  // `join` would drop the `./` that people typed and expect to see again.
  const data = settings.data.startsWith('./') ? `./${join(settings.data, id)}` : join(settings.data, id);
  const flags = {
    id,
    host,
    port,
    'peer-port': peerPort,
    'admin-port': adminPort,
    ...(sentinelPort !== 0 && { 'sentinel-port': sentinelPort }),
    data,
    ...wayIn,
    ...(cores > 1 && { cores }),
    ...(firstDirectPort !== undefined && { 'direct-port': firstDirectPort + (number - 1) * cores }),
    'log-level': settings['log-level'],
    ...sharedOf(settings),
  };
  return {
    number,
    id,
    host,
    port,
    peerPort,
    adminPort,
    sentinelPort,
    data,
    joins: 'join' in wayIn,
    flags: plainFlags(flags),
  };
}

export function portUses(nodes: readonly PlannedNode[]): readonly PortUse[] {
  return nodes.flatMap(({ id, host, port, peerPort, adminPort }) => [
    { host, port, purpose: `RESP of ${id}` },
    { host, port: peerPort, purpose: `peers of ${id}, its RESP port + ${PEER_PORT_OFFSET}` },
    ...(adminPort === 0
      ? []
      : [{ host, port: adminPort, purpose: `metrics of ${id}, its RESP port + ${ADMIN_PORT_OFFSET}` }]),
  ]);
}

/** Hosts that clients need not be told: they try 127.0.0.1 by default. */
const HOSTS_BY_DEFAULT = new Set(['127.0.0.1', 'localhost', '0.0.0.0', '::']);

export interface HintContext {
  /** The host that the nodes listen on. */
  readonly host: string;
  readonly hasRedisCli: boolean;
  /** How this installation calls kvctl: `npx kvctl` in a clone. */
  readonly kvctl: string;
  readonly needsPassword: boolean;
  /** The value of `--consistent-databases`. */
  readonly consistent?: string | undefined;
  /** True if the cluster has run before. */
  readonly isRestart?: boolean;
}

/** The address of the first node's console, if it has an admin port. */
export function consoleLines([first]: readonly PlannedNode[], settings: DevSettings): readonly string[] {
  if (first === undefined || first.adminPort === 0 || settings.console === 'no') return [];
  const { 'admin-host': host, 'tls-cert-file': certificate } = settings;
  const address = formatAddress(host === '0.0.0.0' || host === '::' ? '127.0.0.1' : host, first.adminPort);
  return [`Web console: ${certificate === undefined ? 'http' : 'https'}://${address}/`];
}

export function sentinelLines(nodes: readonly PlannedNode[]): readonly string[] {
  const addresses = nodes.flatMap(({ host, sentinelPort }) =>
    sentinelPort === 0 ? [] : formatAddress(host, sentinelPort),
  );
  return addresses.length === 0 ? [] : [`Sentinels: ${addresses.slice(0, 3).join(' ')}`];
}

/** What to type next, after `kvd ready`. */
export function nextSteps(nodes: readonly PlannedNode[], context: HintContext): readonly string[] {
  const { host, hasRedisCli, kvctl, needsPassword } = context;
  const at = (address: string): string => (HOSTS_BY_DEFAULT.has(address) ? '-p' : `-h ${address} -p`);
  const [first, last] = [nodes[0], nodes.at(-1)].map((node) => `${at(node?.host ?? host)} ${node?.port}`);
  const redis = [`  redis-cli ${first} set k v`, `  redis-cli ${last} get k`];
  const own = [`  ${kvctl} ${first} put k v`, `  ${kvctl} ${last} get k`];
  const without = [
    'redis-cli is not installed here (Debian: apt-get install redis-tools); kvctl does the same:',
    ...own,
  ];
  const end = [
    `  ${kvctl} ${first} status`,
    ...redisCodeLines(`${kvctl} ${first}`, context),
    'Ctrl-C stops the cluster; its data stays.',
  ];
  const password = ['The password goes into REDISCLI_AUTH for redis-cli, into KVCTL_PASSWORD for kvctl:'];
  return ['In another terminal:', ...(needsPassword ? password : []), ...(hasRedisCli ? redis : without), ...end];
}

/** `kvctl`: the program with the address of a node. */
function redisCodeLines(kvctl: string, { consistent = '', isRestart }: HintContext): readonly string[] {
  const lead = 'Redis code with MULTI, scripts or job queues runs unchanged in a consistent database';
  const [database] = /\d+/.exec(consistent) ?? [];
  if (database !== undefined && !isRestart)
    return [`${lead}: ${database === '0' ? 'database 0 is one' : `end its URL in /${database}`}.`];
  return [
    `${lead}:`,
    `  ${kvctl} database set 1 --consistent, and end the URL in /1`,
    database === undefined
      ? '  or keep the URL, and start a new cluster with --consistent-databases 0 and an empty --data'
      : `  --consistent-databases applies only to the first start; "${kvctl} database list" shows the kinds`,
  ];
}
