import { isLarge } from '../sessions/large-requests.ts';
import { keyProblem } from './argument-checks.ts';
import { runsOnKeys } from './command-traits.ts';
import type { CommandSpec, PipelinedCall } from './database.ts';
import { isScript } from './scripts/shipping.ts';

/** Finds the commands of a connection's queue (clients/slot-queues.ts) that may leave in one request. */

/** The most commands in one request. This many run within the 5 ms that a turn may take. */
const COMMANDS_MAX = 500;
const BYTES_MAX = 1024 * 1024;

function mayShare(call: PipelinedCall, first: PipelinedCall): boolean {
  const { spec } = call.resolved;
  if (call.slot === undefined || call.failure !== undefined) return false;
  if (spec === undefined || !(runsOnKeys(spec) || spec.queued !== undefined || isScript(call.args))) return false;
  if (call.slot !== first.slot || call.services !== first.services || call.protocol !== first.protocol) return false;
  // Large writes take turns among all clients, and only the first command has waited for one.
  if (isLarge(call.requestBytes) && !isLarge(first.requestBytes)) return false;
  const keyspace = first.services.keyspaceOf(first.keys[0]);
  return call.keys.every((key) => keyProblem(key) === undefined && call.services.keyspaceOf(key) === keyspace);
}

/** The commands from `first` on, for as long as they fit. */
export function gather(first: PipelinedCall, fits: (call: PipelinedCall) => boolean): readonly PipelinedCall[] {
  const group: PipelinedCall[] = [];
  let bytes = 0;
  for (
    let call: PipelinedCall | undefined = first;
    call !== undefined && group.length < COMMANDS_MAX;
    call = call.next
  ) {
    bytes += call.requestBytes;
    if (bytes > BYTES_MAX || !mayShare(call, first) || !fits(call)) break;
    group.push(call);
  }
  return group;
}

/** Whether the first command of a queue may take others along. Call it only if one follows. */
export function mayLead(first: PipelinedCall): boolean {
  return first.grouping !== 'none' && mayShare(first, first);
}

/** Marks the first `count` commands as running. `note` gets each but the first, for which their request counts as a use. */
export function beginGroup(
  first: PipelinedCall,
  count: number,
  note: (call: PipelinedCall) => void,
): readonly PipelinedCall[] {
  const group = [first];
  for (let call = first.next; call !== undefined && group.length < count; call = call.next) {
    call.stage = 'running';
    note(call);
    group.push(call);
  }
  if (!group.every(({ isRepeatable }) => isRepeatable)) for (const call of group) call.isRepeatable = false;
  return group;
}

/** For a command that `gather` has taken. */
export function specOfCall(call: PipelinedCall): CommandSpec {
  return call.resolved.spec as CommandSpec;
}
