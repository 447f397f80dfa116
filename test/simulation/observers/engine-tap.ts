/**
 * I20: looks at every version of an engine's tables as it is made. Levels below 0 are in order and do not overlap; a table is in
 * one place; its keys and its sequence numbers begin before they end. And counts the entries that are walked over.
 */
import { Cursor } from '../../../packages/lsm/src/reads/cursor.ts';
import { Version } from '../../../packages/lsm/src/version/version.ts';
import { examined } from './examined.ts';
import { InvariantViolation } from '../invariant.ts';

const realApply = Version.prototype.apply;
let report: ((violation: InvariantViolation) => void) | undefined;

/** From now on, in this process, every new version is checked; returns what ends it. */
export function installEngineTap(onViolation: (violation: InvariantViolation) => void): () => void {
  report = onViolation;
  return () => {
    report = undefined;
  };
}

Version.prototype.apply = function apply(this: Version, added, removed) {
  const version = realApply.call(this, added, removed);
  const problem = report === undefined ? undefined : problemOf(version);
  if (report !== undefined) examined('I20 versions');
  if (problem !== undefined) report?.(new InvariantViolation('I20 engine', problem));
  return version;
};

const realNext = Cursor.prototype.next;
let steps = 0;

/** Entries that were walked over so far, in all engines of this process. */
export function entriesWalked(): number {
  return steps;
}

Cursor.prototype.next = function next(this: Cursor) {
  steps++;
  return realNext.call(this);
};

function problemOf(version: Version): string | undefined {
  const seen = new Set<number>();
  for (const [level, tables] of version.levels.entries()) {
    let before: Buffer | undefined;
    for (const { number, smallest, largest, smallestSequence, largestSequence } of tables) {
      if (seen.has(number)) return `table ${number} is in two places`;
      seen.add(number);
      if (smallestSequence > largestSequence)
        return `table ${number}: sequences ${smallestSequence} to ${largestSequence}`;
      const [from, to] = [userKey(smallest), userKey(largest)];
      if (from.compare(to) > 0) return `table ${number} ends before it begins`;
      if (level > 0 && before !== undefined && before.compare(from) > 0) return `level ${level} overlaps at ${number}`;
      before = to;
    }
  }
  return undefined;
}

/** An internal key without its sequence number and kind. */
function userKey(internal: Buffer): Buffer {
  return internal.subarray(0, internal.length - 8);
}
