/** The changes of one command to a document. They refer to the old text, and are applied together. */
import type { Buffer } from 'node:buffer';
import { refuse, resultTooLarge } from '../errors.ts';
import { NOTHING } from '../resp/value.ts';
import { JsonNode } from './document.ts';
import { closes, COMMA, opens, TextBuilder } from './text.ts';

interface Edit {
  /** `insert` and `remove` work on whole elements or members, and take care of the commas. */
  readonly kind: 'replace' | 'insert' | 'remove';
  readonly start: number;
  readonly end: number;
  readonly text: Buffer;
}

/** The order of edits that begin at one place. An insertion stays, and a removal covers a replacement. */
const PRECEDENCE = { insert: 0, remove: 1, replace: 2 } as const;

export class Edits {
  readonly root: JsonNode;
  readonly #all: Edit[] = [];

  constructor(root: JsonNode) {
    this.root = root;
  }

  get isEmpty(): boolean {
    return this.#all.length === 0;
  }

  replace({ start, end }: Pick<JsonNode, 'start' | 'end'>, text: Buffer): void {
    this.#all.push({ kind: 'replace', start, end, text });
  }

  /** Inserts elements or members before a child of the parent, or else after the last. */
  insert(parent: JsonNode, text: Buffer, before?: JsonNode): void {
    const start = before?.nameStart ?? parent.end - 1;
    this.#all.push({ kind: 'insert', start, end: start, text });
  }

  /** Removes neighbouring elements or members. */
  remove(first: JsonNode, end: number = first.end): void {
    this.#all.push({ kind: 'remove', start: first.nameStart, end, text: NOTHING });
  }

  /** The text of a value with the edits within it. The caller must edit values from the last to the first. */
  textOf(node: JsonNode): Buffer {
    const within = new Edits(new JsonNode(node.bytes, node.meter));
    const latest = this.#all.slice(this.#all.findLastIndex(({ start }) => start >= node.end) + 1);
    for (const edit of latest)
      if (edit.start >= node.start)
        within.#all.push({ ...edit, start: edit.start - node.start, end: edit.end - node.start });
    return within.isEmpty ? node.bytes : within.apply(Infinity);
  }

  /** Returns the new text. Throws Refused if it is longer than `bytesMax`. */
  apply(bytesMax: number): Buffer {
    const { text: old, meter } = this.root;
    const edits = outermost(this.#all.sort((a, b) => PRECEDENCE[a.kind] - PRECEDENCE[b.kind]));
    const lengthWithoutCommas = edits.reduce(
      (sum, { start, end, text }) => sum + text.length - (end - start),
      old.length,
    );
    if (lengthWithoutCommas - edits.length > bytesMax) refuse(resultTooLarge(bytesMax));
    const out = new TextBuilder(meter, lengthWithoutCommas + edits.length);
    let copied = 0;
    for (const { kind, start, end, text } of edits) {
      out.copy(old, copied, start);
      copied = end;
      const isLast = closes(old[end]);
      if (kind === 'insert' && isLast && !opens(out.last)) out.byte(COMMA);
      out.copy(text);
      if (kind === 'insert' && !isLast) out.byte(COMMA);
      if (kind === 'remove' && !isLast) copied++;
      if (kind === 'remove' && isLast && out.last === COMMA) out.length--;
    }
    out.copy(old, copied);
    return out.length > bytesMax ? refuse(resultTooLarge(bytesMax)) : out.view;
  }
}

/** The ranges that lie within no other one, in order. */
export function outermost<Range extends Pick<JsonNode, 'start' | 'end'>>(ranges: readonly Range[]): readonly Range[] {
  if (ranges.length < 2) return ranges;
  const kept: Range[] = [];
  for (const range of ranges.toSorted((a, b) => a.start - b.start))
    if (range.start >= (kept.at(-1)?.end ?? 0)) kept.push(range);
  return kept;
}
