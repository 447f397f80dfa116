/**
 * Routes a write that has a request id (database/request-ids.ts). It becomes an exact decision of its slot, because only
 * a decision is sure to see an earlier run. So it never takes the way of a single operation.
 *
 * Two kinds of write keep their ids in the key's record instead, and work on both sides of a partition: KVD.PUT and
 * KVD.DEL (replication request-runs.ts), and an increment that is decided locally (replication crdt/delta.ts).
 */
import type { RespValue, Steps } from '@kvd/redis';
import { commonSlot } from '../../cluster/databases/database-layout.ts';
import { keysOf, runsOnKeys } from '../../database/command-traits.ts';
import { type Call, type CommandSpec, derivedCall, type NamedRequest } from '../../database/database.ts';
import { callOfStep, cannotHaveId, whyNoIdsYet } from '../../database/request-ids.ts';
import { type ErrorReply, isOverLimit, isTooLarge } from '../../resources/error-reply.ts';
import { PUSHES } from '../replica/commands/large-pushes.ts';
import { REMOVALS } from '../replica/commands/large-removals.ts';
import { isOldPayload } from '../replica/old-formats/old-dump-payloads.ts';
import { GROUP_KEYS_MAX } from './across-slots/by-slot.ts';
import { msetBySlot } from './across-slots/many-keys.ts';
import { stepwise } from './at-coordinator.ts';
import { BlockedCommand } from './blocked-command.ts';
import { consistencyOf, entryOf } from './key-requests.ts';
import { ARGUMENTS_AT_ONCE, needsSteps, pushInSteps, removeInSteps, runInSteps } from './steps/in-steps.ts';
import { hasCount, popInSteps } from './steps/large-pops.ts';
import { restoreLarge } from './steps/large-restores.ts';
import { exactTrimOf, trimInSteps } from './steps/large-trims.ts';
import { AttemptLog, NumberedSteps, runClaimed } from './steps/named-steps.ts';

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
  const first = wait?.keys[0] as Buffer;
  if (wait !== undefined && isInOneSlot)
    new BlockedCommand(
      derivedCall(own, { request: { ...(call.request as NamedRequest), waitsOn: first } }),
      wait,
    ).start();
  else if (wait !== undefined) new BlockedCommand(own, wait, new AttemptLog(first)).start();
  else if (BY_SLOT.has(spec.name) && (!isInOneSlot || keys.length > GROUP_KEYS_MAX)) usual(own, spec);
  else if (runsOnKeys(spec) || spec.group === 'scripting') runInSlot(own, spec, keys);
  else call.reply(cannotHaveId(`${spec.name.toUpperCase()} takes no id`));
}

/** Runs the command as one write, or in the steps that it would take without an id. */
function runInSlot(call: Call, { name, steps, pop }: CommandSpec, keys: readonly Buffer[]): void {
  const [{ args }, numbered] = [call, new NumberedSteps(keys)];
  const add = (how: Steps): void => stepwise(call, keys, how, name in PUSHES ? pushInSteps : runInSteps, numbered);
  const long = args.length > ARGUMENTS_AT_ONCE ? steps?.(args) : undefined;
  if (long !== undefined && needsSteps(args, long)) return add(long);
  numbered.sender(call)(args, (reply) => {
    if (!isTooLarge(reply)) return call.reply(reply);
    const [added, removal, trim] = [steps?.(args), REMOVALS[name], exactTrimOf(name, args)];
    if (added !== undefined && needsSteps(args, added, 0)) add(added);
    else if (removal !== undefined) stepwise(call, keys, removal, removeInSteps, numbered);
    else if (pop !== undefined && hasCount(args, pop)) stepwise(call, keys, pop, popInSteps, numbered);
    else if (trim !== undefined) stepwise(call, keys, trim, trimInSteps, numbered);
    else if (name === 'restore' && !isOldPayload(args[3] as Buffer)) runClaimed(call, keys[0] as Buffer, restoreLarge);
    else if (name === 'mset') msetBySlot(callOfStep(call, 'in groups'));
    else call.reply(withoutSteps(reply));
  });
}

/** Returns the call with the consistency that makes its writes exact decisions. */
export function asDecision(call: Call, key: Buffer | undefined): Call {
  const consistency = consistencyOf(call, key);
  if ('refusal' in consistency) return call;
  const w = Math.max(consistency.w, Math.min(2, consistency.n));
  return derivedCall(call, { overrides: { ...call.overrides, decisions: 'exact', ...(w > consistency.w && { w }) } });
}

/** The request key counts towards the limits of a write, so the command may just fit without an id. */
function withoutSteps(reply: RespValue): RespValue {
  if (!isOverLimit(reply)) return reply;
  return cannotHaveId(
    `a request with an id is atomic, and ${(reply as ErrorReply).parts.message.replace('kvd: ', '')}`,
  );
}
