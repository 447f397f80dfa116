import { expect, test } from 'vitest';
import type { Steps } from '../../../../../redis/src/command.ts';
import { failure, type RespValue } from '../../../../../redis/src/resp/value.ts';
import { needsSteps, runInSteps } from '../../../../src/always-writable/commands/steps/in-steps.ts';

const words = (count: number): Buffer[] =>
  ['HSET', 'k', ...Array.from({ length: count }, (_, i) => `${i}`)].map((word) => Buffer.from(word));

/** What is run, by its first and its last word, and what is told in the end. */
function run(count: number, steps: Partial<Steps>, fails = (_step: number): RespValue | undefined => undefined) {
  const ran: string[] = [];
  let told: RespValue | undefined;
  const args = words(count);
  const how: Steps = { from: 2, width: 2, total: 'sum', ...steps };
  const isTaken = needsSteps(args, how);
  if (isTaken)
    runInSteps(
      { services: { scheduler: { stepSize: (most) => most } }, args, reply: (reply) => void (told = reply) },
      how,
      (step, done) => {
        ran.push(`${step.length} ${step[0]} ${step[2]}-${step.at(-1)}`);
        done(fails(ran.length) ?? { kind: 'encoded', bytes: Buffer.from(`:${(step.length - 2) / 2}\r\n`) });
      },
    );
  return { isTaken, ran, told };
}

test('a command with very many words is run in steps, and replies for all', () => {
  expect(run(2500, {})).toEqual({
    isTaken: true,
    ran: ['1002 HSET 0-999', '1002 HSET 1000-1999', '502 HSET 2000-2499'],
    told: 1250,
  });
  expect(run(2500, { total: 'last' }).told).toEqual({ kind: 'encoded', bytes: Buffer.from(':250\r\n') });
});

test('a short one, and one that makes no sense, are left alone', () => {
  for (const count of [1000, 2501]) expect(run(count, {})).toEqual({ isTaken: false, ran: [], told: undefined });
});

test('an error ends it, and says how much was done', () => {
  expect(run(2500, {}, () => failure('WRONGTYPE x')).told).toEqual(failure('WRONGTYPE x'));
  const second = run(2500, {}, (step) => (step === 2 ? failure('NOREPLICAS x') : undefined));
  expect([second.ran.length, second.told.text]).toEqual([2, 'NOREPLICAS x; the first 500 were done']);
});
