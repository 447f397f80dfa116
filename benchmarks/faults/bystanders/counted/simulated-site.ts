/** Nodes whose time passes with their counted work. They share one core, and the work of their engines' threads is free. */
import { InlineRunner } from '@kvd/lsm/testing';
import { KvdNode, type Runtime } from '@kvd/node';
import { runtimeOf, START_MS } from '../../../requests/work/cluster.ts';
import { World } from '../../../requests/work/world.ts';
import type { Dial } from '../client.ts';
import type { Site } from '../events.ts';
import { work } from './count-work.ts';

/** About the speed of a real node. */
export const WORK_PER_MS = 25_000;
/** A regular round of anti-entropy would fall into different events of the two runs. */
const NO_REGULAR_ROUNDS_MS = 3_600_000;
const [HOST, PORT] = ['127.0.0.1', 7379];

interface Thread {
  turnMs: number;
  busyMs: number;
}

export class SimulatedSite implements Site {
  readonly nodes: number;
  readonly world: World;
  readonly #running: KvdNode[] = [];
  readonly #threads: Thread[] = [];
  /** An event belongs to the node that reads its clock. */
  #current: Thread = { turnMs: 0, busyMs: 0 };
  #settledWork = work[0] as number;
  /** The work when a job of an engine's thread began, while it runs. */
  #jobFrom: number | undefined;

  constructor(nodes: number) {
    this.nodes = nodes;
    this.world = new World({
      afterEvent: () => void this.#settle(this.#current),
      beforeDeferred: () => {
        for (const thread of this.#threads) thread.turnMs = 0;
      },
    });
  }

  dial(node: number): Dial {
    return (data, closed) => {
      const socket = this.world.network.connect({ host: HOST, port: PORT + node }, { data, closed });
      return (bytes) => void socket.write(bytes);
    };
  }

  wait(durationMs: number): Promise<void> {
    return new Promise((resolve) => this.world.timers.set(durationMs, resolve));
  }

  start(node: number): Promise<void> {
    const initialMembers = Array.from({ length: this.nodes }, (_, i) => `n${i}=${HOST}:${PORT + i}`).join();
    const wayIn = node < this.nodes ? { initialMembers } : { initialMembers: '', join: `${HOST}:${PORT}` };
    const config = { id: `n${node}`, host: HOST, port: PORT + node, dataDirectory: '/data', ...wayIn };
    this.#running[node] = new KvdNode({ ...config, antiEntropyIntervalMs: NO_REGULAR_ROUNDS_MS }, this.#runtime());
    return this.#running[node].start();
  }

  async stop(node: number): Promise<void> {
    await this.#running[node]?.stop();
  }

  #runtime(): Runtime {
    const thread = { turnMs: 0, busyMs: 0 };
    const base = runtimeOf(this.world, `process ${this.#threads.push(thread)}`);
    const nowMs = (): number => this.#settle(thread);
    const defer = (job: () => void): void => base.timers.defer(() => this.#runUncounted(job));
    return {
      ...base,
      clock: { monotonicMs: nowMs, wallMs: () => START_MS + Math.floor(nowMs()) },
      workedMs: () => {
        this.#settle(thread);
        return thread.turnMs;
      },
      idleMs: () => nowMs() - thread.busyMs,
      tasks: new InlineRunner({ fileSystem: base.fileSystem, timers: { defer } }),
    };
  }

  #runUncounted(job: () => void): void {
    const nextSample = work[1] as number;
    work[1] = Infinity;
    const from = (this.#jobFrom = work[0] as number);
    job();
    [work[0], work[1], this.#jobFrom] = [from, nextSample, undefined];
  }

  /** Lets the time of the latest work pass, and returns the time. */
  #settle(thread: Thread): number {
    const total = this.#jobFrom ?? (work[0] as number);
    const passedMs = (total - this.#settledWork) / WORK_PER_MS;
    [this.#settledWork, this.#current] = [total, thread];
    thread.turnMs += passedMs;
    thread.busyMs += passedMs;
    return (this.world.nowMs += passedMs);
  }
}
