/**
 * KVD.BACKUP: lets `kvctl backup` copy a checkpoint of this member. docs/reference/commands.md "KVD.BACKUP".
 *
 *   `KVD.BACKUP BEGIN`
 *       Makes a checkpoint of this member. JSON: its `number` and `name`, its `files` with `name` and `sizeBytes`, and
 *       `member clusterId version format timeMs keys`. `isInTransit` is true if it may have hints or slots that are
 *       moving away, and `leastCopies` is the smallest W. `consistent` lists the databases that it does not include,
 *       and `shardCounts` has their numbers of shards.
 *   `KVD.BACKUP DATABASE n [shard …]`
 *       Makes a checkpoint of this member's replica of a consistent database, once that has every acknowledged write.
 *       JSON: `number name files member version format database`. If the database has several shards, name the wanted
 *       ones. `shards` then has the `shard` and key `prefix` of those that the checkpoint holds.
 *   `KVD.BACKUP EXPECT n cut shard …`, `KVD.BACKUP CUT n cut`, `KVD.BACKUP COLLECT`
 *       Checkpoints of several shards as of one moment, if `BEGIN` has said `hasCuts`. `cut` is a random number. `EXPECT`
 *       returns those of the shards that this member can supply, as JSON. One `CUT`, at any member, chooses the moment.
 *       `COLLECT` then replies like `DATABASE`, on each connection that has sent `EXPECT`.
 *   `KVD.BACKUP FREEZE n`, `KVD.BACKUP THAW n number`
 *       Delay the writes of all shards of a database, for at most 15 s. `FREEZE` returns the number, and `THAW` fails
 *       if the freeze has not lasted.
 *   `KVD.BACKUP FLUSHES`
 *       The flushes that this member keeps. JSON: `keepFlushedMs leastCopies`, and `flushes` with `id database
 *       generation timeMs keys isEmpty isFit members`. One with a checkpoint has a `folder`, and one of a consistent
 *       database a `pagedGeneration`. With several shards, each has an entry with its `shard` and `prefix`. It waits up
 *       to 10 s for checkpoints that are being made.
 *   `KVD.BACKUP FLUSHED id`
 *       Opens the checkpoint of a kept flush, or with `id/shard` of one shard. JSON: `number name files format`. Until
 *       the connection ends it, only a full disk removes it.
 *   `KVD.BACKUP SUM number file`
 *       The file's SHA-256, in hex.
 *   `KVD.BACKUP READ number file offset [length]`
 *       Up to `length` bytes of the file, and at most 1 MiB. Other connections give the `name` instead of the number.
 *   `KVD.BACKUP END [COMPLETE]`
 *       Removes the connection's checkpoints. `COMPLETE` records the time for the metric of the last backup.
 */
import { integerOf, OK, optionName, Refused, type RespValue, SYNTAX } from '@kvd/redis';
import type { Consistency } from '@kvd/replication';
import type { FileOfCheckpoint } from '../../backup/checkpoints.ts';
import { awaitsCheckpoint } from '../../backup/flush-notes.ts';
import { DATA_FORMAT } from '../../cluster/directory/directory-format.ts';
import { shardsOf } from '../../cluster/keyspaces/database-layout.ts';
import { mayLackWrites, readHealth } from '../../cluster/replicas/rebuild-progress.ts';
import { checkpointAtCut, expectCut, forgetCut } from '../../consistent/commands/backup-cut.ts';
import { cut, cutNumberOf, freeze, thaw } from '../../consistent/commands/backup-freeze.ts';
import { askShard } from '../../consistent/commands/requests.ts';
import type { Group } from '../../consistent/group/group.ts';
import type { NodeServices } from '../../database/cluster-services.ts';
import { type Call, type CommandSpec, derivedCall, type Handler } from '../../database/command-spec.ts';
import { whenTrue } from '../../database/poll.ts';
import { replyOfError } from '../../database/reply-errors.ts';
import { ALL_DATABASES } from '../../database/rights/permissions.ts';
import { keysIn } from '../keys/flush.ts';
import { KVD_VERSION } from '../server/info.ts';
import { container, family } from '../spec-builders.ts';
import { hostOf, inNamedDatabase } from './database.ts';

const FLUSH_CHECKPOINT_MS = 10_000;
const CATCH_UP_MS = 5000;
const BEHIND = 'TRYAGAIN kvd: the replica on this member is behind';

async function begin({ services, session }: Call): Promise<RespValue> {
  // The state before counts too: data that leaves during the checkpoint may be in none of its files.
  const wasInTransit = isInTransit(services);
  refuseIfUnfit(services);
  const checkpoint = await services.checkpoints.begin(session);
  refuseIfUnfit(services);
  const consistent = services.consistent.numbers;
  const keys = keysIn(services, ALL_DATABASES);
  return JSON.stringify({
    ...checkpoint,
    member: services.config.id,
    clusterId: services.stats().clusterId,
    version: KVD_VERSION,
    // An older kvctl then refuses the backup, instead of leaving these databases out.
    format: DATA_FORMAT,
    consistent,
    shardCounts: Object.fromEntries(consistent.map((each) => [each, shardsOf(services.inDatabase(each).generation())])),
    hasCuts: true,
    timeMs: services.nowMs(),
    isInTransit: wasInTransit || isInTransit(services),
    leastCopies: leastCopies(services),
    keys,
  });
}

/** `DATABASE n [shard …]`. */
function beginDatabase(call: Call): void {
  whenCaughtUp(call, 3, (groups) => checkpointShards(call, groups));
}

/** `EXPECT n cut shard …`. */
function expectDatabase(call: Call): void {
  const number = cutNumberOf(call);
  forgetCut(call.session);
  whenCaughtUp(call, 4, async (groups) => {
    expectCut(call, number, groups, () => checkpointShards(call, groups));
    return JSON.stringify(groups.map(({ shard }) => shard));
  });
}

/**
 * Replies with the result of the work on those of the named shards whose replicas here are up to date. A read through each
 * leader shows how far they must have come.
 */
function whenCaughtUp(call: Call, shardsAt: number, work: (groups: readonly Group[]) => Promise<RespValue>): void {
  const groups = namedShards(call, shardsAt).filter(({ replica }) => replica.member !== undefined);
  if (groups.length === 0)
    throw new Refused(
      `ERR kvd: this member has no replica of ${call.args.length > shardsAt ? 'these shards' : 'the database'}`,
    );
  const [indexes, errors] = [new Map<Group, number>(), [] as RespValue[]];
  const areCurrent = (): boolean => [...indexes].every(([group, index]) => group.partitionAt(index) !== undefined);
  const finish = answering(async () => {
    const current = [...indexes].flatMap(([group, index]) => (group.partitionAt(index) === undefined ? [] : group));
    if (current.length === 0) throw new Refused(BEHIND);
    return work(current);
  });
  const answered = (): void => {
    if (errors.length === groups.length) call.reply(errors[0] as RespValue);
    else if (errors.length + indexes.size === groups.length)
      whenTrue(call, CATCH_UP_MS, areCurrent, () => finish(call));
  };
  const reply = (error: RespValue): void => {
    errors.push(error);
    answered();
  };
  for (const group of groups)
    askShard(derivedCall(call, { reply }), { shard: group.shard, args: [Buffer.from('DBSIZE')] }, () => {
      indexes.set(group, group.forwarder.answeredIndex);
      answered();
    });
}

/** An older kvctl names none, and could not read the checkpoint of several. Throws Refused. */
function namedShards({ services, args }: Call, shardsAt: number): readonly Group[] {
  const [{ groups }, named] = [hostOf(services), new Set(args.slice(shardsAt).map((each) => integerOf(each)))];
  if (named.size === 0 && groups.length > 1)
    throw new Refused(`ERR kvd: the database has ${groups.length} shards; name them, or use kvctl ${KVD_VERSION}`);
  if ([...named].some((shard) => groups[shard] === undefined))
    throw new Refused(`ERR kvd: the shards of the database are 0 to ${groups.length - 1}`);
  return groups.filter(({ shard }) => named.size === 0 || named.has(shard));
}

/** The reply names the shards that the checkpoint holds. */
async function checkpointShards({ services, session }: Call, groups: readonly Group[]): Promise<RespValue> {
  const [{ database, config }, isSharded] = [services, shardsOf(services.generation()) > 1];
  const current = groups.flatMap((group) => {
    const partition = group.partitionAt(0);
    return partition === undefined ? [] : { group, partition };
  });
  const engine = current[0]?.partition.engine;
  if (engine === undefined) throw new Refused(BEHIND);
  const made = await services.checkpoints.begin(session, engine);
  // The keys of a replica that was replaced or removed meanwhile may be missing from the checkpoint.
  const shards = current
    .filter(({ group, partition }) => partition.engine === engine && group.replica.member?.log.partition === partition)
    .map(({ group, partition }) => ({ shard: group.shard, prefix: partition.prefix }))
    .sort((a, b) => a.shard - b.shard);
  if (shards.length === 0) throw new Refused(BEHIND);
  return JSON.stringify({
    ...made,
    member: config.id,
    version: KVD_VERSION,
    format: DATA_FORMAT,
    database,
    ...(isSharded && { shards }),
  });
}

function listFlushes(call: Call): void {
  const { services } = call;
  const [{ flushes }, { keepFlushedMs }] = [services.checkpoints, services.config];
  const reply = (): void =>
    call.reply(JSON.stringify({ keepFlushedMs, leastCopies: leastCopies(services), flushes: flushes.notes }));
  whenTrue(call, FLUSH_CHECKPOINT_MS, () => !flushes.notes.some(awaitsCheckpoint), reply);
}

async function openFlushed({ services, session, args }: Call): Promise<RespValue> {
  const id = (args[2] as Buffer).toString('latin1', 0, 64);
  return JSON.stringify({ ...services.checkpoints.openFlushed(session, id), format: DATA_FORMAT });
}

function refuseIfUnfit(services: NodeServices): void {
  const { health } = services.stats();
  if (mayLackWrites(health))
    throw new Refused(`TRYAGAIN kvd: its health is ${readHealth(health).word}, so its replicas may lack data`);
}

/** Whether data may move from here to another member and then be dropped here: hints, and slots that change owners. */
function isInTransit(services: NodeServices): boolean {
  const { hintsPending } = services.stats();
  return Object.keys(hintsPending).length > 0 || services.ring().change !== undefined || services.holdsFormerSlots();
}

/** The smallest W of any keyspace: on how many nodes an acknowledged write surely is. */
function leastCopies(services: NodeServices): number {
  const prefixes = [undefined, ...services.keyspaces().entries.map(({ prefix }) => prefix)];
  const all = prefixes.map((prefix) => services.consistency({}, prefix));
  return Math.min(...all.map((each: Consistency | string) => (typeof each === 'string' ? 1 : each.w)));
}

function fileOf({ args }: Call): FileOfCheckpoint {
  const given = (args[2] as Buffer).toString('latin1', 0, 64);
  return {
    checkpoint: /^[a-z]+-/.test(given) ? given : integerOf(args[2]),
    name: (args[3] as Buffer).toString('latin1', 0, 64),
  };
}

async function read(call: Call): Promise<RespValue> {
  const offset = integerOf(call.args[4]);
  if (offset < 0) throw new Refused('ERR offset is out of range');
  if (call.args.length > 6) throw new Refused(SYNTAX);
  const length = call.args.length === 6 ? integerOf(call.args[5]) : Infinity;
  if (length < 1) throw new Refused('ERR length is out of range');
  return call.services.checkpoints.read(call.session, fileOf(call), offset, length);
}

const sum = async (call: Call): Promise<RespValue> => call.services.checkpoints.sum(call.session, fileOf(call));

async function end({ services, session, args }: Call): Promise<RespValue> {
  if (args.length > 3 || (args.length === 3 && optionName(args[2]) !== 'COMPLETE')) throw new Refused(SYNTAX);
  forgetCut(session);
  await services.checkpoints.end(session);
  if (args.length === 2) return OK;
  await services.checkpoints.recordBackup(services.nowMs());
  services.runtime.log('info', 'backup-completed', { client: session.described });
  return OK;
}

function answering(work: (call: Call) => Promise<RespValue>): Handler {
  return (call) => void work(call).catch(replyOfError).then(call.reply);
}

const admin = family({ flags: ['admin', 'noscript'], categories: ['clusteradmin'], group: 'kvd', outermost: true });

export const BACKUP_COMMAND: CommandSpec = container('kvd.backup', [
  admin('begin', 2, answering(begin), { alone: true }),
  admin('collect', 2, answering(checkpointAtCut), { alone: true }),
  admin('cut', 4, (call) => cut(inNamedDatabase(call)), { alone: true }),
  admin('database', -3, (call) => beginDatabase(inNamedDatabase(call)), { alone: true }),
  admin('end', -2, answering(end), { alone: true }),
  admin('expect', -5, (call) => expectDatabase(inNamedDatabase(call)), { alone: true }),
  admin('flushed', 3, answering(openFlushed), { alone: true }),
  admin('flushes', 2, listFlushes, { alone: true }),
  admin('freeze', 3, (call) => freeze(inNamedDatabase(call)), { alone: true }),
  admin('read', -5, answering(read)),
  admin('sum', 4, answering(sum)),
  admin('thaw', 4, (call) => thaw(inNamedDatabase(call)), { alone: true }),
]);
