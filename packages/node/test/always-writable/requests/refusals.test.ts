import { expect, test } from 'vitest';
import { causeOf, failed } from '../../../src/always-writable/requests/refusals.ts';

// Nodes of 0.5.0 send and expect exactly these texts.
test.each([
  ['memory-in-use', "TRYAGAIN kvd: other large requests use the node's memory; nothing was done"],
  ['script-unknown', 'ERR kvd: the coordinator does not have the script'],
  ['conflict', 'another node has coordinated a write of the key at the same time'],
  ['conflict', 'the coordinator was paused, and has not reached a majority of the owners since'],
  ['value-too-long', 'ERR string exceeds maximum allowed size (proto-max-bulk-len)'],
  ['passed-over', 'another owner coordinates the slot now; try again'],
  [
    'comparing',
    'the coordinator is still comparing its copy of a large collection with those of other owners; try again in a few seconds',
  ],
])('the detail of %s is the one of protocol 7', (cause, detail) => {
  expect(causeOf(failed('rejected', detail))).toBe(cause);
});
