/** Of deadlines (I22): one that was acknowledged is kept, or a later one that had seen it has taken its place. */
import {
  areOneWrite,
  type Deadline,
  type DottedRecord,
  type DottedValue,
  deadlineMsOf,
  formatDot,
  siblings,
  wallMsOf,
} from '@kvd/replication';
import { lacksDeadline } from '../../../packages/replication/src/records/lineage.ts';
import type { DatabaseServices } from '../../../packages/node/src/database/database.ts';
import { CLOCKS_APART_MS } from '../../../packages/node/src/peers/agreed-clock.ts';
import { isOfRequest } from '../../../packages/replication/src/records/request-runs.ts';
import { InvariantViolation } from '../invariant.ts';
import { isSame, type WriteRecord } from '../models/history.ts';
import { examined } from '../observers/examined.ts';
import type { Cluster, Machine } from '../world/cluster.ts';
import type { FinalState } from './state.ts';

export function theTimeIsRight({ machines, cluster }: FinalState): void {
  for (const { machine } of machines)
    if (machine.node !== undefined) checkTime(cluster, machine, machine.node.services);
}

/** Where most clocks are right, all nodes that have heard others go by the right time, those with a wrong clock too. */
export function checkTime(cluster: Cluster, machine: Machine, services: DatabaseServices): void {
  const { runtime, clockFault } = machine;
  if (!cluster.areClocksKept || runtime === undefined || !services.isTimeAgreed()) return;
  const aheadMs = services.nowMs() - (runtime.clock.wallMs() - clockFault.skewMs);
  examined('I22 clocks');
  if (Math.abs(aheadMs) <= 60_000) return;
  const message = `${machine.id} goes by a time that is ${aheadMs} ms ahead of the true one, its clock by ${clockFault.skewMs}`;
  throw new InvariantViolation('I22 expiry', message);
}

export function deadlinesAreKept(state: FinalState): void {
  for (const [key, record] of state.byKey) {
    for (const write of state.history.writesOf(key)) {
      if (write.type === 'expire' && write.result === 'ok' && !write.excused) checkDeadline(state, key, record, write);
    }
  }
}

function checkDeadline({ history }: FinalState, key: string, record: DottedRecord, write: WriteRecord): void {
  const all = history.deadlinesOf(key);
  for (const { atMs, dot, values } of all) {
    if (atMs !== write.deadlineMs || write.context?.covers(dot) !== true) continue;
    for (const value of record.values) {
      if (values.has(formatDot(value.dot))) examined('I22 acknowledged deadlines');
      if (!values.has(formatDot(value.dot)) || value.deadlines.some((deadline) => isSame(deadline.dot, dot))) continue;
      const isReplaced = all.some((other) => !isSame(other.dot, dot) && other.context.covers(dot));
      if (isReplaced) continue;
      const message = `${formatDot(value.dot)} has lost the deadline ${atMs} (${formatDot(dot)}), which write ${write.number} set`;
      throw new InvariantViolation('I22 expiry', message, key);
    }
  }
}

/**
 * What all deadlines leave alive is shown, and nothing else: the longest of concurrent ones counts. The time that all go by may have gone back
 * behind a deadline that had passed, by as much as clocks may differ, or by more where most were wrong: what was stripped by then stays away.
 */
export function winnersAreShown({ byKey, nowMs, cluster }: FinalState): void {
  for (const [key, record] of byKey) {
    if (record.values.some(({ delta }) => delta)) continue;
    const shown = siblings(record, nowMs);
    for (const value of record.values) {
      if (value.tombstone) continue;
      const id = record.runs?.find(({ dot }) => isSame(dot, value.dot))?.id;
      const isSameWrite = (other) => areOneWrite(other, value) || isOfRequest(record, id, other);
      const isShown = shown.some((other) => isSame(other.dot, value.dot) || isSameWrite(other));
      const deadlines = deadlinesOf(lenderOfDeadline(value, record) ?? value, record);
      examined('I22 final values');
      if (isShown === isAlive(deadlines, nowMs)) continue;
      const wentBackMs = cluster.areClocksKept ? CLOCKS_APART_MS : Infinity;
      if (!isShown && value.bytes === undefined && !isAlive(deadlines, nowMs + wentBackMs)) continue;
      const message = `${formatDot(value.dot)}, deadline ${deadlineMsOf(value)}, is ${isShown ? '' : 'not '}shown at ${nowMs}`;
      throw new InvariantViolation('I22 expiry', message, key);
    }
  }
}

/**
 * Of one write that two coordinators have run. EXPIRE and PERSIST may have reached only what one of them has made, and hold for both; else the longest
 * counts.
 */
function deadlinesOf(value: DottedValue, { values }: DottedRecord): readonly Deadline[] {
  const isNewlyReported = ({ dot, deadlines }: DottedValue): boolean =>
    deadlines.some((each) => !isSame(each.dot, dot));
  if (isNewlyReported(value)) return value.deadlines;
  const runs = values.filter((other) => other === value || areOneWrite(other, value));
  const told = runs.filter(isNewlyReported);
  const from = told.length === 0 ? runs : told;
  return from.some(({ deadlines }) => deadlines.length === 0) ? [] : from.flatMap(({ deadlines }) => deadlines);
}

/** A write with KEEPTTL that found no value has the deadline of the sibling before it, unless that had passed. */
function lenderOfDeadline(value: DottedValue, { values }: DottedRecord): DottedValue | undefined {
  if (!lacksDeadline(value)) return undefined;
  const others = values.filter(
    (other) => !other.tombstone && other.hybridTime <= value.hybridTime && !lacksDeadline(other),
  );
  const latest = others.toSorted((a, b) => a.hybridTime - b.hybridTime).at(-1);
  return latest !== undefined && isAlive(latest.deadlines, wallMsOf(value.hybridTime)) ? latest : undefined;
}

function isAlive(deadlines: readonly Deadline[], nowMs: number): boolean {
  return deadlines.length === 0 || deadlines.some(({ atMs }) => atMs > nowMs);
}
