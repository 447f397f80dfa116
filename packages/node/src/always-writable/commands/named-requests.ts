/**
 * Routes a write that has a request id (database/request-ids.ts). It becomes an exact decision of its slot, because only
 * a decision is sure to see an earlier run. So it takes neither the way of a single operation, nor that of steps.
 *
 * Two kinds of write keep their ids in the key's record instead, and work on both sides of a partition: KVD.PUT and
 * KVD.DEL (replication request-runs.ts), and an increment that is decided locally (replication crdt/delta.ts).
 */
import type { RespValue } from '@kvd/redis';
import { commonSlot } from '../../cluster/databases/database-layout.ts';
import { keysOf, runsOnKeys } from '../../database/command-traits.ts';
import { type Call, type CommandSpec, derivedCall, type NamedRequest } from '../../database/database.ts';
import { cannotHaveId, whyNoIdsYet } from '../../database/request-ids.ts';
import { type ErrorReply, isOverLimit } from '../../resources/error-reply.ts';
import { GROUP_KEYS_MAX } from './across-slots/by-slot.ts';
import { runOneThere } from './at-coordinator.ts';
import { BlockedCommand } from './blocked-command.ts';
import { consistencyOf, entryOf } from './key-requests.ts';

const COUNTERS: ReadonlySet<string> = new Set(['incr', 'decr', 'incrby', 'decrby', 'incrbyfloat']);
const VERSIONS: ReadonlySet<string> = new Set(['kvd.put', 'kvd.del']);
/** These commands make one write for each slot, and each write has a request key. */
const BY_SLOT: ReadonlySet<string> = new Set(['del', 'unlink', 'mset', 'msetex', 'json.mset']);

/** `usual` runs the command the way it runs without an id. */
export function runNamed(call: Call, spec: CommandSpec, usual: (call: Call, spec: CommandSpec) => void): void {
  const { args, services } = call;
  const keys = keysOf(spec, args);
  const consistency = consistencyOf(call, keys[0]);
  if ('refusal' in consistency) return call.reply(consistency.refusal);
  const tooEarly = whyNoIdsYet(call);
  const isLocal = (consistency.n > 1 || consistency.decisions === 'local') && !entryOf(services).isExact(consistency);
  if (COUNTERS.has(spec.name) && (isLocal || tooEarly !== undefined)) return usual(call, spec);
  if (tooEarly !== undefined) return call.reply(tooEarly);
  if (VERSIONS.has(spec.name)) return usual(call, spec);
  if (keys.length === 0) return call.reply(cannotHaveId('a request with an id must name its keys'));
  const own = asDecision(call, keys[0]);
  const isInOneSlot = commonSlot(services, keys) !== undefined;
  const wait = spec.mayBlock?.(args) ? spec.waitOf?.(args, services) : undefined;
  if (wait !== undefined) {
    if (!isInOneSlot) return call.reply(cannotHaveId('a blocking command with an id needs keys of one slot'));
    const request = { ...(call.request as NamedRequest), waitsOn: wait.keys[0] as Buffer };
    new BlockedCommand(derivedCall(own, { request }), wait).start();
  } else if (BY_SLOT.has(spec.name) && !isInOneSlot) {
    if (keys.length <= GROUP_KEYS_MAX) usual(own, spec);
    else call.reply(cannotHaveId(`a command with an id can have at most ${GROUP_KEYS_MAX} keys of several slots`));
  } else if (runsOnKeys(spec) || spec.group === 'scripting')
    runOneThere(own, { commands: [args], keys, isReadOnly: false }, (reply) => call.reply(withoutSteps(reply)));
  else call.reply(cannotHaveId(`${spec.name.toUpperCase()} takes no id`));
}

/** Returns the call with the consistency that makes its writes exact decisions. */
export function asDecision(call: Call, key: Buffer | undefined): Call {
  const consistency = consistencyOf(call, key);
  if ('refusal' in consistency) return call;
  const w = Math.max(consistency.w, Math.min(2, consistency.n));
  return derivedCall(call, { overrides: { ...call.overrides, decisions: 'exact', ...(w > consistency.w && { w }) } });
}

/** A command that is too large for one write may succeed in steps, which it takes only without an id. */
function withoutSteps(reply: RespValue): RespValue {
  if (!isOverLimit(reply)) return reply;
  return cannotHaveId(
    `a request with an id is atomic, and ${(reply as ErrorReply).parts.message.replace('kvd: ', '')}`,
  );
}
