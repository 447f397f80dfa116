import { expect, test } from 'vitest';
import { expiredBackups } from '../../../src/kvctl/backup/retention.ts';

/** March 3 was a Sunday. Those with a question mark are not usable. */
const IDS = [
  '01-31T23:59',
  '03-02T10:00',
  '03-03T23:00',
  '03-04T00:10',
  '03-04T00:20?',
  '03-04T05:00',
  '03-04T05:05',
  '03-04T06:00?',
];
const USABLE = IDS.filter((id) => !id.endsWith('?')).map((id) => ({ id, timeMs: Date.parse(`2024-${id}Z`) }));

test.each([
  [2, {}, [5, 6, 7]],
  [9, {}, [0, 1, 2, 3, 4, 5, 6, 7]],
  [1, { hourly: 2 }, [3, 6, 7]],
  [1, { daily: 3 }, [1, 2, 6, 7]],
  [1, { weekly: 2, monthly: 12 }, [0, 2, 6, 7]],
])('the latest %d and %j keep %j', (latest, periods, kept) => {
  const expired = expiredBackups(IDS, USABLE, { latest, periods: Object.entries(periods) });
  expect(IDS.flatMap((id, i) => (expired.includes(id) ? [] : i))).toEqual(kept);
});

test('the last backup that has a database stays while the later ones leave it out', () => {
  const backups = [undefined, undefined, [1], [1]].map((loadingDatabases, i) => ({
    id: `${i}`,
    timeMs: i,
    loadingDatabases,
    checkpoints: loadingDatabases ? [] : [{ database: 1 }],
  }));
  expect(expiredBackups(['0', '1', '2', '3'], backups, { latest: 1, periods: [] })).toEqual(['0', '2']);
});
