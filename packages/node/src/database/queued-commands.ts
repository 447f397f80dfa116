import type { Command, RespValue } from '@kvd/redis';
import { argumentProblem } from './argument-checks.ts';
import type { Call, Queued } from './database.ts';
import { isPublish } from './messages/publish.ts';

/** What both kinds of database do with the commands of an EXEC. */

export function* argumentsOfAll(queued: readonly Queued[]): Generator<Command, void> {
  for (const { args } of queued) yield args;
}

/** Adds each PUBLISH to the commands that leave the entry node, because their runner knows the order of the writes. */
export function withMessages(call: Call, queued: readonly Queued[], there: readonly Queued[]): readonly Queued[] {
  if (there.length === queued.length) return there;
  const keyed = new Set(there);
  return queued.filter(
    (each) => keyed.has(each) || (isPublish(each.spec) && argumentProblem(call, each.args) === undefined),
  );
}

export function repliesOf(
  sent: readonly Queued[],
  replies: readonly RespValue[] | undefined,
): Map<Queued, RespValue> | undefined {
  return replies && new Map(sent.map((each, i) => [each, replies[i] as RespValue]));
}
