/**
 * I33 for a cluster at rest: through every node, a collection's count, its last position and its existence agree with
 * the elements that it returns. This includes keys that were created with two types.
 */
import type { Machine } from '../world/cluster.ts';
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';
import { isCollection, keyOfName } from '../models/key-names.ts';
import { EVENT } from '../world/scheduler.ts';
import { isOk, type Reply, textOf } from '../workloads/kind.ts';
import type { Reads, ReadsOptions } from './silence.ts';
import { finalState } from './state.ts';

const RETRY_MS = 200;

/** By type: the commands for the count, for all elements, and for the last element. KEY stands for the key. */
const QUESTIONS: Readonly<Record<string, readonly string[]>> = {
  hash: ['HLEN KEY', 'HKEYS KEY'],
  set: ['SCARD KEY', 'SMEMBERS KEY'],
  zset: ['ZCARD KEY', 'ZRANGE KEY 0 -1', 'ZRANGE KEY -1 -1'],
  list: ['LLEN KEY', 'LRANGE KEY 0 -1', 'LINDEX KEY -1'],
};
const STREAM_QUESTIONS = ['XLEN KEY', 'XRANGE KEY - +'];

export function checkCollectionSizes({ cluster, history, clients, scheduler }: ReadsOptions): Reads {
  const stored = finalState(cluster, history).machines.flatMap(({ records }) => records.map(({ key }) => key));
  // A key that one client owns is compared with a model instead, and cache-load.ts checks its own keys.
  const names = new Set(stored.filter((name) => isCollection(name) && !/#|^uo|u-cached/.test(name)));
  const reads = { isDone: true, failure: '' };
  let waiting = 0;
  const ask = (
    machine: Machine,
    name: string,
    questions: readonly string[],
    done: (replies: Reply[]) => void,
  ): void => {
    const [question, ...rest] = questions;
    if (question === undefined) return done([]);
    const { database, key } = keyOfName(name);
    const answered = (reply: Reply): void => {
      if (isOk(reply)) return ask(machine, name, rest, (replies) => done([reply, ...replies]));
      reads.failure = `${question} of ${name}: ${textOf(reply)}`;
      scheduler.after(RETRY_MS, { node: -1, kind: EVENT.harness }, () => ask(machine, name, questions, done));
    };
    const words = `KVD.WITH DATACENTERS local ${question.replace(' KEY', ` ${key}`)}`.split(' ');
    clients.command(machine, words, answered, database);
  };
  const check = (machine: Machine, name: string): void =>
    ask(machine, name, ['TYPE KEY'], ([reply]) => {
      const type = (reply as { readonly text: string }).text;
      // Without a type, no command may find an element.
      const questions =
        (type === 'stream' ? STREAM_QUESTIONS : QUESTIONS[type]) ??
        Object.values(QUESTIONS).flatMap((each) => each.slice(0, 2));
      ask(machine, name, questions, (replies) => {
        const texts = replies.map(textOf);
        examined('I33 sizes');
        const isRight = agree(type, replies);
        const found = questions.map((question, i) => `${question} is [${texts[i]}]`).join(', ');
        if (!isRight) throw new InvariantViolation('I33 collections', `the type is ${type}, ${found}`, name);
        reads.isDone = --waiting === 0;
      });
    });
  waiting = names.size * cluster.machines.length;
  reads.isDone = waiting === 0;
  for (const machine of cluster.machines) for (const name of names) check(machine, name);
  return reads;
}

function agree(type: string, replies: readonly Reply[]): boolean {
  if (type === 'stream') return Array.isArray(replies[1]) && replies[1].length === replies[0];
  const texts = replies.map(textOf);
  if (type === 'none') return texts.every((text) => text === '0' || text === '');
  const [count, all = '', last] = texts;
  const elements = all.split(',');
  return all !== '' && Number(count) === elements.length && (last === undefined || last === elements.at(-1));
}
