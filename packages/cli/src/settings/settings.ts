/**
 * The settings of each command of `kvd`: those that the node declares, and the program's own. A setting's name is also
 * its flag (`--peer-port`), its variable (`KVD_PEER_PORT`) and its key in the config file.
 */
import type { NodeConfig } from '@kvd/node';
import {
  type Declaration,
  type Declarations,
  identifier,
  isNumeric,
  type Kind,
  list,
  milliseconds,
  nameOf,
  NODE_SETTINGS,
  offByDefault,
  OWN_SETTINGS,
  path,
  port,
  SHARED_SETTINGS,
  text,
  type ValueOf,
  wholeNumber,
} from '@kvd/node/internal/settings';
import { DURATION_FORM, parseDuration } from '../duration.ts';

function duration(description: string): Kind<string> {
  return text({ test: (value) => parseDuration(value) !== undefined }, DURATION_FORM, 'duration', description);
}

function secretFile(of: string): Kind<string> {
  return path('file', `file with the ${of} in it, which keeps it out of process listings`);
}

/** What `kvd dev` hands through to every node of its cluster. */
const sharedSettings = {
  ...SHARED_SETTINGS,
  consoleHosts: text(
    /^[\w.-]+(?:,[\w.-]+)*$/,
    'host names without ports, separated by commas',
    'names',
    'further host names under which the console may be opened',
  ),
  consoleIdleMs: {
    ...milliseconds(1000, 12 * 3_600_000, 'time without input after which a console login ends'),
    defaultValue: 30 * 60_000,
  },
  requirepassFile: secretFile('password of clients'),
  peerSecretFile: secretFile('secret of peers'),
};

const replicas = { ...OWN_SETTINGS.replicas, defaultValue: '3' };
const cores = {
  ...wholeNumber(
    1,
    64,
    'count',
    'how many processes the node has, each with its own core, memory and share of the data',
  ),
  defaultValue: 1,
};

/** `kvd start`: one node. */
export const nodeSettings = {
  ...OWN_SETTINGS,
  replicas,
  cores,
  clusterStateFile: path(
    'file',
    'a file outside the data disk, created once the cluster has formed; while it exists, cluster-state defaults to existing',
  ),
  ...sharedSettings,
  maxMemoryBytes: {
    ...SHARED_SETTINGS.maxMemoryBytes,
    description: `${SHARED_SETTINGS.maxMemoryBytes.description}; the default grows with the memory of the machine or container`,
  },
};
export type NodeSettings = SettingsOf<typeof nodeSettings>;

/** For the commands that run several nodes on this machine. */
const localNodes = {
  host: OWN_SETTINGS.host,
  port: {
    ...wholeNumber(
      1,
      55_000,
      'port',
      'RESP port of node 1; the other nodes follow it, and peer ports are 10000 higher',
    ),
    defaultValue: OWN_SETTINGS.port.defaultValue,
  },
  data: { ...path('directory', 'directory with one folder for each node, kept between runs'), defaultValue: './data' },
  restartDelay: { ...duration('how long a node that died stays down'), defaultValue: '10s' },
  logLevel: { ...OWN_SETTINGS.logLevel, defaultValue: 'warn' },
  ...sharedSettings,
};

/** `kvd dev`: a cluster on this machine. */
export const devSettings = {
  nodes: { ...wholeNumber(1, 64, 'count', 'how many nodes'), defaultValue: 3, alias: 'hosts' },
  datacenters: list(
    /^[A-Za-z0-9._-]{1,31}=\d{1,2}(?:,[A-Za-z0-9._-]{1,31}=\d{1,2})+$/,
    'two or more data centres and their nodes, as in eu=3,us=3',
    'name=nodes,…',
    'data centres, each with its number of nodes, in place of --nodes',
  ),
  replicas,
  zones: wholeNumber(1, 64, 'count', 'how many zones the nodes are spread over (default: no zones)'),
  cores: { ...cores, description: 'how many processes each node has' },
  directPort: OWN_SETTINGS.announcedPort,
  sentinelPort: port(
    0,
    'Sentinel port of node 1, which the others follow; 0: none (default: port + 19000, if those ports are free)',
  ),
  ...localNodes,
};
export type DevSettings = SettingsOf<typeof devSettings>;

/** `kvd autoscale`: members for a load that rises and falls. */
export const autoscaleSettings = {
  join: { ...OWN_SETTINGS.join, description: 'any member of the cluster', isRequired: true },
  nodesMin: {
    ...wholeNumber(1, 1000, 'count', 'minimum number of members; at least the number of replicas'),
    defaultValue: 3,
  },
  nodesMax: { ...wholeNumber(1, 1000, 'count', 'maximum number of members'), defaultValue: 6 },
  loadPercent: {
    ...wholeNumber(
      1,
      100,
      'percent',
      "use of the cluster's estimated capacity, in percent, above which nodes are added",
    ),
    defaultValue: 60,
  },
  cpuPercent: wholeNumber(
    1,
    100,
    'percent',
    'go by CPU use instead of capacity: nodes are added above this percentage of a core, or of a lower CPU limit',
  ),
  diskPercent: {
    ...wholeNumber(1, 95, 'percent', 'disk use, in percent, above which nodes are added; with --provisioner only'),
    defaultValue: 70,
  },
  p99: duration('target for the p99 latency'),
  interval: { ...duration('how long it measures before it decides'), defaultValue: '30s' },
  coolDown: { ...duration('how long nothing is changed after a change'), defaultValue: '5m' },
  dryRun: offByDefault('print the decisions, but change nothing'),
  provisioner: text(
    /\S/,
    'a shell command',
    'command',
    'command that adds or removes a node, instead of local processes; it gets KVD_ACTION, KVD_NODE and KVD_JOIN',
  ),
  name: { ...identifier(24, 'name', 'nodes are called name-1, name-2, …; only these leave'), defaultValue: 'auto' },
  datacenter: { ...OWN_SETTINGS.datacenter, description: 'data centre of the nodes that it starts' },
  zone: { ...OWN_SETTINGS.zone, description: 'zone of the nodes that it starts' },
  ...localNodes,
  port: { ...localNodes.port, defaultValue: 7479 },
};
export type AutoscaleSettings = SettingsOf<typeof autoscaleSettings>;

export type SettingsSchema = typeof nodeSettings | typeof devSettings | typeof autoscaleSettings;

type KebabCase<Text> = Text extends `${infer First}${infer Rest}`
  ? `${First extends Lowercase<First> ? First : `-${Lowercase<First>}`}${KebabCase<Rest>}`
  : '';
type NameOf<Field, Declared> = Declared extends { readonly name: infer Name extends string } ? Name : KebabCase<Field>;
type AlwaysSet = { readonly defaultValue: unknown } | { readonly isRequired: boolean };

/** The values of a schema's settings by name, once all sources are joined. */
export type SettingsOf<Schema> = {
  [F in keyof Schema as Schema[F] extends AlwaysSet ? NameOf<F, Schema[F]> : never]: ValueOf<Schema[F]>;
} & {
  [F in keyof Schema as Schema[F] extends AlwaysSet ? never : NameOf<F, Schema[F]>]?: ValueOf<Schema[F]> | undefined;
};

/** One setting as flags and messages need it. */
export interface Setting extends Declaration {
  readonly field: string;
  readonly name: string;
  readonly isNumber: boolean;
  readonly isBoolean: boolean;
}

/** Every setting of a schema, in its order. */
export function listSettings(schema: Declarations): readonly Setting[] {
  return Object.entries(schema).map(([field, declaration]) => ({
    ...declaration,
    field,
    name: nameOf(field, declaration),
    isNumber: isNumeric(declaration),
    isBoolean: declaration.form === 'boolean',
  }));
}

/** The settings that are the same for every node of a cluster. */
export function sharedOf(settings: Readonly<Record<string, unknown>>): Readonly<Record<string, unknown>> {
  return Object.fromEntries(listSettings(sharedSettings).map(({ name }) => [name, settings[name]]));
}

/** The node checks the values again, and fills in those that are not set. */
export function toNodeConfig(settings: NodeSettings): NodeConfig {
  const values: Readonly<Record<string, unknown>> = settings;
  return Object.fromEntries(
    listSettings(NODE_SETTINGS).map(({ field, name }) => [field, values[name]]),
  ) as unknown as NodeConfig;
}
