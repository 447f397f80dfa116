/** The entry point of the worker thread. It answers the calls of the host (thread.ts). */
import { Buffer } from 'node:buffer';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { EmbeddedError } from '../errors.ts';
import type { Plan, Request, WorkerMessage } from '../messages.ts';
import { Cluster } from './cluster.ts';

// Each thread has its own pool. See POOLED_BYTES in the node's start-node.ts.
Buffer.poolSize = 8 * 1024;

const host = parentPort as MessagePort;
const tell = (message: WorkerMessage): void => host.postMessage(message);
const cluster = new Cluster(workerData as Plan, tell);

host.on('message', async ({ name, argument }: Request) => {
  try {
    tell({ kind: 'result', value: await cluster[name](argument as never) });
  } catch (error) {
    const code = error instanceof EmbeddedError ? error.code : 'EMBEDDED_UNAVAILABLE';
    tell({ kind: 'error', code, message: (error as Error).message });
  }
});
