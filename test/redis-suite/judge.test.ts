import { expect, test } from 'vitest';
import type { Difference } from './reasons.ts';
import { judge } from './judge.ts';
import { pageOf } from './page.ts';

const reason = { kind: 'different', why: 'Scores are short.' } as const;
const EXPECTED: readonly Difference[] = [{ unit: 'unit/type/zset', reason, tests: ['ZSCORE', 'ZADD'] }];

test('a test may fail for a reason that is known, and each reason must be needed', () => {
  const judged = judge(
    'unit/type/zset',
    [
      { name: 'ZCARD', status: 'passed', detail: '' },
      { name: 'ZSCORE', status: 'failed', detail: 'Expected 0.10' },
      { name: 'ZRANK', status: 'failed', detail: 'Expected 1' },
      { name: 'ZADD', status: 'passed', detail: '' },
      { name: 'MIGRATE', status: 'left-out', detail: 'Not supported on external server' },
    ],
    EXPECTED,
  );
  expect(judged.passed).toBe(2);
  expect(judged.explained.map(({ name }) => name)).toEqual(['ZSCORE', 'MIGRATE']);
  expect(judged.surprises).toEqual([
    'unit/type/zset: ZRANK: Expected 1',
    'unit/type/zset: ZADD: passes now; take it out of expected.ts',
  ]);
});

test('the page has a row for each unit, and each reason with its units', () => {
  const explained = [{ name: 'ZSCORE', reason }];
  const page = pageOf('7.0.15', [{ unit: 'unit/type/zset', passed: 2, explained, surprises: [] }]);
  expect(page).toContain('\n| type/zset | 2 | 1 | 0 |\n| **all** | 2 | 1 | 0 |\n');
  expect(page).toContain('\n- Scores are short. (type/zset)\n');
});
