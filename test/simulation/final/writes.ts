/** Of each write: what was acknowledged is there, or superseded by what had seen it; and what was superseded is not. */
import { type DottedRecord, type DottedValue, formatDot } from '@kvd/replication';
import { isSame, supersededBy, type WriteRecord } from '../models/history.ts';
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';
import { hasLost, isLastWriteWins } from '../models/last-write-wins.ts';
import type { FinalState } from './state.ts';

/** I3 and I9, of what is stored in the end. */
export function nothingInvented({ history, byKey }: FinalState): void {
  for (const [key, record] of byKey)
    for (const value of record.values) history.writesIn(key, value, 'the final record');
}

/** I4: an acknowledged write is there, or a write that saw it has taken its place. */
export function noAcknowledgedWriteLost(state: FinalState): void {
  const { history, byKey } = state;
  for (const key of history.keys) {
    const record = byKey.get(key);
    for (const write of history.writesOf(key)) {
      if (write.result === 'ok' && !write.excused) checkKept(state, record, write);
    }
  }
}

function checkKept(
  { history, nowMs, cluster }: FinalState,
  record: DottedRecord | undefined,
  write: WriteRecord,
): void {
  const lost = (how: string): never => {
    const what = `${write.type} of ${write.value?.slice(0, 24) ?? write.amount ?? write.deadlineMs ?? 'all'}`;
    throw new InvariantViolation(
      'I4 no acknowledged write lost',
      `the ${what} (number ${write.number}) ${how}`,
      write.key,
    );
  };
  examined('I4 acknowledged writes');
  if (record === undefined) return lost('is lost: nobody has a record');
  if (write.context !== undefined && !record.context.includes(write.context)) {
    lost(`was acknowledged with ${write.context}, the owners have ${record.context}`);
  }
  if (write.value === undefined) return;
  // A second coordinator may have run it too, and lost it before anybody was told: only what was acknowledged counts.
  const births = write.births.filter(({ dot }) => write.context?.covers(dot));
  // Where the time went back, a deadline that lies ahead now may have been over then.
  if (births.length === 0 && mayHaveBeenDue(write, cluster.areClocksKept ? nowMs : Infinity)) return;
  // A part of a joint write leaves a later value as it is. Scenarios check that one MSET wins on all keys.
  if (births.length === 0 && write.isJoint) return;
  const isOverwritten = write.decides && write.context !== undefined && !record.context.equals(write.context);
  if (births.length === 0 && !isOverwritten) lost(`was acknowledged with ${write.context}, which has no dot of it`);
  for (const birth of births) {
    const { dot } = birth;
    if (isHeld(record, dot) || hasLost(write.key, birth, record) || history.forgotten.wasOver(dot)) continue;
    if (!history.wasSuperseded(write.key, dot))
      lost(`(${formatDot(dot)}) is gone, and no write that saw it took its place`);
  }
}

function isHeld(record: DottedRecord, dot: DottedValue['dot']): boolean {
  return record.values.some((value) => isSame(value.dot, dot));
}

/** I28: nobody is shown what was read and replaced. */
export function nothingReplacedReturns({ history, byKey, nowMs }: FinalState): void {
  for (const [key, record] of byKey) history.checkReplaced(key, record, { nowMs, where: 'the final record' });
}

/** I5, I6: no value is left that an acknowledged write has superseded. By the rule `lww` the later one stays, whatever was said of it. */
export function noFalseSiblings({ history, byKey }: FinalState): void {
  for (const [key, record] of byKey) {
    for (const write of isLastWriteWins(key) ? [] : history.writesOf(key)) {
      const superseded = supersededBy(write);
      if (superseded === undefined) continue;
      for (const value of record.values) {
        examined('I5 superseding writes');
        const own = write.births.some(({ dot }) => isSame(dot, value.dot));
        if (
          own ||
          (value.tombstone && (write.type !== 'put' || write.deadlineMs !== undefined)) ||
          !superseded.covers(value.dot)
        )
          continue;
        const message = `${formatDot(value.dot)} is still there, though write ${write.number} superseded it`;
        throw new InvariantViolation('I5 no false siblings', message, key);
      }
    }
  }
}

/** A put whose deadline has passed at its coordinator stores a tombstone. */
function mayHaveBeenDue({ deadlineMs }: WriteRecord, nowMs: number): boolean {
  return deadlineMs === 'keep' || (typeof deadlineMs === 'number' && deadlineMs <= nowMs);
}
