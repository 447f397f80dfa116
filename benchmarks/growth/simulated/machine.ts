/**
 * A node with a share of a core, in simulated time. Its events wait while it is busy, and then run in one turn. A turn
 * takes time for its counted work and for its system calls. So batches grow with the load, as they do on a real machine.
 * The work of the engine's thread is free.
 */
import { InlineRunner } from '@kvd/lsm/testing';
import type { Runtime } from '@kvd/node';
import type { Network, Socket, SocketHandlers } from '../../../packages/node/src/runtime/runtime.ts';
import { work } from '../../faults/bystanders/counted/count-work.ts';
import { runtimeOf } from '../../requests/work/cluster.ts';
import type { World } from '../../requests/work/world.ts';

/** The speed of a slow virtual machine. A faster one would need more requests, and so take longer to simulate. */
const WORK_PER_MS = 3000;
/** The CPU time of its system calls. */
const CALL_MS = { poll: 0.05, read: 0.04, write: 0.08, disk: 0.1 } as const;

export class Machine {
  readonly runtime: Runtime;
  readonly #world: World;
  readonly #share: number;
  readonly #events: (() => void)[] = [];
  readonly #deferred: (() => void)[] = [];
  #isPlanned = false;
  #busyUntilMs = 0;
  #usedMs = 0;
  #turns = 0;
  /** When the running turn began, and the counted work that has been charged. */
  #running: { readonly startMs: number; work: number } | undefined;

  constructor(world: World, id: string, share: number) {
    this.#world = world;
    this.#share = share;
    const base = runtimeOf(this.#view(), id);
    const memory = { processId: 1, residentBytes: 0, heapBytes: 0, bufferBytes: 0, threadBytes: 0 };
    this.runtime = {
      ...base,
      tasks: new InlineRunner({ fileSystem: base.fileSystem, timers: world.timers }),
      cpu: { limitCores: () => share, periodMs: () => 10, usedMs: () => this.#settled().usedMs },
      workedMs: () => this.#settled().nowMs - (this.#running?.startMs ?? this.#settled().nowMs),
      warmUp: async () => ({ requests: 0, errors: 0 }),
      processUsage: () => ({ ...memory, cpuUserUs: 1000 * this.#usedMs, cpuSystemUs: 0 }),
      idleMs: () => this.#settled().nowMs - this.#usedMs / share,
      turns: () => this.#turns,
    };
  }

  /** The world as the node sees it: each callback waits for the node's next turn. */
  #view(): Parameters<typeof runtimeOf>[0] {
    const world = this.#world;
    const settled = () => this.#settled();
    const network: Network = {
      listen: (address, accept, done) => world.network.listen(address, (socket) => accept(this.#own(socket)), done),
      connect: (address, handlers) => this.#own(world.network.connect(address, this.#queued(handlers))),
    };
    const set = (delayMs: number, callback: () => void) => {
      const timer = { isCleared: false };
      world.timers.set(
        delayMs + settled().nowMs - world.nowMs,
        () => timer.isCleared || this.#add(this.#events, () => timer.isCleared || callback()),
      );
      return timer;
    };
    return {
      get nowMs() {
        return settled().nowMs;
      },
      network,
      timers: {
        set,
        clear: (timer) => void Object.assign(timer ?? {}, { isCleared: true }),
        defer: (callback) => this.#add(this.#deferred, callback),
      },
      input: { add: (completion) => world.input.add(() => this.#add(this.#events, completion, CALL_MS.disk)) },
    };
  }

  #queued(handlers: SocketHandlers): SocketHandlers {
    const unread: Buffer[] = [];
    return {
      ...handlers,
      connected: () => this.#add(this.#events, () => handlers.connected?.()),
      closed: () => this.#add(this.#events, () => handlers.closed()),
      data: (chunk) => {
        if (unread.push(Buffer.from(chunk)) === 1)
          this.#add(this.#events, () => handlers.data(Buffer.concat(unread.splice(0))), CALL_MS.read);
      },
    };
  }

  #own(socket: Socket): Socket {
    return {
      remoteAddress: socket.remoteAddress,
      bufferedBytes: 0,
      handle: (handlers) => socket.handle(this.#queued(handlers)),
      write: (bytes) => {
        this.#use(CALL_MS.write);
        return socket.write(bytes);
      },
      pause: () => socket.pause(),
      resume: () => socket.resume(),
      end: () => socket.end(),
      destroy: () => socket.destroy(),
    };
  }

  #add(queue: (() => void)[], callback: () => void, callMs = 0): void {
    queue.push(() => {
      this.#use(callMs);
      callback();
    });
    if (!this.#isPlanned) this.#world.timers.defer(this.#turn);
    this.#isPlanned = true;
  }

  #use(cpuMs: number): void {
    this.#usedMs += cpuMs;
    this.#busyUntilMs = Math.max(this.#busyUntilMs, this.#world.nowMs) + cpuMs / this.#share;
  }

  /** Charges the work of the running turn so far. The node's clock is ahead of the world's while the node is busy. */
  #settled(): Record<'nowMs' | 'usedMs', number> {
    const [running, total] = [this.#running, work[0] as number];
    if (running !== undefined) {
      this.#use((total - running.work) / WORK_PER_MS);
      running.work = total;
    }
    return { nowMs: Math.max(this.#world.nowMs, this.#busyUntilMs), usedMs: this.#usedMs };
  }

  readonly #turn = (): void => {
    if (this.#world.nowMs < this.#busyUntilMs) return this.#world.timers.defer(this.#turn);
    this.#running = { startMs: this.#world.nowMs, work: work[0] as number };
    for (const callback of this.#events.splice(0)) callback();
    for (const callback of this.#deferred.splice(0)) callback();
    this.#isPlanned = this.#events.length + this.#deferred.length > 0;
    if (this.#isPlanned) this.#world.timers.defer(this.#turn);
    this.#turns++;
    this.#use(CALL_MS.poll);
    this.#settled();
    this.#running = undefined;
  };
}
