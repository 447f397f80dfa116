/**
 * CONFIG. Redis clients and tools read a few settings, and get kvd's values under the Redis names. kvd's own settings
 * have their own names. A change by CONFIG SET lasts until the node ends, and applies only to this node (all of its
 * processes). `notify-keyspace-events` applies to the cluster. `maxmemory` and `maxmemory-policy` are the lasting
 * size limit of the selected database.
 */
import { Buffer } from 'node:buffer';
import {
  BULK_BYTES_MAX,
  checkedPattern,
  errorOf,
  failure,
  globMatches,
  mapOf,
  notAvailable,
  OK,
  Refused,
  type RespValue,
  readDecimal,
  readInt64,
  refuse,
  unlessRefused,
} from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import type { SizeLimit } from '../../cluster/databases/size-limits.ts';
import { otherMachines } from '../../cluster/protection.ts';
import { type Call, type CommandSpec, derivedCall } from '../../database/database.ts';
import { SYNTAX_ERROR } from '../../database/reply-errors.ts';
import type { ClientRegistry } from '../../sessions/client-registry.ts';
import { PASSWORD_CHARACTERS_MAX } from '../../settings/config.ts';
import { ENCODING_THRESHOLDS, type EncodingThreshold, readSize } from '../../settings/encoding-thresholds.ts';
import { EVENT_FLAGS, readEventFlags, shortEventFlags } from '../../settings/event-flags.ts';
import { LIVE_SETTINGS } from '../../settings/live-settings.ts';
import { changeLimit, limitOf, readLimitField } from '../databases/size-limit.ts';
import type { Granted } from '../grants.ts';
import { container, family } from '../spec-builders.ts';
import { expiredKeys } from './info.ts';

export const CONFIG_VIEWS = ['observers', 'security', 'settingChanges', 'status', 'time'] as const;
type Services = Granted<(typeof CONFIG_VIEWS)[number]>;

const NOT_WHILE_RUNNING =
  'settings are flags of kvd start, KVD_* variables or the config file, and are read when it starts';

const EVENTS = 'notify-keyspace-events';
const LIMIT_FIELDS: ReadonlyMap<string, keyof SizeLimit> = new Map([
  ['maxmemory', 'maxBytes'],
  ['maxmemory-policy', 'policy'],
]);
const PATTERN = /[*?[]/;
const NAME_CHARACTERS_SHOWN = 128;
const NOT_AN_INTEGER = "argument couldn't be parsed into an integer";
const NOT_A_SIZE = 'argument must be a memory value';
const PASSWORD_TOO_LONG = failure(`ERR kvd: requirepass has at most ${PASSWORD_CHARACTERS_MAX} bytes`);
const PASSWORD_OF_ONE_NODE = failure(
  'ERR kvd: CONFIG SET requirepass would change one node, and every node serves all keys; restart all nodes with --requirepass-file. Nothing was changed',
);

const TOO_MANY_NAMES = failure('ERR kvd: more names than there are settings; CONFIG GET * lists all settings');

/** The Redis settings with kvd's values, then kvd's own settings. */
function settings(services: Services, clients: ClientRegistry): ReadonlyMap<string, string> {
  const { config, access } = services;
  const live = clients.settings;
  const consistency = Object.entries(config.consistency).map(([name, value]) => [`kvd-${kebab(name)}`, String(value)]);
  return new Map([
    ['save', ''],
    ['appendonly', 'yes'],
    ['appendfsync', 'always'],
    ['bind', config.host],
    ['port', String(config.port)],
    ['databases', String(DATABASES)],
    ['maxmemory', String(limitOf(services).maxBytes)],
    ['maxmemory-policy', limitOf(services).policy],
    ['maxclients', String(clients.most)],
    ['proto-max-bulk-len', String(BULK_BYTES_MAX)],
    [EVENTS, shortEventFlags(services.events.flags)],
    ['requirepass', access.password],
    ['protected-mode', config.unsafeNoAuth ? 'no' : 'yes'],
    ['cluster-enabled', 'no'],
    ['dir', config.dataDirectory],
    ['loglevel', config.logLevel],
    ...[...ENCODING_THRESHOLDS].map(([alias, { name, defaultValue }]): [string, string] => [
      alias,
      String(clients.encodingThresholds.get(name) ?? defaultValue),
    ]),
    ['kvd-id', config.id],
    ['kvd-initial-members', config.initialMembers],
    ['kvd-datacenter', services.ring().member(config.id)?.datacenter ?? ''],
    ['kvd-zone', services.ring().member(config.id)?.zone ?? ''],
    ['kvd-peer-port', String(config.peerPort)],
    ['kvd-sentinel-port', String(config.sentinelPort)],
    ['kvd-sentinel-names', config.sentinelNames],
    ['kvd-client-port-sentinel', config.clientPortSentinel],
    ['kvd-client-mode', config.clientMode],
    ['kvd-flush', config.flush],
    ['kvd-keep-flushed', String(config.keepFlushedMs)],
    ['kvd-transactions', config.transactions],
    ['kvd-max-value-bytes', String(config.maxValueBytes)],
    ['kvd-max-memory-bytes', String(config.maxMemoryBytes)],
    ['kvd-gossip-interval-ms', String(config.gossipIntervalMs)],
    ['kvd-anti-entropy-interval-ms', String(config.antiEntropyIntervalMs)],
    ['kvd-delete-grace-ms', String(config.deleteGraceMs)],
    ['kvd-link-bytes-per-second', String(config.linkBytesPerSecond)],
    ...[...LIVE_SETTINGS].map(([name, { field }]): [string, string] => [name, String(live[field])]),
    ...(consistency as [string, string][]),
  ]);
}

function kebab(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

/**
 * CONFIG GET. As in Redis, a name that is not a pattern is returned in the client's spelling. Each setting is returned
 * once.
 */
function get(call: Call<Services>): void {
  const all = new Map(settings(call.services, call.session.clients));
  // Hide `requirepass` from all users except `default`. With that password, they could log in as the administrator.
  if (call.session.user !== undefined) all.delete('requirepass');
  if (call.args.length - 2 > all.size) return call.reply(TOO_MANY_NAMES);
  const words = call.args.slice(2).map((word) => checkedPattern(word).toString('latin1'));
  const found = new Map<string, readonly [string, string]>();
  for (const word of words) {
    const asked = word.toLowerCase();
    const names = PATTERN.test(asked) ? [...all.keys()].filter((name) => globMatches(asked, name)) : [asked];
    for (const name of names) {
      const value = all.get(name);
      if (value === undefined || found.has(name)) continue;
      found.set(name, [name === asked ? word : name, value]);
    }
  }
  call.reply(mapOf([...found.values()]));
}

/** CONFIG SET. If one of the named settings cannot be changed, none is changed. */
function set(call: Call<Services>): void {
  const { args, session } = call;
  if (args.length % 2 !== 0) return call.reply(SYNTAX_ERROR);
  const place = { services: call.services, clients: session.clients, client: session.described };
  const changes: (() => void)[] = [];
  const named = new Set<string>();
  let limit: Partial<SizeLimit> | undefined;
  for (let i = 2; i < args.length; i += 2) {
    const word = (args[i] as Buffer).toString('latin1', 0, NAME_CHARACTERS_SHOWN);
    const name = word.toLowerCase();
    if (named.has(name)) return call.reply(badValue(word, 'duplicate parameter'));
    named.add(name);
    const [field, value] = [LIMIT_FIELDS.get(name), args[i + 1] as Buffer];
    if (field === undefined) changes.push(changeOf(place, word, value));
    else limit = { ...limit, ...readLimitField(field, value, errorOf(badValue(name, '')) as string) };
  }
  const reply = (value: RespValue): void => (value === OK ? apply(call, changes, named) : call.reply(value));
  if (limit === undefined) reply(OK);
  else changeLimit(derivedCall(call, { reply }), limit);
}

function apply(call: Call, changes: readonly Change[], named: ReadonlySet<string>): void {
  const { args, session } = call;
  for (const change of changes) change();
  const names = args.filter((_, i) => i >= 2 && i % 2 === 0).map(String);
  const { runtime, subscriptions } = call.services;
  runtime.log('info', 'settings-changed', { client: session.described, names: names.join(' ') });
  const done = (): void => (named.has(EVENTS) ? subscriptions.whenKnown(() => call.reply(OK)) : call.reply(OK));
  if (runtime.sharedSettings === undefined) return done();
  const changed = names.map((name, i) => [name.toLowerCase(), (args[3 + 2 * i] as Buffer).toString('utf8')] as const);
  runtime.sharedSettings.tell(
    Object.fromEntries(changed.filter(([name]) => name !== EVENTS && !LIMIT_FIELDS.has(name))),
    done,
  );
}

/** Applies settings that were changed in another process of this node. */
export function takeSettings(
  services: Services,
  clients: ClientRegistry,
  settings: Readonly<Record<string, string>>,
): void {
  const place = { services, clients, client: 'another process of this node' };
  for (const [name, value] of Object.entries(settings))
    unlessRefused(() => changeOf(place, name, Buffer.from(value, 'utf8')))?.();
}

/**
 * A function that applies a validated change of a setting. The functions that create a `Change` throw Refused for an
 * invalid value.
 */
type Change = () => void;

interface Place {
  readonly services: Services;
  readonly clients: ClientRegistry;
  /** The client that changes the setting, for the log. */
  readonly client: string;
}

function changeOf(place: Place, word: string, value: Buffer): Change {
  const name = word.toLowerCase();
  if (name === 'requirepass') return passwordChange(place, value);
  if (name === EVENTS) return eventsChange(place, value);
  const threshold = ENCODING_THRESHOLDS.get(name);
  if (threshold !== undefined) return thresholdChange(place, name, threshold, value);
  const { settings: live } = place.clients;
  const setting = LIVE_SETTINGS.get(name);
  if (setting === undefined) return fixedChange(place, word, value);
  const number = readDecimal(value);
  if (!Number.isSafeInteger(number)) refuse(badValue(name, NOT_AN_INTEGER));
  const { field, least, most } = setting;
  if (number < least || number > most) refuse(outOfRange(name, setting));
  return () => {
    live[field] = number;
    place.services.tracking.evict(live.trackedKeysMax);
  };
}

function eventsChange({ services }: Place, value: Buffer): Change {
  const flags = readEventFlags(value.toString('latin1'));
  if (flags === undefined) refuse(badValue(EVENTS, `Invalid event class character. Use '${EVENT_FLAGS}'.`));
  return () => services.events.set(flags, services.mark());
}

function thresholdChange({ clients }: Place, name: string, threshold: EncodingThreshold, value: Buffer): Change {
  const { isSize, least, most } = threshold;
  const number = isSize ? readSize(value.toString('latin1', 0, NAME_CHARACTERS_SHOWN)) : readInt64(value);
  if (number === undefined) refuse(badValue(name, isSize ? NOT_A_SIZE : NOT_AN_INTEGER));
  if (number < least || number > most) refuse(outOfRange(name, threshold));
  return () => void clients.encodingThresholds.set(threshold.name, number);
}

/**
 * Validates CONFIG SET requirepass, and returns the change. The password applies to new connections, and '' removes it.
 * A cluster of several nodes refuses a new password, because the password is lost when the process ends.
 */
function passwordChange({ services, client }: Place, password: Buffer): Change {
  if (password.length > PASSWORD_CHARACTERS_MAX) refuse(PASSWORD_TOO_LONG);
  const isAlone = otherMachines(services.ring(), services.config.id).length === 0;
  if (!isAlone && password.toString('utf8') !== services.access.password) refuse(PASSWORD_OF_ONE_NODE);
  return () => {
    services.access.setPassword(password.toString('utf8'));
    services.protection.publish();
    const fields = { client, isSet: services.access.needsPassword };
    services.runtime.log('warn', 'password-changed', fields);
  };
}

function badValue(name: string, why: string): RespValue {
  return failure(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${why}`);
}

function outOfRange(name: string, { least, most }: Readonly<Record<'least' | 'most', number | bigint>>): RespValue {
  return badValue(name, `argument must be between ${least} and ${most} inclusive`);
}

/**
 * Handles CONFIG SET for a setting that cannot change at run time. Accepts the current value, because tools set `save`
 * and `appendonly` as a precaution. Throws Refused for any other value, or an unknown name.
 */
function fixedChange({ services, clients }: Place, word: string, value: Buffer): Change {
  const name = word.toLowerCase();
  const now = settings(services, clients).get(name);
  if (now === undefined) throw new Refused(`ERR Unknown option or number of arguments for CONFIG SET - '${word}'`);
  if (value.toString('utf8').toLowerCase() === now.toLowerCase()) return () => {};
  refuse(notAvailable(`CONFIG SET ${name}`, NOT_WHILE_RUNNING));
}

function resetStat(call: Call<Services>): void {
  call.session.clients.resetCounters();
  for (const cache of call.services.caches)
    if (cache) Object.assign(cache.counters, { hits: 0, misses: 0, evictions: 0 });
  call.session.clients.expiredKeysAtReset = expiredKeys(call.services.stats());
  call.services.runtime.log('info', 'counters-reset', { client: call.session.described });
  call.reply(OK);
}

const NO_REWRITE = notAvailable(
  'CONFIG REWRITE',
  'CONFIG SET lasts until the node stops; put permanent settings in the flags, variables or config file of kvd start',
);

const admin = family({ flags: ['admin', 'noscript', 'loading', 'stale'], group: 'server' });

export const CONFIG_COMMAND: CommandSpec<Services> = container('config', [
  admin('get', -3, get),
  admin('set', -4, set, { alone: true }),
  admin('resetstat', 2, resetStat),
  admin('rewrite', 2, (call) => call.reply(NO_REWRITE)),
]);
