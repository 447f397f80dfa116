import type { NodeId, ReplicaItem } from '../../wire/messages.ts';
import { type Answer, mergeAnswers } from './merge-answers.ts';
import type { Asked, BatchedRead, ReadBatchRequest, ReadEntry, Records } from './read-entry.ts';
import { holdsState } from './read-repair.ts';
import { equalBytes } from '../../wire/encoding.ts';
import { isOutline } from '../../records/outline.ts';

export interface MergedBatch {
  readonly records: Records;
  /** The nodes that sent a record that cannot be decoded. It is left out of the merge. */
  readonly corrupt: readonly Asked[];
  /** Answers differ, and one of them is an outline. They are not merged. */
  readonly needsValues: boolean;
}

/** `self` is the node whose bytes need no second look. */
export function mergeBatch(
  { reads, takesOutlines }: ReadBatchRequest,
  answers: readonly Asked[],
  self: NodeId,
): MergedBatch {
  // Keeping the first answer's own list tells `lackedBy` at once that this node lacks nothing.
  const first = answers[0]?.records ?? [];
  let records: (Uint8Array | undefined)[] | undefined;
  const corrupt: Asked[] = [];
  let needsValues = false;
  const isVouchedFor = answers.length > 1 || answers[0]?.node === self;
  for (let i = 0, at = 0; i < reads.length; i++) {
    const { elements, rule } = reads[i] as BatchedRead;
    for (let left = elements?.length ?? 0; left >= 0; left--, at++) {
      if (rule === 'siblings' && isVouchedFor && areEqualAt(answers, at)) continue;
      if (takesOutlines && hasOutlineAt(answers, at)) {
        needsValues ||= !areEqualAt(answers, at);
        continue;
      }
      const { record, damaged } = mergeAnswers(answersAt(answers, at), self, rule);
      for (const { asked } of damaged) if (!corrupt.includes(asked)) corrupt.push(asked);
      (records ??= first.slice())[at] = record;
    }
  }
  // All have said the same.
  if (records === undefined && !needsValues) for (const asked of answers) asked.records = first;
  return { records: records ?? first, corrupt, needsValues };
}

function answersAt(answers: readonly Asked[], at: number): readonly (Answer & { readonly asked: Asked })[] {
  return answers.map((asked) => ({ node: asked.node, role: asked.role, record: asked.records[at], asked }));
}

function hasOutlineAt(answers: readonly Asked[], at: number): boolean {
  return answers.some(({ records }) => records[at] !== undefined && isOutline(records[at]));
}

function areEqualAt(answers: readonly Asked[], at: number): boolean {
  const first = (answers[0] as Asked).records[at];
  for (let i = 1; i < answers.length; i++) if (!equalBytes(first, (answers[i] as Asked).records[at])) return false;
  return true;
}

/**
 * The merged records of which the node lacks something. A collection that was read with elements is left out: its
 * header alone would make the node's other elements seem up to date.
 */
export function lackedBy({ records }: Asked, { request, merged }: ReadEntry): readonly ReplicaItem[] {
  const items: ReplicaItem[] = [];
  if (records === merged) return items;
  let at = 0;
  for (const { address, elements } of request.reads) {
    const record = merged[at];
    if (elements === undefined && record !== undefined && !holdsState(records[at], record))
      items.push({ address, record });
    at += 1 + (elements?.length ?? 0);
  }
  return items;
}
