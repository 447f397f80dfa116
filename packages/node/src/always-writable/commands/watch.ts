import { failure, OK, type RespValue } from '@kvd/redis';
import { type ReadOutcome, type SeenKey, shownUntilMs, VersionVector } from '@kvd/replication';
import { addressOfKey, decodeOutline } from '@kvd/replication/internal';
import { slotIn } from '../../cluster/databases/database-layout.ts';
import { keyProblem } from '../../database/argument-checks.ts';
import type { Call } from '../../database/database.ts';
import { overLimit } from '../../resources/error-reply.ts';
import { memoryPlan } from '../../resources/memory-plan.ts';
import { SHORT_OF_MEMORY } from '../../resources/request-budget.ts';
import type { WatchedKey } from '../../sessions/watched-key.ts';
import { scatter } from './across-slots/scatter.ts';
import { clusterOf } from './cluster-access.ts';
import { readFailed } from './failures.ts';
import { consistencyOf, OUTLINE, requestsOf } from './key-requests.ts';

/** WATCH in an always-writable database, and what EXEC needs to know of the watched keys. */

const KEYS_PER_KEEP_ALIVE = 64;

export function watchKeys(call: Call, keys: readonly WatchedKey[]): void {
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
      requestsOf(call).read(key, consistency, note, OUTLINE);
    },
    (_, failed) => call.reply(failed ?? OK),
    { mayRepeat: true },
  );
}

/**
 * Whether a watched key may have changed in a way that its coordinator cannot see: by a flush, by expiry, or by a
 * delete whose tombstone has been collected.
 */
export function isAnyGone({ services }: Call, watched: readonly WatchedKey[]): boolean {
  const [generation, nowMs] = [services.generation(), services.nowMs()];
  if (watched.some((key) => key.untilMs > 0 && (key.generation !== generation || key.untilMs <= nowMs))) return true;
  // A key may have been deleted after WATCH, and its tombstone may already have been collected.
  return watched.some(({ sinceMs }) => sinceMs < clusterOf(services).collectedUntilMs());
}

/**
 * Returns an error if the watched keys cannot be sent to the slot's coordinator. Their size counts double, because they
 * are copied more often in memory than written values.
 */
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
  return overLimit(
    `the watched keys exceed ${Math.floor(assuredBytes / 2)} bytes, which is the limit of a transaction ${SHORT_OF_MEMORY}`,
  );
}

export function* seenKeys({ services }: Call, watched: readonly WatchedKey[], slot: number): Generator<SeenKey, void> {
  for (const { key, context } of keepingAlive(services, watched))
    yield { address: addressOfKey(slot, services.database, services.generation(), key), context };
}

/**
 * Yields the keys and sends keep-alives. A pass over many long keys takes seconds, and peers must not consider this
 * node failed meanwhile.
 */
function* keepingAlive({ scheduler }: Call['services'], watched: readonly WatchedKey[]): Generator<WatchedKey, void> {
  for (const [i, key] of watched.entries()) {
    if (i % KEYS_PER_KEEP_ALIVE === KEYS_PER_KEEP_ALIVE - 1) scheduler.keepAlive();
    yield key;
  }
}
