/**
 * KVD.BACKUP: lets `kvctl backup` copy a checkpoint of this member. docs/internals/tool-commands.md "KVD.BACKUP".
 *
 *   `KVD.BACKUP BEGIN`
 *       Makes a checkpoint of this member. JSON: its `number` and `name`, its `files` with `name` and `sizeBytes`, and
 *       `member clusterId version format timeMs keys`. `isInTransit` is true if it may have hints or slots that are
 *       moving away, and `leastCopies` is the smallest W. `consistent` lists the databases that it does not include,
 *       and `shardCounts` has their numbers of shards. `loading` lists the databases that a standby's tool or a
 *       restore is loading.
 *   `KVD.BACKUP DATABASE n [shard …]`
 *       Makes a checkpoint of this member's replica of a consistent database, once the replica has every
 *       acknowledged write.
 *       JSON: `number name files member version format database`. If the database has several shards, name the wanted
 *       ones. `shards` then has the `shard` and key `prefix` of each shard that the checkpoint holds.
 *   `KVD.BACKUP EXPECT n cut shard …`, `KVD.BACKUP CUT n cut`, `KVD.BACKUP COLLECT`
 *       Checkpoints of several shards as of one moment, if `BEGIN` has said `hasCuts`. `cut` is a random number. `EXPECT`
 *       returns the named shards that this member can supply, as JSON. One `CUT`, at any member, chooses the moment.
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
import { layoutOf } from '../../cluster/databases/database-layout.ts';
import { historyOf } from '../../cluster/databases/history-settings.ts';
import { mayLackWrites, readHealth } from '../../cluster/replicas/rebuild-progress.ts';
import { type Call, type CommandSpec, consistentDatabases, type DatabaseServices } from '../../database/database.ts';
import { whenTrue } from '../../database/poll.ts';
import { answering } from '../../database/reply-errors.ts';
import { ALL_DATABASES } from '../../database/rights/permissions.ts';
import { KVD_VERSION } from '../../settings/config.ts';
import type { Granted } from '../grants.ts';
import { keysIn } from '../keys/flush-commands.ts';
import { container, family, inKind } from '../spec-builders.ts';
import { inNamedDatabase } from '../databases/kvd-database.ts';

type Services = Granted<'backups' | 'status'>;

const FLUSH_CHECKPOINT_MS = 10_000;

async function begin({ services, session }: Call<Services>): Promise<RespValue> {
  // Check for moving data before the checkpoint too. Data that leaves this member while the checkpoint is made may be
  // in none of the checkpoint's files.
  const wasInTransit = isInTransit(services);
  refuseIfUnfit(services);
  const checkpoint = await services.checkpoints.begin(session);
  refuseIfUnfit(services);
  const consistent = consistentDatabases(services).map(({ database }) => database);
  const keys = keysIn(services, ALL_DATABASES);
  return JSON.stringify({
    ...checkpoint,
    member: services.config.id,
    clusterId: services.stats().clusterId,
    version: KVD_VERSION,
    format: DATA_FORMAT,
    consistent,
    shardCounts: Object.fromEntries(
      consistent.map((each) => [each, layoutOf(services.inDatabase(each).generation()).shards]),
    ),
    loading: consistent.filter((each) => historyOf(services.keyspaces(), each).role === 'loading'),
    hasCuts: true,
    timeMs: services.nowMs(),
    isInTransit: wasInTransit || isInTransit(services),
    leastCopies: leastCopies(services),
    keys,
  });
}

function listFlushes(call: Call<Services>): void {
  const { services } = call;
  const [{ flushes }, { keepFlushedMs }] = [services.checkpoints, services.config];
  const reply = (): void =>
    call.reply(JSON.stringify({ keepFlushedMs, leastCopies: leastCopies(services), flushes: flushes.notes }));
  whenTrue(call, FLUSH_CHECKPOINT_MS, () => !flushes.notes.some(awaitsCheckpoint), reply);
}

async function openFlushed({ services, session, args }: Call<Services>): Promise<RespValue> {
  const id = (args[2] as Buffer).toString('latin1', 0, 64);
  return JSON.stringify({ ...services.checkpoints.openFlushed(session, id), format: DATA_FORMAT });
}

function refuseIfUnfit(services: Services): void {
  const { health } = services.stats();
  if (mayLackWrites(health))
    throw new Refused(`TRYAGAIN kvd: its health is ${readHealth(health).word}, so its replicas may lack data`);
}

/**
 * Whether this member may hand data to another member and then drop its own copy. Such data is hints, and slots that
 * change owners.
 */
function isInTransit(services: Services): boolean {
  const { hintsPending } = services.stats();
  return Object.keys(hintsPending).length > 0 || services.ring().change !== undefined || services.holdsFormerSlots();
}

/** The smallest W of any keyspace. Every acknowledged write is on at least this many nodes. */
function leastCopies(services: DatabaseServices): number {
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

async function read(call: Call<Services>): Promise<RespValue> {
  const offset = integerOf(call.args[4]);
  if (offset < 0) throw new Refused('ERR offset is out of range');
  if (call.args.length > 6) throw new Refused(SYNTAX);
  const length = call.args.length === 6 ? integerOf(call.args[5]) : Infinity;
  if (length < 1) throw new Refused('ERR length is out of range');
  return call.services.checkpoints.read(call.session, fileOf(call), offset, length);
}

const sum = async (call: Call<Services>): Promise<RespValue> =>
  call.services.checkpoints.sum(call.session, fileOf(call));

async function end({ services, session, args }: Call<Services>): Promise<RespValue> {
  if (args.length > 3 || (args.length === 3 && optionName(args[2]) !== 'COMPLETE')) throw new Refused(SYNTAX);
  session.forgetCut();
  await services.checkpoints.end(session);
  if (args.length === 2) return OK;
  await services.checkpoints.recordBackup(services.nowMs());
  services.runtime.log('info', 'backup-completed', { client: session.described });
  return OK;
}

const admin = family({ flags: ['admin', 'noscript'], categories: ['clusteradmin'], group: 'kvd', outermost: true });

export const BACKUP_COMMAND: CommandSpec<Services> = container('kvd.backup', [
  admin('begin', 2, answering(begin), { alone: true }),
  admin('collect', 2, inKind('consistent'), { alone: true }),
  admin('cut', 4, inKind('consistent', inNamedDatabase), { alone: true }),
  admin('database', -3, inKind('consistent', inNamedDatabase), { alone: true }),
  admin('end', -2, answering(end), { alone: true }),
  admin('expect', -5, inKind('consistent', inNamedDatabase), { alone: true }),
  admin('flushed', 3, answering(openFlushed), { alone: true }),
  admin('flushes', 2, listFlushes, { alone: true }),
  admin('freeze', 3, inKind('consistent', inNamedDatabase), { alone: true }),
  admin('read', -5, answering(read)),
  admin('sum', 4, answering(sum)),
  admin('thaw', 4, inKind('consistent', inNamedDatabase), { alone: true }),
]);
