import { slotOf } from '@kvd/ring';
import type { Checkpoints } from '../../backup/checkpoints.ts';
import { shardOfKey, layoutOf, slotIn } from '../../cluster/databases/database-layout.ts';
import { LOADING_PREFIX } from '../../key-formats/loading-markers.ts';
import { runsOnKeys, takesKeys } from '../../database/command-traits.ts';
import {
  type Call,
  type CommandSpec,
  type Database,
  type Handler,
  type KeyCounts,
  type PipelinedCall,
  type Shard,
  shardWithKey,
} from '../../database/database.ts';
import { bulkStrings } from '../../database/encoded-replies.ts';
import { isPublish } from '../../database/messages/publish.ts';
import type { DatabaseStatus } from '../../database/node-stats.ts';
import { beginGroup, gather, mayLead, specOfCall } from '../../database/pipeline.ts';
import type { ConsistentDatabases } from '../databases.ts';
import type { Group } from '../group/group.ts';
import { keysOfSlot, ON_ALL_SHARDS } from './all-shards.ts';
import { BACKUP_ROUTES } from './backup-shards.ts';
import { block } from './blocking.ts';
import { readChanges } from './changes.ts';
import { reportHistory } from './history-admin.ts';
import { recover } from './recovery.ts';
import {
  askShard,
  type ClientTransaction,
  hostOf,
  notInConsistent,
  problemOf,
  runAtLeader,
  runInOrder,
  transactionOf,
} from './requests.ts';
import { awaitVoters, execAtLeader, transactAtLeader, watchAtLeader } from './transactions.ts';

/** The commands that only a consistent database has, by their full names. */
const ADMIN_ROUTES: Readonly<Record<string, Handler>> = {
  ...BACKUP_ROUTES,
  'kvd.changes': readChanges,
  'kvd.database|history': reportHistory,
  'kvd.database|recover': recover,
  'kvd.database|role': reportHistory,
  'kvd.database|shards': ({ services, reply }) =>
    reply(JSON.stringify(hostOf(services).groups.map(({ status }) => status))),
};

export class ConsistentDatabase implements Database {
  readonly watch = watchAtLeader;
  readonly exec = execAtLeader;
  readonly transact = transactAtLeader;
  readonly awaitCopies = awaitVoters;
  readonly keysInSlot = keysOfSlot;
  readonly all: ConsistentDatabases;
  readonly checkpoints: Checkpoints;
  readonly #database: number;

  constructor(all: ConsistentDatabases, database: number, checkpoints: Checkpoints) {
    this.all = all;
    this.checkpoints = checkpoints;
    this.#database = database;
  }

  run(call: Call, spec: CommandSpec): void {
    const { args, services } = call;
    const wait = spec.mayBlock?.(args) ? spec.waitOf?.(args, services) : undefined;
    const onAllShards =
      spec.usesAllKeys && layoutOf(services.generation()).shards > 1 ? ON_ALL_SHARDS[spec.name] : undefined;
    if (wait !== undefined) block(call, wait);
    else if (onAllShards !== undefined) onAllShards(call);
    else if (spec.group !== 'kvd' || runsOnKeys(spec)) runAtLeader(transactionOf(call, spec));
    else if (takesKeys(spec)) call.reply(notInConsistent(spec.name.toUpperCase()));
    else ADMIN_ROUTES[spec.fullName as string]?.(call);
  }

  /**
   * Runs `first` and the pipelined commands that can share a request with it. Each command is a transaction of its own.
   * Returns false if it has started none of them.
   */
  runPipeline(first: PipelinedCall): boolean {
    noteHot(first);
    if (first.next === undefined || !mayLead(first)) return false;
    const transactions: ClientTransaction[] = [];
    const shards = layoutOf(first.services.generation()).shards;
    gather(first, (call) => {
      const spec = specOfCall(call);
      const transaction = transactionOf(call, spec);
      // The call's key is already known here, so set the shard now instead of finding the key again later.
      if (shards > 1 && spec.queued === undefined && !isPublish(spec))
        transaction.shard = shardOfKey(call.keys[0] as Buffer, shards);
      return problemOf(transaction) === undefined && transactions.push(transaction) > 0;
    });
    if (transactions.length === 0) return false;
    beginGroup(first, transactions.length, noteHot);
    runInOrder(transactions);
    return true;
  }

  loadingMarkers(call: Call, most: number, done: (markers: readonly Buffer[]) => void): void {
    const shard = shardWithKey(call.services, Buffer.from(LOADING_PREFIX));
    // Report no markers for a shard that is not serving. kvctl reports a database without a leader separately.
    if (shard === undefined || shard.status.problem) return done([]);
    askShard(call, shard.shard, ['SCAN', '0', 'MATCH', `${LOADING_PREFIX}*`], (page) =>
      done(bulkStrings(page).slice(1, most)),
    );
  }

  keysHeld(): ReturnType<Database['keysHeld']> {
    return { ...this.#countKeys(({ replica }) => replica.mayHoldData), progress: 1 };
  }

  estimatedKeys(): KeyCounts {
    return this.#countKeys(() => true);
  }

  #countKeys(isCounted: (group: Group) => boolean): KeyCounts {
    return this.all.host(this.#database)?.countKeys(isCounted) ?? { keys: 0, expiring: 0 };
  }

  get shards(): readonly Shard[] {
    return this.all.host(this.#database)?.groups ?? [];
  }

  get status(): DatabaseStatus | undefined {
    return this.all.host(this.#database)?.status;
  }
}

/** Samples the call's key and shard for KVD.HOT. */
function noteHot(call: PipelinedCall): void {
  const { services } = call;
  const key = call.slot !== undefined && services.hot.takesSample() ? call.keys[0] : undefined;
  if (key === undefined) return;
  const [{ database, hot }, shards] = [services, layoutOf(services.generation()).shards];
  hot.count(database, shards === 1 ? slotIn(services, key) : slotOf(key), key);
  if (shards > 1) hot.countShard({ database, shard: shardOfKey(key, shards), shards });
}
