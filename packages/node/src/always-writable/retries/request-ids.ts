/** Numbers the requests that this node makes, and recognizes a forwarded batch that arrives twice. */
import { Buffer } from 'node:buffer';
import type { RequestHeader, RequestId } from '@kvd/replication';
import type { Placement } from '../../cluster/placement.ts';
import type { Runtime, Secrets } from '../../runtime/runtime.ts';
import type { Read, Routed } from '../requests/request.ts';

/** Longer than a forwarded batch may be on its way, by any clock that its coordinator believes. */
const REMEMBER_MS = 10_000;

/**
 * A random first request number below 2^48. A node whose disk was replaced runs with incarnation 1 again until others
 * correct it. If it numbered its requests from 1, they would be mistaken for those of its earlier life, and would
 * not be run.
 */
export function firstRequestNumber(secrets: Secrets): number {
  const bytes = Buffer.alloc(6);
  secrets.fill(bytes);
  return 1 + bytes.readUIntBE(0, 6);
}

export interface RequestIdsDependencies {
  readonly self: string;
  readonly incarnation: number;
  readonly placement: Placement;
  readonly runtime: Runtime;
}

export class RequestIds {
  readonly #deps: RequestIdsDependencies;
  #next: number;

  constructor(deps: RequestIdsDependencies) {
    this.#deps = deps;
    this.#next = firstRequestNumber(deps.runtime.secrets);
  }

  /** Reserves `requests` numbers, and returns the first. */
  reserve(requests: number): number {
    return (this.#next += requests) - requests;
  }

  next(): RequestId {
    return { entry: this.#deps.self, incarnation: this.#deps.incarnation, n: this.#next++ };
  }

  /** A header with an id of its own. */
  header(remainingMs: number): RequestHeader {
    const ringEpoch = this.#deps.placement.ring.epoch;
    return { id: this.next(), remainingMs, ringEpoch, slotPhase: 0, keyspace: 0, keyspaceVersion: 0, traceId: 0 };
  }

  /** The header of the batch that begins with this request. */
  headerOf(
    { database: keyspace, ringEpoch, keyspaceVersion, traceId }: Read | Routed,
    remainingMs: number,
  ): RequestHeader {
    return { id: this.next(), remainingMs, ringEpoch, slotPhase: 0, keyspace, keyspaceVersion, traceId };
  }
}

/** Remembers each id for between one and two times REMEMBER_MS. */
export class RecentRequests {
  #recent = new Map<string, Set<number>>();
  #older = new Map<string, Set<number>>();
  #sinceMs = -Infinity;

  /** Remembers the id, and returns whether it is new. Each life of a node has its own random numbers. */
  add({ entry, n }: RequestId, now: number): boolean {
    if (now - this.#sinceMs >= REMEMBER_MS) {
      this.#older = this.#recent;
      this.#recent = new Map();
      this.#sinceMs = now;
    }
    let numbers = this.#recent.get(entry);
    if (numbers === undefined) this.#recent.set(entry, (numbers = new Set()));
    if (numbers.has(n) || this.#older.get(entry)?.has(n) === true) return false;
    numbers.add(n);
    return true;
  }
}

/** The header with the remaining time. A write that runs after that time could replace the client's later writes. */
export function afterWait(header: RequestHeader, waitedMs: number): RequestHeader {
  return { ...header, remainingMs: Math.max(0, Math.floor(header.remainingMs - waitedMs)) };
}
