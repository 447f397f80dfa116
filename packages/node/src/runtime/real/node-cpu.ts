/** How much CPU the process may use. On Linux, a cgroup's quota limits it, and so does the quota of each ancestor. */
import { availableParallelism } from 'node:os';
import { Cgroups } from '@kvd/lsm/internal/cgroups';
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

export class NodeCpu implements Cpu {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #processes: number;
  readonly #cgroups: Cgroups;
  #limit: Limit = { cores: availableParallelism(), periodMs: undefined };
  #readAtMs = -Infinity;

  constructor(clock: Pick<Clock, 'monotonicMs'>, { processes = 1, root = '/' }: NodeCpuOptions = {}) {
    this.#clock = clock;
    this.#processes = processes;
    this.#cgroups = new Cgroups('cpu', root);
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
    const groups = this.#cgroups.current();
    const quotas = groups?.directories.flatMap((directory) => this.#readQuota(directory, groups.version) ?? []) ?? [];
    const [smallest] = quotas.sort((a, b) => a.cores - b.cores);
    if (smallest === undefined) return { cores: availableParallelism(), periodMs: undefined };
    // `availableParallelism` rounds a quota down to whole cores, so it is used only where Linux gives no list.
    const allowed = allowedCores(this.#cgroups.read('proc/self/status')) ?? availableParallelism();
    return { cores: Math.min(smallest.cores, allowed), periodMs: smallest.periodMs };
  }

  /** Without a quota, version 1 has `-1` and version 2 has `max`, or no file. */
  #readQuota(directory: string, version: 1 | 2): Limit | undefined {
    const fields =
      version === 1
        ? [this.#cgroups.read(directory, 'cpu.cfs_quota_us'), this.#cgroups.read(directory, 'cpu.cfs_period_us')]
        : this.#cgroups.read(directory, 'cpu.max').split(' ');
    const [quotaUs = 0, periodUs = 0] = fields.map(Number);
    return quotaUs > 0 && periodUs > 0 ? { cores: quotaUs / periodUs, periodMs: periodUs / 1000 } : undefined;
  }
}

/** Counts the cores in a line such as `Cpus_allowed_list: 0-3,8`. */
function allowedCores(status: string): number | undefined {
  const ranges = /^Cpus_allowed_list:\s*(\d+(?:[-,]\d+)*)$/m.exec(status)?.[1]?.split(',');
  return ranges?.reduce((count, range) => {
    const [first = 0, last = first] = range.split('-').map(Number);
    return count + last - first + 1;
  }, 0);
}
