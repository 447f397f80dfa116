/**
 * The causes of failures, which an entry node uses to decide what to do next. See docs/internals/protocol.md "Errors".
 */
import type { FailureCause } from '@kvd/replication';
import { MemoryInUse } from '../resources/request-budget.ts';
import { ScriptUnknown } from './scripts/shipping.ts';

/** The cause that an exception of a command stands for, if it has one. */
export function causeOfError(error: unknown): FailureCause | undefined {
  if (error instanceof MemoryInUse) return 'memory-in-use';
  return error instanceof ScriptUnknown ? 'script-unknown' : undefined;
}

/** The first protocol version that sends causes. */
export const CAUSES_VERSION = 9;

/** Protocol 8 sends and recognizes only these texts. While a node speaks it, they must not change. */
export const CAUSES_OF_PROTOCOL_8: ReadonlyMap<string | undefined, FailureCause> = new Map([
  ["TRYAGAIN kvd: other large requests use the node's memory; nothing was done", 'memory-in-use'],
  ['ERR kvd: the coordinator does not have the script', 'script-unknown'],
  ['another owner coordinates the slot now; try again', 'passed-over'],
  [
    'the coordinator is still comparing its copy of a large collection with those of other owners; try again in a few seconds',
    'comparing',
  ],
  ['another node has coordinated a write of the key at the same time', 'conflict'],
  ['the coordinator was paused, and has not reached a majority of the owners since', 'conflict'],
  ['TRYAGAIN kvd: send these commands one by one', 'one-by-one'],
]);
