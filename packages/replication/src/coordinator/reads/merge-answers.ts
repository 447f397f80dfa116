/**
 * One record out of several answers.
 *
 * The usual case costs no decoding: encodings are canonical, so answers with equal bytes are equal records. Where one node
 * alone vouches for some bytes, they are decoded before they count; the coordinator's own copy is vouched for by its
 * engine's checksums. Corrupt bytes are reported, never merged.
 */
import type { ReplicaRole } from '../../quorum.ts';
import type { DottedRecord } from '../../records/record-types.ts';
import type { NodeId } from '../../wire/messages.ts';
import { mergeByRule, reduceRecord } from '../../keyspaces/conflict-rule.ts';
import type { ConflictRule } from '../../keyspaces/settings.ts';
import { PlainRecord } from '../../records/plain-record.ts';
import { decodeRecord, encodeRecord } from '../../records/record-codec.ts';
import { equalBytes } from '../../wire/encoding.ts';

export interface MergedAnswers<A extends Answer> {
  /** Undefined if all undamaged answers say "absent". */
  readonly record: Uint8Array | undefined;
  readonly damaged: readonly A[];
}

const NONE: readonly never[] = Object.freeze([]);

/** Merges what distinct nodes answered, by the rule of the key. `trusted`: the node whose bytes need no second look. */
export function mergeAnswers<A extends Answer>(
  answers: readonly A[],
  trusted: NodeId,
  rule: ConflictRule = 'siblings',
): MergedAnswers<A> {
  const present = answers.filter((answer) => answer.record !== undefined);
  const first = present[0];
  if (first === undefined) return { record: undefined, damaged: NONE };
  const alike = present.every((answer) => equalBytes(answer.record, first.record));
  if (rule === 'siblings' && alike && (present.length > 1 || first.node === trusted)) {
    return { record: first.record, damaged: NONE };
  }
  return mergeDecoded(present, rule);
}

function mergeDecoded<A extends Answer>(present: readonly A[], rule: ConflictRule): MergedAnswers<A> {
  const damaged: A[] = [];
  let merged: DottedRecord | undefined;
  for (const answer of present) {
    try {
      const record = decodeRecord(answer.record as Uint8Array);
      merged = merged === undefined ? reduceRecord(record, rule) : mergeByRule(merged, record, rule);
    } catch {
      // Not canonical, a checksum is wrong, or one dot stands for two writes: that answer proves nothing.
      damaged.push(answer);
    }
  }
  return { record: merged === undefined ? undefined : encodeRecord(merged), damaged };
}

const plain = new PlainRecord();

export function isSoundRecord(bytes: Uint8Array): boolean {
  if (plain.read(bytes)) return plain.isIntact();
  try {
    decodeRecord(bytes);
    return true;
  } catch {
    return false;
  }
}

export interface Answer {
  readonly node: NodeId;
  /** `owner` only if the row says so and the node says so itself. */
  readonly role: ReplicaRole;
  /** The encoded record, undefined = absent. */
  readonly record: Uint8Array | undefined;
}
