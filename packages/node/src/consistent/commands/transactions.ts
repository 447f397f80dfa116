import { OK } from '@kvd/redis';
import { nodeOf } from '@kvd/replication/internal';
import { shardOfKey, layoutOf } from '../../cluster/databases/database-layout.ts';
import { isReadOnly } from '../../database/command-traits.ts';
import type { Call, Copies, Database, Queued } from '../../database/database.ts';
import { bytesOfReply } from '../../database/encoded-replies.ts';
import { WATCH_AFTER } from '../../database/executor/internal-commands.ts';
import { whenTrue } from '../../database/poll.ts';
import { argumentsOfAll, repliesOf, withMessages } from '../../database/queued-commands.ts';
import { COMMAND, PackedList } from '../../resources/packed-list.ts';
import type { WatchedKey } from '../../sessions/watched-key.ts';
import type { Group } from '../group/group.ts';
import type { Request } from '../protocol.ts';
import { hostOf, runAtLeader, toLeaders } from './requests.ts';

/** WATCH, EXEC and WAIT in a consistent database, at their entry node. */

export function watchAtLeader(call: Call, keys: readonly WatchedKey[]): void {
  const unseen = keys.filter(({ isSeen }) => !isSeen);
  const byShard = Map.groupBy(unseen, ({ key }) => shardOfKey(key, layoutOf(call.services.generation()).shards));
  const requests = new Map<number, Request>();
  for (const [shard, own] of byShard) requests.set(shard, { kind: 'watch', keys: own.map(({ key }) => key) });
  toLeaders(call, requests, (results, error) => {
    for (const [shard, { replies }] of results)
      for (const [i, watched] of byShard.get(shard)?.entries() ?? []) {
        watched.version = String(replies.at(i));
        watched.isSeen = true;
      }
    call.reply(error ?? OK);
  });
}

export const execAtLeader: Database['exec'] = (call, { queued, watched, publishesHere }, done) => {
  const isOnKeys = ({ spec }: Queued): boolean => spec.handler === undefined || spec.usesAllKeys === true;
  if (watched.length === 0 && !queued.some(isOnKeys)) return done(new Map());
  // Send TIME to the leader too, because TIME must return the moment at which the commands on keys run.
  const there = queued.filter((each) => isOnKeys(each) || (!publishesHere && each.spec.name === 'time'));
  const sent = publishesHere ? there : withMessages(call, queued, there);
  runAtLeader({
    commands: new PackedList(COMMAND, argumentsOfAll(sent)),
    watched: watched.map(({ key, version }) => ({ key, version })),
    isReadOnly: call.request === undefined && sent.every(({ spec }) => isReadOnly(spec) || spec.name === 'time'),
    call,
    done: (replies) => done(repliesOf(sent, replies)),
  });
};

export const transactAtLeader: Database['transact'] = (
  call,
  { commands, key, isReadOnly, needsVersion, ifVersion },
  done,
) =>
  runAtLeader({
    commands: needsVersion ? [...commands, [Buffer.from(WATCH_AFTER), key]] : commands,
    isReadOnly,
    watched: ifVersion === undefined ? [] : [{ key, version: String(Buffer.from(ifVersion)) }],
    call,
    done: (replies) => {
      // The stored replies of a request that has run before have no version.
      const version = replies?.[commands.length + 1];
      done(replies?.slice(0, commands.length), version === undefined ? undefined : bytesOfReply(version));
    },
  });

export const awaitVoters: Database['awaitCopies'] = (call, { timeoutMs, isEnough }, done) => {
  const copies = votersWithAll(call);
  whenTrue(
    call,
    timeoutMs,
    () => isEnough(copies()),
    () => done(copies()),
  );
};

/**
 * Counts the voters that have synced every write that this node has acknowledged so far. The count is always at least a
 * majority.
 */
function votersWithAll({ services }: Call): () => Copies {
  const { groups } = hostOf(services);
  const used = groups.filter(({ forwarder }) => forwarder.answeredIndex > 0);
  const counts = (used.length > 0 ? used : groups).map((group) => votersOfShard(group, services.config.id));
  return () =>
    counts.map((count) => count()).reduce((a, b) => ({ nodes: Math.min(a.nodes, b.nodes), here: a.here && b.here }));
}

function votersOfShard({ forwarder }: Group, self: string): () => Copies {
  const index = forwarder.answeredIndex;
  return () => {
    const voters = forwarder.last?.announcement.members.filter(({ isVoter }) => isVoter) ?? [];
    const holders = voters.flatMap(({ member, matchIndex }) => (matchIndex >= index ? nodeOf(member) : []));
    return { nodes: Math.max(holders.length, (voters.length >> 1) + 1), here: holders.includes(self) };
  };
}
