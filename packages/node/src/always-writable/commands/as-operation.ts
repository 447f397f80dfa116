/**
 * Commands whose entire effect is one operation on one record. Outside a transaction, such a command is sent as that
 * operation, which a fallback can also coordinate. A transaction applies the same operation.
 */
import { errorOf, TOO_LONG, type KeyOperation, type Read, type RespValue, resultTooLarge } from '@kvd/redis';
import type { SingleOperation } from '@kvd/replication';
import type { Call, CommandSpec, Handler } from '../../database/database.ts';
import { countedByReply } from '../../database/executor/key-lookups.ts';
import { checkedOperation } from '../../database/executor/key-operations.ts';
import type { WriteFailure } from '../requests/request.ts';
import { readAtEntry } from './at-entry.ts';
import { writeFailed } from './failures.ts';
import { consistencyOf, sendOperation } from './key-requests.ts';

export function asOperation({ read, lookups }: CommandSpec, command: KeyOperation): Handler {
  return (call) => {
    const operation = operationOf(call, command);
    if (operation === undefined) readAtEntry(call, read as Read, [call.args[1] as Buffer]);
    else send(call, command, operation, lookups);
  };
}

/** The operation that the call asks for. Throws Refused. */
export function operationOf({ args, services, request }: Call, command: KeyOperation): SingleOperation | undefined {
  const operation = checkedOperation(command, args, services, services.config.maxValueBytes);
  return request === undefined ? operation : ({ ...operation, requestToken: request.token } as SingleOperation);
}

function send(call: Call, command: KeyOperation, operation: SingleOperation, lookups: CommandSpec['lookups']): void {
  const key = call.args[1] as Buffer;
  const consistency = consistencyOf(call, key);
  if ('refusal' in consistency) return call.reply(consistency.refusal);
  sendOperation(call, key, operation, consistency, (outcome) => {
    if (outcome.status === 'ok') call.session.writes.note(call.services, key, consistency, outcome);
    const reply = outcome.status === 'ok' ? command.reply(outcome.result, call.args) : withLimit(call, outcome);
    call.reply(countedByReply(call, lookups, reply));
  });
}

/**
 * Returns the error reply for a failed operation. If a string is too long, the reply gives the limit's name and size.
 */
export function withLimit({ services }: Call, outcome: WriteFailure): RespValue {
  return outcome.detail === errorOf(TOO_LONG)
    ? resultTooLarge(services.config.maxValueBytes)
    : writeFailed(outcome, services);
}
