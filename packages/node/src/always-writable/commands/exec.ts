import { failure, NOTHING, type RespValue } from '@kvd/redis';
import { compactCommands, compactSeenKeys } from '@kvd/replication/internal';
import { onlySlotOf, slotIn } from '../../cluster/databases/database-layout.ts';
import { keyProblem } from '../../database/argument-checks.ts';
import { isReadOnly } from '../../database/command-traits.ts';
import type { Call, Queued, QueuedTransaction } from '../../database/database.ts';
import { isPublish } from '../../database/messages/publish.ts';
import { argumentsOfAll, repliesOf, withMessages } from '../../database/queued-commands.ts';
import { cannotHaveId } from '../../database/request-ids.ts';
import { isScript } from '../../database/scripts/shipping.ts';
import { execAcrossSlots } from './across-slots/transactions.ts';
import { runThere } from './at-coordinator.ts';
import { CROSS_SLOT_ERROR } from './failures.ts';
import { asDecision } from './named-requests.ts';
import { isAnyGone, seenKeys, watchedProblem } from './watch.ts';

/** EXEC in an always-writable database: the commands run at the coordinator of their one slot, and are written as one. */

const SCRIPTS_WITHOUT_SLOT = failure(
  'EXECABORT kvd: scripts that declare no keys have no common slot, so they cannot run as one; pass their keys in KEYS, or send them without MULTI',
);

const PUBLISH_WITHOUT_SLOT = cannotHaveId('a transaction with an id can publish only if its keys are in one slot');

type Done = (replies: Map<Queued, RespValue> | undefined) => void;

export function execInSlot(client: Call, { queued, watched, publishesHere }: QueuedTransaction, done: Done): void {
  // The request key belongs to the first watched key, because a retry may write to other keys.
  const named = client.request && (watched[0]?.key ?? queued.flatMap(({ keys }) => keys)[0]);
  const call = client.request === undefined ? client : asDecision(client, named);
  const { services } = call;
  // A script that declares no keys may use those of the transaction's slot.
  const there = queued.filter((each) => each.keys.length > 0 || isScript(each.args));
  if (isAnyGone(call, watched)) return done(undefined);
  const keys = there.flatMap((each) => each.keys);
  if (keys.length === 0 && watched[0] !== undefined) keys.push(watched[0].key);
  // In a single-slot database any key leads to the coordinator.
  if (keys.length === 0 && there.length > 0 && onlySlotOf(services.database, services.generation()) !== undefined)
    keys.push(NOTHING);
  if (keys.length === 0) return there.length > 1 ? call.reply(SCRIPTS_WITHOUT_SLOT) : done(new Map());
  const slot = slotIn(services, keys[0] as Buffer);
  const refusal = watchedProblem(call, watched, slot);
  if (refusal !== undefined) return call.reply(refusal);
  if (keys.some((key) => slotIn(services, key) !== slot)) {
    if (call.request !== undefined && queued.some(({ spec }) => isPublish(spec)))
      return call.reply(PUBLISH_WITHOUT_SLOT);
    return watched.length === 0 ? execAcrossSlots(call, there, done) : call.reply(CROSS_SLOT_ERROR);
  }
  const seen = compactSeenKeys(seenKeys(call, watched, slot));
  // With an id, even the replies of reads are stored, because the commands that run after them may change their keys.
  const isRead = call.request === undefined && there.every(({ spec }) => isReadOnly(spec));
  const sent = isRead || publishesHere ? there : withMessages(call, queued, there);
  const commands = compactCommands(argumentsOfAll(sent));
  // One key stands for all, which would fill the heap while the request waits.
  const key = keys.find(keyProblem) ?? named ?? (keys[0] as Buffer);
  runThere(call, { commands, keys: [key], isReadOnly: isRead, watched: seen }, (replies) =>
    done(repliesOf(sent, replies)),
  );
}
