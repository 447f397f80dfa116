/**
 * Goal: whatever call to the disk fails, and however, an answer is right or an error of the engine; what was acknowledged is
 * there afterwards. Method: a workload runs once to list its calls; then once for each call and each fault that fits it, met
 * once or from then on. In the end the disk is sound again, the engine is opened by a new process, must show a state that
 * the acknowledgements allow, and must still show it after a power failure (the re-persist rule).
 */
import { fileError } from '../../src/file-system/file-error.ts';
import type { FileCall, FileOperation, MemoryFileSystem } from '../../src/testing/memory-file-system.ts';
import type { EngineOptions } from '../../src/options.ts';
import type { LsmError } from '../../src/errors.ts';
import { drawnOptions } from './drawn-options.ts';
import { SimulatedProcess } from './process.ts';
import { type Certain, digestOf, stateOf, Workload } from './workload.ts';

export interface FaultCounts {
  workloads: number;
  calls: number;
  runs: number;
  /** Runs by fault. */
  readonly byFault: Record<string, number>;
  /** Errors that the engine gave, by code. */
  readonly byCode: Record<string, number>;
}

interface Fault {
  readonly name: string;
  readonly hits: readonly FileOperation[];
  /** What the call gives; may set up the disk instead. */
  readonly strike: (disk: MemoryFileSystem, call: FileCall) => Error | undefined;
  /** What was acknowledged as `os` may be gone: the kernel threw its pages away. */
  readonly losesPages?: boolean;
}

const ALL_BUT_CLOSE: readonly FileOperation[] = [
  'open',
  'read',
  'write',
  'sync',
  'truncate',
  'rename',
  'unlink',
  'link',
  'mkdir',
  'readdir',
  'size',
  'syncDirectory',
];

function failing(name: string, code: string, hits: readonly FileOperation[]): Fault {
  return { name, hits, strike: (_disk, { operation, path }) => fileError(code, operation, path) };
}

function partial(name: string, code: string, hits: readonly FileOperation[]): Fault {
  return {
    name,
    hits,
    strike: (_disk, { operation, path, bytes = 0 }) =>
      Object.assign(fileError(code, operation, path), { completedBytes: Math.floor(bytes / 2) }),
  };
}

function failedSync(name: string, dropPages: boolean): Fault {
  return {
    name,
    hits: ['sync'],
    losesPages: true,
    strike: (disk, { path }) => void disk.failNextSync(path, { dropPages }),
  };
}

const FAULTS: readonly Fault[] = [
  failing('EIO', 'EIO', ALL_BUT_CLOSE),
  failing('close error', 'EIO', ['close']),
  failing('ENOSPC', 'ENOSPC', ['open', 'write', 'sync', 'rename', 'link', 'mkdir', 'syncDirectory']),
  failing('EMFILE', 'EMFILE', ['open', 'readdir']),
  partial('short write', 'ENOSPC', ['write']),
  partial('short read', 'EIO', ['read']),
  failedSync('fsync, pages dropped', true),
  failedSync('fsync, pages kept', false),
];

/** What the engine may say about a disk that fails. */
const EXPECTED_CODES = new Set(['LSM_IO', 'LSM_NO_SPACE', 'LSM_DURABILITY_LOST', 'LSM_COMPACTION']);

export class FaultViolation extends Error {}

export class FaultExplorer {
  readonly counts: FaultCounts = { workloads: 0, calls: 0, runs: 0, byFault: {}, byCode: {} };
  readonly #steps: number;

  constructor(steps = 14) {
    this.#steps = steps;
  }

  /** `share`: of all runs of the workload, evenly spread. Answers what was violated. */
  async explore(
    seed: number,
    share = 1,
    only?: { readonly call: number; readonly fault: string },
  ): Promise<FaultViolation[]> {
    const violations: FaultViolation[] = [];
    const operations = await this.#callsOf(seed);
    this.counts.workloads++;
    this.counts.calls += operations.length;
    let left = 0;
    for (const [call, operation] of operations.entries()) {
      for (const fault of FAULTS.filter(({ hits }) => hits.includes(operation))) {
        for (const sticky of [false, true]) {
          if (only !== undefined && (only.call !== call || only.fault !== fault.name)) continue;
          left += share;
          if (left < 1) continue;
          left -= 1;
          await this.#run(seed, call, fault, sticky).catch((violation: FaultViolation) => violations.push(violation));
        }
      }
    }
    return violations;
  }

  async #callsOf(seed: number): Promise<FileOperation[]> {
    const operations: FileOperation[] = [];
    const process = new SimulatedProcess(seed);
    process.disk.onCall = ({ operation }) => void operations.push(operation);
    await new Workload(seed, process, this.#steps, () => {}).run();
    return operations;
  }

  async #run(seed: number, call: number, fault: Fault, sticky: boolean): Promise<void> {
    this.counts.runs++;
    this.counts.byFault[fault.name] = (this.counts.byFault[fault.name] ?? 0) + 1;
    const story = `seed ${seed}, call ${call}, ${fault.name}${sticky ? ' from then on' : ''}`;
    const process = new SimulatedProcess(seed);
    process.disk.onCall = striker(process.disk, call, fault, sticky);
    const workload = new Workload(seed, process, this.#steps, (error) => this.#expect(error, story));
    try {
      await workload.run();
    } catch (error) {
      if (error instanceof FaultViolation) throw error;
      throw new FaultViolation(`${story}: ${(error as Error).message}`, { cause: error });
    }
    process.disk.onCall = undefined;
    await this.#checkAfter(seed, process.disk, workload, fault, story);
  }

  #expect(error: LsmError, story: string): void {
    this.counts.byCode[error.code] = (this.counts.byCode[error.code] ?? 0) + 1;
    if (!EXPECTED_CODES.has(error.code))
      throw new FaultViolation(`${story}: unexpected ${error.code}: ${error.message}`);
  }

  async #checkAfter(
    seed: number,
    disk: MemoryFileSystem,
    workload: Workload,
    fault: Fault,
    story: string,
  ): Promise<void> {
    const options = drawnOptions(seed);
    const certain = workload.certain();
    const next = new SimulatedProcess(seed, disk);
    next.disk.crash({ mode: 'keep-all', random: () => 0 });
    const atLeast = fault.losesPages === true ? certain.sync : certain.os;
    const served = await this.#digestAfterOpen(next, options, story);
    expectWithin(served, workload.digests, certain, atLeast, story);
    const powerless = new SimulatedProcess(seed, next.disk);
    powerless.disk.crash({ mode: 'drop-all', random: () => 0 });
    const kept = await this.#digestAfterOpen(powerless, options, `${story}, power failure`);
    if (kept !== served) throw new FaultViolation(`${story}: what was served after the open is gone with the power`);
  }

  async #digestAfterOpen(process: SimulatedProcess, options: EngineOptions, story: string): Promise<string> {
    try {
      return digestOf(stateOf(await process.open(options)));
    } catch (error) {
      throw new FaultViolation(`${story}: the open on a sound disk failed: ${(error as Error).message}`, {
        cause: error,
      });
    }
  }
}

function striker(disk: MemoryFileSystem, at: number, fault: Fault, sticky: boolean) {
  let calls = 0;
  return (call: FileCall): Error | undefined => {
    const number = calls++;
    const strikes = sticky ? number >= at && fault.hits.includes(call.operation) : number === at;
    return strikes ? fault.strike(disk, call) : undefined;
  };
}

function expectWithin(
  found: string,
  digests: readonly string[],
  certain: Certain,
  atLeast: number,
  story: string,
): void {
  for (let i = certain.begun; i >= atLeast; i--) if (digests[i] === found) return;
  const at = digests.lastIndexOf(found);
  const what = at === -1 ? 'is no state that ever was' : `is that after batch ${at}`;
  throw new FaultViolation(`${story}: what is found ${what}; acknowledged ${atLeast}, begun ${certain.begun}`);
}
