/**
 * Detects that a client's write was computed without another coordinator's write (decision 0032).
 *
 * Two writes that each reach a majority of the owners meet at one of them. That owner reports the one that arrives
 * second, whichever has the later timestamp, so at most one of the two clients gets a reply that rests on the old state.
 *
 * Changes of different elements of a collection do not conflict, and neither do increments.
 */
import { type Actor, type DottedRecord, type HybridTime, memberNumberOf, VersionVector } from '@kvd/replication';

type Value = DottedRecord['values'][number];

/** The node that has coordinated a write. */
export interface Writer {
  /** Its number in the ring. Its own later writes may arrive first, and are no conflict. */
  readonly memberNumber: number | undefined;
  /** It may have dropped tombstones from before this time. */
  readonly settled: HybridTime;
}

/** Whether the incoming state of a string, a collection header or an element conflicts with the stored one. */
export function isConflict(incoming: DottedRecord, held: DottedRecord, writer: Writer): boolean {
  const hasUnseen = held.values.some((value) => !value.delta && isUnseen(value, incoming.context, writer));
  if (!hasUnseen && !isMergedWithOthers(incoming, held, writer)) return false;
  return !areHeadersOfOneCollection(incoming, held);
}

/** Whether the stored record of a watched key has a change of any kind that the transaction has not seen. */
export function hasChanged(held: DottedRecord, seen: VersionVector, writer: Writer): boolean {
  return held.values.some((value) => isUnseen(value, seen, writer));
}

function isUnseen({ dot, bytes, hybridTime }: Value, seen: VersionVector, writer: Writer): boolean {
  const mayBeDropped = bytes === undefined && hybridTime < writer.settled;
  return !seen.covers(dot) && !isOwn(dot.actor, writer) && !mayBeDropped;
}

function isOwn(actor: Actor, { memberNumber }: Writer): boolean {
  return memberNumberOf(actor) === memberNumber;
}

/** A later write has arrived first, and has replaced both this one and a write of another coordinator. */
function isMergedWithOthers(incoming: DottedRecord, held: DottedRecord, writer: Writer): boolean {
  if (!held.context.includes(incoming.context)) return false;
  const unseen = held.context.without(incoming.context);
  for (let i = 0; i < unseen.size; i++) if (!isOwn(unseen.actorAt(i), writer)) return true;
  return false;
}

/** Every change of an element rewrites the header. Headers conflict only if one side has deleted the collection. */
function areHeadersOfOneCollection(incoming: DottedRecord, held: DottedRecord): boolean {
  const isHeader = ({ collection }: Value): boolean => collection === 'mark';
  const { EMPTY } = VersionVector;
  return (
    incoming.values.every(isHeader) &&
    held.values.some(isHeader) &&
    (incoming.removed ?? EMPTY).equals(held.removed ?? EMPTY)
  );
}
