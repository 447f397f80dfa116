/** What an import finds out about its source before it writes anything. */
import { shown } from '../../byte-text.ts';
import { DATABASES } from './cluster-client.ts';
import type { Source } from './source.ts';

export interface Survey {
  readonly keys: number;
  /** Those that have keys, and that kvd has too. Ascending. */
  readonly databases: readonly number[];
  /** The keys that kvd cannot store, one line for each reason. */
  readonly obstacles: readonly string[];
}

const KEY_SHOWN_BYTES = 60;

export async function surveyOf(source: Source, onKey: () => void): Promise<Survey> {
  const databases = new Set<number>();
  const unfit = new Map<string, { count: number; readonly example: string }>();
  let keys = 0;
  await source.survey(({ database, key, foreign }) => {
    keys++;
    onKey();
    if (database < DATABASES) databases.add(database);
    const what = database < DATABASES ? foreign : `a database above ${DATABASES - 1}`;
    if (what === undefined) return;
    const found = unfit.get(what) ?? { count: 0, example: shown(key.subarray(0, KEY_SHOWN_BYTES)) };
    found.count++;
    unfit.set(what, found);
  });
  const obstacles = Array.from(unfit, ([what, { count, example }]) => {
    return `kvd cannot store ${what}: ${count === 1 ? 'the key' : `${count} keys, such as`} "${example}"`;
  });
  return { keys, databases: [...databases].sort((a, b) => a - b), obstacles };
}
