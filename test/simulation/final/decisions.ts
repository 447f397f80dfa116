/** Reads what the decisions have left, and checks the clients' calls against it (models/decisions.ts). */
import type { Reads, ReadsOptions } from './silence.ts';
import { EVENT } from '../world/scheduler.ts';
import {
  checkBank,
  checkIds,
  checkLock,
  checkQueue,
  checkStream,
  OPENING_BALANCE,
  checkPuts,
} from '../models/decisions.ts';
import type { Settings } from '../swarm.ts';
import { accountsOf } from '../workloads/decisions.ts';
import { isOk, type Reply, textOf } from '../workloads/kind.ts';

const RETRY_MS = 200;
const IN_ONE_DATACENTER = ['KVD.WITH', 'DATACENTERS', 'local'];

/** A directory that passes for current although it is old has lost votes without knowing it. */
export function areDecisionsExact({ n, w, faults, localDecisions }: Settings): boolean {
  return !localDecisions && n >= 3 && w >= 2 && !faults.includes('old-image');
}

/** Each read is a script, so it also shows that the slot can decide again. */
export function readDecided({ cluster, history, clients, scheduler, random }: ReadsOptions): Reads {
  const { increments, transfers, locks, added, taken, puts } = history.decisions;
  const checks: (() => void)[] = [];
  let open = 0;
  const reads = {
    failure: '',
    get isDone(): boolean {
      if (open === 0) for (const check of checks.splice(0)) check();
      return open === 0;
    },
  };
  const read = (keys: readonly string[], body: string, check: (reply: never) => void): void =>
    send(['EVAL', `return ${body}`, `${keys.length}`, ...keys], check);
  const send = (words: readonly string[], check: (reply: never) => void): void => {
    open++;
    const ask = (): void =>
      clients.command(random.pick(cluster.up), [...IN_ONE_DATACENTER, ...words], (reply) => {
        reads.failure = `${words.join(' ')}: ${textOf(reply)}`;
        if (!isOk(reply)) return void scheduler.after(RETRY_MS, { node: -1, kind: EVENT.harness }, ask);
        checks.push(() => check(reply as never));
        open--;
      });
    ask();
  };
  for (const [key, calls] of increments) {
    const body = key.startsWith('o') ? "redis.call('get', KEYS[1])" : "redis.call('hget', KEYS[1], 'next')";
    read([key], `tonumber(${body} or 0)`, (final: number) => checkIds(key, calls, final));
  }
  for (const [key, calls] of transfers)
    read([key, ...accountsOf(key)], "redis.call('mget', unpack(KEYS))", ([journal, ...balances]: Reply[]) => {
      const final = balances.map((each) => (each === null ? OPENING_BALANCE : Number(textOf(each))));
      checkBank(key, calls, journal === null ? '' : textOf(journal), final);
    });
  for (const key of new Set([...added.keys(), ...taken.keys()])) {
    const calls = { added: added.get(key) ?? [], taken: taken.get(key) ?? [] };
    const lists = "{ redis.call('lrange', KEYS[1], 0, -1), redis.call('lrange', KEYS[2], 0, -1) }";
    if (key.endsWith('queue'))
      read([key, `${key}:done`], lists, ([waiting, done]: Reply[][]) =>
        checkQueue(key, calls, { waiting: waiting.map(textOf), done: done.map(textOf) }),
      );
    else
      read([key], "redis.call('xrange', KEYS[1], '-', '+')", (entries: [Reply, Reply[]][]) =>
        checkStream(
          key,
          calls,
          entries.map(([, [, job]]) => textOf(job)),
        ),
      );
  }
  for (const [key, calls] of puts)
    send(['KVD.GET', key], ([, values]: [Reply, Reply[]]) => checkPuts(key, calls, values.map(textOf)));
  for (const [key, attempts] of locks) checks.push(() => checkLock(key, attempts));
  return reads;
}
