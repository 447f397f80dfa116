/**
 * All that one process of a node knows of the world, in virtual time. When the process dies nothing of it runs any more: timers,
 * completions and sockets fall silent, and the disk's door is shut.
 */
import type { FileSystem, Job, JobResult, TaskRunner } from '@kvd/lsm';
import { InlineRunner } from '@kvd/lsm/testing';
import { nodeMac } from '../../../packages/node/src/runtime/node-mac.ts';
import type {
  Clock,
  LogLevel,
  Random,
  Runtime,
  Secrets,
  TimerHandle,
  Timers,
} from '../../../packages/node/src/runtime/runtime.ts';
import type { RandomStream } from './random.ts';
import { EVENT, type ScheduledEvent, type Scheduler } from './scheduler.ts';
import type { SimulatedDisk } from './simulated-disk.ts';
import type { HostProcess } from './host-process.ts';
import type { SimulatedNetwork } from './simulated-network.ts';

/** Milliseconds since 1970 at which every simulation begins. */
export const BEGINNING_MS = 1_760_000_000_000;
const LOG_LINES_KEPT = 60;
const PHASE_OF = { [EVENT.timer]: 'timers', [EVENT.defer]: 'deferred', [EVENT.task]: 'arrived' } as const;

/** A machine's clock: monotonic time with a rate, wall time with an offset that may jump. */
export interface ClockFault {
  /** Wall minus true time. */
  skewMs: number;
}

/** Within what any clock-jump or drift does to a clock that is kept at all. */
export function isNearlyRight({ clockFault }: { readonly clockFault: ClockFault }): boolean {
  return Math.abs(clockFault.skewMs) <= 50_000;
}

export interface SimulatedRuntimeOptions {
  readonly process: HostProcess;
  readonly scheduler: Scheduler;
  readonly network: SimulatedNetwork;
  readonly disk: SimulatedDisk;
  readonly clockFault: ClockFault;
  readonly random: RandomStream;
  readonly secrets: RandomStream;
  /** Draws how long a job takes. */
  readonly tasks: RandomStream;
  /** Draws when a turn of the event loop has worked for long. */
  readonly turns: RandomStream;
  readonly probes: Map<string, number>;
  readonly hasTinySteps?: boolean;
}

export class SimulatedRuntime implements Runtime {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly secrets: Secrets;
  readonly mac: Runtime['mac'];
  readonly network: Runtime['network'];
  readonly fileSystem: FileSystem;
  readonly tasks: TaskRunner;
  /** Of background jobs: the next ones crash; all take so much longer. */
  readonly jobFaults = { crashes: 0, delayMs: 0 };
  /** Told each line of the log. */
  onLog: ((line: string) => void) | undefined;
  toleratesBugs = false;
  readonly hasTinySteps: boolean;
  /** The last lines of the log, oldest first. */
  readonly logged: string[] = [];
  readonly #options: SimulatedRuntimeOptions;

  constructor(options: SimulatedRuntimeOptions) {
    const { process, scheduler, clockFault, random, secrets } = options;
    this.#options = options;
    this.hasTinySteps = options.hasTinySteps ?? false;
    this.clock = {
      monotonicMs: () => scheduler.nowMs,
      wallMs: () => BEGINNING_MS + Math.floor(scheduler.nowMs + clockFault.skewMs),
    };
    this.timers = {
      set: (delayMs, callback) => this.#after(delayMs, EVENT.timer, callback),
      setIdle: (delayMs, callback) => this.#whenIdle(delayMs, callback),
      clear: (handle: TimerHandle) => scheduler.cancel(handle as ScheduledEvent),
      defer: (callback) => void this.#after(0, EVENT.defer, callback),
    };
    this.random = random;
    this.mac = nodeMac;
    this.secrets = { fill: (bytes) => fillFrom(secrets, bytes) };
    this.network = options.network.networkOf(process);
    this.fileSystem = options.disk.fileSystemOf(process);
    this.tasks = this.#taskRunner();
  }

  /** No virtual time passes within a turn: some seem long, so that what is worked through in them is cut anywhere. */
  workedMs = (): number => (this.#options.turns.chance(0.05) ? 5 : 0);

  log = (level: LogLevel, event: string, fields: Readonly<Record<string, unknown>> = {}): void => {
    // A node survives a bug, but the run must not.
    if (event === 'internal-error' && !this.toleratesBugs) throw new Error(String(fields['error']));
    if (level === 'debug') return;
    const told = Object.entries(fields).map(([name, value]) => `${name}=${String(value)}`);
    this.onLog?.(`${level} ${event} ${told.join(' ')}`);
    this.logged.push(`${this.#options.scheduler.nowMs.toFixed(3)} ${level} ${event} ${told.join(' ')}`);
    if (this.logged.length > LOG_LINES_KEPT) this.logged.shift();
  };

  probe = (name: string): void => {
    const { probes } = this.#options;
    probes.set(name, (probes.get(name) ?? 0) + 1);
  };

  heal(): void {
    this.jobFaults.crashes = 0;
    this.jobFaults.delayMs = 0;
  }

  #after(delayMs: number, kind: keyof typeof PHASE_OF, callback: () => void): ScheduledEvent {
    const { process, scheduler } = this.#options;
    // One that is cleared while the process has not got to it yet does not run.
    const run = (): void => {
      if (!event.cancelled) callback();
    };
    const event = scheduler.after(delayMs, { node: process.node, kind }, () => process.enter(run, PHASE_OF[kind]));
    return event;
  }

  #whenIdle(delayMs: number, callback: () => void): ScheduledEvent {
    const { process, scheduler } = this.#options;
    const wait = (): ScheduledEvent =>
      scheduler.after(delayMs, { node: process.node, kind: EVENT.idle }, () => {
        if (event.cancelled || !process.alive) return;
        if (process.hasSpareTime) process.enter(callback);
        else wait();
      });
    const event = wait();
    return event;
  }

  /** Jobs run in one piece, after the time that they are drawn to take. */
  #taskRunner(): TaskRunner {
    const { tasks } = this.#options;
    const inner = new InlineRunner({
      fileSystem: this.fileSystem,
      timers: {
        defer: (callback) => void this.#after(tasks.exponential(5) + this.jobFaults.delayMs, EVENT.task, callback),
      },
    });
    return {
      run: (job: Job, done: (error: Error | undefined, result: JobResult | undefined) => void) => {
        if (this.jobFaults.crashes === 0) return inner.run(job, done);
        this.jobFaults.crashes--;
        // The thread dies when the job is done, and its files are there.
        inner.run(job, () => done(new Error('the worker thread has died'), undefined));
      },
      close: () => inner.close(),
    };
  }
}

function fillFrom(stream: RandomStream, bytes: Uint8Array): void {
  for (let i = 0; i < bytes.length; i++) bytes[i] = stream.uint32() & 0xff;
}
