/** Clients that rely on exact decisions: ids, a bank, locks, a queue and a consumer group in each of a few slots. */
import { ACCOUNTS, type Call, OPENING_BALANCE } from '../models/decisions.ts';
import { isOk, LOST, type Reply, resultOf, type Step, textOf, type WorkloadKind } from './kind.ts';
import { callOnce } from './request-ids.ts';

const SLOTS = 4;
/** A client makes several calls in a row, so that a fault finds it in the middle of one. */
const ROUNDS = 4;
const REST_MS = 10;
/** A lock whose holder is unknown stays taken, so clients go on to another one after this time. */
const LOCK_MS = 2000;

const TRANSFER = `local offset = redis.call('strlen', KEYS[1])
local balance = tonumber(redis.call('get', KEYS[2]) or ${OPENING_BALANCE})
if balance >= tonumber(ARGV[2]) then
  redis.call('set', KEYS[2], balance - ARGV[2])
  redis.call('set', KEYS[3], tonumber(redis.call('get', KEYS[3]) or ${OPENING_BALANCE}) + ARGV[2])
  redis.call('append', KEYS[1], ARGV[1] .. ';')
end
return { offset, balance }`;

type Attempt = (
  step: Step,
  drawn: { tag: string; unique: string; choice: number },
  done: (reply: Reply) => void,
) => void;

/** Notes the call in the list of the key, and sends it. */
function noted<Each extends Call>(
  step: Step,
  [calls, key]: readonly [Map<string, Each[]>, string],
  facts: Partial<Each>,
  words: readonly string[],
  done: (reply: Reply, call: Each) => void,
): void {
  const call = { beginMs: step.nowMs(), endMs: Infinity, result: 'unknown', ...facts } as Each;
  calls.getOrInsert(key, []).push(call);
  const send = step.settings.requestIds && words[0] !== 'EXEC' ? callOnce.bind(undefined, step) : step.call;
  send(words, (reply) => {
    [call.endMs, call.result] = [step.nowMs(), resultOf(reply)];
    done(reply, call);
  });
}

const takeId: Attempt = (step, { tag, choice }, done) => {
  const key = choice % 2 === 0 ? `o${tag}id` : `u${tag}ids`;
  const words = choice % 2 === 0 ? ['INCR', key] : ['HINCRBY', key, 'next', '1'];
  noted(step, [step.history.decisions.increments, key], {}, words, (reply, call) => {
    if (typeof reply === 'number') call.value = reply;
    done(reply);
  });
};

export const accountsOf = (journal: string): readonly string[] =>
  Array.from({ length: ACCOUNTS }, (_, i) => `${journal}:${i}`);

function transferOf({ tag, unique, choice }: Parameters<Attempt>[1]) {
  const [journal, from, amount] = [`o${tag}bank`, choice % ACCOUNTS, 1 + (choice % 97)];
  const to = (from + 1 + (choice % 2)) % ACCOUNTS;
  const keys = [journal, accountsOf(journal)[from], accountsOf(journal)[to]];
  return { journal, keys, amount, entry: `${unique},${from},${to},${amount}` };
}

const transferByScript: Attempt = (step, drawn, done) => {
  const { journal, keys, amount, entry } = transferOf(drawn);
  const words = ['EVAL', TRANSFER, '3', ...keys, entry, `${amount}`];
  noted(step, [step.history.decisions.transfers, journal], { entry }, words, (reply, call) => {
    if (Array.isArray(reply)) call.seen = { offset: reply[0], balance: reply[1] };
    done(reply);
  });
};

const transferByWatch: Attempt = (step, drawn, done) => {
  const { journal, keys, amount, entry } = transferOf(drawn);
  step.call(['WATCH', ...keys.slice(1)], (watched) =>
    step.call(['MGET', ...keys.slice(1)], (read) => {
      const [balance, other] = Array.isArray(read)
        ? read.map((each) => (each === null ? OPENING_BALANCE : Number(textOf(each))))
        : [0];
      if (!isOk(watched) || balance < amount) return step.call(['UNWATCH'], done);
      step.call(['MULTI'], () => {});
      step.call(['MSET', keys[1], `${balance - amount}`, keys[2], `${other + amount}`], () => {});
      step.call(['APPEND', journal, `${entry};`], () => {});
      noted(step, [step.history.decisions.transfers, journal], { entry }, ['EXEC'], (reply, call) => {
        if (Array.isArray(reply)) call.seen = { offset: reply[1] - entry.length - 1, balance };
        else if (call.result === 'ok') call.result = 'failed';
        done(reply);
      });
    }),
  );
};

const lock: Attempt = (step, { tag, unique }, done) => {
  const key = `o${tag}lock${Math.floor(step.nowMs() / LOCK_MS)}`;
  noted(step, [step.history.decisions.locks, key], {}, ['SET', key, unique, 'NX'], (reply, attempt) => {
    if (attempt.result === 'ok') attempt.isGranted = reply !== null;
    if (!attempt.isGranted) return done(reply);
    step.wait(REST_MS, () => {
      attempt.releasingMs = step.nowMs();
      step.call(['DELIFEQ', key, unique], (released) => {
        if (isOk(released)) attempt.releasedMs = step.nowMs();
        done(released);
      });
    });
  });
};

const moveJob: Attempt = (step, { tag, unique: job, choice }, done) => {
  const [{ added, taken }, key] = [step.history.decisions, `u${tag}queue`];
  if (choice % 2 === 0) return noted(step, [added, key], { job }, ['RPUSH', key, job], done);
  noted(step, [taken, key], {}, ['LMOVE', key, `${key}:done`, 'LEFT', 'RIGHT'], (reply, call) => {
    if (reply instanceof Uint8Array) call.job = textOf(reply);
    done(reply);
  });
};

const readEntry: Attempt = (step, { tag, unique: job, choice }, done) => {
  const [{ added, taken }, key] = [step.history.decisions, `u${tag}stream`];
  if (choice % 2 === 0) return noted(step, [added, key], { job }, ['XADD', key, '*', 'job', job], done);
  const words = ['XREADGROUP', 'GROUP', 'workers', `c${step.client.number}`, 'COUNT', '1', 'STREAMS', key, '>'];
  noted(step, [taken, key], {}, words, (reply, call) => {
    if (textOf(reply).includes('NOGROUP'))
      return step.call(['XGROUP', 'CREATE', key, 'workers', '0', 'MKSTREAM'], done);
    if (call.result === 'ok') call.job = /job,([^,]+)$/.exec(textOf(reply))?.[1];
    done(reply);
  });
};

function client(name: string, attempt: Attempt): WorkloadKind {
  return {
    name,
    weight: 1,
    draw: ({ names, random }) => ({ unique: names.unique(), slot: random.below(SLOTS), choice: random.below(1000) }),
    run: (step, { unique, slot, choice }) => {
      const round = (i: number): void =>
        attempt(step, { tag: `{d${slot}}`, unique: `${unique}.${i}`, choice: Number(choice) + 31 * i }, (reply) => {
          if (reply === LOST || i + 1 === ROUNDS) step.end(reply);
          else step.wait(REST_MS, () => round(i + 1));
        });
      round(0);
    },
  };
}

export const DECISION_KINDS: readonly WorkloadKind[] = [
  client('take-id', takeId),
  client('transfer-by-script', transferByScript),
  client('transfer-by-watch', transferByWatch),
  client('lock', lock),
  client('move-job', moveJob),
  client('read-entry', readEntry),
];
