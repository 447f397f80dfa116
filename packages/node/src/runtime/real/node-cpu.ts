/**
 * How much CPU the process may use. On Linux, a cgroup's quota limits it, and so does the quota of each ancestor.
 *
 *   /proc/self/cgroup      the group's path in its hierarchy      4:cpu,cpuacct:/docker/ab12   or   0::/kvd.service
 *   /proc/self/mountinfo   where a part of that hierarchy is      /docker/ab12 on /sys/fs/cgroup/cpu,cpuacct
 *
 * A container sees only the part of the hierarchy that is mounted in it, so a quota above that part stays unknown.
 */
import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import type { Clock, Cpu } from '../runtime.ts';

/** An operator may change the quota, or move the process to another group, at any time. */
const VALID_MS = 1000;

export interface NodeCpuOptions {
  /**
   * The processes of this node, which share the limit equally.
   * @default 1
   */
  readonly processes?: number | undefined;
  /**
   * The directory that contains `proc` and `sys`.
   * @default '/'
   */
  readonly root?: string;
}

interface Limit {
  readonly cores: number;
  readonly periodMs: number | undefined;
}

/** The directories of the visible ancestors of a process's group, and last that of the group itself. */
export interface Groups {
  readonly version: 1 | 2;
  readonly directories: readonly string[];
}

export class NodeCpu implements Cpu {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #processes: number;
  readonly #root: string;
  /** The text of /proc/self/cgroup for which `#groups` was found. */
  #membership = '';
  #groups: Groups | undefined;
  #limit: Limit = { cores: availableParallelism(), periodMs: undefined };
  #readAtMs = -Infinity;

  constructor(clock: Pick<Clock, 'monotonicMs'>, { processes = 1, root = '/' }: NodeCpuOptions = {}) {
    this.#clock = clock;
    this.#processes = processes;
    this.#root = root;
  }

  limitCores(): number {
    return this.#current().cores / this.#processes;
  }

  periodMs(): number | undefined {
    return this.#current().periodMs;
  }

  usedMs(): number {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1000;
  }

  #current(): Limit {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#readAtMs + VALID_MS) return this.#limit;
    this.#readAtMs = nowMs;
    try {
      this.#limit = this.#readLimit();
    } catch {
      // The process may be out of file descriptors. The last limit is then a better guess than no limit.
    }
    return this.#limit;
  }

  #readLimit(): Limit {
    const membership = this.#read('proc/self/cgroup');
    // A host with many containers has a long list of mounts, so it is read only when the group changes.
    if (membership !== this.#membership) this.#groups = findGroups(membership, this.#read('proc/self/mountinfo'));
    this.#membership = membership;
    const quotas = this.#groups?.directories.flatMap((directory) => this.#readQuota(directory) ?? []) ?? [];
    const [smallest] = quotas.sort((a, b) => a.cores - b.cores);
    if (smallest === undefined) return { cores: availableParallelism(), periodMs: undefined };
    // `availableParallelism` rounds a quota down to whole cores, so it is used only where Linux gives no list.
    const allowed = allowedCores(this.#read('proc/self/status')) ?? availableParallelism();
    return { cores: Math.min(smallest.cores, allowed), periodMs: smallest.periodMs };
  }

  /** Without a quota, version 1 has `-1` and version 2 has `max`, or no file. */
  #readQuota(directory: string): Limit | undefined {
    const fields =
      this.#groups?.version === 1
        ? [this.#read(directory, 'cpu.cfs_quota_us'), this.#read(directory, 'cpu.cfs_period_us')]
        : this.#read(directory, 'cpu.max').split(' ');
    const [quotaUs = 0, periodUs = 0] = fields.map(Number);
    return quotaUs > 0 && periodUs > 0 ? { cores: quotaUs / periodUs, periodMs: periodUs / 1000 } : undefined;
  }

  /** A file that is absent or forbidden reads as empty. Throws if the process lacks the resources to open it. */
  #read(...path: readonly string[]): string {
    try {
      return readFileSync(join(this.#root, ...path), 'utf8');
    } catch (error) {
      if (['EMFILE', 'ENFILE', 'ENOMEM'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
      return '';
    }
  }
}

/**
 * Takes the texts of /proc/self/cgroup and /proc/self/mountinfo. Where both versions are mounted, the CPU controller
 * belongs to version 1 if that lists it.
 */
export function findGroups(membership: string, mountInfo: string): Groups | undefined {
  const entries = [...membership.matchAll(/^\d+:([^:\n]*):(.*)$/gm)];
  const first = entries.find(([, controllers]) => controllers?.split(',').includes('cpu'));
  const path = (first ?? entries.find(([, controllers]) => controllers === ''))?.[2];
  if (path === undefined) return undefined;
  const version = first === undefined ? 2 : 1;
  const candidates = mountInfo.split('\n').flatMap((line) => {
    const [mount = '', fileSystem = ''] = line.split(' - ');
    const [type, , options = ''] = fileSystem.split(' ');
    const isWanted = version === 2 ? type === 'cgroup2' : type === 'cgroup' && options.split(',').includes('cpu');
    if (!isWanted) return [];
    const [, , , mountedPath = '', mountPoint = ''] = mount.split(' ').map(unescapeOctal);
    const names = namesBelow(mountedPath, path);
    if (names === undefined) return [];
    return [[mountPoint, ...names.map((_, i) => join(mountPoint, ...names.slice(0, i + 1)))]];
  });
  // The mount that begins highest shows the most ancestors.
  const [directories] = candidates.sort((a, b) => b.length - a.length);
  return directories && { version, directories };
}

/** The steps from `ancestor` down to `path`. Undefined if `path` lies outside it. */
function namesBelow(ancestor: string, path: string): readonly string[] | undefined {
  const above = ancestor.split('/').filter(Boolean);
  const names = path.split('/').filter(Boolean);
  const below = names.slice(above.length);
  // A group outside the process's cgroup namespace has a path that begins with `..`.
  return above.every((name, i) => name === names[i]) && !below.includes('..') ? below : undefined;
}

/** The list of mounts writes a space as `\040`. */
function unescapeOctal(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
}

/** Counts the cores in a line such as `Cpus_allowed_list: 0-3,8`. */
function allowedCores(status: string): number | undefined {
  const ranges = /^Cpus_allowed_list:\s*(\d+(?:[-,]\d+)*)$/m.exec(status)?.[1]?.split(',');
  return ranges?.reduce((count, range) => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return count + last - first + 1;
  }, 0);
}
