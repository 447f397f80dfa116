import { integerOf, Refused, type RespValue } from '@kvd/redis';
import { DATA_FORMAT } from '../../cluster/directory/directory-format.ts';
import { layoutOf } from '../../cluster/databases/database-layout.ts';
import { type Call, derivedCall, type Handler } from '../../database/database.ts';
import { whenTrue } from '../../database/poll.ts';
import { answering } from '../../database/reply-errors.ts';
import { KVD_VERSION } from '../../settings/config.ts';
import type { Group } from '../group/group.ts';
import { checkpointAtCut, expectCut } from './backup-cut.ts';
import { cut, cutNumberOf, freeze, thaw } from './backup-freeze.ts';
import { askShard, checkpointsOf, hostOf } from './requests.ts';

/** The checkpoints of a consistent database for KVD.BACKUP (commands/server/kvd-backup.ts). */

const CATCH_UP_MS = 5000;
const BEHIND = 'TRYAGAIN kvd: the replica on this member is behind';

/**
 * `KVD.BACKUP DATABASE n [shard …]`: makes a checkpoint of the named shards, once their local replicas are up to date.
 */
function checkpointDatabase(call: Call): void {
  whenCaughtUp(call, 3, (groups) => checkpointShards(call, groups));
}

/**
 * `KVD.BACKUP EXPECT n cut shard …`: prepares a checkpoint of the named shards at the moment that `KVD.BACKUP CUT` will
 * choose. Replies with the shards that this member can supply.
 */
function checkpointAtNextCut(call: Call): void {
  const number = cutNumberOf(call);
  call.session.forgetCut();
  whenCaughtUp(call, 4, async (groups) => {
    call.session.forgetCut();
    expectCut(call, number, groups, () => checkpointShards(call, groups));
    return JSON.stringify(groups.map(({ shard }) => shard));
  });
}

/**
 * Runs `work` on the named shards whose local replicas are up to date, and replies with its result. A read through each
 * shard's leader gives the log index that the replica must have reached.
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
    askShard(derivedCall(call, { reply }), group.shard, ['DBSIZE'], () => {
      indexes.set(group, group.forwarder.answeredIndex);
      answered();
    });
}

/**
 * Returns the shards that the command's arguments name. The arguments may be omitted if the database has only one
 * shard. Throws Refused if a shard number is missing or invalid.
 */
function namedShards({ services, args }: Call, shardsAt: number): readonly Group[] {
  const [{ groups }, named] = [hostOf(services), new Set(args.slice(shardsAt).map((each) => integerOf(each)))];
  if (named.size === 0 && groups.length > 1)
    throw new Refused(`ERR kvd: the database has ${groups.length} shards; name them`);
  if ([...named].some((shard) => groups[shard] === undefined))
    throw new Refused(`ERR kvd: the shards of the database are 0 to ${groups.length - 1}`);
  return groups.filter(({ shard }) => named.size === 0 || named.has(shard));
}

/**
 * Makes a checkpoint of the local replicas of these shards. Returns a JSON reply that names the shards that the
 * checkpoint holds.
 */
async function checkpointShards({ services, session }: Call, groups: readonly Group[]): Promise<RespValue> {
  const [{ database, config }, isSharded] = [services, layoutOf(services.generation()).shards > 1];
  const current = groups.flatMap((group) => {
    const partition = group.partitionAt(0);
    return partition === undefined ? [] : { group, partition };
  });
  const engine = current[0]?.partition.engine;
  if (engine === undefined) throw new Refused(BEHIND);
  const made = await checkpointsOf(services).begin(session, engine);
  // Leave out each replica that was replaced or removed while the checkpoint was made. The checkpoint may lack its
  // keys.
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

export const BACKUP_ROUTES: Readonly<Record<string, Handler>> = {
  'kvd.backup|database': checkpointDatabase,
  'kvd.backup|expect': checkpointAtNextCut,
  'kvd.backup|collect': answering(checkpointAtCut),
  'kvd.backup|cut': cut,
  'kvd.backup|freeze': freeze,
  'kvd.backup|thaw': thaw,
};
