/**
 * The order that programs rely on among writes to different slots: data comes before what points to it, and a lock is
 * released last. A write waits for the earlier writes of a lower rank, in a pipeline and in a MULTI across slots.
 */
import type { DataCommand } from '@kvd/redis';

export const RANK = {
  /** Strings, hashes and documents. */
  value: 0,
  /** An EXEC that writes only values, such as a job and its time to live. */
  values: 1,
  /** Lists, sets, sorted sets and streams, which hold the names of other keys. */
  reference: 2,
  /** Deletes, acknowledgements, scripts and other transactions. */
  release: 3,
  /** A change of a key's deadline. Only releases wait for it, and it waits for nothing. */
  deadline: -1,
} as const;

export type Rank = (typeof RANK)[keyof typeof RANK];

const REFERENCE_GROUPS: ReadonlySet<string> = new Set(['list', 'set', 'sorted-set', 'geo', 'stream']);
const RELEASES: ReadonlySet<string> = new Set('del unlink getdel delex delifeq kvd.del xack xackdel'.split(' '));
const DEADLINES: ReadonlySet<string> = new Set('expire pexpire expireat pexpireat persist'.split(' '));

/** For a command that writes. */
export function rankOf({ name, group }: Pick<DataCommand, 'name' | 'group'>): Rank {
  if (group === 'scripting' || RELEASES.has(name)) return RANK.release;
  if (DEADLINES.has(name)) return RANK.deadline;
  return REFERENCE_GROUPS.has(group) ? RANK.reference : RANK.value;
}

export function rankOfExec(queued: readonly { readonly spec: { readonly rank?: Rank | undefined } }[]): Rank {
  return queued.every(({ spec }) => (spec.rank ?? RANK.value) <= RANK.value) ? RANK.values : RANK.release;
}
