import { expect, onTestFinished, test, vi } from 'vitest';
import { compareKeys, encodeKey } from '../../../src/kvctl/transfer/writing/bulk/encoded-keys.ts';
import { KeySorter } from '../../../src/kvctl/transfer/writing/bulk/key-sorter.ts';

const keys = Array.from({ length: 3000 }, (_, i) => {
  const elements = () => [{ name: Buffer.alloc(0), value: Buffer.alloc(i % 500 === 0 ? 70_000 : 200, `${i} `) }];
  return encodeKey(
    { database: i % 2, key: Buffer.from(`k${i % 101}`), type: 'string', expiresAtMs: undefined, elements },
    i % 7,
  );
});
const texts = (sorted) => Array.from(sorted, ({ slot, bytes }) => `${slot} ${bytes.toString('latin1')}`);

test('keys come back in order from several runs, and equal ones in the order of their arrival', () => {
  const sorter = new KeySorter(300_000);
  expect(keys.every((key) => sorter.add(key))).toBe(true);
  expect(texts(sorter.sorted())).toEqual(texts(keys.toSorted(compareKeys)));
});

test('without a temporary directory it takes one run, and loses no key', () => {
  vi.stubEnv('TMPDIR', '/nonexistent');
  onTestFinished(() => void vi.unstubAllEnvs());
  const sorter = new KeySorter(300_000);
  const taken = keys.slice(0, 1 + keys.findIndex((key) => !sorter.add(key)));
  expect(taken.length).toBeGreaterThan(100);
  expect(texts(sorter.sorted())).toEqual(texts(taken.toSorted(compareKeys)));
});
