/** Bugs of the bootstrap by tables. */
import type { TestMutant } from './ring-mutants.ts';

const file = 'packages/node/src/always-writable/maintenance/bootstrap/page-ingestion.ts';
const test = 'test/simulation/scenarios/cluster/bootstrap-by-tables.slow.test.ts';

export const BOOTSTRAP_MUTANTS: readonly TestMutant[] = [
  {
    name: 'ingested-record-hides-write',
    bug: 'an ingested record replaces a newer local one',
    edits: [{ file, find: 'batch.delete(key);', replace: 'batch.delete(key); else batch.put(key, record);' }],
    test,
    only: 'hides no write',
  },
  {
    name: 'ingestion-keeps-deleted-key',
    bug: 'a deleted key returns, because a table is ingested behind the old values of a restored disk',
    edits: [{ file, find: 'return recentBytes(held, stable) !== held;', replace: 'return false;' }],
    test,
    only: 'does not return',
  },
  {
    name: 'ingestion-not-recounted',
    bug: 'a crash leaves an ingested table without its sums',
    edits: [{ file, find: 'counting.mark(this.#slots, before);', replace: '' }],
    test,
    only: 'is recounted',
  },
];
