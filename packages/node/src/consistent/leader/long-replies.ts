/** Replies that are too long to hold in memory. Each goes on, piece by piece, on a frozen view of the database. */
import { Buffer } from 'node:buffer';
import type { Engine } from '@kvd/lsm';
import type { DiskWait } from '@kvd/lsm/internal';
import { type LongRead, type Piece, Refused, type RespProtocol } from '@kvd/redis';
import { OpenReads } from '../../requests/open-reads.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import { randomId } from '../context.ts';
import type { Result } from '../protocol.ts';
import type { PagedStore } from '../store/paged-store.ts';

const PIECE_BYTES = 512 * 1024;

interface Beginning {
  readonly protocol: RespProtocol;
  /** What the store has read so far. */
  readonly first: Buffer;
  readonly diskWait: DiskWait;
}

interface LongReply {
  readonly diskWait: DiskWait;
  next(): Piece;
  close(): void;
}

export class LongReplies {
  readonly #engine: Engine;
  readonly #open: OpenReads<LongReply>;

  constructor(engine: Engine, runtime: Runtime) {
    this.#engine = engine;
    // The names of another leader must not match.
    this.#open = new OpenReads(runtime, randomId(runtime));
  }

  /** Call it before any later transaction runs. */
  begin(store: PagedStore, { protocol, first, diskWait }: Beginning): Result {
    const [engine, read] = [this.#engine, store.unfinished as LongRead];
    const snapshot = engine.snapshot();
    store.keys.changes.freeze({
      getSync: (key) => engine.getSync(key, { snapshot }),
      cursor: (range) => engine.cursor({ ...range, snapshot }),
    });
    store.budget.lift();
    const close = (): void => {
      read.close();
      snapshot.release();
    };
    const next = (): Piece => diskWait.run(() => store.readOn(read, protocol, PIECE_BYTES));
    return this.#partial(first, { diskWait, next, close });
  }

  /** Calls back when `next` is unlikely to wait for the disk. */
  whenLoaded(name: string, done: () => void): void {
    const reply = this.#open.peek(name);
    if (reply === undefined) done();
    else reply.diskWait.whenLoaded(done);
  }

  /** Throws Refused, or what the engine does. */
  next(name: string, isWanted: boolean): Result {
    const reply = this.#open.take(name);
    try {
      if (reply === undefined || !isWanted) throw new Refused('ERR kvd: the rest of the reply is no longer available');
      const { bytes, isLast } = reply.next();
      if (!isLast) return this.#partial(bytes, reply);
      reply.close();
      return { status: 'ok', replies: [bytes] };
    } catch (error) {
      reply?.close();
      throw error;
    }
  }

  stop(): void {
    this.#open.stop();
  }

  #partial(bytes: Buffer, reply: LongReply): Result {
    return { status: 'partial', replies: [bytes, Buffer.from(this.#open.put(reply))] };
  }
}
