/** Answers optimistic reads for all shards that this node leads. It keeps nothing between the two rounds of a read. */
import type { Buffer } from 'node:buffer';
import { SMALL_REQUEST_BYTES } from '../../resources/memory-account.ts';
import { Fifo } from '../../runtime/fifo.ts';
import type { DatabaseContext } from '../context.ts';
import { bytesOfAll } from '../protocol.ts';
import { NEVER_MS } from '../store/expiry.ts';
import type { Confirmations } from './confirmations.ts';
import type { KeyVersions } from './key-versions.ts';
import {
  type ReadAnswer,
  type ReadRequest,
  type RunRequest,
  type RunSinceRequest,
  type Support,
  shardsOfRequest,
  type Unvalidated,
  type ValidateRequest,
} from './messages.ts';
import type { ShardReader } from './shard-reader.ts';

/** Replies that wait for their confirmation, or for the end of the turn. */
const HELD_BYTES_MAX = 4 * SMALL_REQUEST_BYTES;
const HELD_TICKS_MAX = 10;
const NONE: readonly Buffer[] = [];

export interface ServerParts {
  readonly context: DatabaseContext;
  readonly versions: KeyVersions;
  readonly confirmations: Confirmations;
  /** Undefined unless this node leads the shard. */
  readonly readerOf: (shard: number) => ShardReader | undefined;
  readonly soon: () => void;
}

interface Sender {
  readonly node: string;
  /** The leaders that the entry node has confirmed with its requests, as one of their voters. */
  readonly confirmed: readonly ShardReader[];
}

interface Queued {
  readonly from: Sender;
  readonly request: ReadRequest;
  /** Its keys have been prefetched, so it is declined if it meets a cold disk again. */
  readonly isLoaded: boolean;
}

interface Held {
  readonly from: Sender;
  readonly id: number;
  readonly readers: readonly ShardReader[];
  readonly bytes: number;
  readonly unvalidated: Unvalidated | undefined;
  ticks: number;
}

export class ReadServer {
  readonly #parts: ServerParts;
  readonly #queue = new Fifo<Queued>();
  #held = new Set<Held>();
  /** By entry node. */
  #answers = new Map<string, ReadAnswer[]>();
  #heldBytes = 0;
  #unsentBytes = 0;

  constructor(parts: ServerParts) {
    this.#parts = parts;
  }

  get hasRequests(): boolean {
    return this.#queue.length > 0;
  }

  get hasAnswers(): boolean {
    return this.#answers.size > 0;
  }

  receive(node: string, requests: readonly ReadRequest[], all: readonly Support[]): void {
    const from = { node, confirmed: [] as ShardReader[] };
    for (const support of all) {
      const reader = this.#parts.readerOf(support.shard);
      if (reader?.leader.isReady() && reader.isConfirmedBy(support)) from.confirmed.push(reader);
    }
    for (const request of requests) this.#queue.push({ from, request, isLoaded: false });
  }

  readonly work = (): void => {
    const { runtime, scheduler, nowMs } = this.#parts.context;
    const [startMs, clockMs] = [runtime.clock.monotonicMs(), Math.floor(nowMs())];
    scheduler.clients.noteRequest(startMs);
    for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
      const { from, request, isLoaded } = next;
      const outcome = request.kind === 'validate' ? this.#validate(from, request) : this.#run(from, request, clockMs);
      if (outcome === 'cold' && !isLoaded) this.#load(from, request as RunRequest | RunSinceRequest);
      else if (outcome !== true) this.#answer(from, { id: request.id, replies: undefined, unvalidated: undefined });
      if (this.#unsentBytes > SMALL_REQUEST_BYTES || runtime.clock.monotonicMs() > startMs + scheduler.workMs) return;
    }
  };

  takeAnswers(): ReadonlyMap<string, readonly ReadAnswer[]> {
    const answers = this.#answers;
    this.#answers = new Map();
    this.#unsentBytes = 0;
    return answers;
  }

  tick(): void {
    for (const held of this.#held)
      if (++held.ticks > HELD_TICKS_MAX || !held.readers.every(({ leader }) => leader.isReady()))
        this.#release(held, undefined);
    // An old Set with many deletions keeps its former values alive until a major garbage collection.
    this.#held = new Set(this.#held);
  }

  #run(from: Sender, request: RunRequest | RunSinceRequest, clockMs: number): boolean | 'cold' {
    const { versions } = this.#parts;
    const { id, protocol, reads } = request;
    const shards = shardsOfRequest(request);
    const readers = this.#readersOf(shards);
    if (readers === undefined || this.#heldBytes > HELD_BYTES_MAX) return false;
    const nowMs = readers.reduce((latest, { leader }) => Math.max(latest, leader.runner.nowMs), clockMs);
    for (const { leader } of readers) leader.runner.adoptTime(nowMs);
    const dependencies = { buckets: [], validUntilMs: NEVER_MS };
    const replies: Buffer[] = [];
    let bytes = 0;
    for (const { shard, command } of reads) {
      const reply = readers[shards.indexOf(shard)]?.read(command, protocol, dependencies);
      if (reply === 'cold') return reply;
      if (reply === undefined || (bytes += reply.length) > SMALL_REQUEST_BYTES) return false;
      replies.push(reply);
    }
    const { buckets, validUntilMs } = dependencies;
    const isWhole = request.kind === 'run' && request.isWhole;
    const isUnchanged = request.kind === 'run-since' && versions.isCurrent(request.version, buckets);
    const { version } = isUnchanged ? request : versions;
    const unvalidated = isWhole ? undefined : { nowMs, validUntilMs, readSet: { version, shards, buckets } };
    if (isWhole || isUnchanged) this.#hold({ from, id, readers, bytes, unvalidated, ticks: 0 }, replies, buckets);
    else this.#answer(from, { id, replies, unvalidated });
    return true;
  }

  /** Declining would cost more: the entry node would send a request to each shard, one after another. */
  #load(from: Sender, request: RunRequest | RunSinceRequest): void {
    const byShard = Map.groupBy(request.reads, ({ shard }) => shard);
    let left = byShard.size;
    const loaded = (): void => {
      if (--left > 0) return;
      this.#queue.push({ from, request, isLoaded: true });
      this.#parts.soon();
    };
    for (const [shard, reads] of byShard) {
      const commands = reads.map(({ command }) => command);
      (this.#parts.readerOf(shard) as ShardReader).leader.prefetch(commands, loaded);
    }
  }

  #validate(from: Sender, { id, nowMs, readSet }: ValidateRequest): boolean {
    const readers = this.#readersOf(readSet.shards);
    if (readers === undefined || !this.#parts.versions.isCurrent(readSet.version, readSet.buckets)) return false;
    for (const { leader } of readers) leader.runner.adoptTime(nowMs);
    this.#hold({ from, id, readers, bytes: 0, unvalidated: undefined, ticks: 0 }, NONE, readSet.buckets);
    return true;
  }

  #readersOf(shards: readonly number[]): readonly ShardReader[] | undefined {
    const readers = shards.map(this.#parts.readerOf);
    return readers.every((reader): reader is ShardReader => reader?.leader.isReady() === true) ? readers : undefined;
  }

  /** What was read may be uncommitted, and its leader may be deposed. */
  #hold(held: Held, replies: readonly Buffer[], buckets: readonly number[]): void {
    let left = 2 * held.readers.length;
    const count = (): void => {
      if (--left === 0) this.#release(held, replies);
    };
    this.#held.add(held);
    this.#heldBytes += held.bytes;
    for (const reader of held.readers) {
      reader.leader.whenCommitted(buckets, count);
      if (held.from.confirmed.includes(reader)) count();
      else this.#parts.confirmations.add(reader, count);
    }
  }

  #release(held: Held, replies: readonly Buffer[] | undefined): void {
    if (!this.#held.delete(held)) return;
    this.#heldBytes -= held.bytes;
    this.#answer(held.from, { id: held.id, replies, unvalidated: held.unvalidated });
  }

  #answer({ node: to }: Sender, answer: ReadAnswer): void {
    const answers = this.#answers.get(to);
    if (answers === undefined) this.#answers.set(to, [answer]);
    else answers.push(answer);
    this.#unsentBytes += bytesOfAll(answer.replies ?? NONE);
    this.#parts.soon();
  }
}
