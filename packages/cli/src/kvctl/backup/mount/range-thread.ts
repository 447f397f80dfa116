/**
 * Lets synchronous code, such as the engine's cursors, read from a source that is asynchronous. The source runs in a
 * worker thread. Requests run there concurrently, and the calling thread blocks only when it needs a reply.
 */
import { once } from 'node:events';
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads';
import { StorageError, type StorageErrorCode } from '../storage/object-storage.ts';
import type { PendingRange, RangeRequests } from './range-cache.ts';

const FROM_SOURCES = import.meta.url.endsWith('.ts');

/** Resolves to exactly `length` bytes. A source module exports `openRangeSource(options)`, which resolves to one. */
export type RangeSource<Address> = (address: Address, offset: number, length: number) => Promise<Buffer>;

export interface RangeWorkerData {
  readonly moduleUrl: string;
  readonly options: unknown;
  readonly port: MessagePort;
  /** One number: it changes with each reply, and is negative once the worker has ended. */
  readonly signal: Int32Array;
}

export type RangeRequest = readonly [id: number, address: unknown, offset: number, length: number];
export type RangeResult = Uint8Array | { readonly code: StorageErrorCode; readonly message: string };

export class RangeThread<Address> implements RangeRequests<Address>, AsyncDisposable {
  readonly #worker: Worker;
  readonly #port: MessagePort;
  readonly #signal = new Int32Array(new SharedArrayBuffer(4));
  readonly #unanswered = new Map<number, { result?: RangeResult }>();
  #nextId = 0;

  private constructor(moduleUrl: string, options: unknown) {
    const { port1, port2: port } = new MessageChannel();
    this.#port = port1;
    this.#worker = new Worker(new URL(`./range-worker.${FROM_SOURCES ? 'ts' : 'js'}`, import.meta.url), {
      execArgv: FROM_SOURCES ? ['--conditions=source'] : [],
      workerData: { moduleUrl, options, port, signal: this.#signal } satisfies RangeWorkerData,
      transferList: [port],
    });
  }

  /** `options` and addresses are cloned for the worker, so they must be plain data. */
  static async start<Address>(moduleUrl: string, options: unknown): Promise<RangeThread<Address>> {
    const thread = new RangeThread<Address>(moduleUrl, options);
    await once(thread.#worker, 'message');
    // The next read reports that the worker has ended.
    thread.#worker.on('error', () => {});
    return thread;
  }

  request(address: Address, offset: number, length: number): PendingRange {
    const reply: { result?: RangeResult } = {};
    this.#unanswered.set(this.#nextId, reply);
    this.#port.postMessage([this.#nextId++, address, offset, length] satisfies RangeRequest);
    return () => {
      while (reply.result === undefined) this.#receive();
      if (reply.result instanceof Uint8Array) return reply.result;
      throw new StorageError(reply.result.code, reply.result.message);
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#worker.terminate();
    Atomics.store(this.#signal, 0, -1);
    this.#port.close();
  }

  #receive(): void {
    const seen = Atomics.load(this.#signal, 0);
    if (seen < 0) throw new StorageError('STORAGE_FAILED', 'the thread that reads the files has ended');
    const received = receiveMessageOnPort(this.#port);
    if (received === undefined) {
      Atomics.wait(this.#signal, 0, seen);
      return;
    }
    const [id, result] = received.message as [number, RangeResult];
    (this.#unanswered.get(id) as { result?: RangeResult }).result = result;
    this.#unanswered.delete(id);
  }
}
