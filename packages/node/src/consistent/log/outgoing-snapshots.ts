/**
 * Sends the applied state to members that the log no longer serves. It is read through a cursor, which checks every
 * block, so corruption does not spread. Each chunk is a table, and waits for the one before. A broken transfer starts again.
 */
import type { Cursor, Engine } from '@kvd/lsm';
import { TableImageBuilder, tableSizeBytesOf } from '@kvd/lsm/internal';
import { nodeOf, type RaftMessage, type SnapshotPoint, type SnapshotRequest } from '@kvd/replication/internal';
import { type GroupContext, randomId, TICK_MS } from '../context.ts';
import { FIRST_LOCAL_KEY } from './log-store.ts';

const CHUNK_BYTES = 2 * 1024 * 1024;
const CHUNK_RECORDS = 4096;
export const SNAPSHOT_SILENCE_MS = 20_000;

interface Transfer {
  readonly request: SnapshotRequest;
  readonly message: RaftMessage;
  readonly engine: Engine;
  readonly cursor: Cursor;
  chunks: number;
  isSent: boolean;
  silentMs: number;
}

export class OutgoingSnapshots {
  readonly #context: GroupContext;
  readonly #onEnded: (request: SnapshotRequest) => void;
  readonly #transfers = new Map<number, Transfer>();

  constructor(context: GroupContext, onEnded: (request: SnapshotRequest) => void) {
    this.#context = context;
    this.#onEnded = onEnded;
  }

  /** `point` must be the engine's applied state. */
  start(request: SnapshotRequest, engine: Engine, point: SnapshotPoint): void {
    const id = randomId(this.#context.runtime);
    const message: RaftMessage = { ...request, body: { type: 'snapshot', point } };
    const cursor = engine.cursor({ lt: FIRST_LOCAL_KEY, fillCache: false });
    this.#transfers.set(id, { request, message, engine, cursor, chunks: 0, isSent: false, silentMs: 0 });
    this.sendNext(id);
  }

  sendNext(id: number): void {
    const transfer = this.#transfers.get(id);
    if (transfer === undefined) return;
    if (transfer.isSent) return this.#end(id, transfer);
    const { engine, cursor, message } = transfer;
    const builder = new TableImageBuilder(engine);
    const bytesMax = Math.min(CHUNK_BYTES, tableSizeBytesOf(engine), this.#context.throttle.pieceBytesMax);
    for (let bytes = 0, records = 0; bytes < bytesMax && records < CHUNK_RECORDS; records++) {
      transfer.isSent = !cursor.next();
      if (transfer.isSent) break;
      const { key, valueView } = cursor;
      builder.put(key, valueView);
      bytes += key.length + valueView.length;
    }
    transfer.silentMs = 0;
    const chunk = {
      transfer: id,
      number: transfer.chunks++,
      table: builder.finish(),
      isLast: transfer.isSent,
      message,
    };
    if (!this.#context.send(nodeOf(message.to), { type: 'chunk', ...chunk })) this.#end(id, transfer);
  }

  tick(): void {
    for (const [id, transfer] of this.#transfers) {
      transfer.silentMs += TICK_MS;
      if (transfer.silentMs > SNAPSHOT_SILENCE_MS) this.#end(id, transfer);
    }
  }

  /** Ends the transfers to the node, or all. */
  abort(node?: string): void {
    for (const [id, transfer] of this.#transfers)
      if (node === undefined || node === nodeOf(transfer.request.to)) this.#end(id, transfer);
  }

  #end(id: number, { cursor, request }: Transfer): void {
    this.#transfers.delete(id);
    cursor.close();
    this.#onEnded(request);
  }
}
