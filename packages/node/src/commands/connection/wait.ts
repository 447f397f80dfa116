/**
 * WAIT and WAITAOF: how many nodes hold the last write of this connection, beside the first. Asking also makes the copies that
 * are missing. As in Redis the answer may be less than was asked for, when the time is over.
 */
import { int64Of, NOT_POSITIVE, Refused, type RespValue, timeoutOf } from '@kvd/redis';
import { nodeOf } from '@kvd/replication/internal';
import type { Copies } from '../../database/cluster-services.ts';
import { isConsistent } from '../../cluster/keyspaces/database-layout.ts';
import type { Group } from '../../consistent/group/group.ts';
import { hostOf } from '../cluster/database.ts';
import type { Call, CommandSpec } from '../../database/command-spec.ts';
import { whenTrue } from '../../database/poll.ts';
import { family } from '../spec-builders.ts';
import { isReachable } from '../cluster/cluster-view.ts';

const LOCAL_OUT_OF_RANGE = 'ERR value is out of range, value must between 0 and 1';
/** The timeout for 0, which means for ever in Redis. A node does not keep a request for ever. */
const LONGEST_MS = 30_000;
const NO_COPIES: Copies = { nodes: 0, here: false };

/** `WAIT numreplicas timeout`. */
function wait(call: Call): void {
  const wanted = int64Of(call.args[1]);
  ask(call, 'memory', timeoutOf(call.args[2]), (copies) => beside(copies) >= wanted, beside);
}

/**
 * `WAITAOF numlocal numreplicas timeout`: counts nodes that have the write on disk. Local is this node, which may not
 * be an owner.
 */
function waitAof(call: Call): void {
  const localWanted = int64Of(call.args[1], LOCAL_OUT_OF_RANGE);
  if (localWanted < 0n || localWanted > 1n) throw new Refused(LOCAL_OUT_OF_RANGE);
  const wanted = int64Of(call.args[2]);
  if (wanted < 0n) throw new Refused(NOT_POSITIVE);
  const others = ({ nodes, here }: Copies): number => nodes - (here ? 1 : 0);
  const enough = (copies: Copies): boolean => Number(copies.here) >= localWanted && others(copies) >= wanted;
  ask(call, 'sync', timeoutOf(call.args[3]), enough, (copies) => [copies.here ? 1 : 0, others(copies)]);
}

/** Redis counts replicas beside the primary. */
function beside({ nodes }: Copies): number {
  return Math.max(0, nodes - 1);
}

/**
 * The answer for a connection that has written nothing. As in Redis, all replicas that can be reached count. Cluster
 * clients send WAIT to every node and take the smallest answer, so a 0 here would hide the answer that matters.
 */
function reachableCopies({ services, session }: Call): Copies {
  const { members } = services.ring().near(services.config.id);
  const reachable = members.filter(({ id }) => isReachable(services, id)).length;
  const consistency = session.consistency(services);
  return { nodes: Math.min(reachable, typeof consistency === 'string' ? 1 : consistency.n), here: true };
}

/** Counts the voters that have synced every write that this node has acknowledged so far. A majority always has. */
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

function ask(
  call: Call,
  durability: 'memory' | 'sync',
  timeoutMs: number,
  isEnough: (copies: Copies) => boolean,
  reply: (copies: Copies) => RespValue,
): void {
  const limitMs = Math.min(timeoutMs || LONGEST_MS, LONGEST_MS);
  if (isConsistent(call.services)) {
    const copies = votersWithAll(call);
    const hasEnough = (): boolean => isEnough(copies());
    return whenTrue(call, limitMs, hasEnough, () => call.reply(reply(copies())));
  }
  const { writes } = call.session;
  if (writes.flushed !== undefined) return call.reply(reply({ nodes: writes.flushed, here: true }));
  const { last } = writes;
  if (last === undefined) return call.reply(reply(reachableCopies(call)));
  const services = call.services.inDatabase(last.database);
  // If the database was flushed since the write, no node holds the write or ever will.
  if (last.generation !== services.generation()) return call.reply(reply(NO_COPIES));
  const { key, context, consistency } = last;
  const request = { key, context, consistency, durability, isEnough, timeoutMs: limitMs };
  services.countCopies(request, (copies) => call.reply(reply(copies)));
}

const waiting = family({ flags: ['noscript'], categories: ['connection', 'blocking'], group: 'generic', alone: true });

export const WAIT_COMMANDS: readonly CommandSpec[] = [waiting('wait', 3, wait), waiting('waitaof', 4, waitAof)];
