/**
 * Simulated time and sockets without faults or jitter. All nodes share one event loop, whose turns have the phases of
 * Node's: timers, input, deferred callbacks. What is sent or synced in one turn arrives in the next.
 *
 * The world of test/simulation delivers each event alone, which breaks up batches, and allocates for each of them.
 * This one allocates almost nothing and avoids the methods of Buffer, which would count as calls.
 */
import type { Network, Socket, SocketHandlers, Timers } from '../../../packages/node/src/runtime/runtime.ts';

const TURN_MS = 0.125;
const READ_BUFFER = Buffer.alloc(64 * 1024);
/** The starts of READ_BUFFER, by length. */
const CHUNKS = Array.from({ length: READ_BUFFER.length + 1 }, (_, length) => READ_BUFFER.subarray(0, length));

/** A byte array that grows. */
export class Bytes {
  array = new Uint8Array(1024);
  length = 0;

  append(bytes: Uint8Array): void {
    if (this.length + bytes.length > this.array.length) {
      const larger = new Uint8Array(2 * (this.length + bytes.length));
      larger.set(this.array);
      this.array = larger;
    }
    this.array.set(bytes, this.length);
    this.length += bytes.length;
  }
}

/** For a world in which work takes time. */
export interface TurnHooks {
  afterEvent(): void;
  /** A real node counts its turns from here. */
  beforeDeferred(): void;
}

/** A queue of callbacks that reuses its array. */
class Phase {
  readonly #callbacks: (() => void)[] = [];
  length = 0;

  add(callback: () => void): void {
    this.#callbacks[this.length++] = callback;
  }

  /** Callbacks that are added meanwhile wait for the next run. */
  run(hooks: TurnHooks | undefined): void {
    const count = this.length;
    for (let i = 0; i < count; i++) {
      this.#callbacks[i]?.();
      hooks?.afterEvent();
    }
    this.#callbacks.copyWithin(0, count, this.length);
    this.length -= count;
  }
}

interface Timer {
  readonly atMs: number;
  readonly callback: () => void;
}

export class World {
  nowMs = 0;
  readonly counts = { timers: 0, socketWrites: 0 };
  readonly input = new Phase();
  readonly #deferred = new Phase();
  /** The earliest is last. */
  readonly #timers: Timer[] = [];
  readonly #listeners = new Map<number, (socket: Socket) => void>();

  readonly #hooks: TurnHooks | undefined;

  constructor(hooks?: TurnHooks) {
    this.#hooks = hooks;
  }

  readonly timers: Timers = {
    set: (delayMs, callback) => {
      const timer = { atMs: this.nowMs + Math.max(1, Math.ceil(delayMs)), callback };
      const timers = this.#timers;
      let at = timers.length;
      for (; at > 0 && (timers[at - 1] as Timer).atMs <= timer.atMs; at--) timers[at] = timers[at - 1] as Timer;
      timers[at] = timer;
      return timer;
    },
    clear: (handle) => {
      const at = this.#timers.indexOf(handle as Timer);
      if (at !== -1) this.#timers.copyWithin(at, at + 1).pop();
    },
    defer: (callback) => this.#deferred.add(callback),
  };

  /** It has one host. */
  readonly network: Network = {
    listen: ({ port }, accept, done) => {
      this.#listeners.set(port, accept);
      const close = (closed: () => void): void => {
        this.#listeners.delete(port);
        this.input.add(closed);
      };
      this.input.add(() => done(undefined, { port, close }));
    },
    connect: ({ port }, handlers) => {
      const socket = new MemorySocket(this);
      socket.handle(handlers);
      this.input.add(() => {
        const accept = this.#listeners.get(port);
        if (accept === undefined) return socket.destroy();
        accept(socket.other);
        handlers.connected?.();
      });
      return socket;
    },
  };

  /** Runs turns until `isDone`, which is called before each. Promises settle between turns. */
  run(isDone: () => boolean, limitMs = 60_000): Promise<void> {
    const endMs = this.nowMs + limitMs;
    return new Promise((resolve, reject) => {
      const next = (): void => {
        if (isDone()) return resolve();
        if (this.nowMs > endMs) return reject(new Error(`the nodes did not finish in ${limitMs} simulated ms`));
        this.#turn();
        setImmediate(next);
      };
      setImmediate(next);
    });
  }

  /** Runs turns until the promise has settled. */
  async settle(promise: Promise<unknown>): Promise<void> {
    let isSettled = false;
    await Promise.all([promise.finally(() => (isSettled = true)), this.run(() => isSettled)]);
  }

  wait(durationMs: number): Promise<void> {
    const endMs = this.nowMs + durationMs;
    return this.run(() => this.nowMs >= endMs, durationMs);
  }

  #turn(): void {
    if (this.input.length + this.#deferred.length > 0) this.nowMs += TURN_MS;
    else this.nowMs = Math.max(this.nowMs, this.#nextTimerMs);
    const startMs = this.nowMs;
    while (this.#timers.length > 0 && this.#nextTimerMs <= startMs) {
      this.counts.timers++;
      this.#timers.pop()?.callback();
      this.#hooks?.afterEvent();
    }
    this.input.run(this.#hooks);
    this.#hooks?.beforeDeferred();
    this.#deferred.run(this.#hooks);
  }

  get #nextTimerMs(): number {
    return this.#timers.at(-1)?.atMs ?? this.nowMs + TURN_MS;
  }
}

/** One end of a connection with unlimited buffers. Closing either end closes both. */
class MemorySocket implements Socket {
  readonly remoteAddress = '127.0.0.1:1';
  readonly bufferedBytes = 0;
  readonly other: MemorySocket;
  readonly #world: World;
  readonly #unread = new Bytes();
  #handlers: SocketHandlers | undefined;
  #isPaused = false;

  constructor(world: World, other?: MemorySocket) {
    this.#world = world;
    this.other = other ?? new MemorySocket(world, this);
  }

  handle(handlers: SocketHandlers): void {
    this.#handlers = handlers;
  }

  write(bytes: Uint8Array): boolean {
    this.#world.counts.socketWrites++;
    if (this.other.#unread.length === 0) this.#world.input.add(this.other.#read);
    this.other.#unread.append(bytes);
    return true;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#world.input.add(this.#read);
  }

  end(): void {
    this.destroy();
  }

  destroy(): void {
    this.#world.input.add(() => {
      for (const end of [this, this.other]) {
        end.#handlers?.closed();
        end.#handlers = undefined;
      }
    });
  }

  readonly #read = (): void => {
    const unread = this.#unread;
    while (unread.length > 0 && !this.#isPaused) {
      const { array } = unread;
      const length = Math.min(unread.length, READ_BUFFER.length);
      for (let i = 0; i < length; i++) READ_BUFFER[i] = array[i] as number;
      array.copyWithin(0, length, unread.length);
      unread.length -= length;
      this.#handlers?.data(CHUNKS[length] as Buffer);
    }
  };
}
