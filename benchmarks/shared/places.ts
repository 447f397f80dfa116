/** Folders of the benchmarks. Data stays beside the sources: the system's folder for temporary files may be memory. */
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const benchmarksDirectory = fileURLToPath(new URL('..', import.meta.url));
export const rootDirectory = fileURLToPath(new URL('../..', import.meta.url));
export const resultsDirectory = join(benchmarksDirectory, 'results');
export const profilesDirectory = join(benchmarksDirectory, '.profiles');
const dataDirectory = join(benchmarksDirectory, '.data');

const made = new Set<string>();

/** An interrupted run leaves nothing behind either. What others made stays: they may be running. */
export function removeDataAtExit(): void {
  process.on('exit', () => {
    for (const directory of made) rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
  });
}

/** Runs `body` with an empty directory that is gone afterwards, whatever happened. */
export async function withDirectory<Result>(body: (directory: string) => Promise<Result>): Promise<Result> {
  mkdirSync(dataDirectory, { recursive: true });
  const directory = mkdtempSync(join(dataDirectory, 'run-'));
  made.add(directory);
  try {
    return await body(directory);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** The programs as users run them. From the sources, they would take more memory. */
export const BUILT: Record<'kvd' | 'kvctl', readonly string[]> = {
  kvd: [join(rootDirectory, 'packages/cli/dist/bin/kvd.js')],
  kvctl: [join(rootDirectory, 'packages/cli/dist/bin/kvctl.js')],
};
