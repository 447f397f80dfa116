/**
 * Gives processes a fixed share of a core, as a container's CPU limit does, so that one computer can stand in for
 * several. Each share is a cgroup directly below this process's own group. All are removed when this process ends.
 */
import { existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { Cgroups } from '../../packages/lsm/src/runtime/node-cgroups.ts';

/** A process that has used its quota waits for the next period. The usual 100 ms would dominate every p99. */
const PERIOD_US = 10_000;
/** The kernel accepts no quota below a millisecond. */
const CORES_MIN = 1000 / PERIOD_US;
/** What the load generator needs beside the nodes. */
const GENERATOR_CORES = 0.4;
const REMOVE_ATTEMPTS = 50;
const REMOVE_RETRY_MS = 20;

export class CpuShares {
  readonly cores: number;
  readonly #version: 1 | 2;
  readonly #parent: string;
  readonly #groups: string[] = [];
  /** True if the parent's CPU controller must be switched off again. */
  #hasEnabledController = false;

  private constructor(cores: number, version: 1 | 2, parent: string) {
    this.cores = cores;
    this.#version = version;
    this.#parent = parent;
  }

  /**
   * Returns undefined if `cores` is 0, or if this machine allows no limits, which it then says on stderr. `nodes` is the
   * largest number of shares at one time.
   */
  static open(cores: number, nodes: number): CpuShares | undefined {
    if (cores === 0) return undefined;
    if (!(cores >= CORES_MIN)) throw new RangeError(`a share must be 0, or at least ${CORES_MIN} of a core`);
    let shares: CpuShares;
    try {
      shares = CpuShares.#belowOwnGroup(cores);
    } catch (error) {
      console.error(`The nodes run WITHOUT a CPU limit and take time from each other: ${(error as Error).message}.`);
      console.error('A limit needs Linux, and the right to create cgroups with the CPU controller.');
      return undefined;
    }
    if (nodes * cores + GENERATOR_CORES > availableParallelism())
      console.error(`This machine has too few cores for ${nodes} shares of ${cores} and the load. Lower --share.`);
    process.on('exit', () => shares.release());
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
      // A signal without a listener ends the process without the event `exit`.
      process.once(signal, () => process.listenerCount(signal) === 0 && process.exit(1));
    }
    return shares;
  }

  static #belowOwnGroup(cores: number): CpuShares {
    const own = new Cgroups('cpu').current();
    if (own === undefined) throw new Error('no cgroup hierarchy with the CPU controller is mounted');
    const shares = new CpuShares(cores, own.version, own.directories.at(-1) as string);
    try {
      // An empty group shows whether this user may create one.
      shares.limit([]);
    } finally {
      shares.release();
    }
    return shares;
  }

  /** These processes, and those that they start from now on, get one share together. */
  limit(pids: readonly number[]): void {
    const group = join(this.#parent, `kvd-bench-${process.pid}-${this.#groups.length}`);
    const quotaUs = Math.round(this.cores * PERIOD_US);
    mkdirSync(group);
    this.#groups.push(group);
    if (this.#version === 1) {
      writeFileSync(join(group, 'cpu.cfs_period_us'), `${PERIOD_US}`);
      writeFileSync(join(group, 'cpu.cfs_quota_us'), `${quotaUs}`);
    } else {
      this.#enableController(group);
      writeFileSync(join(group, 'cpu.max'), `${quotaUs} ${PERIOD_US}`);
    }
    for (const pid of pids) writeFileSync(join(group, 'cgroup.procs'), `${pid}`);
  }

  /** Lifts all limits and removes their groups. `limit` may be called again afterwards. */
  release(): void {
    for (const group of this.#groups.splice(0)) this.#remove(group);
    if (this.#hasEnabledController) writeFileSync(join(this.#parent, 'cgroup.subtree_control'), '-cpu');
    this.#hasEnabledController = false;
  }

  #enableController(group: string): void {
    if (!existsSync(join(group, 'cpu.max'))) {
      writeFileSync(join(this.#parent, 'cgroup.subtree_control'), '+cpu');
      this.#hasEnabledController = true;
    }
    // In version 2, a group that has processes of its own can divide its CPU only among threaded children.
    const type = join(group, 'cgroup.type');
    if (readFileSync(type, 'utf8').includes('invalid')) writeFileSync(type, 'threaded');
  }

  /** Only an empty group can be removed, and a process that is exiting can be neither moved nor ignored. */
  #remove(group: string): void {
    const threads = join(group, this.#version === 1 ? 'tasks' : 'cgroup.threads');
    for (let attempt = 1; ; attempt++) {
      try {
        // Writing the id of any thread moves its whole process.
        for (const id of readFileSync(threads, 'utf8').match(/\d+/g) ?? [])
          writeFileSync(join(this.#parent, 'cgroup.procs'), id);
        return rmdirSync(group);
      } catch (error) {
        if (attempt === REMOVE_ATTEMPTS) return console.error(`${group} was not removed: ${(error as Error).message}`);
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, REMOVE_RETRY_MS);
      }
    }
  }
}

/** For the caption of a result. */
export function shareClause(shares: CpuShares | undefined): string {
  return shares === undefined ? 'no CPU limit' : `${shares.cores} of a core for each node`;
}
