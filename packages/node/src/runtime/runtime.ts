/**
 * The runtime is a node's only access to its environment. A real runtime (runtime/real/real-runtime.ts) and a simulated
 * one (test/simulation) exist; no other file reads the time, draws a random number, opens a socket or a file, or starts
 * a thread.
 *
 * Both runtimes follow these rules:
 * - no callback runs within the call that asked for it: `set`, `defer`, `connect`, `write`, `close` return first;
 * - external failures never throw: a refused connection calls `closed(error)`, and a port in use `done(error)`.
 */
import type { FileSystem, TaskRunner } from '@kvd/lsm';

export interface Clock {
  /** Milliseconds, with fractions, from an arbitrary start; never goes back. All timeouts and deadlines use it. */
  monotonicMs(): number;
  /**
   * The machine's time in milliseconds since 1970. It may jump in either direction. Only the log and
   * peers/agreed-clock.ts use it.
   */
  wallMs(): number;
  /**
   * How far a test has advanced the time that clients see: deadlines, TIME and blocking timeouts. Neither `monotonicMs`
   * nor `wallMs` includes this offset.
   */
  readonly advancedMs?: number;
}

/** An opaque handle. It is never `undefined`, so a field can use `undefined` for "no timer". */
export type TimerHandle = object | number;

export interface Timers {
  /**
   * Calls back once, after `delayMs` or a little later. A delay of 0 means the next turn or later. After a pause of the
   * process, network data that arrived meanwhile is delivered first. Otherwise a timeout would blame a peer for this
   * node's own pause.
   */
  set(delayMs: number, callback: () => void): TimerHandle;
  /** Like `set`, for work that may wait for as long as the process is busy. Absent: `set` is used. */
  setIdle?(delayMs: number, callback: () => void): TimerHandle;
  /** Cancels a timer. Does nothing if the timer has already fired or been cleared. */
  clear(handle: TimerHandle): void;
  /** Runs `callback` after the events that are ready in this turn of the event loop, like `setImmediate`. */
  defer(callback: () => void): void;
}

/** Random numbers that need no secrecy: jitter, picking peers. Seeded in simulation. */
export interface Random {
  /** A uniform integer in [0, 2^32). */
  uint32(): number;
}

/** Entropy for tokens, tenures and keys: from the system, or seeded in simulation. */
export interface Secrets {
  /** Fills all of `bytes`. */
  fill(bytes: Uint8Array): void;
}

/**
 * Returns the 32-byte HMAC-SHA-256 of `bytes` under `key`. The function is pure, but it belongs to the runtime because
 * the system implements it.
 */
export type Mac = (key: Uint8Array, bytes: Uint8Array) => Buffer;

export interface Address {
  readonly host: string;
  /** The TCP port. When listening, 0 picks any free port, which `Listener.port` then reports. */
  readonly port: number;
  /** True for a client port. A network with TLS treats it differently from a peer port. */
  readonly isForClients?: boolean;
  /** The name that a TLS certificate at this address must have, if that is not `host`. */
  readonly certifiedAs?: string;
}

/** The events that a socket reports to its owner. No handler is called after `closed`. */
export interface SocketHandlers {
  /** Called when an outgoing connection is established. The socket may be written to before this call. */
  connected?(): void;
  /**
   * Called with received bytes, in order. Unless `mayKeep` is true, `chunk` is valid only during the call, because its
   * memory may be reused.
   */
  data(chunk: Buffer, mayKeep?: boolean): void;
  /** Called after a `write` has returned false, once the buffered bytes have been passed to the system. */
  drained?(): void;
  /**
   * Called when the other end will send no more. Data written to this socket still goes out. If this handler is absent,
   * the socket calls its own `end`.
   */
  ended?(): void;
  /**
   * Called exactly once, whichever end closed the socket. `error` (with Node's `code`) is set if the socket did not
   * close normally.
   */
  closed(error?: Error): void;
}

export interface Socket {
  /** `host:port` of the other end, as well as it is known. For the log. */
  readonly remoteAddress: string;
  /** A connection number that is unique among all processes that share the port. Set only if the port is shared. */
  readonly number?: number | undefined;
  /** True if the bytes cross a network without TLS. */
  readonly isPlainText?: boolean;
  /** Bytes written and not yet handed to the system. */
  readonly bufferedBytes: number;
  /**
   * Sets or replaces the handlers. An accepted socket delivers nothing until it has handlers, so call this within
   * `accept`.
   */
  handle(handlers: SocketHandlers): void;
  /**
   * Sends or buffers all of `bytes`. The caller must never change the bytes afterwards, unless `bufferedBytes` is 0
   * when the call returns. Returns false if the buffered data exceeds the socket's high-water mark: the caller should
   * then wait for `drained`. Writes after the socket has ended are ignored.
   */
  write(bytes: Uint8Array): boolean;
  /** Stops `data` events until `resume`. Incoming bytes are buffered at first, and then the sender is slowed down. */
  pause(): void;
  resume(): void;
  /** Sends the buffered data, and then closes the sending direction. The other direction stays open. */
  end(): void;
  /** Closes both directions at once, and discards the buffered data. `closed` is called afterwards. */
  destroy(): void;
}

export interface Listener {
  readonly port: number;
  /** Accepts no more connections. Existing ones stay open. */
  close(done: () => void): void;
}

/** Listens for and opens stream connections. `At` is the type of an address. */
export interface Sockets<At> {
  /**
   * Calls `done` with the listener, or with an error whose code is EADDRINUSE, EADDRNOTAVAIL, EACCES, …. `accept` must
   * call `handle` on the socket.
   */
  listen(address: At, accept: (socket: Socket) => void, done: (error?: Error, listener?: Listener) => void): void;
  /**
   * Opens a connection to `address`. Never throws: if the connection cannot be made, `handlers.closed` gets an error
   * with a code such as ECONNREFUSED.
   */
  connect(address: At, handlers: SocketHandlers): Socket;
}

/** The `remoteAddress` of every local socket. */
export const LOCAL_ADDRESS = 'local';

export interface Network extends Sockets<Address> {
  /**
   * Unix sockets between the processes of one host, addressed by a name of at most 107 bytes. They cost less than TCP.
   * Present only if this process is one of a node's several cores, and the system supports such sockets.
   */
  readonly local?: Sockets<string> | undefined;
}

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** Writes a log entry, and never throws. `event` is a constant in kebab-case, and variable data goes into `fields`. */
export type Log = (level: LogLevel, event: string, fields?: Readonly<Record<string, unknown>>) => void;

/** The machine resources that the process uses. */
export interface ProcessUsage {
  readonly processId: number;
  readonly residentBytes: number;
  /** The heap of the main thread. */
  readonly heapBytes: number;
  /** Memory outside the heap: buffers of the main thread, and memory that it shares with other threads. */
  readonly bufferBytes: number;
  /** Heap and buffers of other threads. */
  readonly threadBytes: number;
  /** Processor time since the process began, microseconds. */
  readonly cpuUserUs: number;
  readonly cpuSystemUs: number;
}

/** Reports how much CPU the process may use, and has used. The limit can change while it runs. No method throws. */
export interface Cpu {
  /**
   * The cores that the process may use: the smallest quota of its cgroup and that group's ancestors, or else the
   * available parallelism. The processes of one node each get an equal part. The value may be a second old.
   */
  limitCores(): number;
  /** The period over which the cgroup's CPU quota is enforced. Undefined without a quota. */
  periodMs(): number | undefined;
  /** The CPU time of all threads since the process began. Each call is a system call. */
  usedMs(): number;
}

/**
 * Shares settings between the processes of one host that clients see as one node. The settings have the names that the
 * CONFIG command uses.
 */
export interface SharedSettings {
  /** Sends settings changed here to the other processes. After `done`, new connections see them in every process. */
  tell(settings: Readonly<Record<string, string>>, done: () => void): void;
  /** Registers `apply`, which is called with the settings that other processes send. */
  take(apply: (settings: Readonly<Record<string, string>>) => void): void;
}

/** A certificate authority that is listed in the node's TLS files. */
export interface Authority {
  readonly id: string;
  readonly subject: string;
  readonly expiresAtMs: number;
}

export interface CertificateReport {
  /**
   * Why the TLS files on disk cannot be used. The node keeps using the files that it loaded earlier, but a restart
   * would fail.
   */
  readonly problem: string | undefined;
  /** The id of the authority that peers must trust. Undefined if the node has no peers that use TLS. */
  readonly root: string | undefined;
  readonly authorities: readonly Authority[];
}

export interface TlsStatus {
  /** When the node's certificate, or one that it depends on, expires. Milliseconds since 1970. */
  readonly expiresAtMs: number;
  /** Connections that were refused before or during their handshake. */
  readonly refusals: number;
  readonly certificates?: CertificateReport;
  /**
   * Tests the certificates with a trial handshake, now and whenever they change. `peerName` returns the host that peers
   * dial, or undefined while the node has no peers. Rejects with NODE_BAD_CONFIG.
   */
  verify?(peerName: () => string | undefined): Promise<void>;
}

/** Describes the workload that a starting node runs to warm up. It imitates the requests of a busy member. */
export interface WarmUpWork {
  /** Whether an always-writable database is in use. */
  readonly isAlwaysWritable: boolean;
  /** The highest shard count among the consistent databases. 0 if there is no consistent database. */
  readonly shards: number;
  /** How often clients have lately sent each command, by its name. */
  readonly commands: Readonly<Record<string, number>>;
  readonly valueBytes: number;
  /**
   * Called before each request with the fraction of the workload that is done, 0 to 1. Return false to end the warm-up.
   */
  readonly goesOn: (share: number) => boolean;
}

export interface WarmUpResult {
  readonly requests: number;
  /** The requests whose first reply was an error. */
  readonly errors: number;
}

export interface Runtime {
  readonly clock: Clock;
  readonly timers: Timers;
  /**
   * The timers for the timeouts of blocking commands. They also count `clock.advancedMs`. If absent, `timers` is used.
   */
  readonly clientTimers?: Timers;
  readonly random: Random;
  readonly secrets: Secrets;
  readonly mac: Mac;
  readonly network: Network;
  /** Present if `network` uses TLS. */
  readonly tls?: TlsStatus | undefined;
  readonly fileSystem: FileSystem;
  readonly tasks: TaskRunner;
  readonly log: Log;
  /** Returns the process's memory and CPU use, for INFO only. Absent if many nodes share the process. */
  readonly processUsage?: () => ProcessUsage;
  /** The process's CPU limit and use. If absent, the limit is unknown. */
  readonly cpu?: Cpu;
  /** The most files and connections that the process may have open at once. Absent: no limit. */
  readonly openFilesMax?: number | undefined;
  /** Shares CONFIG settings with the node's other processes. Absent if the node has only this process. */
  readonly sharedSettings?: SharedSettings | undefined;
  /**
   * How many milliseconds this turn of the event loop has worked so far. If absent, the scheduler assumes 0, and the
   * transport assumes that any turn may be long.
   */
  readonly workedMs?: () => number;
  /** Gives the runtime a chance to collect garbage. Called about every millisecond of a long turn. */
  readonly relieveMemory?: () => void;
  /**
   * Returns how much more memory this process can get, given the number of processes of its node. If absent, the
   * process gets no memory beyond its budget.
   */
  readonly spareMemoryBytes?: (processes: number) => number;
  /**
   * Returns the total milliseconds that the event loop has waited for events. If absent, requests are assumed to take
   * no time.
   */
  readonly idleMs?: () => number;
  /** How many turns the event loop has made. Absent if many nodes share it. */
  readonly turns?: () => number;
  /**
   * Reports the work that begins now (a command, a message or a job), or '' when it has ended. stats/pause-watch.ts
   * uses this to explain pauses of the event loop. Absent if many nodes share a process. Passing `nowMs` saves a clock
   * read.
   */
  readonly doing?: (what: string, nowMs?: number) => void;
  /**
   * Runs a sample workload, separate from the node's own requests, until V8 has compiled the code that serves it.
   * Absent if the node needs no warm-up.
   */
  readonly warmUp?: (work: WarmUpWork) => Promise<WarmUpResult>;
  /**
   * True if no other node can ever reach this one. The node then does not wait at its start for members to connect, and
   * creates a consistent database only when it is first used.
   */
  readonly isAlone?: boolean;
  /** Makes even small transactions run in several steps, so that a simulation tests the code for large ones. */
  readonly hasTinySteps?: boolean;
  /** Reports that the code path `name` was reached. The simulator counts these reports. */
  probe?(name: string): void;
  /** Called when the members know that this node wants to join, and the node waits to be admitted. */
  readonly waitsToJoin?: () => void;
}
