/**
 * Commands with a request id that make several writes. Each write has an id of its own, which is derived from the
 * client's. So a retry gets the stored replies of the writes that have run, and continues behind them.
 *
 * Invariant: all attempts make the same writes in the same order. Each choice depends only on the arguments and on
 * stored replies. A choice that depends on anything else is stored first, and the first attempt to store it wins.
 */
import { Buffer } from 'node:buffer';
import { type Command, errorOf, failure, OK, type RespValue } from '@kvd/redis';
import { type Call, derivedCall, type NamedRequest } from '../../../database/database.ts';
import { bulkStrings, bytesOfReply, isNothing } from '../../../database/encoded-replies.ts';
import { REPLY_WITH } from '../../../database/executor/internal-commands.ts';
import { callOfStep } from '../../../database/request-ids.ts';
import { ErrorReply, errorIn, isTooLarge } from '../../../resources/error-reply.ts';
import { type CommandsThere, type OnReplies, runThere } from '../at-coordinator.ts';
import type { RunStep } from './in-steps.ts';

const RESUME = 'repeat the command with its id to finish it';
const STILL_RUNNING = failure(
  'UNCERTAIN kvd: another attempt with this id has begun the write, and has not reported its result; repeat it later',
);

/** Returns the write that stores `values` as the reply of its id, unless that id has a reply already. */
function proposal(key: Buffer, values: readonly Buffer[]): CommandsThere {
  return { commands: [[REPLY_WITH, key, ...values]], keys: [key], isReadOnly: false };
}

function valuesIn([reply = null]: readonly RespValue[] = []): readonly Buffer[] {
  return bulkStrings(bytesOfReply(reply));
}

function newNonce({ services }: Call): Buffer {
  return Buffer.from(`${services.runtime.random.uint32()} ${services.runtime.random.uint32()}`);
}

/** The writes of one command on keys of one slot, numbered in their order. */
export class NumberedSteps {
  readonly #keys: readonly Buffer[];
  #count = 0;

  constructor(keys: readonly Buffer[]) {
    this.#keys = keys;
  }

  /** A refusal for size is stored like a reply, because the same write might fit at another time. */
  sender(call: Call): RunStep {
    const token = Buffer.from((call.request as NamedRequest).token);
    const refusalStart = Buffer.concat([Buffer.from(`*2\r\n$${token.length}\r\n`), token]);
    const isRefusal = (reply: RespValue): boolean =>
      refusalStart.equals(bytesOfReply(reply).subarray(0, refusalStart.length));
    return (command: Command, done) => {
      const number = this.#count++;
      const stored: OnReplies = ([reply = null] = []) =>
        done(errorIn(reply) ?? (isRefusal(reply) ? ErrorReply.parse(String(valuesIn([reply])[1])) : reply));
      const failed = (error: RespValue): void =>
        done(number === 0 ? error : (errorIn(error) as ErrorReply).after(RESUME, 'UNCERTAIN'));
      const refused = (error: RespValue): void => {
        if (!isTooLarge(error)) return failed(error);
        const refusal = proposal(this.#keys[0] as Buffer, [token, Buffer.from(errorOf(error) as string)]);
        runThere(derivedCall(callOfStep(call, number), { reply: failed }), refusal, stored);
      };
      const request = { commands: [command], keys: this.#keys, isReadOnly: false };
      runThere(derivedCall(callOfStep(call, number), { reply: refused }), request, stored);
    };
  }
}

/** The attempts of a blocking command on keys of several slots. The slot of its first key stores their order. */
export class AttemptLog {
  readonly #firstKey: Buffer;
  #count = 0;

  constructor(firstKey: Buffer) {
    this.#firstKey = firstKey;
  }

  /**
   * Runs the attempt `choice`, after those that other runs of the command have logged. `done` gets the replies of the
   * first that has found something, or else those of this one.
   */
  run(call: Call, choice: number, attemptOf: (choice: number) => CommandsThere, done: OnReplies): void {
    const [number, nonce] = [this.#count, newNonce(call)];
    const { recover } = attemptOf(choice);
    const own = { ...proposal(this.#firstKey, [nonce, Buffer.from(`${choice}`)]), ...(recover && { recover }) };
    runThere(callOfStep(call, 2 * number), own, (replies) => {
      const [winner, logged] = valuesIn(replies) as [Buffer, Buffer];
      runThere(callOfStep(call, 2 * number + 1), attemptOf(Number(String(logged))), (found) => {
        this.#count++;
        if (winner.equals(nonce) || !isNothing(found?.[0] as RespValue)) done(found);
        else this.run(call, choice, attemptOf, done);
      });
    });
  }
}

/** Calls `commit` in at most one attempt of a request. Any other attempt gets `giveUp`, with its reply. */
export type Claim = (commit: () => void, giveUp: (reply: RespValue) => void) => void;

/**
 * Runs `work`, whose writes have no ids. It may change what clients see only after its claim, and replies OK or with an
 * error. If the attempt that holds the claim dies, the outcome stays uncertain.
 */
export function runClaimed(call: Call, key: Buffer, work: (call: Call, claim: Claim) => void): void {
  const [ofClaim, ofResult] = [callOfStep(call, 'claim'), callOfStep(call, 'result')];
  const readResult = (onError: Call['reply'], done: (result: RespValue | undefined) => void): void => {
    const request = { ...(ofResult.request as NamedRequest), waitsOn: key };
    runThere(derivedCall(call, { request, reply: onError }), proposal(key, []), (replies) => {
      if (isNothing(replies?.[0] as RespValue)) return done(undefined);
      const error = String(valuesIn(replies)[0]);
      done(error === '' ? OK : failure(error));
    });
  };
  let hasClaim = false;
  const claim: Claim = (commit, giveUp) => {
    const nonce = newNonce(call);
    runThere(derivedCall(ofClaim, { reply: giveUp }), proposal(key, [nonce]), (replies) => {
      hasClaim = nonce.equals(valuesIn(replies)[0] as Buffer);
      if (hasClaim) commit();
      else readResult(giveUp, (result = STILL_RUNNING) => giveUp(result));
    });
  };
  const reply = (result: RespValue): void => {
    if (!hasClaim) return call.reply(result);
    const answer = (): void => call.reply(result);
    runThere(derivedCall(ofResult, { reply: answer }), proposal(key, [Buffer.from(errorOf(result) ?? '')]), answer);
  };
  readResult(call.reply, (result) =>
    result === undefined ? work(derivedCall(call, { request: undefined, reply }), claim) : call.reply(result),
  );
}
