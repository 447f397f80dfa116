/**
 * Finds out when each request has taken effect. That is all that the replay takes from the nodes: the commands and the
 * replies are those of the clients.
 */
import { crc32 } from 'node:zlib';
import { CommandsAtLeader } from '../../../packages/node/src/consistent/commands/leader-commands.ts';
import { ReadPlan } from '../../../packages/node/src/consistent/commands/read-plan.ts';
import { Forwarder } from '../../../packages/node/src/consistent/forwarder.ts';
import { Leader } from '../../../packages/node/src/consistent/leader/leader.ts';
import { LongReplies, LongReply } from '../../../packages/node/src/consistent/leader/long-replies.ts';
import { Sessions } from '../../../packages/node/src/consistent/leader/sessions.ts';
import { TransactionRunner } from '../../../packages/node/src/consistent/leader/transaction-runner.ts';
import { ReadClient } from '../../../packages/node/src/consistent/reads/read-client.ts';
import { ReadServer } from '../../../packages/node/src/consistent/reads/read-server.ts';
import { ShardReader } from '../../../packages/node/src/consistent/reads/shard-reader.ts';
import { PagedStore } from '../../../packages/node/src/consistent/store/paged-store.ts';
import { Attempt } from '../../../packages/node/src/consistent/transactions/attempt.ts';
import type { Session } from '../../../packages/node/src/sessions/session.ts';
import { RandomStream } from '../world/random.ts';

/** One run of a transaction at a leader. */
export interface Moment {
  /** The time that its commands have seen. */
  readonly nowMs: number;
  /** Counts the runs of all nodes. */
  readonly number: number;
}

interface Run extends Moment {
  readonly term: number;
  readonly replies: Buffer;
}

/** Longer than any seed, so that no request ends with an open outcome. */
const TIMEOUT_MS = 1_000_000;

export class Moments {
  /** That of the next run. */
  nextNumber = 0;
  /** By connection. Each has a timeout of its own, by which its requests are recognized. */
  readonly #answered = new Map<number, Moment[]>();
  /** By the name of the task. */
  readonly #runs = new Map<string, Run[]>();

  /** The returned list gets the moment of each transaction that succeeds for the connection. */
  follow(session: Session): Moment[] {
    const [timeoutMs, moments] = [TIMEOUT_MS + this.#answered.size, []];
    session.overrides = { timeoutMs };
    this.#answered.set(timeoutMs, moments);
    return moments;
  }

  /** Returns a function that removes the taps. */
  install(): () => void {
    const [ofExecution, termOfSession] = [new WeakMap(), new WeakMap()];
    let term = 0;
    let listed: Moment | undefined;
    const begin = (real, _, { nowMs }, execution) => {
      ofExecution.set(execution, { nowMs, number: this.nextNumber++ });
      return real();
    };
    const ofLongReply = new WeakMap();
    const note = ({ name, session }, moment: Moment, replies): void => {
      const run = { ...moment, term: termOfSession.get(session), replies: joined(replies) };
      this.#runs.set(name, [...(this.#runs.get(name) ?? []), run]);
    };
    const removals = [
      tap(CommandsAtLeader, 'run', begin),
      tap(CommandsAtLeader, 'runInSteps', begin),
      // KEYS takes effect when it asks the shards for their lists.
      tap(Attempt, 'round', (real, _, steps, failed, done) => {
        if (steps.get(0)?.kind !== 'list') return real();
        const moment = { nowMs: steps.get(0).nowMs, number: this.nextNumber++ };
        real(steps, failed, (results) => {
          listed = moment;
          done(results);
        });
      }),
      // A leader looks up the session only for a message of its own term.
      tap(Leader, 'receive', (real, _, __, message) => {
        term = message.term;
        real();
      }),
      tap(Sessions, 'of', (real) => {
        const session = real();
        termOfSession.set(session, term);
        return session;
      }),
      tap(TransactionRunner, 'conclude', (real, _, task, execution, replies) => {
        note(task, ofExecution.get(execution) ?? listed, replies);
        return real();
      }),
      // A long read takes effect with its snapshot.
      tap(TransactionRunner, 'run', (real, { nowMs }, task) => {
        const result = real();
        if (result instanceof LongReply)
          ofLongReply.set(result, { task, moment: { nowMs, number: this.nextNumber++ } });
        return result;
      }),
      tap(LongReplies, 'nextPiece', function* (real, _, reply) {
        const [result, { task, moment }] = [yield* real(), ofLongReply.get(reply)];
        note(task, moment, result.replies);
        return result;
      }),
      tap(Forwarder, 'request', (real, forwarder, request, timeoutMs, done) => {
        const moments = this.#answered.get(timeoutMs);
        if (moments === undefined || request.kind === 'watch') return real();
        const pending = real(request, timeoutMs, (outcome) => {
          const results = typeof outcome === 'string' ? [] : outcome.filter(({ status }) => status === 'ok');
          moments.push(...this.#runsBehind(results, forwarder.nameOf(pending), forwarder.last.announcement.term));
          done(outcome);
        });
        return pending;
      }),
      ...this.#tapOptimisticReads(() => this.nextNumber++),
      // Commands such as SPOP must draw the same numbers in the replay.
      tap(PagedStore, 'execute', (real, store, _, args) => {
        const random = new RandomStream(store.nowMs, crc32(args.at(-1)), 0);
        store.draw = (count) => random.below(count);
        return real();
      }),
    ];
    return () => {
      for (const remove of removals) remove();
    };
  }

  /** A read at one node takes effect when it runs, and any other when its validation is sent. */
  #tapOptimisticReads(nextNumber: () => number): readonly (() => void)[] {
    const [ofReply, byId] = [new WeakMap(), new Map()];
    let answered: Moment | undefined;
    let followed: Moment[] | undefined;
    return [
      tap(ShardReader, 'read', (real, { leader }, command, _, dependencies) => {
        // Here the random numbers depend on the time, which a validation may advance.
        const reply = dependencies && /RAND/.test(command[0]) ? undefined : real();
        if (Buffer.isBuffer(reply)) ofReply.set(reply, { nowMs: leader.runner.nowMs, number: nextNumber() });
        return reply;
      }),
      tap(ReadServer, 'takeAnswers', (real) => {
        const answers = real();
        for (const { id, replies } of [...answers.values()].flat())
          if (replies?.length > 0) byId.set(`${id} ${joined(replies)}`, ofReply.get(replies[0]));
        return answers;
      }),
      tap(ReadClient, 'takeRequests', (real) => {
        const requests = real();
        for (const { kind, id, nowMs } of [...requests.values()].flat())
          if (kind === 'validate') byId.set(`${id} `, { nowMs, number: nextNumber() });
        return requests;
      }),
      tap(ReadClient, 'receive', (real, _, answers) => {
        for (const answer of answers) {
          answered = byId.get(`${answer.id} ${joined(answer.replies ?? [])}`);
          real([answer]);
        }
      }),
      tap(ReadClient, 'read', (real, _, reads, protocol, timeoutMs, done) =>
        real(reads, protocol, timeoutMs, (...outcome) => {
          followed = this.#answered.get(timeoutMs);
          done(...outcome);
        }),
      ),
      tap(ReadPlan, 'join', (real, { length }) => {
        followed?.push(...Array(length).fill(answered));
        return real();
      }),
    ];
  }

  /** A request may have run at several leaders. The last one counts, because the others have left no receipt. */
  #runsBehind(results, name: string, answeredInTerm: number): readonly Run[] {
    const all = (this.#runs.get(name) ?? []).filter(({ term }) => term <= answeredInTerm);
    const lastTerm = Math.max(...all.map(({ term }) => term));
    const runs = all.filter(({ term }) => term === lastTerm);
    const first = runs.findIndex((_, at) =>
      results.every(({ replies }, i) => runs[at + i]?.replies.equals(joined(replies))),
    );
    return first < 0 ? [] : runs.slice(first, first + results.length);
  }
}

function joined(replies: Iterable<Buffer>): Buffer {
  return Buffer.concat([...replies]);
}

/** `around` gets the real method, the object and the arguments. The real method takes those arguments by default. */
export function tap({ prototype }, name: string, around): () => void {
  const method = prototype[name];
  prototype[name] = function (...args) {
    return around((...others) => method.apply(this, others.length > 0 ? others : args), this, ...args);
  };
  return () => (prototype[name] = method);
}
