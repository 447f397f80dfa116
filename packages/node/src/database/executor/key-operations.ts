/** Turns the writes of commands into operations on records. */
import {
  type KeyArguments,
  type KeyOperation,
  type KeyWriter,
  refuse,
  type SetOptions,
  type Store,
  valueTooLarge,
} from '@kvd/redis';
import type { PutOperation, SingleOperation } from '@kvd/replication';
import type { DocumentPut } from '@kvd/replication/internal';
import { keyProblem } from '../argument-checks.ts';

export function keyWriter<Result>(apply: (key: Buffer, operation: SingleOperation) => Result): KeyWriter<Result> {
  return {
    set: (key, value, options) => apply(key, options === undefined ? blindPut(value) : putWith(value, options)),
    increment: (key, delta) =>
      apply(key, typeof delta === 'bigint' ? { type: 'add', delta } : { type: 'add-float', delta }),
    append: (key, value) => apply(key, { type: 'append', value }),
    setRange: (key, offset, value) => apply(key, { type: 'set-range', offset, value }),
    expire: (key, atMs, condition) =>
      apply(key, { type: 'expire', atMs, ...(condition && { condition }), answer: 'presence' }),
    getAndExpire: (key, atMs) => apply(key, { type: 'expire', atMs }),
    getAndDelete: (key) => apply(key, { type: 'delete', supersedes: 'held' }),
  };
}

/** Returns each operation without running it. */
export const AS_OPERATION: KeyWriter<SingleOperation> = keyWriter((_, operation) => operation);

export function putWith(value: Buffer, { condition, deadline, returnsOld }: SetOptions): PutOperation {
  const put = returnsOld ? ({ type: 'put', value, supersedes: 'held' } as const) : blindPut(value);
  return { ...put, ...(condition && { condition }), ...(deadline !== undefined && { deadline }) };
}

export function putDocument(value: Buffer, deadline: SetOptions['deadline']): DocumentPut {
  return { ...blindPut(value), isDocument: true, ...(deadline !== undefined && { deadline }) };
}

/** Throws Refused. */
export function checkedOperation(
  command: KeyOperation,
  args: readonly Buffer[],
  clock: Pick<Store, 'livesFromMs'>,
  bytesMax: number,
): SingleOperation | undefined {
  const operation = command.write(AS_OPERATION, args as KeyArguments, clock);
  const problem = keyProblem(args[1] as Buffer);
  if (problem !== undefined) refuse(problem);
  if (operation === undefined || !('value' in operation)) return operation;
  const bytes = operation.value.length + (operation.type === 'set-range' ? operation.offset : 0);
  return bytes > bytesMax ? refuse(valueTooLarge(bytes, bytesMax)) : operation;
}

/** A put that does not return the old value, so that value need not be sent between nodes. */
export function blindPut(value: Uint8Array): PutOperation {
  return { type: 'put', value, supersedes: 'held', answer: 'presence' };
}
