import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { NodeCpu } from '../../../src/runtime/real/node-cpu.ts';

type Files = Readonly<Record<string, string>>;

const V2 = '30 25 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate';

/** A machine with 16 cores and these files. */
function machine(files: Files, processes?: number) {
  const root = mkdtempSync(join(tmpdir(), 'kvd-cpu-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const write = (changes: Files): void => {
    for (const [path, text] of Object.entries(changes)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), `${text}\n`);
    }
  };
  write({ 'proc/self/status': 'Name:\tnode\nCpus_allowed_list:\t0-15\nMems_allowed_list:\t0', ...files });
  let nowMs = 0;
  const cpu = new NodeCpu({ monotonicMs: () => nowMs }, { root, processes });
  return { write, pass: (ms: number) => (nowMs += ms), limit: () => [cpu.limitCores(), cpu.periodMs()] };
}

function version1(directory: string, quotaUs: number, periodUs = 100_000): Files {
  return { [`${directory}/cpu.cfs_quota_us`]: `${quotaUs}`, [`${directory}/cpu.cfs_period_us`]: `${periodUs}` };
}

function version2(path: string, files: Files): Files {
  return { 'proc/self/cgroup': `0::${path}`, 'proc/self/mountinfo': V2, ...files };
}

test('a container with a cgroup namespace has its quota at the mount point', () => {
  expect(machine(version2('/', { 'sys/fs/cgroup/cpu.max': '150000 100000' })).limit()).toEqual([1.5, 100]);
});

test('the smallest quota of the group and its ancestors counts, with its own period', () => {
  const files = version2('/a.slice/b.slice/kvd.service', {
    'sys/fs/cgroup/a.slice/cpu.max': '200000 100000',
    'sys/fs/cgroup/a.slice/b.slice/cpu.max': '10000 20000',
    'sys/fs/cgroup/a.slice/b.slice/kvd.service/cpu.max': 'max 100000',
    'sys/fs/cgroup/a.slice/other/cpu.max': '1000 100000',
  });
  expect(machine(files).limit()).toEqual([0.5, 20]);
});

test('a container without a cgroup namespace finds its group in a mount of cpu,cpuacct', () => {
  const { limit } = machine({
    'proc/self/cgroup': '5:cpuset:/other\n4:cpu,cpuacct:/docker/ab12/inner',
    'proc/self/mountinfo': [
      '40 36 0:35 / /sys/fs/cgroup/cpuset ro - cgroup cgroup rw,cpuset',
      '41 36 0:33 /docker/ab /mnt/unrelated ro - cgroup cgroup rw,cpu,cpuacct',
      '42 36 0:33 /docker/ab12 /sys/fs/cgroup/cpu,cpuacct ro master:9 - cgroup cgroup rw,cpu,cpuacct',
    ].join('\n'),
    ...version1('mnt/unrelated', 1000),
    ...version1('sys/fs/cgroup/cpu,cpuacct', 35_000),
    ...version1('sys/fs/cgroup/cpu,cpuacct/inner', -1),
  });
  expect(limit()).toEqual([0.35, 100]);
});

test('with both versions mounted, the one that has the CPU controller counts', () => {
  const files = {
    'proc/self/mountinfo': `37 36 0:33 / /my\\040groups rw - cgroup cgroup rw,cpu\n${V2}`,
    'sys/fs/cgroup/kvd/cpu.max': '75000 100000',
    ...version1('my groups/kvd', 25_000),
  };
  expect(machine({ ...files, 'proc/self/cgroup': '1:cpu:/kvd\n0::/kvd' }).limit()).toEqual([0.25, 100]);
  expect(machine({ ...files, 'proc/self/cgroup': '1:cpuacct:/kvd\n0::/kvd' }).limit()).toEqual([0.75, 100]);
});

test.each<[string, Files]>([
  ['no cgroups', {}],
  ['no quota', version2('/', { 'sys/fs/cgroup/cpu.max': 'max 100000' })],
  ['no mount', { 'proc/self/cgroup': '0::/' }],
  ['a group outside the namespace', version2('/../other', { 'sys/fs/cgroup/cpu.max': '50000 100000' })],
  ['a malformed quota', version2('/', { 'sys/fs/cgroup/cpu.max': '50000 0' })],
  ['a directory in place of the quota', version2('/', { 'sys/fs/cgroup/cpu.max/file': '' })],
])('with %s, the limit is the available parallelism', (_, files) => {
  expect(machine(files).limit()).toEqual([availableParallelism(), undefined]);
});

test('a quota does not give more cores than the process may run on', () => {
  const files = { 'sys/fs/cgroup/cpu.max': '800000 100000', 'proc/self/status': 'Cpus_allowed_list:\t0-1,4' };
  expect(machine(version2('/', files)).limit()).toEqual([3, 100]);
});

test('the processes of a node share its limit', () => {
  expect(machine(version2('/', { 'sys/fs/cgroup/cpu.max': '300000 100000' }), 4).limit()).toEqual([0.75, 100]);
});

test('a new quota and a new group are noticed after a second', () => {
  const { limit, write, pass } = machine(version2('/a', { 'sys/fs/cgroup/a/cpu.max': '50000 100000' }));
  expect(limit()).toEqual([0.5, 100]);
  write({ 'sys/fs/cgroup/a/cpu.max': '25000 100000' });
  pass(999);
  expect(limit()).toEqual([0.5, 100]);
  pass(1);
  expect(limit()).toEqual([0.25, 100]);
  write({ 'proc/self/cgroup': '0::/b', 'sys/fs/cgroup/b/cpu.max': '20000 10000' });
  pass(1000);
  expect(limit()).toEqual([2, 10]);
});

test('used time is the CPU time of the process, in milliseconds', () => {
  const before = process.cpuUsage();
  const usedMs = new NodeCpu({ monotonicMs: () => 0 }).usedMs();
  const after = process.cpuUsage();
  expect(usedMs).toBeGreaterThanOrEqual((before.user + before.system) / 1000);
  expect(usedMs).toBeLessThanOrEqual((after.user + after.system) / 1000);
});
