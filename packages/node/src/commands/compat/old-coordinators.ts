/** A coordinator of release 0.2.0 publishes no messages. It leaves them to the entry node. */
import { errorOf, type RespValue } from '@kvd/redis';
import type { SequenceResult } from '@kvd/replication';
import type { Call, CommandSpec } from '../../database/command-spec.ts';
import { isPublish, publishAtEntry } from '../../database/messages/publish.ts';
import { splitResults } from '../../always-writable/quorum/writes/transaction-messages.ts';

/** Publishes the messages that follow the results of a script, and returns the replies. */
export function publishLeftMessages(call: Call, results: readonly SequenceResult[]): readonly SequenceResult[] {
  const { replies, messages = [] } = splitResults(results);
  for (const message of messages) publishAtEntry(call, message);
  return replies;
}

/** Whether a command of a transaction must run at the entry node after all. */
export function isLeftToEntry(spec: CommandSpec, reply: RespValue): boolean {
  return isPublish(spec) && errorOf(reply) !== undefined;
}
