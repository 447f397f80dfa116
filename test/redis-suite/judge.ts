/** What the outcome of a unit's tests means, beside what was expected of it. */
import type { Difference, Reason } from './reasons.ts';
import type { TestOutcome } from './run-unit.ts';

export interface Judged {
  readonly unit: string;
  readonly passed: number;
  /** Each test that did not pass and for which there is a reason. */
  readonly explained: readonly { readonly name: string; readonly reason: Reason }[];
  /** A line for each: what failed without a reason, and reasons that nothing needs any more. */
  readonly surprises: readonly string[];
}

/** In the words of the suite: why it leaves tests out itself. */
const LEFT_OUT: readonly (readonly [pattern: RegExp, reason: Reason])[] = [
  [/external server/, { kind: 'missing', why: 'The suite runs the test only on a server that it has started itself.' }],
  [/large memory/, { kind: 'missing', why: 'The test writes values of gigabytes.' }],
];

export function judge(unit: string, outcomes: readonly TestOutcome[], expected: readonly Difference[]): Judged {
  const reasons = new Map(
    expected.filter((each) => each.unit === unit).flatMap(({ tests, reason }) => tests.map((name) => [name, reason])),
  );
  const explained: Judged['explained'][number][] = [];
  const surprises: string[] = [];
  const needed = new Set<string>();
  for (const { name, status, detail } of outcomes) {
    if (status === 'passed') continue;
    const own = status === 'left-out' ? LEFT_OUT.find(([pattern]) => pattern.test(detail))?.[1] : undefined;
    const reason = own ?? reasons.get(name);
    if (own === undefined) needed.add(name);
    if (reason === undefined) surprises.push(`${unit}: ${name}: ${detail}`);
    else explained.push({ name, reason });
  }
  for (const name of reasons.keys()) {
    if (needed.has(name)) continue;
    const has = outcomes.some((outcome) => outcome.name === name) ? 'passes now' : 'is no test of this unit';
    surprises.push(`${unit}: ${name}: ${has}; take it out of expected.ts`);
  }
  return { unit, passed: outcomes.filter(({ status }) => status === 'passed').length, explained, surprises };
}
