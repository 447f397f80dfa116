/** Clients that give each write a request id, and repeat it at other nodes until its outcome is known. */
import { isOk, isUnknown, LOST, type Reply, resultOf, type Step, textOf, type WorkloadKind } from './kind.ts';

const TRIES_MAX = 6;
const KEYS = 3;
/** A client repeats this share of its successful writes too, as if it had lost the reply. */
const LOST_REPLIES = 0.2;

/** `done` gets the reply that the client ends with, or LOST if the write may have taken effect. */
export function callOnce(step: Step, words: readonly string[], done: (reply: Reply) => void): void {
  const number = ++step.history.decisions.requestIds;
  const named = ['KVD.WITH', 'REQUEST', `request-${number}`, ...words];
  let mayHaveRun = false;
  const attempt = (tries: number): void =>
    step.call(named, (reply) => {
      const isLost = tries === 1 && isOk(reply) && (number * 0.382) % 1 < LOST_REPLIES;
      if (!isLost && (isOk(reply) || (!mayHaveRun && !isUnknown(reply)))) return done(reply);
      mayHaveRun = true;
      if (tries === TRIES_MAX) return done(LOST);
      step.wait(100 * tries, () => {
        step.move(((number + tries) * 0.618) % 1);
        attempt(tries + 1);
      });
    });
  attempt(1);
}

/** Reads a key's siblings, and replaces them with a value of its own. */
const replaceOnce: WorkloadKind = {
  name: 'replace-once',
  weight: 3,
  draw: ({ names, random }) => ({ value: names.unique(), key: `oonce${random.below(KEYS)}` }),
  run: (step, { key, value }) =>
    step.call(['KVD.GET', String(key)], (read) => {
      if (!Array.isArray(read)) return step.end(read);
      const put = { value: String(value), replaces: read[1].map(textOf), result: 'unknown' };
      step.history.decisions.puts.getOrInsert(key, []).push(put);
      callOnce(step, ['KVD.PUT', key, put.value, 'CONTEXT', textOf(read[0])], (reply) => {
        put.result = resultOf(reply);
        step.end(reply);
      });
    }),
};

export const REQUEST_ID_KINDS: readonly WorkloadKind[] = [replaceOnce];
