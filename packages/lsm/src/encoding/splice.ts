/**
 * The operands of the merge operator `kvd.splice`, which replace ranges of a value. An operand is one or more scripts, so
 * operands are joined by concatenation. All numbers are varints. On disk: docs/internals/formats.md "Splices".
 *
 *   0xff | edits | for each: bytes kept, bytes removed, bytes added, the added bytes | bytes kept at the end
 */
import { Buffer } from 'node:buffer';
import { readVarint } from './encoding.ts';

export const SPLICE_OPERATOR = 'kvd.splice';
/** Scripts without a base stay as they are. Their user must not take that for a value. */
export const SPLICE_MARK = 0xff;

/** Throws RangeError if a script is malformed, or was made for a value of another length. */
export function mergeSplices(base: Uint8Array | undefined, operands: readonly Uint8Array[]): Buffer {
  const scripts = Buffer.concat(operands);
  if (base === undefined) return scripts;
  // Each script reads one of these, and writes the other.
  let [source, target] = [
    Buffer.allocUnsafe(base.length + scripts.length),
    Buffer.allocUnsafe(base.length + scripts.length),
  ];
  let { length } = base;
  source.set(base);
  for (const cursor = { at: 0 }; cursor.at < scripts.length; [source, target] = [target, source]) {
    if (scripts[cursor.at++] !== SPLICE_MARK) throw new RangeError('an operand is not a splice');
    let [from, to] = [0, 0];
    for (let edits = readVarint(scripts, cursor); ; edits--) {
      to += source.copy(target, to, from, (from += readVarint(scripts, cursor)));
      if (edits === 0 || cursor.at >= scripts.length) break;
      from += readVarint(scripts, cursor);
      const added = readVarint(scripts, cursor);
      to += scripts.copy(target, to, cursor.at, (cursor.at += added));
    }
    if (from !== length || cursor.at > scripts.length)
      throw new RangeError(`a splice of ${from} bytes has met a value of ${length}`);
    length = to;
  }
  return source.subarray(0, length);
}
