import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Cgroups, memoryLimitBytes } from '../../src/runtime/node-cgroups.ts';

const LIMIT = 64 * 2 ** 20;
const NO_LIMIT_V1 = '9223372036854771712';
const UNIT = {
  'proc/self/cgroup': '0::/data.slice/kvd.service',
  'proc/self/mountinfo': '30 25 0:26 / /groups rw - cgroup2 cgroup2 rw',
  'groups/data.slice/kvd.service/memory.max': 'max',
};

function limitWith(files: Readonly<Record<string, string | number>>): number {
  const root = mkdtempSync(join(tmpdir(), 'kvd-cgroups-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${text}\n`);
  }
  return memoryLimitBytes(new Cgroups('memory', root));
}

test.each(['memory.max', 'memory.high'])('the %s of a slice limits its unit', (file) => {
  expect(limitWith({ ...UNIT, [`groups/data.slice/${file}`]: LIMIT })).toBe(LIMIT);
});

test('the smallest limit counts', () => {
  const files = { 'groups/data.slice/memory.max': 2 * LIMIT, 'groups/data.slice/kvd.service/memory.max': LIMIT };
  expect(limitWith({ ...UNIT, ...files })).toBe(LIMIT);
});

test("version 1 reports a task's limit to a container that does not see the task's group", () => {
  const files = {
    'proc/self/cgroup': '5:cpu:/other\n4:memory:/ecs/task/container\n0::/',
    'proc/self/mountinfo': '30 25 0:26 /ecs/task/container /groups rw - cgroup cgroup rw,memory',
    'groups/memory.limit_in_bytes': NO_LIMIT_V1,
    'groups/memory.stat': `cache 0\nhierarchical_memory_limit ${LIMIT}\nhierarchical_memsw_limit ${NO_LIMIT_V1}`,
  };
  expect(limitWith(files)).toBe(LIMIT);
});

test('groups without a limit are like no groups', () => {
  expect(limitWith(UNIT)).toBe(limitWith({}));
  expect(limitWith({})).toBeGreaterThan(LIMIT);
});
