/** The errors that end a command in a transaction, and the limits on what one transaction may do. */
import { Refused, TooMuch } from '@kvd/redis';
import { UNCLEAR } from '@kvd/replication';

/** The command must count many elements before it can answer. Some are counted now; it is run again from the start. */
export class StillCounting extends Error {}

/** Ends a run without effect: a collection has no elements here, and is being compared with the other owners. */
export const STILL_COMPARING: TooMuch = new TooMuch('TRYAGAIN kvd: the collection is being compared');

/** The error for a collection that has no elements left here, while other nodes may hold more. */
export const UNSURE_OF_TYPE =
  'NOREPLICAS kvd: the key was a collection of another type, and its coordinator does not know yet whether that is empty; try again in a few seconds';
export const CROSS_SLOT = `CROSSSLOT Keys in request don't hash to the same slot; to run Redis code unchanged, run "kvctl database set 1 --consistent" and end the URL in /1, or start a new cluster with --consistent-databases 0; or give the keys a common hash tag, as in {user:1}:name and {user:1}:mail`;
/** Elements that a command may have in memory. */
export const GATHERED_MAX = 131_072;
export const TOO_MANY_TO_GATHER = `a command that sorts, combines sets or reads inside MULTI can load at most ${GATHERED_MAX} members, fields and elements`;
/** Elements that the commands of a transaction may go through, all together: about a second's work. */
export const PASSED_IN_ALL = 1_048_576;
export const TOO_MANY_TO_PASS = `the commands of a transaction can scan at most ${PASSED_IN_ALL} members, fields and elements in total`;
/** Removing an existing element costs as much as creating this many. */
export const REMOVED = 2;
/** A collection with more elements than this is not gone through element by element to learn its size. */
export const LARGE = 1024;
export const NAME_TOO_LONG =
  'a field or member is too long: with its key it may have 131 KiB, where a zero byte counts twice';

/** For a write that another coordinator may have run. */
export function changedSince(): Refused {
  return new Refused((UNCLEAR as { readonly rejected: string }).rejected, true);
}
