import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { temporaryFolder } from './support.ts';

const MEBIBYTE = 2 ** 20;

test("200 rounds of open and close leave the host's memory and descriptors as they were", async () => {
  const code = `
    import { readdirSync } from 'node:fs';
    import { open } from '@kvd/embedded';
    import Redis from 'ioredis';
    const samples = [];
    for (let round = 0; round < 220; round++) {
      const kvd = await open(round % 4 === 0 ? { directory: ${JSON.stringify(temporaryFolder())} } : {});
      const redis = new Redis(kvd.url);
      await redis.eval("return redis.call('incr', 'a')", 0);
      await redis.quit();
      await kvd.close();
      gc();
      samples.push({ ...process.memoryUsage(), descriptors: readdirSync('/dev/fd').length });
    }
    console.log(JSON.stringify(samples));
  `;
  const args = ['--expose-gc', '--input-type=module', '-e', code];
  // glibc keeps freed memory in up to eight arenas for each core, which new threads fill in turn over dozens of rounds.
  // One arena with fixed thresholds returns freed memory at once, so that the resident size shows only what is in use.
  const env = { ...process.env, MALLOC_ARENA_MAX: '1', MALLOC_MMAP_THRESHOLD_: '65536', MALLOC_TRIM_THRESHOLD_: '0' };
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname, env });
  const samples = JSON.parse(stdout);
  const least = (field, from) => Math.min(...samples.slice(from, from + 10).map((sample) => sample[field]));
  const growth = (field) => least(field, 210) - least(field, 10);
  expect(growth('descriptors')).toBe(0);
  expect(growth('heapUsed')).toBeLessThan(2 * MEBIBYTE);
  // A thread that stayed would take 50 MiB in each round.
  expect(growth('rss')).toBeLessThan(40 * MEBIBYTE);
}, 900_000);
