/** Replies that take long, or are too long to hold in memory. Each goes on, step by step, on a frozen view of the database. */
import { Buffer } from 'node:buffer';
import type { Engine, Snapshot } from '@kvd/lsm';
import type { DiskWait } from '@kvd/lsm/internal';
import { OpenReads } from '../../database/executor/open-reads.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import { randomId } from '../context.ts';
import type { Result } from '../protocol.ts';
import type { PagedStore } from '../store/paged-store.ts';
import { FIRST_PIECE_BYTES, type ReplyBuilder } from '../store/reply-builder.ts';
import type { Job } from '../../database/executor/long-work.ts';

const PIECE_BYTES = 512 * 1024;

export class LongReply {
  readonly store: PagedStore;
  readonly diskWait: DiskWait;
  readonly builder: ReplyBuilder;
  pieceBytes: number = FIRST_PIECE_BYTES;
  readonly #snapshot: Snapshot;

  /** Make it before any later transaction runs. */
  constructor(engine: Engine, store: PagedStore, diskWait: DiskWait) {
    this.store = store;
    this.diskWait = diskWait;
    this.builder = store.unfinished as ReplyBuilder;
    this.#snapshot = store.keys.changes.freeze(engine);
  }

  close(): void {
    this.builder.close();
    this.#snapshot.release();
  }
}

export class LongReplies {
  /** Those that wait for their client to take a piece. */
  readonly open: OpenReads<LongReply>;

  constructor(runtime: Runtime) {
    // The names of another leader must not match.
    this.open = new OpenReads(runtime, randomId(runtime));
  }

  /** Throws Refused, or what the engine does. The limits of a transaction apply only to the first piece. */
  *nextPiece(reply: LongReply): Job<Result> {
    const { builder, store } = reply;
    let name: string | undefined;
    try {
      while (!builder.step(reply.pieceBytes)) yield;
      if (builder.isComplete) return { status: 'ok', replies: [builder.take()] };
      store.budget.lift();
      reply.pieceBytes = PIECE_BYTES;
      name = this.open.put(reply);
      return { status: 'partial', replies: [builder.take(), Buffer.from(name)] };
    } finally {
      if (name === undefined) reply.close();
    }
  }
}
