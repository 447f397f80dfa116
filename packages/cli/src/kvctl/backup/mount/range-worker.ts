/** The worker of a RangeThread. */
import { parentPort, workerData } from 'node:worker_threads';
import { StorageError } from '../storage/object-storage.ts';
import type { RangeRequest, RangeSource, RangeWorkerData } from './range-thread.ts';

const { moduleUrl, options, port, signal } = workerData as RangeWorkerData;
const read: RangeSource<unknown> = await (await import(moduleUrl)).openRangeSource(options);

function wake(value: number): void {
  Atomics.store(signal, 0, value);
  Atomics.notify(signal, 0);
}

port.on('message', async ([id, address, offset, length]: RangeRequest) => {
  try {
    // A buffer may share its memory with others, so a copy is transferred.
    const bytes = new Uint8Array(await read(address, offset, length));
    port.postMessage([id, bytes], [bytes.buffer]);
  } catch (error) {
    const code = error instanceof StorageError ? error.code : 'STORAGE_FAILED';
    port.postMessage([id, { code, message: (error as Error).message }]);
  }
  wake((Atomics.load(signal, 0) + 1) % 2 ** 31);
});
process.on('exit', () => wake(-1));
parentPort?.postMessage('ready');
