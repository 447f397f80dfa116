/**
 * Merge operators combine operands with a base value without a read before the write. They run in worker threads too, so
 * they are known by name; the name is recorded in the MANIFEST and must be the same at every open.
 */
import { Buffer } from 'node:buffer';
import { messageOf } from './file-system/file-error.ts';
import { isBytes } from './encoding/encoding.ts';
import { mergeSplices, SPLICE_OPERATOR } from './encoding/splice.ts';
import { LsmError } from './errors.ts';
import { isHeadPatch } from './encoding/head-patch.ts';

export interface MergeOperator {
  readonly name: string;
  /** `base` is undefined when the key is absent. Operands are given oldest first. Must be associative over operands. */
  merge(base: Uint8Array | undefined, operands: readonly Uint8Array[]): Buffer;
}

/** The merged value. Throws LSM_MERGE when the operator throws, or answers with something else. */
export function mergeWith(
  operator: MergeOperator,
  base: Uint8Array | undefined,
  operands: readonly Uint8Array[],
): Buffer {
  let merged: unknown;
  try {
    merged = operator.merge(base, operands);
  } catch (cause) {
    const why = messageOf(cause);
    throw new LsmError('LSM_MERGE', `merge operator ${operator.name} cannot merge the values of this key: ${why}`, {
      cause,
    });
  }
  if (isBytes(merged)) return Buffer.from(merged.buffer, merged.byteOffset, merged.byteLength);
  throw new LsmError('LSM_MERGE', `merge operator ${operator.name} must return a Buffer, not ${typeof merged}`);
}

/** Lane-wise sum modulo 2^32 of equal-length arrays of little-endian u32; an absent base is zero. */
const uint32Add: MergeOperator = {
  name: 'uint32-add',
  merge(base, operands) {
    const first = base ?? operands[0];
    if (first === undefined) throw new RangeError('uint32-add needs at least one operand');
    const sum = Buffer.alloc(first.length);
    const parts = base === undefined ? operands : [base, ...operands];
    const lanes = new DataView(sum.buffer, sum.byteOffset, sum.length);
    for (const part of parts) addLanes(lanes, part);
    return sum;
  },
};

/** Whether the operand is a head patch, which the engine resolves without the operator. */
export function isPatchOf(operator: MergeOperator | undefined, operand: Buffer): boolean {
  return operator === uint32Add && isHeadPatch(operand);
}

function addLanes(sum: DataView, part: Uint8Array): void {
  if (part.length !== sum.byteLength)
    throw new RangeError(`uint32-add: operand of ${part.length} bytes, expected ${sum.byteLength}`);
  const view = new DataView(part.buffer, part.byteOffset, part.byteLength);
  for (let at = 0; at + 4 <= part.length; at += 4)
    sum.setInt32(at, (sum.getInt32(at, true) + view.getInt32(at, true)) | 0, true);
}

const operators = new Map<string, MergeOperator>([
  [uint32Add.name, uint32Add],
  [SPLICE_OPERATOR, { name: SPLICE_OPERATOR, merge: mergeSplices }],
]);

/** Throws LSM_OPTIONS unless it has a name and a function, or when another one has the name. See extensions.ts. */
export function registerMergeOperator(operator: MergeOperator): void {
  if (typeof operator.name !== 'string' || operator.name === '' || typeof operator.merge !== 'function')
    throw new LsmError('LSM_OPTIONS', 'a merge operator needs a name and a function merge');
  const known = operators.get(operator.name);
  if (known !== undefined && known !== operator)
    throw new LsmError('LSM_OPTIONS', `there are two merge operators ${operator.name}`);
  operators.set(operator.name, operator);
}

/** The operator of that name, or undefined. */
export function mergeOperator(name: string): MergeOperator | undefined {
  return operators.get(name);
}
