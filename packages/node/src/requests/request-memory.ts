/**
 * Remembers the requests that this node has coordinated, so that a repeated or late copy of a forwarded write is answered, not
 * run again: run again, it would supersede what was written since. Bounded in time and in number.
 */
import { Buffer } from 'node:buffer';
import {
  decodeMessage,
  encodeMessage,
  messageType,
  type RequestHeader,
  type RequestId,
  type WriteOutcome,
} from '@kvd/replication';
import type { Secrets } from '../runtime/runtime.ts';
import type { NodeParts } from './node-parts.ts';

const REMEMBERED_MAX = 200_000;
/** A longer value in an outcome (from GETDEL, say) is not kept: thousands of them would fill the node's memory. */
const VALUE_BYTES_MAX = 256;

const NOT_KEPT: WriteOutcome = {
  status: 'indeterminate',
  reason: 'quorum',
  detail: 'the request was run before, and its answer was too long to be remembered',
};

interface Remembered {
  readonly key: string;
  readonly until: number;
  /**
   * The encoded reply, one character per byte. A string needs a fifth of the objects and, unlike a view, does not keep
   * a larger buffer alive.
   */
  answer: string | undefined;
}

const ANSWER_TYPE = messageType({ kind: 'forward-reply', stream: 0, outcome: NOT_KEPT });

/** This many expired requests stay in the queue before they are removed together. */
const FORGOTTEN_MAX = 4096;

export class RequestMemory {
  readonly #requests = new Map<string, Remembered>();
  /**
   * The requests in expiry order, from `#next` on. A Map would be slow here: each search for its oldest entry skips all
   * deleted entries again.
   */
  #line: Remembered[] = [];
  #next = 0;
  readonly #keepMs: number;

  constructor(keepMs: number) {
    this.#keepMs = keepMs;
  }

  /** 'new' (and remembered from now on), 'running', or the outcome it had. */
  begin(id: RequestId, now: number): 'new' | 'running' | WriteOutcome {
    this.#expire(now);
    const key = keyOf(id);
    const known = this.#requests.get(key);
    if (known !== undefined) return known.answer === undefined ? 'running' : decoded(known.answer);
    const request = { key, until: now + this.#keepMs, answer: undefined };
    this.#requests.set(key, request);
    this.#line.push(request);
    return 'new';
  }

  end(id: RequestId, outcome: WriteOutcome): void {
    const known = this.#requests.get(keyOf(id));
    if (known !== undefined) known.answer = encoded(outcome);
  }

  /** Forgets a request that was not run. */
  forget(id: RequestId): void {
    this.#requests.delete(keyOf(id));
  }

  #expire(now: number): void {
    for (let request = this.#line[this.#next]; request !== undefined; request = this.#line[++this.#next]) {
      if (request.until > now && this.#requests.size <= REMEMBERED_MAX) break;
      // The entry differs if the request was not run and has been started again since.
      if (this.#requests.get(request.key) === request) this.#requests.delete(request.key);
    }
    if (this.#next < FORGOTTEN_MAX) return;
    this.#line = this.#line.slice(this.#next);
    this.#next = 0;
  }
}

function encoded(outcome: WriteOutcome): string {
  const valueBytes = outcome.status === 'ok' ? (outcome.result.value?.length ?? 0) : 0;
  const kept = valueBytes > VALUE_BYTES_MAX ? NOT_KEPT : outcome;
  return encodeMessage({ kind: 'forward-reply', stream: 0, outcome: kept }, 0).toString('latin1');
}

function decoded(answer: string): WriteOutcome {
  const { message } = decodeMessage(ANSWER_TYPE, Buffer.from(answer, 'latin1'));
  if (message.kind !== 'forward-reply') throw new TypeError('an answer is a forward-reply');
  return message.outcome;
}

/**
 * A random first request number below 2^48. A node whose disk was replaced runs with incarnation 1 again until others
 * correct it. If it numbered its requests from 1, they would be mistaken for those of its earlier life, and be answered
 * with the old outcomes without being run.
 */
export function firstRequestNumber(secrets: Secrets): number {
  const bytes = Buffer.alloc(6);
  secrets.fill(bytes);
  return 1 + bytes.readUIntBE(0, 6);
}

function keyOf(id: RequestId): string {
  return `${id.n}.${id.incarnation}.${id.entry}`;
}

/** Headers of the requests that this node makes, each with an id of its own. */
export class RequestHeaders {
  readonly #parts: Pick<NodeParts, 'self' | 'incarnation' | 'placement'>;
  #nextRequest: number;

  constructor(parts: Pick<NodeParts, 'self' | 'incarnation' | 'placement' | 'runtime'>) {
    this.#parts = parts;
    this.#nextRequest = firstRequestNumber(parts.runtime.secrets);
  }

  /**
   * `keyspaceVersion` is the version of the settings that the request uses. `requests` is how many request numbers it
   * reserves, starting at its id.
   */
  next(remainingMs: number, keyspace: number, keyspaceVersion: number, requests: number): RequestHeader {
    const n = this.#nextRequest;
    this.#nextRequest += requests;
    return {
      id: { entry: this.#parts.self, incarnation: this.#parts.incarnation, n },
      remainingMs,
      ringEpoch: this.#parts.placement.ring.epoch,
      slotPhase: 0,
      keyspace,
      keyspaceVersion,
      traceId: 0,
    };
  }
}
