/** The entry node's side of optimistic reads. It never resends: a read that fails here runs as an ordinary request. */
import type { Buffer } from 'node:buffer';
import type { RespProtocol } from '@kvd/redis';
import type { ReadAnswer, ReadRequest, ShardRead, Unvalidated } from './messages.ts';
import { TICK_MS } from '../context.ts';

/** A round ends after this time, or after this share of the request's timeout, which then begins anew. */
const ROUND = { msMax: 1000, share: 1 / 4 };

/** The replies in order, the text of an error reply, or undefined if the reads have to run as an ordinary request. */
type ReadOutcome = readonly Buffer[] | string | undefined;

export type ReadDone = (outcome: ReadOutcome, rounds: number) => void;

interface OpenRead {
  readonly parts: Part[];
  readonly replies: Buffer[];
  readonly done: ReadDone;
  readonly roundMs: number;
  awaited: number;
  rounds: number;
}

/** What one node does for a read. */
interface Part {
  readonly of: OpenRead;
  readonly node: string;
  readonly reads: ShardRead[];
  /** The places of their replies. */
  readonly places: number[];
  /** That of its latest request. */
  id: number;
  ticks: number;
  /** The version in its `run-since` request. */
  since: number | undefined;
  unvalidated: Unvalidated | undefined;
}

export class ReadClient {
  readonly #leaderOf: (shard: number) => string | undefined;
  /** A version that each node has had. */
  readonly #versions = new Map<string, number>();
  #awaited = new Map<number, Part>();
  /** By node. */
  #unsent = new Map<string, ReadRequest[]>();
  #lastId: number;

  /** `firstId` must be random, so that no answer to an earlier process counts. `leaderOf` names only nodes in reach. */
  constructor(firstId: number, leaderOf: (shard: number) => string | undefined) {
    this.#lastId = firstId;
    this.#leaderOf = leaderOf;
  }

  get hasRequests(): boolean {
    return this.#unsent.size > 0;
  }

  /** Returns false if a shard has no leader in reach. Otherwise `done` is called once, in a later event. */
  read(reads: readonly ShardRead[], protocol: RespProtocol, timeoutMs: number, done: ReadDone): boolean {
    const roundMs = Math.min(ROUND.msMax, ROUND.share * timeoutMs);
    const open: OpenRead = { roundMs, parts: [], replies: new Array(reads.length), done, awaited: 0, rounds: 1 };
    for (let place = 0; place < reads.length; place++) {
      const read = reads[place] as ShardRead;
      const node = this.#leaderOf(read.shard);
      if (node === undefined) return false;
      const part = open.parts.find((each) => each.node === node);
      if (part === undefined)
        open.parts.push({
          of: open,
          node,
          reads: [read],
          places: [place],
          id: 0,
          ticks: 0,
          since: undefined,
          unvalidated: undefined,
        });
      else {
        part.reads.push(read);
        part.places.push(place);
      }
    }
    const isWhole = open.parts.length === 1;
    for (const part of open.parts) {
      const id = ++this.#lastId;
      const version = (part.since = isWhole ? undefined : this.#versions.get(part.node));
      if (version === undefined) this.#ask(part, { kind: 'run', id, protocol, isWhole, reads: part.reads });
      else this.#ask(part, { kind: 'run-since', id, protocol, version, reads: part.reads });
    }
    return true;
  }

  takeRequests(): ReadonlyMap<string, readonly ReadRequest[]> {
    const unsent = this.#unsent;
    this.#unsent = new Map();
    return unsent;
  }

  receive(answers: readonly ReadAnswer[]): void {
    for (const { id, replies, unvalidated } of answers) {
      const part = this.#awaited.get(id);
      if (part === undefined) continue;
      if (replies === undefined) this.#end(part.of, undefined);
      else this.#answered(part, replies, unvalidated);
    }
  }

  /** Gives up the reads that wait for this node. */
  lost(node: string): void {
    this.#endWhere((part) => part.node === node, undefined);
  }

  tick(): void {
    const hasMoved = ({ reads, node }: Part): boolean => reads.some(({ shard }) => this.#leaderOf(shard) !== node);
    this.#endWhere((part) => TICK_MS * part.ticks++ >= part.of.roundMs || hasMoved(part), undefined);
    // An old Map with many deletions keeps its former values alive until a major garbage collection.
    this.#awaited = new Map(this.#awaited);
  }

  stop(error: string): void {
    this.#endWhere(() => true, error);
  }

  #answered(part: Part, replies: readonly Buffer[], unvalidated: Unvalidated | undefined): void {
    const open = part.of;
    this.#awaited.delete(part.id);
    for (let i = 0; i < replies.length; i++) open.replies[part.places[i] as number] = replies[i] as Buffer;
    part.unvalidated = unvalidated;
    if (unvalidated !== undefined && !isValidated(part)) this.#versions.set(part.node, unvalidated.readSet.version);
    if (--open.awaited > 0) return;
    if (unvalidated === undefined) open.done(open.replies, open.rounds);
    else this.#validate(open);
  }

  /** The read's time is the latest of its nodes' times. No key that it has seen may have expired by then. */
  #validate(open: OpenRead): void {
    let nowMs = 0;
    let validUntilMs = Infinity;
    for (const { unvalidated } of open.parts) {
      nowMs = Math.max(nowMs, (unvalidated as Unvalidated).nowMs);
      validUntilMs = Math.min(validUntilMs, (unvalidated as Unvalidated).validUntilMs);
    }
    if (validUntilMs <= nowMs) return this.#end(open, undefined);
    if (open.parts.every(isValidated)) return open.done(open.replies, open.rounds);
    open.rounds++;
    for (const part of open.parts)
      this.#ask(part, {
        kind: 'validate',
        id: ++this.#lastId,
        nowMs,
        readSet: (part.unvalidated as Unvalidated).readSet,
      });
  }

  #ask(part: Part, request: ReadRequest): void {
    part.id = request.id;
    part.ticks = 0;
    part.of.awaited++;
    this.#awaited.set(request.id, part);
    const unsent = this.#unsent.get(part.node);
    if (unsent === undefined) this.#unsent.set(part.node, [request]);
    else unsent.push(request);
  }

  #endWhere(isOver: (part: Part) => boolean, outcome: ReadOutcome): void {
    for (const open of new Set([...this.#awaited.values()].filter(isOver).map(({ of }) => of)))
      this.#end(open, outcome);
  }

  #end({ parts, done }: OpenRead, outcome: ReadOutcome): void {
    for (const { id } of parts) this.#awaited.delete(id);
    done(outcome, 0);
  }
}

function isValidated({ since, unvalidated }: Part): boolean {
  return since !== undefined && since === unvalidated?.readSet.version;
}
