/** KVD.WITH KVD.LOCAL KVD.MEMBERS KVD.LOCATE KVD.STATS KVD.HELP: commands that Redis does not have. */
import { Buffer, isUtf8 } from 'node:buffer';
import { failure, notAvailable, optionName, type RespValue, simple, unlessRefused, wrongArity } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import { preferenceList, slotOf } from '@kvd/ring';
import { layoutOf, slotIn } from '../../cluster/databases/database-layout.ts';
import { type ReportedHealth, readHealth } from '../../cluster/replicas/rebuild-progress.ts';
import { isReachable } from '../../database/cluster-services.ts';
import { commandTable, type Resolved, resolve, run } from '../../database/command-table.ts';
import { keysOf } from '../../database/command-traits.ts';
import {
  type Call,
  type CommandSpec,
  derivedCall,
  kindOf,
  type NodeServices,
  shardWithKey,
} from '../../database/database.ts';
import type { ClientRegistry } from '../../sessions/client-registry.ts';
import { heavyClients } from '../../sessions/heavy-clients.ts';
import { KVD_VERSION } from '../../settings/config.ts';
import { TIME_BOUNDS_SECONDS } from '../../stats/histograms.ts';
import { readOptions } from '../common/consistency-options.ts';
import { ONE_COUNT } from '../connection/kvd-session.ts';
import { commandDocs } from '../docs.ts';
import { family, helpEntry } from '../spec-builders.ts';
import { votersOf } from './cluster-view.ts';
import { machineReport } from './machine-report.ts';

/** Keys and slots that KVD.HOT tells of, unless it is asked for another number. */
const HOT_COUNT = 10;
const HOT_COUNT_MAX = 256;
const ONLY_KEYS = 'it runs commands on keys, and no other KVD.WITH';
const ONLY_COUNTERS = 'only INCR, DECR, INCRBY, DECRBY and INCRBYFLOAT take effect once under an id; leave REQUEST out';
const ONLY_STRING_READS = 'it runs commands that only read strings: GET, MGET, EXISTS, KVD.GET and similar commands';

function runWith(call: Call): void {
  const prefix = readOptions(call.args);
  if (prefix.copiesIn !== undefined) return call.reply(ONE_COUNT);
  const args = call.args.slice(prefix.commandAt);
  if (args.length === 0) return call.reply(wrongArity('kvd.with'));
  const resolved = resolve(args);
  if (resolved.spec?.outermost || resolved.spec?.group === 'connection') {
    return call.reply(notAllowedBehind('KVD.WITH', resolved, ONLY_KEYS));
  }
  if (prefix.requestToken !== undefined && resolved.spec?.repeatable !== true && resolved.spec !== undefined) {
    return call.reply(notAllowedBehind('KVD.WITH REQUEST', resolved, ONLY_COUNTERS));
  }
  run(resolved, derivedCall(call, { args, overrides: prefix.overrides, requestToken: prefix.requestToken }));
}

/** The command that KVD.WITH runs; empty if there is none, or an option is invalid. */
export function commandBehindOptions(args: readonly Buffer[]): readonly Buffer[] {
  return unlessRefused(() => args.slice(readOptions(args).commandAt)) ?? [];
}

/** The keys of a command behind a prefix. They order it among the commands of its connection. */
export function keysOfInner(command: readonly Buffer[]): readonly Buffer[] {
  if (command.length === 0) return [];
  const { spec } = resolve(command);
  return spec === undefined || spec.outermost ? [] : keysOf(spec, command);
}

function runLocal(call: Call): void {
  const args = call.args.slice(1);
  const resolved = resolve(args);
  if (resolved.spec !== undefined && !resolved.spec.local) {
    return call.reply(notAllowedBehind('KVD.LOCAL', resolved, ONLY_STRING_READS));
  }
  run(resolved, derivedCall(call, { args, overrides: undefined, local: true }));
}

export function notAllowedBehind(prefix: string, { name }: Resolved, why: string): RespValue {
  return notAvailable(`${name.toUpperCase().replace('|', ' ')} behind ${prefix}`, why);
}

/** JSON has no bytes, so `key` is exact only for UTF-8. Any other key is also given in base64. */
function keyFields(key: Buffer): { readonly key: string; readonly keyBase64?: string } {
  return { key: key.toString('utf8'), ...(!isUtf8(key) && { keyBase64: key.toString('base64') }) };
}

function hot({ services, session, args, reply }: Call): void {
  const count = args[1] === undefined ? HOT_COUNT : Number(args[1].toString('latin1'));
  if (args.length > 2 || !Number.isInteger(count) || count < 1 || count > HOT_COUNT_MAX) {
    return reply(failure(`ERR kvd: KVD.HOT takes one number, from 1 to ${HOT_COUNT_MAX}`));
  }
  const { keys, slots, shards } = services.hot.top(count);
  const reported = keys.map((each) => ({ ...each, ...keyFields(Buffer.from(each.key)) }));
  const others = [...session.clients.sessions()].filter((each) => each !== session);
  const clients = heavyClients(others, services.runtime.clock.monotonicMs(), count);
  reply(JSON.stringify({ keys: reported, slots, clients, ...(shards.length > 0 && { shards }) }));
}

function members(services: NodeServices): readonly object[] {
  const self = services.config.id;
  const ring = services.ring();
  const slow = new Map(Object.entries(services.stats().slowMembers ?? {}));
  return services.members().map((member) => ({
    id: member.id,
    host: member.host,
    port: member.port,
    peerPort: member.peerPort,
    datacenter: ring.member(member.id)?.datacenter ?? null,
    zone: ring.member(member.id)?.zone ?? null,
    incarnation: member.incarnation,
    state: member.state,
    suspectedBy: member.suspectedBy,
    isLost: ring.member(member.id)?.isLost === true,
    ...healthOf(member.health),
    reachable: isReachable(services, member.id),
    slowMs: slow.get(member.id) ?? null,
    refusal: services.refusal(member.id) ?? null,
    clockAheadMs: services.clockAheadMs(member.id) ?? null,
    self: member.id === self,
  }));
}

/** `UNKNOWN`: the member has said nothing since it was started. */
function healthOf(reported: string): Omit<ReportedHealth, 'word'> & { readonly health: string } {
  const { word, ...rest } = readHealth(reported);
  return { health: word === '' ? 'UNKNOWN' : word, ...rest };
}

function locate(call: Call): void {
  const { services, session } = call;
  const key = call.args[1] as Buffer;
  const consistency = session.consistency(services, key);
  if (typeof consistency === 'string') return call.reply(failure(`ERR ${consistency}`));
  const slot = slotIn(services, key);
  const ring = services.ring();
  const { copiesIn, n = consistency.n } = services.keyspaceOf(key).settings;
  const { owners, fallbacks } = preferenceList(ring.near(services.config.id), slot, consistency.n);
  const location = {
    ...keyFields(key),
    slot,
    primary: owners[0],
    row: owners,
    fallbacks,
    datacenters: Object.fromEntries(
      [...ring.datacenters].map(([name, there]) => [name, there.row(slot).slice(0, copiesIn?.[name] ?? n)]),
    ),
    zones: Object.fromEntries(ring.members.flatMap(({ id, zone }) => (zone === undefined ? [] : [[id, zone]]))),
    firstReachable: [...owners, ...fallbacks].find((id) => isReachable(services, id)) ?? null,
  };
  call.reply(JSON.stringify({ ...location, ...locationInShard(services, key) }));
}

/** The ring does not place the keys of a database with several shards. */
function locationInShard(services: NodeServices, key: Buffer): object | undefined {
  const group = layoutOf(services.generation()).shards === 1 ? undefined : shardWithKey(services, key);
  if (group === undefined) return undefined;
  const row = votersOf(group, services.ring());
  const firstReachable = row.find((id) => isReachable(services, id)) ?? null;
  return {
    slot: slotOf(key),
    shard: group.shard,
    primary: row[0],
    row,
    fallbacks: [],
    datacenters: {},
    firstReachable,
  };
}

/** `KVD.STATS [LOADING | MEMBER id]`. */
function stats(call: Call): void {
  const { services, session, args, reply } = call;
  if (args.length === 1) return reply(JSON.stringify(statsOf(services, session.clients)));
  if (args.length === 2 && optionName(args[1]) === 'LOADING') return loadingKeys(call);
  if (args.length !== 3 || optionName(args[1]) !== 'MEMBER') return reply(wrongArity('kvd.stats'));
  const id = (args[2] as Buffer).toString('utf8', 0, 128);
  if (services.ring().member(id) === undefined)
    return reply(failure(`ERR kvd: '${id}' is not a member; KVD.MEMBERS lists them`));
  services.reports.fetch(id, (report) => reply(report ?? failure(`ERR kvd: ${id} did not answer; it may be down`)));
}

/** The reply to `KVD.STATS MEMBER` for this node. */
export function memberReport(services: NodeServices, clients: ClientRegistry): string {
  return JSON.stringify({ ...statsOf(services, clients), members: members(services) });
}

function statsOf(services: NodeServices, registry: ClientRegistry): object {
  const { connectionsReceived, connectionsRefused, commandsProcessed, errorReplies, size } = registry;
  const { bytesReceived, bytesSent, times } = registry;
  // The counts of commands on keys by their duration. The last bucket has no upper bound.
  const latency = {
    boundsSeconds: TIME_BOUNDS_SECONDS,
    reads: [...times.read.counts],
    writes: [...times.write.counts],
  };
  const counts = { connectionsReceived, connectionsRefused, commandsProcessed, errorReplies, bytesReceived, bytesSent };
  const commands = Object.fromEntries(registry.commandStats.counts().map(({ name, calls }) => [name, calls]));
  const clients = { connected: size, ...counts, latency, commands };
  const keysByDatabase = Object.fromEntries(
    services.databases().map((database) => [database, kindOf(services.inDatabase(database)).keysHeld().keys]),
  );
  const own = {
    version: KVD_VERSION,
    certificateExpiresAtMs: services.runtime.tls?.expiresAtMs,
    certificates: services.runtime.tls?.certificates,
    keys: Object.values(keysByDatabase).reduce((sum, keys) => sum + keys, 0),
    keysByDatabase,
  };
  return { ...services.stats(), ...own, ...machineReport(services), clients };
}

/** The lines of KVD.HELP: kvd's own commands, in the format of Redis's HELP, made from the table. */
function lines(): readonly RespValue[] {
  const own = commandTable().specs.filter(({ group }) => group === 'kvd');
  const title = 'Commands that kvd adds to Redis (see docs/manual/reference/commands.md):';
  return [title, ...own.flatMap(({ name }) => helpEntry(name, commandDocs(name)))].map(simple);
}

/** The family of the commands that run another command. */
export const prefix = family({ flags: ['movablekeys'], categories: ['connection'], group: 'kvd', outermost: true });
const report = family({ flags: ['loading', 'stale'], group: 'kvd' });

export const KVD_COMMANDS: readonly CommandSpec[] = [
  prefix('kvd.with', -2, runWith, {
    findKeys: (args) => keysOfInner(commandBehindOptions(args)),
    behind: commandBehindOptions,
  }),
  prefix('kvd.local', -2, runLocal, {
    flags: ['readonly', 'movablekeys'],
    findKeys: (args) => keysOfInner(args.slice(1)),
    behind: (args) => args.slice(1),
  }),
  report('kvd.members', 1, ({ services, reply }) => reply(JSON.stringify(members(services)))),
  report('kvd.locate', 2, locate),
  report('kvd.hot', -1, hot, { categories: ['admin', 'dangerous'] }),
  report('kvd.stats', -1, stats),
  report('kvd.help', 1, (call) => call.reply(lines())),
];

const MARKERS_MAX = 1000;

/** KVD.STATS LOADING: the markers of incomplete keys in the whole cluster. They show neither a key's name nor its value. */
function loadingKeys(call: Call): void {
  const found: { readonly database: number; readonly marker: string }[] = [];
  const from = (database: number): void => {
    if (database === DATABASES || found.length >= MARKERS_MAX) return call.reply(JSON.stringify(found));
    const services = call.services.inDatabase(database);
    kindOf(services).loadingMarkers(derivedCall(call, { services }), MARKERS_MAX - found.length, (markers) => {
      for (const marker of markers) found.push({ database, marker: String(marker) });
      from(database + 1);
    });
  };
  from(0);
}
