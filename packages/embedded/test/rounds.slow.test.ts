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
  const samples = JSON.parse((await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname })).stdout);
  const least = (field, from) => Math.min(...samples.slice(from, from + 10).map((sample) => sample[field]));
  const growth = (field) => least(field, 210) - least(field, 10);
  expect(growth('descriptors')).toBe(0);
  expect(growth('heapUsed')).toBeLessThan(2 * MEBIBYTE);
  // A thread that stayed would take 50 MiB in each round.
  expect(growth('rss')).toBeLessThan(20 * MEBIBYTE);
}, 900_000);
