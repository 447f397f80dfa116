/**
 * CAUSAL ON: within one connection a read never shows less than what the connection has read or written before of the key
 * (read your writes, monotonic reads), whatever R is and whichever replica answers.
 *
 * For each key, in one database and one generation of it, the session keeps the context that it has seen. A read must
 * find a record that has seen all of it: replicas are asked repeatedly until the merge of their answers has seen it. At
 * the timeout the read fails; it never silently returns stale data. The table is bounded. Once a key is dropped from
 * it, the session no longer knows what it has seen of that key. From then on, keys that are not in the table are read
 * from all N owners, which must all be sure of their log.
 *
 * A context that was seen long ago is no longer required: its writes are on all owners, and its deletes may be
 * forgotten.
 */
import { Buffer } from 'node:buffer';
import {
  type Consistency,
  decodeRecordContext,
  decodeSeen,
  type HybridTime,
  leafBytes,
  murmur3,
  type ReadOutcome,
  VersionVector,
  type WriteOperation,
  type WriteOutcome,
} from '@kvd/replication';
import type { KeyRequests, NodeServices } from '../database/cluster-services.ts';
import type { RequestOptions } from '../always-writable/requests/request.ts';

/** Keys whose context a session remembers. */
const KEYS_MAX = 4096;
/** The delay before a retry, when all reachable replicas were asked and the answer was still stale. */
const RETRY_AFTER_MS = 20;
const HASH_SEED = 0x63617573;

interface Seen {
  readonly context: VersionVector;
  /** When the context was last updated. */
  readonly mark: HybridTime;
}

interface Caller {
  readonly services: NodeServices;
  readonly via?: KeyRequests | undefined;
}

export class CausalSession {
  /** In order of use, the latest last. */
  readonly #seen = new Map<string, Seen>();
  readonly #keysMax: number;
  /** True once a key was dropped: a key that is not in the table may still have been seen. */
  isForgetful = false;

  constructor(keysMax = KEYS_MAX) {
    this.#keysMax = keysMax;
  }

  get size(): number {
    return this.#seen.size;
  }

  /**
   * Notes a record that was read without `read`, in that generation of its database. Returns false if the record may
   * lack something that the session has seen.
   */
  observe(services: NodeServices, generation: number, key: Uint8Array, record: Uint8Array | undefined): boolean {
    const name = nameOf(services.database, generation, key);
    const seen = this.#seen.get(name);
    const context = record === undefined ? VersionVector.EMPTY : decodeRecordContext(record);
    if (seen === undefined ? this.isForgetful : !services.isStable(seen.mark) && !context.includes(seen.context))
      return false;
    if (record !== undefined) this.#note(services, name, context);
    return true;
  }

  /** Notes the record that one of the session's writes has made. */
  wrote(services: NodeServices, generation: number, key: Uint8Array, context: VersionVector): void {
    this.#note(services, nameOf(services.database, generation, key), context);
  }

  read(
    { services, via = services }: Caller,
    key: Uint8Array,
    consistency: Consistency,
    done: (outcome: ReadOutcome) => void,
    options: RequestOptions | undefined,
  ): void {
    const madeIn = { generation: services.generation() };
    const name = nameOf(services.database, madeIn.generation, key);
    const deadlineMs = services.runtime.clock.monotonicMs() + consistency.timeoutMs;
    const settle = (outcome: ReadOutcome): void => {
      if (outcome.status === 'ok' && outcome.record !== undefined)
        this.#note(services, nameOf(services.database, madeIn.generation, key), decodeRecordContext(outcome.record));
      done(outcome);
    };
    const seen = this.#seen.get(name);
    if (seen === undefined) {
      const from = this.isForgetful ? fromAllOwners(consistency) : consistency;
      via.read(key, from, settle, { ...options, madeIn });
      return;
    }
    const attempt = (timeoutMs: number): void => {
      const includes = services.isStable(seen.mark) ? {} : { includes: seen.context };
      via.read(key, { ...consistency, timeoutMs }, judge, { ...options, ...includes, madeIn });
    };
    const judge = (outcome: ReadOutcome): void => {
      const leftMs = deadlineMs - services.runtime.clock.monotonicMs() - RETRY_AFTER_MS;
      if (outcome.status === 'ok' || outcome.reason !== 'quorum' || leftMs < 1) settle(outcome);
      else {
        services.runtime.probe?.('causal-read-again');
        services.runtime.timers.set(RETRY_AFTER_MS, () => attempt(Math.max(1, leftMs)));
      }
    };
    attempt(consistency.timeoutMs);
  }

  write(
    { services, via = services }: Caller,
    key: Uint8Array,
    operation: WriteOperation,
    consistency: Consistency,
    done: (outcome: WriteOutcome) => void,
    options: RequestOptions | undefined,
  ): void {
    const madeIn = options?.madeIn ?? { generation: services.generation() };
    const settle = (outcome: WriteOutcome): void => {
      if (outcome.status === 'ok') this.wrote(services, madeIn.generation, key, decodeSeen(outcome.context).vector);
      done(outcome);
    };
    via.write(key, operation, consistency, settle, { ...options, madeIn });
  }

  #note(services: NodeServices, name: string, context: VersionVector): void {
    const before = this.#seen.get(name);
    this.#seen.delete(name);
    const isKnown = before !== undefined && !services.isStable(before.mark);
    this.#seen.set(name, { context: isKnown ? before.context.join(context) : context, mark: services.mark() });
    if (this.#seen.size <= this.#keysMax) return;
    const [oldest] = this.#seen.keys();
    this.#seen.delete(oldest as string);
    this.isForgetful = true;
  }
}

function fromAllOwners(consistency: Consistency): Consistency {
  return { ...consistency, r: consistency.n, pr: consistency.n };
}

/**
 * The table's name for a key in one generation of its database, so nothing seen before a flush applies after it. The
 * name is short for any key. If two keys collide, they only wait for each other's writes needlessly.
 */
function nameOf(database: number, generation: number, key: Uint8Array): string {
  const hash = Buffer.from(leafBytes(murmur3(key, key.length, HASH_SEED))).toString('latin1');
  return `${database} ${generation} ${hash}`;
}
