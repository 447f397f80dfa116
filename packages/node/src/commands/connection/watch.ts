/** WATCH and UNWATCH, and what EXEC needs to know of the watched keys. */
import { type ReadOutcome, type SeenKey, shownUntilMs, VersionVector } from '@kvd/replication';
import { addressOfKey, decodeOutline } from '@kvd/replication/internal';
import { failure, OK, ONE_KEY, type RespValue } from '@kvd/redis';
import type { Request } from '../../consistent/protocol.ts';
import { shardOfKey, shardsOf, slotIn } from '../../cluster/keyspaces/database-layout.ts';
import type { WatchedKey } from '../../sessions/watched-key.ts';
import { SHORT_OF_MEMORY } from '../../resources/request-budget.ts';
import type { Call, CommandSpec } from '../../database/command-spec.ts';
import { consistencyOf, keyProblem, sendRead, OUTLINE } from '../../always-writable/commands/key-requests.ts';
import { readFailed } from '../../database/reply-errors.ts';
import { scatter } from '../../always-writable/commands/across-slots/scatter.ts';
import { toLeaders } from '../../consistent/commands/requests.ts';
import { family } from '../spec-builders.ts';
import { memoryPlan } from '../../resources/memory-plan.ts';

const KEYS_PER_KEEP_ALIVE = 64;

/** The spec for a WATCH of these keys. Any later command may change them. */
export function watchSpec(keys: readonly WatchedKey[]): CommandSpec {
  return { ...WATCH, handler: (call) => watch(call, keys), consistentHandler: (call) => watchAtLeader(call, keys) };
}

function watchAtLeader(call: Call, keys: readonly WatchedKey[]): void {
  const unseen = keys.filter(({ isSeen }) => !isSeen);
  const byShard = Map.groupBy(unseen, ({ key }) => shardOfKey(key, shardsOf(call.services.generation())));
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

function watch(call: Call, keys: readonly WatchedKey[]): void {
  const { services } = call;
  scatter<true>(
    services.scheduler,
    keys.length,
    (i, settled) => {
      const watched = keys[i] as WatchedKey;
      // As in Redis, a key that is watched already stays as it was first seen.
      if (watched.isSeen) return settled(true);
      const { key } = watched;
      watched.hasBegun = true;
      watched.generation = services.generation();
      watched.sinceMs = services.nowMs();
      const problem = keyProblem(key);
      if (problem !== undefined) return settled(undefined, problem);
      const consistency = consistencyOf(call, key);
      if ('refusal' in consistency) return settled(undefined, consistency.refusal);
      const note = (outcome: ReadOutcome): void => {
        if (outcome.status !== 'ok') return settled(undefined, readFailed(outcome));
        const record = outcome.record && decodeOutline(outcome.record);
        const untilMs = record === undefined ? 0 : shownUntilMs(record);
        watched.noteRead(record?.context ?? VersionVector.EMPTY);
        watched.untilMs = untilMs > services.nowMs() ? untilMs : 0;
        watched.isSeen = true;
        settled(true);
      };
      sendRead(call, key, consistency, note, OUTLINE);
    },
    (_, failed) => call.reply(failed ?? OK),
    { mayRepeat: true },
  );
}

function unwatch({ session, reply }: Call): void {
  session.forgetWatched();
  reply(OK);
}

/** Whether a key has changed in a way that its coordinator cannot see. */
export function isAnyGone({ services }: Call, watched: readonly WatchedKey[]): boolean {
  const [generation, nowMs] = [services.generation(), services.nowMs()];
  if (watched.some((key) => key.untilMs > 0 && (key.generation !== generation || key.untilMs <= nowMs))) return true;
  // The key may have been deleted since, with no tombstone left to show it.
  return watched.some(({ sinceMs }) => sinceMs < services.collectedUntilMs());
}

/** Why the keys cannot go to the coordinator of the slot. They take more copies than written values do. */
export function watchedProblem(
  { services }: Call,
  watched: readonly WatchedKey[],
  slot: number,
): RespValue | undefined {
  let bytes = 0;
  for (const { key } of keepingAlive(services, watched)) {
    if (slotIn(services, key) !== slot)
      return failure(`CROSSSLOT Keys in request don't hash to the same slot: ${key} is watched; UNWATCH forgets it`);
    bytes += key.length;
  }
  const assuredBytes = memoryPlan(services.config).assuredWrittenBytes;
  if (services.memory.affords(2 * bytes, assuredBytes)) return undefined;
  return failure(
    `ERR kvd: the watched keys exceed ${Math.floor(assuredBytes / 2)} bytes, which is the limit of a transaction ${SHORT_OF_MEMORY}; nothing was done`,
  );
}

export function* seenKeys({ services }: Call, watched: readonly WatchedKey[], slot: number): Generator<SeenKey, void> {
  for (const { key, context } of keepingAlive(services, watched))
    yield { address: addressOfKey(slot, services.database, services.generation(), key), context };
}

/** A pass over many long keys takes seconds, and peers must not take the node for failed meanwhile. */
function* keepingAlive({ scheduler }: Call['services'], watched: readonly WatchedKey[]): Generator<WatchedKey, void> {
  for (const [i, key] of watched.entries()) {
    if (i % KEYS_PER_KEEP_ALIVE === KEYS_PER_KEEP_ALIVE - 1) scheduler.keepAlive();
    yield key;
  }
}

export const transactional = family({
  group: 'transactions',
  flags: ['noscript', 'loading', 'stale', 'fast', 'allow_busy'],
});

const WATCH = transactional('watch', -2, ({ reply }) => reply(failure('ERR WATCH inside MULTI is not allowed')), {
  ...ONE_KEY,
  lastKey: -1,
  keyFlags: ['RO'],
});

export const WATCH_COMMANDS: readonly CommandSpec[] = [WATCH, transactional('unwatch', 1, unwatch)];
