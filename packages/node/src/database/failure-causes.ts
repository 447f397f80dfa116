/**
 * The causes of failures, which an entry node uses to decide what to do next. See docs/internals/protocol.md "Errors".
 */
import type { FailureCause } from '@kvd/replication';
import { MemoryInUse } from '../resources/request-budget.ts';
import { ScriptUnknown } from './scripts/shipping.ts';

/** Maps an exception that a command has thrown to a failure cause. Returns undefined if no cause matches. */
export function causeOfError(error: unknown): FailureCause | undefined {
  if (error instanceof MemoryInUse) return 'memory-in-use';
  return error instanceof ScriptUnknown ? 'script-unknown' : undefined;
}

/** The first version of the protocol between nodes that sends a failure cause with an error. */
export const CAUSES_VERSION = 9;

/**
 * Maps error texts to failure causes for protocol version 8, which sends and recognizes only the texts. The texts must
 * not change while any node speaks version 8.
 */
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
