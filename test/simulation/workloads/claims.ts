/**
 * Workers that compete: they pop jobs, remove members and swap values, and act on the reply. Jobs and values are unique,
 * so each may be claimed once (final/claims.ts).
 */
import { isOk, LOST, type Reply, type Step, textOf, type WorkloadKind } from './kind.ts';

/** A worker tries several times in a row, so that a pause finds it in the middle of a request. */
const ROUNDS = 4;
const REST_MS = 30;

/** One attempt. `unique` is a text that no other attempt uses. `done` gets what the worker has won, if anything. */
type Attempt = (step: Step, unique: string, done: (reply: Reply, won?: string) => void) => void;

const hasValue = (reply: Reply): boolean => isOk(reply) && reply !== null && textOf(reply) !== '';

/** Adds two jobs, so that the collection is rarely empty, and takes one. */
function popping(add: (job: string) => readonly string[], pop: readonly string[]): Attempt {
  return (step, unique, done) => {
    const take = (): void => step.call(pop, (reply) => done(reply, hasValue(reply) ? textOf(reply) : undefined));
    if (unique.endsWith('.0')) step.call(add(`${unique}a`), () => step.call(add(`${unique}b`), take));
    else take();
  };
}

/** A delayed queue: whoever pops the first member has the job. */
const removing: Attempt = (step, unique, done) =>
  step.call(['ZADD', 'uq2', '1', unique], () =>
    step.call(['ZPOPMIN', 'uq2'], (reply) => done(reply, hasValue(reply) ? textOf(reply) : undefined)),
  );

/** Reads the keys under WATCH, and replaces one of them. */
function swapping(keys: readonly string[]): Attempt {
  return (step, unique, done) =>
    step.call(['WATCH', ...keys], (watched) =>
      step.call(['MGET', ...keys], (read) => {
        if (!isOk(watched) || !isOk(read)) return step.call(['UNWATCH'], () => done(LOST));
        step.call(['MULTI'], () => {});
        step.call(['SET', keys[step.client.number % keys.length] as string, unique], () => {});
        step.call(['EXEC'], (reply) => done(reply, Array.isArray(reply) ? textOf(read) : undefined));
      }),
    );
}

const exchanging: Attempt = (step, unique, done) =>
  step.call(['GETSET', 'oq1', unique], (reply) => done(reply, hasValue(reply) ? textOf(reply) : undefined));

/** Takes the number that the command returns, as an application that hands out ids would. */
function numbering(command: (unique: string) => readonly string[]): Attempt {
  return (step, unique, done) =>
    step.call(command(unique), (reply) => done(reply, typeof reply === 'number' ? String(reply) : undefined));
}

function worker(name: string, key: string, attempt: Attempt): WorkloadKind {
  return {
    name,
    weight: 1,
    draw: ({ names }) => ({ unique: names.unique() }),
    run: (step, { unique }) => {
      const round = (i: number): void =>
        attempt(step, `${unique}.${i}`, (reply, won) => {
          if (won !== undefined) step.history.claims.push({ key, what: won, atMs: step.nowMs() });
          if (reply === LOST || i + 1 === ROUNDS) step.end(reply);
          else step.wait(REST_MS, () => round(i + 1));
        });
      round(0);
    },
  };
}

export const POP_KINDS: readonly WorkloadKind[] = [
  worker(
    'pop-list',
    'uq0',
    popping((job) => ['RPUSH', 'uq0', job, `${job}+`], ['LPOP', 'uq0']),
  ),
  worker(
    'pop-set',
    'uq1',
    popping((job) => ['SADD', 'uq1', job, `${job}+`], ['SPOP', 'uq1']),
  ),
  worker('remove-first', 'uq2', removing),
];

export const SWAP_KINDS: readonly WorkloadKind[] = [
  worker('swap', 'oq0', swapping(['oq0'])),
  worker('swap-one-of-two', 'o{q}a', swapping(['o{q}a', 'o{q}b'])),
  worker('exchange', 'oq1', exchanging),
];

export const NUMBER_KINDS: readonly WorkloadKind[] = [
  worker(
    'number-increment',
    'oq2',
    numbering(() => ['INCR', 'oq2']),
  ),
  worker(
    'number-field',
    'uq3',
    numbering(() => ['HINCRBY', 'uq3', 'id', '1']),
  ),
];

/** A queue as job libraries make it: each job has a key that is named after a counter, and so cannot be declared. */
const ADD_JOB = `local id = redis.call('incr', KEYS[1])
redis.call('hset', 'uq{s}job' .. id, 'data', ARGV[1])
redis.call('rpush', 'uq{s}waiting', id)
return id`;
const TAKE_JOB = `local id = redis.call('lpop', KEYS[1])
if not id then return false end
local data = redis.call('hget', 'uq{s}job' .. id, 'data')
redis.call('del', 'uq{s}job' .. id)
return data`;

export const SCRIPT_QUEUE_KINDS: readonly WorkloadKind[] = [
  worker(
    'script-add-job',
    'oq{s}id',
    numbering((unique) => ['EVAL', ADD_JOB, '1', 'oq{s}id', unique]),
  ),
  worker(
    'script-take-job',
    'uq{s}waiting',
    popping((job) => ['EVAL', ADD_JOB, '1', 'oq{s}id', job], ['EVAL', TAKE_JOB, '1', 'uq{s}waiting']),
  ),
];
