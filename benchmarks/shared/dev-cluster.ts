/** `kvd dev` as it was built, for the benchmarks of a whole cluster. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { removeDataAtExit, rootDirectory, withDirectory } from './places.ts';

const NODES = 3;

/** Runs three nodes while `use` runs; it gets the directory of their data, with one folder for each node. Both are gone afterwards. */
export async function withCluster(
  port: number,
  flags: readonly string[],
  use: (data: string) => Promise<void>,
  checkout: string = rootDirectory,
): Promise<void> {
  removeDataAtExit();
  await withDirectory(async (data) => {
    const kvd = join(checkout, 'packages/cli/dist/bin/kvd.js');
    const settings = ['--nodes', `${NODES}`, '--port', `${port}`, '--data', data, ...flags];
    const cluster = spawn(process.execPath, [kvd, 'dev', ...settings], { stdio: ['ignore', 'pipe', 'inherit'] });
    const ended = new Promise((resolve) => cluster.once('exit', resolve));
    try {
      await new Promise<void>((resolve, reject) => {
        cluster.stdout.on('data', (text) => String(text).includes('kvd ready') && resolve());
        void ended.then((code) => reject(new Error(`the cluster ended with ${code}`)));
      });
      await use(data);
    } finally {
      cluster.kill('SIGINT');
      await ended;
    }
  });
}
