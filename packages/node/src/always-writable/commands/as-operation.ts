/**
 * Commands whose whole effect is one operation on one record. Alone, such a command travels as that operation, which a
 * fallback can coordinate too. In a transaction, the same operation is applied there.
 */
import type { SingleOperation } from '@kvd/replication';
import type { KeyArguments, KeyOperation, Read, RespValue, Run, Store } from '@kvd/redis';
import { errorOf, refuse, resultTooLarge, TOO_LONG, valueTooLarge } from '@kvd/redis';
import { consistencyOf, keyProblem, sendWrite, settleWrite } from './key-requests.ts';
import type { Call, CommandSpec } from '../../database/command-spec.ts';
import { AS_OPERATION } from '../replica/store/key-writer.ts';
import type { ReplicatedStore } from '../replica/store/replicated-store.ts';
import { readAtEntry } from './at-entry.ts';
import { countedByReply, lookupsOf } from '../../database/executor/key-lookups.ts';

/** Completes the spec of such a command. */
export function asOperation(spec: CommandSpec, command: KeyOperation): CommandSpec {
  const { read } = spec;
  const lookups = lookupsOf(spec);
  const run: Run<ReplicatedStore> = (transaction, args) => {
    const operation = checkedOperation(command, args, transaction, transaction.valueBytesMax);
    if (operation === undefined) return (read as Read)(transaction, args);
    return command.reply(transaction.change(args[1] as Buffer, operation), args);
  };
  const handler = (call: Call): void => {
    const operation = operationOf(call, command);
    if (operation === undefined) readAtEntry(call, read as Read, [call.args[1] as Buffer]);
    else send(call, command, operation, lookups);
  };
  return { ...spec, run, handler };
}

/** The operation that the call asks for. Throws Refused. */
export function operationOf(
  { args, services, requestToken }: Call,
  command: KeyOperation,
): SingleOperation | undefined {
  const operation = checkedOperation(command, args, services, services.config.maxValueBytes);
  return requestToken === undefined ? operation : ({ ...operation, requestToken } as SingleOperation);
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

function send(call: Call, command: KeyOperation, operation: SingleOperation, lookups: CommandSpec['lookups']): void {
  const key = call.args[1] as Buffer;
  const consistency = consistencyOf(call, key);
  if ('refusal' in consistency) return call.reply(consistency.refusal);
  sendWrite(call, key, operation, consistency, (outcome) => {
    const failed = settleWrite(call, key, consistency, outcome);
    const reply =
      outcome.status === 'ok' ? command.reply(outcome.result, call.args) : withLimit(call, failed as RespValue);
    call.reply(countedByReply(call, lookups, reply));
  });
}

/** Adds the limit to a "too long" error. Only the coordinator knows the resulting length, and only this layer the limit's name. */
export function withLimit({ services }: Call, failed: RespValue): RespValue {
  return errorOf(failed) === errorOf(TOO_LONG) ? resultTooLarge(services.config.maxValueBytes) : failed;
}
