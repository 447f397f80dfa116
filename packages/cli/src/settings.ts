/**
 * The settings of `kvd`, declared once: this schema gives the flags (`--peer-port`), the environment (`KVD_PEER_PORT`) and the
 * keys of the config file (`"peer-port"`) their names, checks and help. The only file that imports zod.
 */
import { z } from 'zod';
import { DURATION_FORM, parseDuration } from './duration.ts';

/** The kind of a value, which decides how it may be written; see setting-values.ts. */
type Form = 'number' | 'size' | 'milliseconds' | 'boolean' | 'yes-no' | 'choice' | 'host' | 'list' | 'path' | 'text';

/** What people are told of a setting: in help, and when a value is refused. */
interface SettingMeta {
  readonly description: string;
  readonly allowed: string;
  readonly placeholder: string;
  readonly form: Form;
  /** Its value is never shown, nor given to another process as an argument. */
  readonly isSecret?: boolean;
  /** Another name of its flag. */
  readonly alias?: string | undefined;
}

function described<Schema extends z.ZodType>(schema: Schema, meta: SettingMeta): Schema {
  return schema.meta({ ...meta });
}

function wholeNumber(least: number, most: number, placeholder: string, description: string, form: Form = 'number') {
  const allowed = `a whole number from ${least} to ${most}`;
  return described(z.number().int().min(least).max(most), { description, placeholder, form, allowed });
}

function text(pattern: RegExp, allowed: string, placeholder: string, description: string, form: Form = 'text') {
  return described(z.string().regex(pattern), { description, placeholder, form, allowed });
}

function size(least: number, most: number, description: string) {
  return wholeNumber(least, most, 'bytes', description, 'size');
}

function milliseconds(least: number, most: number, description: string) {
  return wholeNumber(least, most, 'ms', description, 'milliseconds');
}

function port(least: 0 | 1, description: string) {
  return wholeNumber(least, 65_535, 'port', description);
}

function identifier(lengthMax: number, placeholder: string, description: string) {
  const pattern = new RegExp(`^[A-Za-z0-9._-]{1,${lengthMax}}$`);
  return text(pattern, `1 to ${lengthMax} characters of A-Z a-z 0-9 . _ -`, placeholder, description);
}

function databases(description: string) {
  return list(/^(\d|1[0-5])([,-](\d|1[0-5]))*$/, 'numbers from 0 to 15, as in 1,2 or 1-15', 'numbers', description);
}

function duration(description: string) {
  const schema = z.string().refine((value) => parseDuration(value) !== undefined);
  return described(schema, { description, placeholder: 'duration', form: 'text', allowed: DURATION_FORM });
}

function path(kind: 'file' | 'directory', description: string) {
  return text(/\S/, `the path of a ${kind}`, kind, description, 'path');
}

function list(pattern: RegExp, allowed: string, placeholder: string, description: string) {
  return text(pattern, allowed, placeholder, description, 'list');
}

/** A flag without a value. In the environment and the config file it is `true` or `false`. */
function yesOrNo(description: string) {
  return described(z.boolean(), { description, placeholder: 'yes', form: 'boolean', allowed: 'true or false' });
}

function secret(least: number, placeholder: string, description: string) {
  const allowed = `${least} to 512 characters`;
  return described(z.string().min(least).max(512), { description, placeholder, form: 'text', allowed, isSecret: true });
}

function choice<const Word extends string>(words: readonly Word[], description: string, placeholder = words.join('|')) {
  return described(z.enum(words), { description, placeholder, form: 'choice', allowed: `one of ${words.join(', ')}` });
}

function optionalFile(description: string) {
  return path('file', description).optional();
}

function secretFile(of: string) {
  return path('file', `file with the ${of} in it, which keeps it out of process listings`);
}

const MEBIBYTE = 1024 * 1024;
const host = text(/^\S+$/, 'a host name or an address', 'host', 'address to listen on', 'host');
const maxMemoryBytes = size(384 * MEBIBYTE, 2 ** 40, 'memory limit of a node process');
const scriptSteps = wholeNumber(100_000, 2_000_000_000, 'steps', 'steps after which a Lua script is ended');
const scriptMemory = size(MEBIBYTE, 512 * MEBIBYTE, 'memory that a running Lua script may take');
const antiEntropy = milliseconds(100, 86_400_000, 'time between two comparisons with another owner');
const linkBytes = size(0, 2 ** 40, 'maximum bytes per second that a node sends to other data centres; 0: no limit');
const logLevel = choice(['debug', 'info', 'warn', 'error'], 'how much is logged to stderr', 'level');

/** A flag with the value `yes` or `no`, for what is on by default. */
function onByDefault(description: string) {
  const meta = { description, allowed: 'yes or no', placeholder: 'yes|no', form: 'yes-no' } as const;
  return described(z.enum(['yes', 'no']), meta).default('yes');
}

/** What `kvd dev` hands through to every node of its cluster. */
const sharedSettings = {
  'log-format': choice(['text', 'json'], 'log lines for people, or for machines', 'format').default('text'),
  requirepass: secret(1, 'password', 'password that clients must give').optional(),
  'requirepass-file': secretFile('password of clients').optional(),
  'peer-secret': secret(16, 'secret', 'shared secret with which nodes authenticate each other').optional(),
  'peer-secret-file': secretFile('secret of peers').optional(),
  'unsafe-no-auth': yesOrNo('lets other machines in without a password or a peer secret').default(false),
  'tls-cert-file': optionalFile("the node's certificate in PEM; switches TLS on, and is read again when it changes"),
  'tls-key-file': optionalFile('the private key of that certificate'),
  'tls-ca-file': optionalFile('the authorities that sign the certificates of nodes'),
  'tls-clients': choice(
    ['allow', 'require', 'mutual'],
    'with a certificate: clients may use TLS, must use it, or must also present a certificate',
  ).default('require'),
  'tls-peers': choice(
    ['allow', 'prefer', 'require'],
    'with a certificate: the three steps by which a running cluster switches to TLS between its nodes',
  ).default('require'),
  'admin-host': host.default('127.0.0.1').describe('address of the console, metrics and health'),
  'console-hosts': text(
    /^[\w.-]+(?:,[\w.-]+)*$/,
    'host names without ports, separated by commas',
    'names',
    'further host names under which the console may be opened',
  ).optional(),
  flush: onByDefault('whether FLUSHDB and FLUSHALL are allowed'),
  transactions: choice(
    ['one-slot', 'per-slot'],
    'EXEC on keys of several slots: refused (one-slot), or one transaction for each slot (per-slot)',
  ).default('one-slot'),
  'client-mode': choice(
    ['auto', 'standalone'],
    'what INFO tells tools: a cluster in database 0 only (auto), or never (standalone)',
  ).default('auto'),
  'client-port-sentinel': onByDefault('whether the client port answers SENTINEL too; Redis Insight needs no'),
  'sentinel-names': list(
    /^[A-Za-z0-9._-]{1,64}=(?:\d|1[0-5])(?:,[A-Za-z0-9._-]{1,64}=(?:\d|1[0-5]))*$/,
    'name=database,… as in mymaster=0,jobs=1, with databases from 0 to 15',
    'name=database,…',
    'master names for clients of Sentinel, besides db0 to db15',
  ).optional(),
  'notify-keyspace-events': text(
    /^[Ag$lshzxetdnKE]*$/,
    'some of the characters Ag$lshzxetdnKE, such as KEA for all events or Ex for expired keys',
    'flags',
    'keyspace notifications to publish, as in Redis',
  ).optional(),
  'consistent-databases': databases(
    'in a new cluster: databases that are strictly serializable, for queues and locks',
  ).optional(),
  'single-slot-databases': databases(
    'in a new cluster: databases that keep all their keys in one slot, so that any keys work together',
  ).optional(),
  'max-value-bytes': size(1, 64 * MEBIBYTE, 'largest value that a client may write').default(8 * MEBIBYTE),
  'max-memory-bytes': maxMemoryBytes.default(512 * MEBIBYTE),
  'script-max-steps': scriptSteps.default(500_000_000),
  'script-max-memory-bytes': scriptMemory.default(64 * MEBIBYTE),
  'gossip-interval-ms': milliseconds(10, 60_000, 'time between two rounds of gossip').default(1000),
  'anti-entropy-interval-ms': antiEntropy.default(60_000),
  'delete-grace-ms': milliseconds(60_000, 2_592_000_000, 'minimum time for which tombstones are kept').default(600_000),
  'slow-member-ms': milliseconds(10, 1000, 'minimum reply time at which requests avoid a member').default(40),
  'link-bytes-per-second': linkBytes.default(0),
};

/** The settings that are the same for every node of a cluster. */
export function sharedOf(settings: z.infer<z.ZodObject<typeof sharedSettings>>): Readonly<Record<string, unknown>> {
  const names = Object.keys(sharedSettings) as (keyof typeof sharedSettings)[];
  return Object.fromEntries(names.map((name) => [name, settings[name]]));
}

const join = text(
  /^(?:\[[^\]\s]+\]|[^:\s[\]]+):\d{1,5}$/,
  'host:port of any member, with its client port',
  'host:port',
  'any member of a running cluster that this node is to join, in place of --initial-members',
);
const datacenter = identifier(31, 'name', 'data centre that this node is in; it must match --initial-members');
const replicas = list(
  /^(?:\d{1,2}|[A-Za-z0-9._-]{1,31}=\d{1,2}(?:,[A-Za-z0-9._-]{1,31}=\d{1,2})*)$/,
  '1 to 16, or datacenter=number,… as in eu=3,us=2',
  'count',
  'replicas of each key in a new cluster; the same on all its nodes',
);
const zone = identifier(63, 'zone', 'zone that this node is in; it must match --initial-members');

const cores = wholeNumber(
  1,
  64,
  'count',
  'how many processes the node has, each with its own core, memory and share of the data',
);
const directPort = port(
  1,
  'with --cores: first of consecutive ports, one for each process, through which cluster clients reach it directly (default: none)',
);
const weight = wholeNumber(1, 1000, 'number', 'with --join: its share of the keys, relative to a node of weight 1');

/** `kvd start`: one node. */
export const nodeSettings = z.strictObject({
  id: identifier(32, 'id', 'name of this node'),
  host: host.default('127.0.0.1'),
  port: port(1, 'port for Redis clients').default(7379),
  'peer-port': port(1, 'port for the other nodes (default: port + 10000)').optional(),
  'admin-port': port(
    0,
    'port of the console, metrics and health; 0: none (default: port + 20000, if that is a port)',
  ).optional(),
  'sentinel-port': port(0, 'port on which the node behaves as a Redis Sentinel (default: none)').optional(),
  data: path('directory', "directory of this node's data, created if missing"),
  'initial-members': list(
    /^[^=\s]+=\S+$/,
    'id=host:port,… with every member of the cluster, this node included',
    'members',
    'id=host:port[@peerPort][xCORES][/weight][+[datacenter:]zone],…: the founding members, including this node; give the same list at every start',
  ).optional(),
  join: join.optional(),
  // It comes first, because the default of the next setting depends on it.
  'cluster-state-file': optionalFile(
    'a file outside the data disk, created once the cluster has formed; while it exists, cluster-state defaults to existing',
  ),
  'cluster-state': choice(
    ['new', 'existing'],
    'with existing, a node whose directory is empty starts, but refuses requests until it has heard from a member that has data',
  ).default('new'),
  advertise: text(
    /^(?:\[[^\]\s]+\]|[^:\s[\]]+):\d{1,5}(?:@\d{1,5})?$/,
    'host:port[@peerPort]',
    'host:port',
    'where others reach this node, if it has moved to another address; the cluster adopts the new one',
  ).optional(),
  replicas: replicas.default('3'),
  datacenter: datacenter.optional(),
  zone: zone.optional(),
  weight: weight.default(1),
  cores: cores.default(1),
  'direct-port': directPort.optional(),
  'log-level': logLevel.default('info'),
  ...sharedSettings,
  'max-memory-bytes': sharedSettings['max-memory-bytes'].describe(
    `${maxMemoryBytes.description}; the default grows with the memory of the machine or container`,
  ),
});
export type NodeSettings = z.infer<typeof nodeSettings>;

const basePort = wholeNumber(
  1,
  55_000,
  'port',
  'RESP port of node 1; the other nodes follow it, and peer ports are 10000 higher',
);
const parent = path('directory', 'directory with one folder for each node, kept between runs');
const restartDelay = duration('how long a node that died stays down').default('10s');

/** `kvd dev`: a cluster on this machine. */
export const devSettings = z.strictObject({
  nodes: wholeNumber(1, 64, 'count', 'how many nodes').default(3).meta({ alias: 'hosts' }),
  datacenters: list(
    /^[A-Za-z0-9._-]{1,31}=\d{1,2}(?:,[A-Za-z0-9._-]{1,31}=\d{1,2})+$/,
    'two or more data centres and their nodes, as in eu=3,us=3',
    'name=nodes,…',
    'data centres, each with its number of nodes, in place of --nodes',
  ).optional(),
  replicas: replicas.default('3'),
  zones: wholeNumber(1, 64, 'count', 'how many zones the nodes are spread over (default: no zones)').optional(),
  cores: cores.default(1).describe('how many processes each node has'),
  'direct-port': directPort.optional(),
  host: host.default('127.0.0.1'),
  port: basePort.default(7379),
  'sentinel-port': port(
    0,
    'Sentinel port of node 1, which the others follow; 0: none (default: port + 19000, if those ports are free)',
  ).optional(),
  data: parent.default('./data'),
  'restart-delay': restartDelay,
  'log-level': logLevel.default('warn'),
  ...sharedSettings,
});
export type DevSettings = z.infer<typeof devSettings>;

/** `kvd autoscale`: members for a load that rises and falls. */
export const autoscaleSettings = z.strictObject({
  join: join.describe('any member of the cluster'),
  'nodes-min': wholeNumber(1, 1000, 'count', 'minimum number of members; at least the number of replicas').default(3),
  'nodes-max': wholeNumber(1, 1000, 'count', 'maximum number of members').default(6),
  'cpu-percent': wholeNumber(
    1,
    100,
    'percent',
    'CPU use of a node, in percent of a core, above which nodes are added',
  ).default(60),
  'disk-percent': wholeNumber(
    1,
    95,
    'percent',
    'disk use, in percent, above which nodes are added; with --provisioner only',
  ).default(70),
  p99: duration('target for the p99 latency').optional(),
  interval: duration('how long it measures before it decides').default('30s'),
  'cool-down': duration('how long nothing is changed after a change').default('5m'),
  'dry-run': yesOrNo('print the decisions, but change nothing').default(false),
  provisioner: text(
    /\S/,
    'a shell command',
    'command',
    'command that adds or removes a node, instead of local processes; it gets KVD_ACTION, KVD_NODE and KVD_JOIN',
  ).optional(),
  name: identifier(24, 'name', 'nodes are called name-1, name-2, …; only these leave').default('auto'),
  host: host.default('127.0.0.1'),
  port: basePort.default(7479),
  data: parent.default('./data'),
  datacenter: datacenter.optional().describe('data centre of the nodes that it starts'),
  zone: zone.optional().describe('zone of the nodes that it starts'),
  'restart-delay': restartDelay,
  'log-level': logLevel.default('warn'),
  ...sharedSettings,
});
export type AutoscaleSettings = z.infer<typeof autoscaleSettings>;

export type SettingsSchema = typeof nodeSettings | typeof devSettings | typeof autoscaleSettings;
/** What a schema's settings are once all sources are joined. */
export type SettingsOf<Schema extends SettingsSchema> = z.infer<Schema>;

/** One setting as flags and messages need it. */
export interface Setting extends SettingMeta {
  readonly name: string;
  readonly isNumber: boolean;
  readonly isBoolean: boolean;
  readonly isRequired: boolean;
  readonly defaultValue: unknown;
}

/** Every setting of a schema, in its order. */
export function listSettings(schema: SettingsSchema): readonly Setting[] {
  return Object.entries(schema.shape).map(([name, field]) => {
    const inner = field instanceof z.ZodDefault || field instanceof z.ZodOptional ? field.unwrap() : field;
    // A command may override the description or add an alias, on top of the default.
    const meta = { ...inner.meta(), ...field.meta() } as unknown as SettingMeta;
    return {
      ...meta,
      name,
      isNumber: inner instanceof z.ZodNumber,
      isBoolean: inner instanceof z.ZodBoolean,
      isSecret: meta.isSecret === true,
      isRequired: !field.safeParse(undefined).success,
      defaultValue: field.safeParse(undefined).data,
    };
  });
}

/** Whether the value fits; zod's own wording is not shown, since `allowed` says it better. */
export function fitsSetting(schema: SettingsSchema, name: string, value: unknown): boolean {
  const field = (schema.shape as Readonly<Record<string, z.ZodType>>)[name];
  return field?.safeParse(value).success === true;
}
