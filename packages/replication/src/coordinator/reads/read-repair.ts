/**
 * Which owners a read has shown to be behind.
 *
 * The encoding is canonical, so an owner is behind exactly if its record differs from the merge of all answers in the part
 * that replicas agree on. (Whether the bytes of an expired value have been stripped is each replica's own affair: to repair
 * that would undo the stripping with each read.) "Absent" is behind any record, a tombstone is a record like any other
 * Fallbacks are never repaired: what they keep are
 * hints, which handoff delivers and removes. A node that did not answer, refused, or sent a corrupt record is not
 * repaired either: its state is unknown.
 */
import { recordHeaderBytes } from '../../records/record-codec.ts';
import type { Answer } from './merge-answers.ts';
import { equalBytes } from '../../wire/encoding.ts';

/** The answers of owners that lack something of `merged`. */
export function staleOwners<A extends Answer>(answers: readonly A[], merged: Uint8Array | undefined): readonly A[] {
  if (merged === undefined) return [];
  return answers.filter((answer) => answer.role === 'owner' && !holdsState(answer.record, merged));
}

/** The node has all of `merged`. */
export function holdsState(held: Uint8Array | undefined, merged: Uint8Array): boolean {
  if (held === undefined || equalBytes(held, merged)) return held !== undefined;
  return equalBytes(recordHeaderBytes(held), recordHeaderBytes(merged));
}
