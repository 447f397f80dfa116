import { type Command, errorOf, failure, NOTHING, type RespValue } from '@kvd/redis';
import { compactCommands, compactSeenKeys } from '@kvd/replication/internal';
import { commonSlot, onlySlotOf, slotIn } from '../../cluster/keyspaces/database-layout.ts';
import { keyProblem } from '../../database/argument-checks.ts';
import { isReadOnly, keysOf } from '../../database/command-traits.ts';
import { type Call, derivedCall, type Queued, type QueuedTransaction } from '../../database/database.ts';
import { argumentsOfAll, repliesOf, withMessages } from '../../database/queued-commands.ts';
import { isScript } from '../../database/scripts/shipping.ts';
import { type Parts, partsOf } from './across-slots/per-slot-parts.ts';
import { scatter } from './across-slots/scatter.ts';
import { runThere } from './at-coordinator.ts';
import { CROSS_SLOT_ERROR } from './failures.ts';
import { isAnyGone, seenKeys, watchedProblem } from './watch.ts';

/** EXEC in an always-writable database: the commands run at the coordinator of their one slot, and are written as one. */

type Done = (replies: Map<Queued, RespValue> | undefined) => void;

export function execInSlot(call: Call, { queued, watched, publishesHere }: QueuedTransaction, done: Done): void {
  const { services } = call;
  const keyed = queued.filter((each) => each.keys.length > 0);
  // A script that declares no keys may use those of the transaction's slot.
  const there = queued.filter((each) => each.keys.length > 0 || isScript(each.args));
  if (isAnyGone(call, watched)) return done(undefined);
  const keys = there.flatMap((each) => each.keys);
  if (keys.length === 0 && watched[0] !== undefined) keys.push(watched[0].key);
  // In a single-slot database any key leads to the coordinator.
  if (keys.length === 0 && there.length > 0 && onlySlotOf(services.database, services.generation()) !== undefined)
    keys.push(NOTHING);
  if (keys.length === 0) return done(new Map());
  const slot = slotIn(services, keys[0] as Buffer);
  const refusal = watchedProblem(call, watched, slot);
  if (refusal !== undefined) return call.reply(refusal);
  if (keys.some((key) => slotIn(services, key) !== slot)) {
    if (services.config.transactions === 'per-slot' && watched.length === 0) return execPerSlot(call, keyed, done);
    const maySplit = watched.length === 0 && keyed.every((each) => partsIn(services, each) !== undefined);
    return call.reply(maySplit ? SEVERAL_SLOTS : CROSS_SLOT_ERROR);
  }
  const seen = compactSeenKeys(seenKeys(call, watched, slot));
  const isRead = there.every(({ spec }) => isReadOnly(spec));
  const sent = isRead || publishesHere ? there : withMessages(call, queued, there);
  const commands = compactCommands(argumentsOfAll(sent));
  // One key stands for all, which would fill the heap while the request waits.
  const key = keys.find(keyProblem) ?? (keys[0] as Buffer);
  runThere(call, { commands, keys: [key], isReadOnly: isRead, watched: seen }, (replies) =>
    done(repliesOf(sent, replies)),
  );
}

function partOf({ spec }: Queued, args: Command): Queued {
  return { args, spec, keys: keysOf(spec, args) };
}

/**
 * Runs the commands of each slot as a separate transaction, all concurrently. If one transaction fails as a whole, its
 * commands are answered with the reason; the other transactions stay in effect.
 */
function execPerSlot(call: Call, there: readonly Queued[], done: Done): void {
  const { services } = call;
  const splits = there.map((each) => partsIn(services, each));
  if (!splits.every((each) => each !== undefined)) return call.reply(CROSS_SLOT_ERROR);
  const parts = splits.map(({ commands }, i) => commands.map((args) => partOf(there[i] as Queued, args)));
  const transactions = [...Map.groupBy(parts.flat(), ({ keys }) => slotIn(services, keys[0] as Buffer)).values()];
  const replies = new Map<Queued, RespValue>();
  const joined = (i: number): RespValue =>
    (splits[i] as Parts).join((parts[i] as Queued[]).map((part) => replies.get(part) as RespValue));
  scatter<true>(
    services.scheduler,
    transactions.length,
    (i, settled) => {
      const own = transactions[i] as Queued[];
      const answer = (replyTo: (place: number) => RespValue): void => {
        for (const [place, each] of own.entries()) replies.set(each, replyTo(place));
        settled(true);
      };
      const what = {
        commands: own.map(({ args }) => args),
        keys: own.flatMap(({ keys }) => keys),
        isReadOnly: own.every(({ spec }) => isReadOnly(spec)),
      };
      runThere(derivedCall(call, { reply: (failed) => answer(() => failed) }), what, (replies) =>
        answer((place) => replies?.[place] as RespValue),
      );
    },
    () => done(new Map(there.map((each, i) => [each, joined(i)]))),
  );
}

/** The command in parts of one slot each. Undefined if its keys are in several slots and it cannot be split. */
function partsIn(services: Call['services'], { args, spec, keys }: Queued): Parts | undefined {
  if (commonSlot(services, keys) === undefined) return partsOf(spec.name, args);
  return { commands: [args], join: ([reply]) => reply as RespValue };
}

const SEVERAL_SLOTS = failure(
  `${errorOf(CROSS_SLOT_ERROR)}; or send no MULTI (in redis-py: pipeline(transaction=False)); nodes started with --transactions per-slot make one transaction for each slot`,
);
