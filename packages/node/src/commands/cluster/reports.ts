/** KVD.MEMBERS, KVD.LOCATE, KVD.HOT, KVD.STATS and KVD.HELP: reports that Redis does not have. */
import { Buffer, isUtf8 } from 'node:buffer';
import { failure, optionName, type RespValue, simple, wrongArity } from '@kvd/redis';
import { DATABASES } from '@kvd/replication';
import { preferenceList, slotOf } from '@kvd/ring';
import { layoutOf, slotIn } from '../../cluster/databases/database-layout.ts';
import { type ReportedHealth, readHealth } from '../../cluster/replicas/rebuild-progress.ts';
import {
  type Call,
  type CommandSpec,
  type CommandTable,
  derivedCall,
  kindOf,
  shardWithKey,
} from '../../database/database.ts';
import type { ClientRegistry } from '../../sessions/client-registry.ts';
import { heavyClients } from '../../sessions/heavy-clients.ts';
import { KVD_VERSION } from '../../settings/config.ts';
import { TIME_BOUNDS_SECONDS } from '../../stats/histograms.ts';
import { commandDocs } from '../docs.ts';
import type { Granted } from '../grants.ts';
import { conflictsHere } from '../server/info.ts';
import { family, helpEntry } from '../spec-builders.ts';
import { votersOf } from './cluster-view.ts';
import { machineReport } from './machine-report.ts';

type Services = Granted<'backups' | 'membership' | 'status'>;

/** The default number of keys and slots that KVD.HOT reports. */
const HOT_COUNT = 10;
const HOT_COUNT_MAX = 256;

/**
 * Returns the JSON fields that name a key. `key` is exact only for valid UTF-8, so any other key is also given in
 * base64.
 */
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

function members(services: Services): readonly object[] {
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
    reachable: services.reachable(member.id),
    slowMs: slow.get(member.id) ?? null,
    refusal: services.refusal(member.id) ?? null,
    clockAheadMs: services.clockAheadMs(member.id) ?? null,
    self: member.id === self,
  }));
}

/**
 * Parses the health that a member has reported. It is `UNKNOWN` if the member has reported nothing since it started.
 */
function healthOf(reported: string): Omit<ReportedHealth, 'word'> & { readonly health: string } {
  const { word, ...rest } = readHealth(reported);
  return { health: word === '' ? 'UNKNOWN' : word, ...rest };
}

function locate(call: Call<Services>): void {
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
    firstReachable: [...owners, ...fallbacks].find((id) => services.reachable(id)) ?? null,
  };
  call.reply(JSON.stringify({ ...location, ...locationInShard(services, key) }));
}

/**
 * Locates the key in a database with several shards, where the ring does not place keys. Undefined for other databases.
 */
function locationInShard(services: Services, key: Buffer): object | undefined {
  const group = layoutOf(services.generation()).shards === 1 ? undefined : shardWithKey(services, key);
  if (group === undefined) return undefined;
  const row = votersOf(group, services.ring());
  const firstReachable = row.find((id) => services.reachable(id)) ?? null;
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

/**
 * `KVD.STATS [LOADING | CONFLICTS | MEMBER id]`: reports the statistics of this node or of the named member. With LOADING, it lists
 * the markers of keys that an import or restore has not finished. With CONFLICTS, it counts the cluster's conflicts.
 */
function stats(call: Call<Services>): void {
  const { services, session, args, reply } = call;
  if (args.length === 1) return reply(JSON.stringify(statsOf(services, session.clients)));
  if (args.length === 2 && optionName(args[1]) === 'LOADING') return loadingKeys(call);
  if (args.length === 2 && optionName(args[1]) === 'CONFLICTS') return conflictCounts(call);
  if (args.length !== 3 || optionName(args[1]) !== 'MEMBER') return reply(wrongArity('kvd.stats'));
  const id = (args[2] as Buffer).toString('utf8', 0, 128);
  if (services.ring().member(id) === undefined)
    return reply(failure(`ERR kvd: '${id}' is not a member; KVD.MEMBERS lists them`));
  services.reports.fetch(id, (report) => reply(report ?? failure(`ERR kvd: ${id} did not answer; it may be down`)));
}

/** The reply to `KVD.STATS MEMBER` for this node. */
export function memberReport(services: Services, clients: ClientRegistry): string {
  return JSON.stringify({ ...statsOf(services, clients), members: members(services) });
}

function statsOf(services: Services, registry: ClientRegistry): object {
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
    conflicts: conflictsHere(services),
  };
  return { ...services.stats(), ...own, ...machineReport(services), clients };
}

/** The lines of KVD.HELP: kvd's own commands, in the format of Redis's HELP, made from the table. */
function lines(table: CommandTable): readonly RespValue[] {
  const own = table.specs.filter(({ group }) => group === 'kvd');
  const title = 'Commands that kvd adds to Redis (see docs/manual/reference/commands.md):';
  return [title, ...own.flatMap(({ name }) => helpEntry(name, commandDocs(name)))].map(simple);
}

const report = family({ flags: ['loading', 'stale'], group: 'kvd' });

export const REPORT_COMMANDS: readonly CommandSpec<Services>[] = [
  report('kvd.members', 1, ({ services, reply }) => reply(JSON.stringify(members(services)))),
  report('kvd.locate', 2, locate),
  report('kvd.hot', -1, hot, { categories: ['admin', 'dangerous'] }),
  report('kvd.stats', -1, stats),
  report('kvd.help', 1, (call) => call.reply(lines(call.services.commandTable))),
];

/** KVD.STATS CONFLICTS: the number of keys with a conflict in the whole cluster, for each database that has any. */
function conflictCounts(call: Call): void {
  const counts: Record<number, number> = {};
  const from = (database: number): void => {
    if (database === DATABASES) return call.reply(JSON.stringify(counts));
    const services = call.services.inDatabase(database);
    const { conflicts } = kindOf(services);
    if (conflicts === undefined) return from(database + 1);
    conflicts.count(derivedCall(call, { services }), (count) => {
      if (count > 0) counts[database] = count;
      from(database + 1);
    });
  };
  from(0);
}

const MARKERS_MAX = 1000;

/**
 * KVD.STATS LOADING: lists the markers of keys that an import or restore has not finished writing, in the whole
 * cluster. A marker shows neither the key's name nor its value.
 */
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
