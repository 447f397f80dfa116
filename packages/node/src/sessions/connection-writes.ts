/** The last acknowledged write of a connection, which WAIT asks about. */
import { Buffer } from 'node:buffer';
import type { Consistency, WriteOutcome } from '@kvd/replication';
import type { DatabasePlace } from '../cluster/databases/database-layout.ts';

export interface LastWrite {
  readonly key: Uint8Array;
  /** Encoded version vector of the record after it. */
  readonly context: Uint8Array;
  readonly consistency: Consistency;
  /** The database of the key. */
  readonly database: number;
  /** The database's generation when the write was answered. In a later generation no node holds the write. */
  readonly generation: number;
}

const FIRST_BYTES = 128;

export class ConnectionWrites {
  /** Members that hold the last write, when that was a FLUSH: it is done once all do. */
  flushed: number | undefined;
  /** A copy of the key, then of the context. A view would keep its whole buffer in memory as long as the connection. */
  #bytes = Buffer.alloc(0);
  #keyEnd = 0;
  #end = 0;
  #consistency: Consistency | undefined;
  #database = 0;
  #generation = 0;

  get last(): LastWrite | undefined {
    if (this.#consistency === undefined) return undefined;
    const bytes = Buffer.from(this.#bytes);
    const [key, context] = [bytes.subarray(0, this.#keyEnd), bytes.subarray(this.#keyEnd, this.#end)];
    return { key, context, consistency: this.#consistency, database: this.#database, generation: this.#generation };
  }

  note(
    services: DatabasePlace,
    key: Uint8Array,
    consistency: Consistency,
    outcome: Pick<Extract<WriteOutcome, { status: 'ok' }>, 'context' | 'result'>,
  ): void {
    this.flushed = undefined;
    if (!outcome.result.applied) return;
    this.#keyEnd = key.length;
    this.#end = key.length + outcome.context.length;
    if (this.#end > this.#bytes.length) this.#bytes = Buffer.alloc(Math.max(FIRST_BYTES, this.#end));
    this.#bytes.set(key);
    this.#bytes.set(outcome.context, key.length);
    this.#consistency = consistency;
    this.#database = services.database;
    this.#generation = services.generation();
  }
}
