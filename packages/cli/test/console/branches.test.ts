import { expect, test } from 'vitest';
import { bytesOf, shown } from '../../src/byte-text.ts';
import { branchesOf, patternOf } from '../../web/keys/branches.ts';

test('keys that share a prefix form a folder, and a single key does not', () => {
  expect(branchesOf(['k10', 'a:1', 'k9', 'z:y:11', 'z:y:12'], '')).toEqual([
    { path: 'z:y:', keys: ['z:y:11', 'z:y:12'] },
    { path: 'a:1' },
    { path: 'k9' },
    { path: 'k10' },
  ]);
  expect(branchesOf(['a:', 'a:1'], 'a:')).toEqual([{ path: 'a:' }, { path: 'a:1' }]);
});

test("a folder's pattern escapes wildcards and backslashes", () => {
  const prefix = shown(Buffer.from('a[*\\b\\x41\xff:', 'latin1'));
  expect(bytesOf(patternOf(prefix)).toString('latin1')).toBe('a\\[\\*\\\\b\\\\x41\xff:*');
});
