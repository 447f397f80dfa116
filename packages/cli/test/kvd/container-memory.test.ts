import { expect, test } from 'vitest';
import { resolveSettings } from '../../src/config.ts';
import { containerMemoryBytes } from '../../src/kvd/container-memory.ts';
import { nodeSettings } from '../../src/settings.ts';

const [MIB, GIB] = [2 ** 20, 2 ** 30];

test.each([
  ['no limit', 1, 0, undefined],
  ["the machine's memory or more", 1, 2 ** 64, undefined],
  ['1000 MiB', 1, 1000 * MIB, 800 * MIB],
  ['1000 MiB for two processes', 2, 1000 * MIB, 400 * MIB],
  ['less than a node needs', 1, 100 * MIB, 384 * MIB],
  ['a large limit', 1, 32 * GIB, 4 * GIB],
])('the budget under %s', (_, cores, limit, budget) => {
  expect(containerMemoryBytes(cores, limit, 64 * GIB)).toBe(budget);
});

test('a value that is given wins over the computed default', () => {
  const defaults = { 'max-memory-bytes': ({ cores }) => containerMemoryBytes(cores, 2000 * MIB, 64 * GIB) };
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
