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

/**
 * The requests of one incarnation of one node. A busy node remembers 200,000 requests, and the collector visits every
 * object again and again. So a request has only one, its answer.
 */
interface Sender {
  readonly entry: string;
  readonly incarnation: number;
  /** The number of the first request that came. Differences from it are small integers, which V8 keeps in place. */
  readonly first: number;
  /**
   * By the request's number, less `first`: the encoded reply, one character per byte, or RUNNING. Unlike a view, a
   * string does not keep a larger buffer alive.
   */
  readonly answers: Map<number, string>;
  /** How many places of the queue are this sender's. */
  queued: number;
}

const RUNNING = '';

const ANSWER_TYPE = messageType({ kind: 'forward-reply', stream: 0, outcome: NOT_KEPT });

/** This many expired requests stay in the queue before they are removed together. */
const FORGOTTEN_MAX = 4096;

export class RequestMemory {
  readonly #senders = new Map<string, Sender[]>();
  /**
   * The requests in expiry order, from `#next` on, as three columns. A Map would be slow here: each search for its
   * oldest entry skips all deleted entries again.
   */
  readonly #queue = { senders: [] as Sender[], numbers: [] as number[], untils: [] as number[] };
  #next = 0;
  readonly #keepMs: number;

  constructor(keepMs: number) {
    this.#keepMs = keepMs;
  }

  /** 'new' (and remembered from now on), 'running', or the outcome it had. */
  begin(id: RequestId, now: number): 'new' | 'running' | WriteOutcome {
    this.#expire(now);
    const sender = this.#senderOf(id) ?? this.#addSender(id);
    const number = id.n - sender.first;
    const known = sender.answers.get(number);
    if (known !== undefined) return known === RUNNING ? 'running' : decoded(known);
    sender.answers.set(number, RUNNING);
    sender.queued++;
    this.#queue.senders.push(sender);
    this.#queue.numbers.push(number);
    this.#queue.untils.push(now + this.#keepMs);
    return 'new';
  }

  end(id: RequestId, outcome: WriteOutcome): void {
    const sender = this.#senderOf(id);
    if (sender?.answers.has(id.n - sender.first)) sender.answers.set(id.n - sender.first, encoded(outcome));
  }

  /** Forgets a request that was not run. If it comes again, its time still counts from its first coming. */
  forget(id: RequestId): void {
    const sender = this.#senderOf(id);
    sender?.answers.delete(id.n - sender.first);
  }

  #senderOf({ entry, incarnation }: RequestId): Sender | undefined {
    return this.#senders.get(entry)?.find((sender) => sender.incarnation === incarnation);
  }

  #addSender({ entry, incarnation, n }: RequestId): Sender {
    const sender = { entry, incarnation, first: n, answers: new Map(), queued: 0 };
    this.#senders.set(entry, [...(this.#senders.get(entry) ?? []), sender]);
    return sender;
  }

  #removeSender(sender: Sender): void {
    const others = this.#senders.get(sender.entry)?.filter((each) => each !== sender) ?? [];
    if (others.length === 0) this.#senders.delete(sender.entry);
    else this.#senders.set(sender.entry, others);
  }

  #expire(now: number): void {
    const { senders, numbers, untils } = this.#queue;
    for (; this.#next < senders.length; this.#next++) {
      if ((untils[this.#next] as number) > now && senders.length - this.#next <= REMEMBERED_MAX) break;
      const sender = senders[this.#next] as Sender;
      sender.answers.delete(numbers[this.#next] as number);
      if (--sender.queued === 0) this.#removeSender(sender);
    }
    if (this.#next < FORGOTTEN_MAX) return;
    for (const column of [senders, numbers, untils]) column.splice(0, this.#next);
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
