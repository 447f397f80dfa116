/**
 * A head patch replaces the first bytes of a large value, so that the rest is neither read nor written again. It is a merge
 * operand of `uint32-add`, with an odd length that no array of lanes has (docs/internals/formats.md "Head patches").
 *
 *   magic | checksum u32 | checked bytes u16 | removed bytes u16 | length u16 | the new head | a zero, if needed
 *
 * A patch describes its base, which is the value that was put, and no earlier patch. So only the newest patch counts, and
 * compactions never fold it into the base. The checksum is that of the base's first bytes. If corruption has taken the
 * base away, the patch has no effect on what lies below it.
 */
import { Buffer } from 'node:buffer';
import { crc32 } from './checksum.ts';

const MAGIC = Buffer.from('kvd.head', 'latin1');
const [CHECKSUM_AT, CHECKED_AT, REMOVED_AT, LENGTH_AT, HEAD_AT] = [8, 12, 14, 16, 18];
/** Only a value of at least this many times the length of a head has one. */
export const HEADS_PER_VALUE_MIN = 32;

/** The first bytes of a large value. */
export class ValueHead {
  readonly bytes: Buffer;
  /** How many patches a read of the value has to pass. */
  readonly patches: number;
  readonly #base: Buffer;
  readonly #patch: Buffer | undefined;

  private constructor(base: Buffer, operands: readonly Buffer[] | undefined) {
    this.#base = base;
    this.#patch = operands?.[0];
    this.patches = operands?.length ?? 0;
    this.bytes = this.#patch === undefined ? base : headIn(this.#patch);
  }

  /** The operands are newest first. Undefined if they can be resolved only with the whole value. */
  static of(base: Buffer, operands: readonly Buffer[] | undefined): ValueHead | undefined {
    const newest = operands?.[0];
    return newest === undefined || (isHeadPatch(newest) && fits(newest, base))
      ? new ValueHead(base, operands)
      : undefined;
  }

  /** The operand that replaces the first `length` of these bytes. */
  patch(length: number, head: Uint8Array): Buffer {
    const kept = this.bytes.subarray(length, this.#patch === undefined ? length : undefined);
    const patch = Buffer.concat([MAGIC], (HEAD_AT + head.length + kept.length) | 1);
    patch.writeUInt32LE(crc32(this.#base), CHECKSUM_AT);
    patch.writeUInt16LE(this.#base.length, CHECKED_AT);
    patch.writeUInt16LE(this.#patch?.readUInt16LE(REMOVED_AT) ?? length, REMOVED_AT);
    patch.writeUInt16LE(head.length + kept.length, LENGTH_AT);
    patch.set(head, HEAD_AT);
    patch.set(kept, HEAD_AT + head.length);
    return patch;
  }
}

export function isHeadPatch(operand: Buffer): boolean {
  return operand.length % 2 === 1 && operand.length > HEAD_AT && MAGIC.compare(operand, 0, MAGIC.length) === 0;
}

export function withHeadPatch(base: Buffer | undefined, patch: Buffer): Buffer | undefined {
  if (base === undefined || !fits(patch, base)) return base;
  return Buffer.concat([headIn(patch), base.subarray(patch.readUInt16LE(REMOVED_AT))]);
}

function fits(patch: Buffer, base: Buffer): boolean {
  return crc32(base.subarray(0, patch.readUInt16LE(CHECKED_AT))) === patch.readUInt32LE(CHECKSUM_AT);
}

export function headIn(patch: Buffer): Buffer {
  return patch.subarray(HEAD_AT, HEAD_AT + patch.readUInt16LE(LENGTH_AT));
}
