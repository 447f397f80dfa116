/**
 * Preloaded into one node and its worker threads. While the file named by SLOW_SYNCS_FILE exists, every fsync and
 * fdatasync takes SLOW_SYNCS_MS longer. The switch is a file because worker threads receive no signals.
 */
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';

const switchFile = process.env['SLOW_SYNCS_FILE'] ?? '';
const delayMs = Number(process.env['SLOW_SYNCS_MS']);
const neverNotified = new Int32Array(new SharedArrayBuffer(4));

for (const name of ['fsync', 'fdatasync'] as const) {
  const [sync, syncBlocking] = [fs[name], fs[`${name}Sync`]];
  Object.assign(fs, {
    [name](descriptor: number, done: fs.NoParamCallback): void {
      if (fs.existsSync(switchFile)) setTimeout(() => sync(descriptor, done), delayMs);
      else sync(descriptor, done);
    },
    [`${name}Sync`](descriptor: number): void {
      if (fs.existsSync(switchFile)) Atomics.wait(neverNotified, 0, 0, delayMs);
      syncBlocking(descriptor);
    },
  });
}
syncBuiltinESMExports();
