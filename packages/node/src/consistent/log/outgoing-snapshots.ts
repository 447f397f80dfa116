/**
 * Sends the applied state to members that the log no longer serves. It is read through cursors, which check every
 * block, so corruption does not spread. Each chunk is a table, and waits for the one before. A broken transfer starts again.
 *
 * A busy leader delegates the transfer to a follower, whose applied state is as good as its own. If that transfer breaks,
 * the leader sends the next one itself.
 */
import type { Buffer } from 'node:buffer';
import type { Snapshot } from '@kvd/lsm';
import { TableImageBuilder, tableSizeBytesOf } from '@kvd/lsm/internal';
import {
  type MemberId,
  nodeOf,
  type RaftMessage,
  type SnapshotPoint,
  type SnapshotRequest,
} from '@kvd/replication/internal';
import { type PieceSource, recordSource } from '../../peers/file-transfer.ts';
import type { Backlog } from '../../resources/background.ts';
import { type GroupContext, randomId, TICK_MS } from '../context.ts';
import { bufferOf } from '../pages/binary.ts';
import type { SendSnapshot } from '../protocol.ts';
import { FIRST_LOCAL_KEY } from './log-store.ts';
import type { Partition } from './replica-storage.ts';

const CHUNK_BYTES = 2 * 1024 * 1024;
/** A shard writes a chunk's records in one step. A database with one shard ingests it as a table. */
const CHUNK_RECORDS = { ingested: 4096, written: 256 };
const RECORDS_AT_ONCE = 32;
export const SNAPSHOT_SILENCE_MS = 20_000;

/** A transfer that a follower runs for this leader. */
interface Delegated {
  readonly request: SnapshotRequest;
  readonly node: string;
  silentMs: number;
}

interface Transfer {
  readonly request: SnapshotRequest;
  readonly message: RaftMessage;
  readonly partition: Partition;
  readonly snapshot: Snapshot;
  readonly backlog: Backlog;
  /** The last key that was put into a chunk. */
  lastKey?: Buffer;
  /** Set while a chunk is being read. */
  cancelRead?: (() => void) | undefined;
  chunks: number;
  isSent: boolean;
  silentMs: number;
}

export interface SnapshotHooks {
  /** Runs an event of the member. */
  readonly enter: (event: () => void) => void;
  readonly onEnded: (request: SnapshotRequest) => void;
  /** A chunk could not be read. Its transfer then ends by its timeout. */
  readonly onError: (error: unknown) => void;
}

export class OutgoingSnapshots {
  readonly #context: GroupContext;
  readonly #hooks: SnapshotHooks;
  readonly #transfers = new Map<number, Transfer>();
  /** The members to which a transfer has begun. */
  readonly #served = new Set<string>();
  readonly #delegated = new Map<number, Delegated>();
  /** The members whose transfer was delegated once. */
  readonly #onceDelegated = new Set<string>();

  constructor(context: GroupContext, hooks: SnapshotHooks) {
    this.#context = context;
    this.#hooks = hooks;
  }

  get count(): number {
    return this.#transfers.size + this.#delegated.size;
  }

  /** `point` must be the partition's applied state. `isPlanned`: the shard has all its replicas without this one. */
  start(request: SnapshotRequest, partition: Partition, point: SnapshotPoint, isPlanned: boolean): void {
    // A database with one shard has only one sender. At the planned pace, its move would take three times as long as others.
    const firstBacklog = this.#context.backlogOfTransfer(isPlanned && this.#context.shards > 1);
    // A snapshot that is slower than the clients' writes falls behind the log again, and would repeat for ever.
    const backlog = this.#served.has(request.to) ? 'blocking' : firstBacklog;
    this.#served.add(request.to);
    this.#begin(randomId(this.#context.runtime), request, partition, { point, backlog });
  }

  /** Returns false if the leader has to send the snapshot itself. */
  delegate(request: SnapshotRequest, node: string, baseIndex: number): boolean {
    if (this.#onceDelegated.has(request.to) || this.#served.has(request.to)) return false;
    this.#onceDelegated.add(request.to);
    const transfer = randomId(this.#context.runtime);
    const isSent = this.#context.send(node, { type: 'send-snapshot', transfer, baseIndex, ...request });
    if (isSent) this.#delegated.set(transfer, { request, node, silentMs: 0 });
    return isSent;
  }

  /** The follower's part. Without a `point`, it refuses. */
  startFor({ transfer, from, to, term }: SendSnapshot, partition: Partition, point: SnapshotPoint | undefined): void {
    if (point === undefined) return this.#report(transfer, from, true);
    const backlog = this.#context.backlogOfTransfer(false);
    this.#begin(transfer, { from, to, term }, partition, { point, backlog });
  }

  /** The follower has reported on a delegated transfer. */
  progressed(id: number, isOver: boolean): void {
    const delegated = this.#delegated.get(id);
    if (delegated === undefined) return;
    if (isOver) return this.#endDelegated(id, delegated);
    delegated.silentMs = 0;
    this.#served.add(delegated.request.to);
  }

  #begin(
    id: number,
    request: SnapshotRequest,
    partition: Partition,
    { point, backlog }: { readonly point: SnapshotPoint; readonly backlog: Backlog },
  ): void {
    const message: RaftMessage = { ...request, body: { type: 'snapshot', point } };
    const snapshot = partition.engine.snapshot();
    this.#transfers.set(id, { request, message, partition, snapshot, backlog, chunks: 0, isSent: false, silentMs: 0 });
    this.sendNext(id);
  }

  sendNext(id: number): void {
    const transfer = this.#transfers.get(id);
    if (transfer === undefined || transfer.cancelRead !== undefined) return;
    if (transfer.isSent) return this.#end(id, transfer);
    const { enter, onError } = this.#hooks;
    transfer.silentMs = 0;
    transfer.cancelRead = this.#context.fileTransfer.read(
      this.#nextTable(transfer),
      (table) => enter(() => this.#send(id, table)),
      (error) => enter(() => onError(error)),
    );
  }

  tick(): void {
    for (const [id, transfer] of this.#transfers) {
      transfer.silentMs += TICK_MS;
      if (transfer.silentMs > SNAPSHOT_SILENCE_MS) this.#end(id, transfer);
    }
    for (const [id, delegated] of this.#delegated) {
      delegated.silentMs += TICK_MS;
      if (delegated.silentMs > SNAPSHOT_SILENCE_MS) this.#endDelegated(id, delegated);
    }
  }

  /** Ends the transfers to or by the node, or all. */
  abort(node?: string): void {
    for (const [id, transfer] of this.#transfers)
      if (node === undefined || node === nodeOf(transfer.request.to)) this.#end(id, transfer);
    for (const [id, delegated] of this.#delegated)
      if (node === undefined || node === nodeOf(delegated.request.to) || node === delegated.node)
        this.#endDelegated(id, delegated);
  }

  #nextTable(transfer: Transfer): PieceSource<Buffer> {
    const [{ engine, prefix }, { snapshot }] = [transfer.partition, transfer];
    const builder = new TableImageBuilder(engine);
    const bytesMax = Math.min(CHUNK_BYTES, tableSizeBytesOf(engine), this.#context.fileTransfer.pieceBytesMax);
    const recordsMax = this.#context.shards > 1 ? CHUNK_RECORDS.written : CHUNK_RECORDS.ingested;
    let [bytes, records] = [0, 0];
    const step = (): Buffer | undefined => {
      const from = transfer.lastKey ? { gt: transfer.lastKey } : { gte: bufferOf(prefix) };
      using cursor = engine.cursor({ ...from, lt: bufferOf(prefix + FIRST_LOCAL_KEY), snapshot, fillCache: false });
      while (bytes < bytesMax && records < recordsMax) {
        transfer.isSent = !cursor.next();
        if (transfer.isSent) break;
        const { key, valueView } = cursor;
        builder.put(key.subarray(prefix.length), valueView);
        transfer.lastKey = key;
        bytes += key.length + valueView.length;
        if (++records % RECORDS_AT_ONCE === 0 && this.#context.scheduler.catchUp.isSliceSpent) return undefined;
      }
      return builder.finish();
    };
    return { ...recordSource(engine, step), backlog: transfer.backlog };
  }

  #send(id: number, table: Buffer): void {
    const transfer = this.#transfers.get(id);
    if (transfer === undefined) return;
    const { message, isSent: isLast } = transfer;
    transfer.cancelRead = undefined;
    transfer.silentMs = 0;
    const chunk = { transfer: id, number: transfer.chunks++, table, isLast, message };
    if (!this.#context.send(nodeOf(message.to), { type: 'chunk', ...chunk })) this.#end(id, transfer);
    else if (nodeOf(message.from) !== this.#context.self) this.#report(id, message.from, false);
  }

  #report(transfer: number, leader: MemberId, isOver: boolean): void {
    this.#context.send(nodeOf(leader), { type: 'snapshot-progress', transfer, isOver });
  }

  #endDelegated(id: number, { request }: Delegated): void {
    this.#delegated.delete(id);
    this.#hooks.onEnded(request);
  }

  #end(id: number, { snapshot, request, cancelRead }: Transfer): void {
    this.#transfers.delete(id);
    cancelRead?.();
    snapshot.release();
    if (nodeOf(request.from) === this.#context.self) this.#hooks.onEnded(request);
    else this.#report(id, request.from, true);
  }
}
