/** Keys `r…`, which are only read, set and deleted strictly, with R + W > N. What clients see of them is checked by ../final/registers.ts. */
import type { RegisterCall } from '../models/linearizability.ts';
import { handOver } from './handovers.ts';
import { type DrawContext, isOk, isUnknown, type Reply, type Step, textOf, type WorkloadKind } from './kind.ts';

/** As `Step.call`, and the history of the register knows of it. `words`: GET, SET or DEL, without settings. */
function strictly(step: Step, call: Step['call']): Step['call'] {
  const majority = String(Math.floor(step.settings.n / 2) + 1);
  return (words, done) => {
    const [command, key, written] = words as readonly [string, string, string?];
    const startMs = step.nowMs();
    const type = command === 'GET' ? 'read' : 'write';
    const note = (value: string | undefined, endMs: number): void => {
      const noted: RegisterCall = { type, value, startMs, endMs };
      const calls = step.history.registers.get(key);
      if (calls === undefined) step.history.registers.set(key, [noted]);
      else calls.push(noted);
    };
    call(['KVD.WITH', 'STRICT', 'R', majority, 'W', majority, ...words], (reply) => {
      if (isOk(reply)) note(type === 'write' ? written : shownBy(reply), step.nowMs());
      else if (isUnknown(reply)) note(written, Infinity);
      done(reply);
    });
  };
}

function shownBy(reply: Reply): string | undefined {
  return reply === null ? undefined : textOf(reply);
}

function strictKind(name: string, weight: number, draw: (context: DrawContext) => readonly string[]): WorkloadKind {
  return {
    name,
    weight,
    draw: (context) => ({ words: JSON.stringify(draw(context)) }),
    run: (step, { words }) =>
      strictly(step, step.call)(JSON.parse(String(words)) as string[], (reply) => step.end(reply)),
  };
}

export const STRICT_KINDS: readonly WorkloadKind[] = [
  strictKind('register-set', 8, ({ names }) => ['SET', names.register(), names.value()]),
  strictKind('register-get', 12, ({ names }) => ['GET', names.register()]),
  strictKind('register-del', 2, ({ names }) => ['DEL', names.register()]),
  {
    name: 'register-hand-over',
    weight: 4,
    draw: ({ names, random }) => ({
      key: names.register(),
      first: names.value(),
      second: names.value(),
      place: random.fraction(),
    }),
    run: (step, parameters) => handOver(step, parameters, strictly),
  },
];
