/**
 * The conflict rule of each record, as this node's keyspace table has it, applied wherever the replica joins records.
 *
 * Invariant of `lww` (replication keyspaces/conflict-rule.ts): a write's hybrid time is later than that of all that it supersedes,
 * whatever the clocks show. A value may have been written while the cluster's time was wrong and ahead: what replaces it is later
 * than it by one step, and the clock stays where it is.
 */
import {
  type DottedRecord,
  isElement,
  isLive,
  latestTimeOf,
  mergeRecords,
  type HybridTime,
  reduceRecord,
  stripExpired,
  VersionVector,
  type WriteOperation,
  decodeSeen,
  encodeSeen,
  meetSeen,
} from '@kvd/replication';
import type { KeyspaceRegistry } from '../../../cluster/keyspaces/registry.ts';
import { isRequestAddress } from '../../../key-formats/request-keys.ts';

export class RecordRules {
  /** `discarded`: values that a later concurrent one has made this node drop. */
  readonly counters = { discarded: 0 };
  /** Keys that expired on their way to this replica. */
  expiredOnArrival = 0;
  readonly #rules: KeyspaceRegistry;

  constructor(rules: KeyspaceRegistry) {
    this.#rules = rules;
  }

  /** Merges two records by the rule; `base` may be absent. Returns `base` itself if that is the result. */
  merge(address: Uint8Array, base: DottedRecord | undefined, other: DottedRecord): DottedRecord {
    if (base === undefined) return this.reduce(address, other);
    return this.reduce(address, mergeRecords(base, other));
  }

  /** Returns the merge, with expired values stripped. If `mine` is undefined, only applies the rule to `theirs`. */
  mergeIncoming(
    address: Uint8Array,
    mine: DottedRecord | undefined,
    theirs: DottedRecord,
    nowMs: number,
  ): DottedRecord {
    // `theirs` usually contains `mine`, and is then stored as it is: a merge returns its left side if that is the
    // result.
    const joined = mine === undefined ? theirs : mergeRecords(theirs, mine);
    // What was stripped here must not come back with each copy that another replica has not stripped yet.
    const reduced = this.reduce(address, joined);
    const merged = stripExpired(reduced, nowMs);
    const endsKey =
      merged !== reduced && !isElement(address) && isLive(reduced) && !isLive(merged) && !isRequestAddress(address);
    if (endsKey && !mine?.context.includes(theirs.context)) this.expiredOnArrival++;
    return merged;
  }

  reduce(address: Uint8Array, record: DottedRecord): DottedRecord {
    if (record.values.length < 2) return record;
    const reduced = reduceRecord(record, this.#rules.ruleOf(address));
    this.counters.discarded += record.values.length - reduced.values.length;
    return reduced;
  }

  /**
   * Adapts the operation to the base. Under `lww`, a client's context is cut down to what the base has seen. This node
   * does not know the times of the other writes, and must not claim that the new write is later.
   */
  fitted(address: Uint8Array, operation: WriteOperation, base: DottedRecord | undefined): WriteOperation {
    if (!('supersedes' in operation) || typeof operation.supersedes === 'string') return operation;
    if (this.#rules.ruleOf(address) === 'siblings') return operation;
    const seen = base?.context ?? VersionVector.EMPTY;
    return { ...operation, supersedes: encodeSeen(meetSeen(decodeSeen(operation.supersedes), seen)) };
  }

  /** What a write on top of the record must be later than. */
  timeBefore(address: Uint8Array, base: DottedRecord | undefined): HybridTime {
    return this.isLww(address) ? latestTimeOf(base) : 0;
  }

  isLww(address: Uint8Array): boolean {
    return this.#rules.ruleOf(address) === 'lww';
  }
}
