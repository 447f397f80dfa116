/** The changes of one command to a document. They refer to the old text, and are applied together. */
import type { Buffer } from 'node:buffer';
import { refuse, resultTooLarge } from '../errors.ts';
import { NOTHING } from '../resp/value.ts';
import type { JsonNode } from './document.ts';
import { closes, COMMA, opens, TextBuilder } from './text.ts';

interface Edit {
  /** `insert` and `remove` work on whole elements or members, and take care of the commas. */
  readonly kind: 'replace' | 'insert' | 'remove';
  readonly start: number;
  readonly end: number;
  readonly text: Buffer;
}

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

  /** Returns the new text. Throws Refused if it is longer than `bytesMax`. */
  apply(bytesMax: number): Buffer {
    const { text: old, meter } = this.root;
    const edits = outermost(this.#all);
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
