/** A leaderboard on a sorted set, and a list of jobs from which none is lost when a worker dies. */
import { fileURLToPath } from 'node:url';
import { Redis } from 'ioredis';
import { expect } from 'vitest';
import { Program } from '../support/program.ts';
import type { Example } from './example.ts';

const worker = fileURLToPath(new URL('./job-worker.ts', import.meta.url));

async function withRedis(port: number, use: (redis: Redis) => Promise<void>): Promise<void> {
  const redis = new Redis(port);
  try {
    await use(redis);
  } finally {
    redis.disconnect();
  }
}

export const patterns: readonly Example[] = [
  {
    library: 'ioredis',
    does: 'a leaderboard: `ZADD`, `ZINCRBY`, `ZREVRANGE` with scores, `ZREVRANK`, `ZRANK`',
    note: '',
    run: ({ port }) =>
      withRedis(port, async (redis) => {
        expect(await redis.zadd('leaderboard', 120, 'ada', 90, 'bob', 150, 'eve')).toBe(3);
        expect(await redis.zincrby('leaderboard', 40, 'ada')).toBe('160');
        expect(await redis.zrevrange('leaderboard', 0, 1, 'WITHSCORES')).toEqual(['ada', '160', 'eve', '150']);
        expect(await redis.zrevrank('leaderboard', 'eve')).toBe(1);
        expect(await redis.zrank('leaderboard', 'bob')).toBe(0);
      }),
  },
  {
    library: 'ioredis',
    does: 'a job list: `LPUSH jobs`, `LMOVE jobs jobs:processing`',
    failsWith: 'CROSSSLOT',
    note: 'Give both lists a hash tag, as in the next row',
    run: ({ port }) =>
      withRedis(port, async (redis) => {
        await redis.lpush('jobs', 'job 1');
        expect(await redis.lmove('jobs', 'jobs:processing', 'RIGHT', 'LEFT')).toBe('job 1');
      }),
  },
  {
    library: 'ioredis',
    does: 'the same with `{jobs}:waiting`, `{jobs}:worker:1`, and `LREM` when a job is done. Another worker takes over the job of a killed one',
    note: '`BLMOVE` waits for a job',
    run: ({ port }) =>
      withRedis(port, async (redis) => {
        const jobs = Array.from({ length: 40 }, (_, i) => `job ${i}`);
        expect(await redis.lpush('{jobs}:waiting', ...jobs)).toBe(40);
        const first = new Program([worker, `${port}`, '1', '--stuck-with', 'job 15']);
        await first.line('stuck with job 15').finally(() => first.child.kill('SIGKILL'));
        await first.ended;
        expect(await redis.lrange('{jobs}:worker:1', 0, -1)).toEqual(['job 15']);
        const second = new Program([worker, `${port}`, '2', '--from', '1']);
        await second.line('no more jobs').finally(() => second.child.kill('SIGKILL'));
        expect(await redis.hgetall('{jobs}:done')).toEqual(Object.fromEntries(jobs.map((job) => [job, '1'])));
        expect(await redis.exists('{jobs}:waiting', '{jobs}:worker:1', '{jobs}:worker:2')).toBe(0);
      }),
  },
];
