/** The requests that are counted. In the first ones, as in redis-benchmark, each collection command has one key. */
import { createHash } from 'node:crypto';
import { createRequire } from 'node:module';
import { CLIENTS, type Exchange, START_MS } from './cluster.ts';
import { EVERYDAY, type EverydayRequest, type Words } from './everyday.ts';
import type { Command } from './report.ts';

export interface Workload {
  /** The operations of each client in one sample. */
  readonly repeats: number;
  /** What each client sends first, given the number of operations that it will run. */
  setUp?(client: number, operations: number): Exchange[];
  /** The requests of operation number `n`. */
  operation(n: number): Exchange[];
}

const KEYS_PER_CLIENT = 20;
const KEYS = KEYS_PER_CLIENT * CLIENTS;
const VALUE = 'v'.repeat(100);
const [OK, ONE, COUNT, FOUND] = [/^\+OK\r\n$/, /^:1\r\n$/, /^:[1-9]\d*\r\n$/, /^\$100\r\nv{100}\r\n$/];

export function exchange(reply: RegExp, ...command: readonly (string | Buffer)[]): Exchange {
  const bulks = command.map((argument) => `$${argument.length}\r\n${argument.toString('latin1')}\r\n`);
  return { request: Buffer.from(`*${command.length}\r\n${bulks.join('')}`, 'latin1'), reply };
}

const set = (n: number): Exchange => exchange(OK, 'SET', `key:${n % KEYS}`, VALUE);
const push = (key: string, count: number): Exchange => exchange(COUNT, 'LPUSH', key, ...Array(count).fill(VALUE));

const require = createRequire(import.meta.url);
const { pack } = createRequire(require.resolve('bullmq'))('msgpackr') as { pack(value: unknown): Buffer };
const QUEUE = 'bull:{jobs}:';
const WORKER_KEYS = 'wait active prioritized events stalled limiter delayed paused meta pc';
const LOCK = { token: 'worker', lockDuration: 30_000 };

function bullmqScript(name: string) {
  const { content } = require('bullmq/dist/cjs/scripts/index.js')[name] as { content: string };
  const sha = createHash('sha1').update(content).digest('hex');
  return {
    load: exchange(new RegExp(sha), 'SCRIPT', 'LOAD', Buffer.from(content)),
    call(reply: RegExp, names: string, args: readonly (string | Buffer)[]): Exchange {
      const keys = names.split(' ').map((key) => QUEUE + key);
      return exchange(reply, 'EVALSHA', sha, `${keys.length}`, ...keys, ...args);
    },
  };
}

const ADD = bullmqScript('addStandardJob');
const ACTIVATE = bullmqScript('moveToActive');
const FINISH = bullmqScript('moveToFinished');

/** The workers share a lock token, so a client can finish job `n` whichever job it has fetched. */
function job(n: number): Exchange[] {
  const [id, now] = [`${n + 1}`, `${START_MS}`];
  return [
    ADD.call(/^\$\d\r\n\d+\r\n$/, 'wait paused meta id completed delayed active events marker', [
      pack([QUEUE, '', 'job', START_MS, ...Array(6).fill(null)]),
      JSON.stringify(VALUE),
      pack({ attempts: 0, removeOnComplete: true }),
    ]),
    ACTIVATE.call(/^\*4\r\n.*"v{100}"/s, `${WORKER_KEYS} marker`, [QUEUE, now, pack(LOCK)]),
    FINISH.call(/^:0\r\n$/, `${WORKER_KEYS} completed ${id} metrics:completed marker`, [
      ...[id, now, 'returnvalue', 'null', 'completed', '0', QUEUE],
      pack({ ...LOCK, keepJobs: { count: 0 }, attempts: 0, maxMetricsSize: '' }),
    ]),
  ];
}

/** All are in memory, so more keys would only make the run longer. */
const EVERYDAY_KEYS_PER_CLIENT = 3;

export function pipeline(reply: RegExp, commands: readonly Words[]): Exchange {
  const request = Buffer.concat(commands.map((words) => exchange(reply, ...words.map(String)).request));
  return { request, reply, commands: commands.length };
}

function everyday({ load, send, reply }: EverydayRequest): Workload {
  let draws = 0;
  const draw = (): number => draws++ % (EVERYDAY_KEYS_PER_CLIENT * CLIENTS);
  return {
    repeats: 2,
    setUp: (client) =>
      load
        ? Array.from({ length: EVERYDAY_KEYS_PER_CLIENT }, (_, i) => pipeline(/^[^-]/, load(i * CLIENTS + client)))
        : [],
    operation: () => [pipeline(reply, send(draw))],
  };
}

export function workloadOf(command: Command): Workload {
  return command in EVERYDAY
    ? everyday(EVERYDAY[command as keyof typeof EVERYDAY])
    : PLAIN[command as keyof typeof PLAIN];
}

const PLAIN: Readonly<Record<Exclude<Command, keyof typeof EVERYDAY>, Workload>> = {
  SET: { repeats: 2 * KEYS_PER_CLIENT, operation: (n) => [set(n)] },
  GET: {
    repeats: 2 * KEYS_PER_CLIENT,
    setUp: (client) => Array.from({ length: KEYS_PER_CLIENT }, (_, i) => set(i * CLIENTS + client)),
    operation: (n) => [exchange(FOUND, 'GET', `key:${n % KEYS}`)],
  },
  INCR: {
    repeats: 6,
    operation: (n) => [exchange(new RegExp(`^:${Math.floor(n / KEYS) + 1}\r\n$`), 'INCR', `counter:${n % KEYS}`)],
  },
  HSET: {
    repeats: 6,
    operation: (n) => [
      exchange(n < KEYS ? ONE : /^:0\r\n$/, 'HSET', 'hash', `field:${n % KEYS}`, `${n}`.padEnd(VALUE.length)),
    ],
  },
  SADD: { repeats: 6, operation: (n) => [exchange(ONE, 'SADD', 'set', `member:${n}`)] },
  LPUSH: { repeats: 6, operation: () => [push('pushed', 1)] },
  RPOP: {
    repeats: 6,
    setUp: (_, operations) => [push('popped', operations + 1)],
    operation: () => [exchange(FOUND, 'RPOP', 'popped')],
  },
  LRANGE: {
    repeats: 2,
    setUp: () => [push('listed', 10)],
    operation: () => [exchange(/^\*100\r\n(\$100\r\nv{100}\r\n){100}$/, 'LRANGE', 'listed', '0', '99')],
  },
  BullMQ: { repeats: 1, setUp: () => [ADD.load, ACTIVATE.load, FINISH.load], operation: job },
};
