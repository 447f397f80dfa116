/** Loads keys that come in any order. Most are written only after all were read, so each phase has its progress bar. */
import type { ClusterClient } from '../cluster-client.ts';
import type { Job } from '../job.ts';
import { Loader, type LoaderOptions, type LoadReport } from './loader.ts';
import type { Visit } from '../source.ts';

export interface UnsortedLoad extends Pick<LoaderOptions, 'existing' | 'compareKept'> {
  readonly client: ClusterClient;
  readonly job: Job;
  readonly keyCount: number;
  /** Called often. What it throws ends the load. */
  readonly check?: (() => void) | undefined;
}

export async function loadUnsorted(
  { client, job, keyCount, check, ...action }: UnsortedLoad,
  readKeys: (visit: Visit) => Promise<void>,
): Promise<LoadReport> {
  let [waiting, isReading] = [0, true];
  const onProgress = (): void => {
    waiting--;
    check?.();
    job.advance(isReading ? 0 : 1);
  };
  using loader = new Loader(client, { ...action, needsSorting: true, onProgress });
  job.begin(keyCount, 'keys read');
  await readKeys(async (found) => {
    waiting++;
    check?.();
    if ('reason' in found) loader.fail(found);
    else await loader.write(found);
    job.advance(1);
  });
  isReading = false;
  job.begin(waiting, 'keys written');
  return await loader.finish().finally(() => job.hideProgress());
}
