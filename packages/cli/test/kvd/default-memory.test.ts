import { expect, test } from 'vitest';
import { resolveSettings } from '../../src/settings/config.ts';
import { defaultMemoryBytes } from '../../src/kvd/default-memory.ts';
import { nodeSettings } from '../../src/settings/settings.ts';

const [MIB, GIB] = [2 ** 20, 2 ** 30];

test.each([
  ['no limit', 1, 64 * GIB, 4 * GIB],
  ['no limit, for 8 processes', 8, 64 * GIB, 2 * GIB],
  ['no limit, for 64 processes', 64, 64 * GIB, 512 * MIB],
  ['no limit, for more processes than fit', 256, 64 * GIB, 384 * MIB],
  ["the machine's memory or more", 8, 2 ** 64, 2 * GIB],
  ['1000 MiB', 1, 1000 * MIB, 800 * MIB],
  ['1000 MiB for two processes', 2, 1000 * MIB, 400 * MIB],
  ['less than a node needs', 1, 100 * MIB, 384 * MIB],
  ['a large limit', 1, 32 * GIB, 4 * GIB],
])('the budget under %s', (_, cores, limit, budget) => {
  expect(defaultMemoryBytes(cores, limit, 64 * GIB)).toBe(budget);
});

test('a value that is given wins over the computed default', () => {
  const defaults = { 'max-memory-bytes': ({ cores }) => defaultMemoryBytes(cores, 2000 * MIB, 64 * GIB) };
  const budget = (more) =>
    resolveSettings(nodeSettings, { flags: { id: 'a', data: 'd', ...more }, environment: {}, defaults })[
      'max-memory-bytes'
    ];
  expect([budget({}), budget({ cores: '2' }), budget({ maxMemoryBytes: '512mb' })]).toEqual([
    1600 * MIB,
    800 * MIB,
    512 * MIB,
  ]);
});
