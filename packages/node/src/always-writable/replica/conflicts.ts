/**
 * Detects that a client's write was computed without another coordinator's write (decision 0032).
 *
 * Two writes that each reach a majority of the owners meet at one of them. That owner reports the one that arrives
 * second, whichever has the later timestamp, so at most one of the two clients gets a reply that rests on the old state.
 *
 * Changes of different elements of a collection do not conflict, unless a command has watched the header. Writes of
 * other data centres are concurrent by design, and never conflict.
 */
import {
  type Actor,
  compareDots,
  type Dot,
  type DottedRecord,
  type HybridTime,
  memberNumberOf,
  VersionVector,
} from '@kvd/replication';
import { changesOnlyDeadline } from '@kvd/replication/internal';

type Value = DottedRecord['values'][number];

/** The node that has coordinated a write. */
export interface Writer {
  /** False for the writer itself, whose later writes may arrive first, and for members of other data centres. */
  readonly competesWith: (memberNumber: number) => boolean;
  /** It may have dropped tombstones from before this time. */
  readonly settled: HybridTime;
}

/**
 * Whether the incoming state of a string, a collection header or an element conflicts with the stored one. A writer
 * starts an element anew once its collection has `removed` it, so those dots count as seen. The headers show whether
 * the writer knew of the removal.
 */
export function isConflict(
  incoming: DottedRecord,
  held: DottedRecord,
  writer: Writer,
  removed: VersionVector = VersionVector.EMPTY,
): boolean {
  // The usual case: the writer has seen all that is held.
  if (incoming.context.includes(held.context)) return false;
  const seen = removed.isEmpty ? incoming.context : incoming.context.join(removed);
  if (haveConcurrentDeadlines(incoming, held, writer, seen)) return true;
  if (!hasChanged(held, seen, writer) && !isMergedWithOthers(incoming, held, writer, seen)) return false;
  return !areHeadersOfOneCollection(incoming, held);
}

/**
 * The writer of a run that the next coordinator sends on. The later writes of the member that has run it may have
 * arrived first. That member is known if all dots of the records are its own.
 */
export function writerOfResumed<Sender extends Writer>(sender: Sender, records: () => readonly DottedRecord[]): Sender {
  let authors: ReadonlySet<number> | undefined;
  const competesWith = (memberNumber: number): boolean => {
    if (!sender.competesWith(memberNumber)) return false;
    authors ??= new Set(
      records()
        .flatMap(({ values }) => values.flatMap((value) => [value, ...value.deadlines]))
        .map(({ dot }) => memberNumberOf(dot.actor)),
    );
    return authors.size > 1 || !authors.has(memberNumber);
  };
  return { ...sender, competesWith };
}

/** Whether the stored record has a value or an increment that the writer has not seen. */
export function hasChanged(held: DottedRecord, seen: VersionVector, writer: Writer): boolean {
  return held.values.some((value) => isUnseen(value, seen, writer));
}

function isUnseen({ dot, bytes, hybridTime }: Value, seen: VersionVector, writer: Writer): boolean {
  const mayBeDropped = bytes === undefined && hybridTime < writer.settled;
  return !seen.covers(dot) && isRival(dot.actor, writer) && !mayBeDropped;
}

function isRival(actor: Actor, writer: Writer): boolean {
  return writer.competesWith(memberNumberOf(actor));
}

/** Both sides have run EXPIRE or PERSIST without seeing the other. A deadline that came with its value has its dot. */
function haveConcurrentDeadlines(
  incoming: DottedRecord,
  held: DottedRecord,
  writer: Writer,
  seen: VersionVector,
): boolean {
  const isSetApart = (value: Value, dot: Dot): boolean => compareDots(dot, value.dot) !== 0;
  const has = ({ values }: DottedRecord, isNew: (dot: Dot) => boolean): boolean =>
    values.some((value) =>
      changesOnlyDeadline(value)
        ? isNew(value.dot)
        : value.deadlines.some(({ dot }) => isSetApart(value, dot) && isNew(dot)),
    );
  return (
    has(held, (dot) => !seen.covers(dot) && isRival(dot.actor, writer)) &&
    has(incoming, (dot) => !held.context.covers(dot))
  );
}

/** A later write has arrived first, and has replaced both this one and a write of another coordinator. */
function isMergedWithOthers(incoming: DottedRecord, held: DottedRecord, writer: Writer, seen: VersionVector): boolean {
  if (!held.context.includes(incoming.context)) return false;
  const unseen = held.context.without(seen);
  for (let i = 0; i < unseen.size; i++) if (isRival(unseen.actorAt(i), writer)) return true;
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
