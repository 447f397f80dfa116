/**
 * The writes of one connection to one key take effect in the order in which they were sent, and do not wait for each other's disk: while
 * one is under way those behind it gather, and then leave together, as one write (replication sequence.ts).
 *
 *   INCR a ─► under way        INCR a, INCR a, INCR a: one write        SET a 1: the next
 *
 * Invariants: at most one write per key is under way; each is answered once, in order. Once the client has gone,
 * waiting writes are not started.
 */
import { Buffer } from 'node:buffer';
import {
  type CommandsOperation,
  type Consistency,
  encodeResults,
  type SequenceResult,
  type SingleOperation,
  sequenceResults,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import { PIPELINED } from '../shard/replica-contract.ts';
import { keyHash } from './key-order.ts';

/** The most writes in one group. This many run within the 5 ms that a turn may take. */
const TOGETHER_MAX = 500;
const TOGETHER_BYTES_MAX = 1024 * 1024;
/** The limit for a group that mixes additions and deadlines, because each of them is run separately. */
const WITH_DEADLINES_MAX = 64;
/** The most words in a group of collection commands. Most commands write no more records than they have words. */
const TOGETHER_WORDS_MAX = 1000;
/**
 * Marks a group as pipelined. Some commands write more records than they have words (`LPOP q 100`), so the coordinator
 * refuses a group that is too large for one turn.
 */
const MARK = [Buffer.from(PIPELINED)];

type Done = (outcome: WriteOutcome) => void;

/**
 * The outcome of a waiting write whose client has gone. Run later, it could replace what the client has since written
 * over another connection.
 */
export const CLIENT_GONE = {
  status: 'failed',
  reason: 'late',
  detail: 'the client ended the connection while this waited for earlier commands; nothing was done',
} as const;

export interface PipelinedWrite {
  /** SELECT may have come between two writes. */
  readonly database: number;
  readonly key: Uint8Array;
  readonly operation: WriteOperation;
  readonly consistency: Consistency;
  /** The request has options for this write only, so it is sent alone. */
  readonly isAlone: boolean;
  /** Makes the write, or one that stands for several. */
  readonly make: (operation: WriteOperation, done: Done) => void;
  readonly done: Done;
}

export class PipelinedWrites {
  /** The writes that wait behind the one under way, by key hash. A hash collision only causes a needless wait. */
  readonly #waiting = new Map<number, PipelinedWrite[]>();
  /** Keys whose waiting writes are held back, by hash. True: the write that was under way has ended. */
  readonly #held = new Map<number, boolean>();
  #isClientGone = false;

  get isClientGone(): boolean {
    return this.#isClientGone;
  }

  /**
   * Holds back the writes that wait behind the key's current one, until the returned function is called. For a command
   * that learns from the outcome of its write that it needs more writes.
   */
  hold(key: Uint8Array): () => void {
    const hash = keyHash(key);
    this.#held.set(hash, false);
    return () => {
      const hasEnded = this.#held.get(hash);
      this.#held.delete(hash);
      if (hasEnded) this.#next(hash);
    };
  }

  write(write: PipelinedWrite): void {
    // This can be a later write of a command whose earlier writes were already under way.
    if (this.#isClientGone) return write.done(CLIENT_GONE);
    const hash = keyHash(write.key);
    const waiting = this.#waiting.get(hash);
    if (waiting !== undefined) {
      waiting.push(write);
      return;
    }
    this.#waiting.set(hash, []);
    this.#send(hash, [write]);
  }

  #send(hash: number, writes: readonly PipelinedWrite[]): void {
    const [first] = writes as [PipelinedWrite];
    if (writes.length === 1) {
      first.make(first.operation, (outcome) => {
        first.done(outcome);
        this.#next(hash);
      });
      return;
    }
    first.make(joined(writes.map(({ operation }) => operation)), (outcome) => {
      if (outcome.status === 'failed' && (outcome.reason === 'limit' || outcome.reason === 'rejected')) {
        // The group was too large or cannot be one write, and nothing has happened. Run each write separately.
        this.#waiting.get(hash)?.unshift(...writes.map((write) => ({ ...write, isAlone: true })));
        if (this.#isClientGone) this.drop();
        this.#next(hash);
        return;
      }
      const results = outcome.status === 'ok' ? sequenceResults(outcome.result) : [];
      let next = 0;
      for (const { done, operation } of writes) {
        const own = results.slice(next, (next += countIn(operation)));
        done(operation.type === 'commands' ? repliesOf(outcome, own) : outcomeOf(outcome, own[0]));
      }
      this.#next(hash);
    });
  }

  /** The client has gone: what is under way goes on, what waits is not done. */
  drop(): void {
    this.#isClientGone = true;
    for (const waiting of this.#waiting.values()) for (const { done } of waiting.splice(0)) done(CLIENT_GONE);
  }

  #next(hash: number): void {
    if (this.#held.has(hash)) return void this.#held.set(hash, true);
    const waiting = this.#waiting.get(hash) as PipelinedWrite[];
    const count = countTogether(waiting);
    if (count === 0) this.#waiting.delete(hash);
    else this.#send(hash, waiting.splice(0, count));
  }
}

/** How many of the first writes can be sent as one. */
function countTogether(writes: readonly PipelinedWrite[]): number {
  const first = writes[0];
  if (first === undefined) return 0;
  if (first.isAlone || !mayJoin(first.operation)) return 1;
  let [bytes, words, count] = [0, 0, 0];
  let [like, hasDeadline] = [first.operation, false];
  for (const { database, key, operation, consistency, isAlone } of writes) {
    bytes += 'value' in operation ? operation.value.length : 0;
    if (operation.type === 'commands') for (const command of operation.commands) words += command.length;
    const isSmall = bytes <= TOGETHER_BYTES_MAX && words <= TOGETHER_WORDS_MAX;
    hasDeadline ||= operation.type === 'expire';
    const isMixed = hasDeadline && (isAddition(like) || isAddition(operation));
    const fits = count < (isMixed ? WITH_DEADLINES_MAX : TOGETHER_MAX) && (count === 0 || isSmall);
    const isAlike = consistency === first.consistency && areAlike(operation, like);
    const isOfKey = database === first.database && Buffer.compare(key, first.key) === 0;
    if (!fits || !isAlike || isAlone || !mayJoin(operation) || !isOfKey) break;
    if (like.type === 'expire') like = operation;
    count++;
  }
  return count;
}

/** Whether two writes can be in one group. A deadline can join both writes to a string and additions to it. */
function areAlike(left: WriteOperation, right: WriteOperation): boolean {
  if (left.type === 'commands') return right.type === 'commands' && left.protocol === right.protocol;
  if (right.type === 'commands') return false;
  return left.type === 'expire' || right.type === 'expire' || isAddition(left) === isAddition(right);
}

/** One operation for several that may join. */
function joined(operations: readonly WriteOperation[]): WriteOperation {
  const [first] = operations;
  if (first?.type !== 'commands') return { type: 'sequence', operations: operations as readonly SingleOperation[] };
  const commands = operations.flatMap((each) => (each as CommandsOperation).commands);
  return { ...first, commands: [...commands, MARK] };
}

function countIn(operation: WriteOperation): number {
  return operation.type === 'commands' ? operation.commands.length : 1;
}

/** Only writes that build on all that is held can join. A write with a client's request token must keep its own id. */
function mayJoin(operation: WriteOperation): boolean {
  if (operation.type === 'commands') return operation.watched.length === 0;
  if ('supersedes' in operation) return operation.supersedes === 'held';
  return operation.type !== 'sequence' && !('requestToken' in operation);
}

function isAddition({ type }: WriteOperation): boolean {
  return type === 'add' || type === 'add-float';
}

function outcomeOf(outcome: WriteOutcome, result: SequenceResult | undefined): WriteOutcome {
  if (outcome.status !== 'ok' || result === undefined) return outcome;
  return 'rejected' in result
    ? { status: 'failed', reason: 'rejected', detail: result.rejected }
    : { ...outcome, result };
}

function repliesOf(outcome: WriteOutcome, results: readonly SequenceResult[]): WriteOutcome {
  if (outcome.status !== 'ok') return outcome;
  return { ...outcome, result: { applied: outcome.result.applied, value: encodeResults(results) } };
}
