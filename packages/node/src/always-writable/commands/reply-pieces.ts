/** The entry node's side of a long reply: it fetches the pieces one by one from the coordinator that has the rest. */
import { Buffer } from 'node:buffer';
import { collectPieces, failure, type RespValue, type RestOfReply, type ValueInPieces } from '@kvd/redis';
import { type CommandsOperation, type Consistency, type SequenceResult, sequenceResults } from '@kvd/replication';
import type { Call } from '../../database/database.ts';
import { bytesOfReply, numberAt } from '../../database/encoded-replies.ts';
import { overLimit } from '../../resources/error-reply.ts';
import { NEXT_PIECE } from '../replica/commands/record-commands.ts';
import { PASSED_IN_ALL, TOO_MANY_TO_PASS } from '../replica/transactions/transaction-limits.ts';
import type { Answered, Via } from '../requests/request.ts';
import { entryOf, ofReads } from './key-requests.ts';

/** `results`: the first piece, and where the rest is. */
export function replyInPieces(
  call: Call,
  key: Buffer,
  consistency: Consistency,
  results: readonly SequenceResult[],
): ValueInPieces {
  const [bytes, place] = results.map((result) => ('rejected' in result ? undefined : result.value));
  return { kind: 'pieces', bytes: bytes ?? Buffer.alloc(0), rest: restOf(call, key, consistency, String(place)) };
}

/**
 * Collects a long reply, unless it announces more items than a transaction may have. A few bytes of arguments can ask
 * for a hundred million random members. It stops when the client has gone.
 */
export function collect({ session }: Call, first: ValueInPieces, done: (whole: RespValue | undefined) => void): void {
  const { rest } = first;
  if (numberAt(bytesOfReply(first)).value > PASSED_IN_ALL) {
    rest.drop();
    return done(overLimit(TOO_MANY_TO_PASS));
  }
  const whileWanted: RestOfReply = {
    get isOver() {
      return rest.isOver;
    },
    next: (take) => {
      if (!session.isClientGone) return rest.next(take);
      rest.drop();
      take(undefined);
    },
    drop: rest.drop,
  };
  collectPieces({ ...first, rest: whileWanted }, done);
}

export const REST_LOST = failure('NOREPLICAS kvd: the coordinator disconnected during the reply; try again');

/** `place`: the node that has the rest of the reply, and the name of the rest on that node. */
function restOf(call: Call, key: Buffer, consistency: Consistency, place: string): RestOfReply {
  const [at = '', first = ''] = place.split(' ');
  let name = first;
  const fromThere = ofReads({ ...consistency, r: 1, pr: 0, mode: 'sloppy' });
  const ask = (args: readonly string[], done: Answered): void => {
    const commands = [args.map((each) => Buffer.from(each))];
    const operation: CommandsOperation = { type: 'commands', commands, protocol: 2, isReadOnly: true, watched: [] };
    const entry = entryOf(call.services);
    ((call.via as Via | undefined)?.(entry) ?? entry).query(key, operation, fromThere, done, { at });
  };
  const rest = {
    isOver: false,
    next: (done: (piece: Uint8Array | undefined) => void): void =>
      ask([NEXT_PIECE, name], (outcome) => {
        const results = outcome.status === 'ok' ? sequenceResults(outcome.result) : [];
        const [bytes, next] = results.map((result) => ('rejected' in result ? undefined : result.value));
        if (next === undefined) rest.isOver = true;
        else name = String(next).split(' ')[1] as string;
        // The reply was dropped while this piece was made. The rest has a new name now, so drop it again.
        if (next !== undefined && rest.isOver) rest.drop();
        done(bytes);
      }),
    drop: (): void => {
      rest.isOver = true;
      ask([NEXT_PIECE, name, 'DROP'], () => undefined);
    },
  };
  return rest;
}
