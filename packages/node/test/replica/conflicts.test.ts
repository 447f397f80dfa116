import { applyWrite, makeActor, VersionVector } from '@kvd/replication';
import { expect, it } from 'vitest';
import { isConflict } from '../../src/replica/conflicts.ts';

const write = (before, memberNumber) => {
  const dot = { actor: makeActor({ memberNumber, tenureHigh: 1, tenureLow: 1 }), counter: 1 };
  return applyWrite(before, { dot, hybridTime: memberNumber, value: Buffer.from('v'), supersedes: 'held' });
};
const earlier = write(undefined, 1);
const incoming = write(undefined, 2);
const writer = { competesWith: (memberNumber) => memberNumber !== 2, settled: 0 };

it.each([
  ['is still stored', earlier],
  ['is left in the context only', write(earlier, 2)],
])('an element of another coordinator that %s conflicts, unless its collection has removed it', (_, held) => {
  expect(isConflict(incoming, held, writer, VersionVector.EMPTY)).toBe(true);
  expect(isConflict(incoming, held, writer, earlier.context)).toBe(false);
});
