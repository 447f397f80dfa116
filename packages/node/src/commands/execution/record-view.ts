/** A read-only transaction over records that the entry node has read. A command's `read` cannot tell it from a real one. */
import type { Buffer } from 'node:buffer';
import { decodeTrustedRecord, type LiveValue, plainValue, winner } from '@kvd/replication';
import { Refused, WRONG_TYPE } from '../../shard/transaction-limits.ts';
import type { Call } from '../command-spec.ts';
import type { KeyReader } from '../../shard/transaction.ts';

export type EncodedRecords = readonly (Uint8Array | undefined)[];

export class RecordView implements KeyReader {
  /** True once a collection was taken to exist. Its header may outlive its last element, and only an owner can tell. */
  isUnsure = false;
  readonly #call: Call;
  readonly #keys: readonly Buffer[];
  readonly #records: EncodedRecords;
  #nowMs: number | undefined;

  /** `keys` are the very buffers that the commands will ask for. */
  constructor(call: Call, keys: readonly Buffer[], records: EncodedRecords) {
    this.#call = call;
    this.#keys = keys;
    this.#records = records;
  }

  get nowMs(): number {
    return (this.#nowMs ??= this.#call.services.nowMs());
  }

  valueOf(key: Buffer): LiveValue | undefined {
    const bytes = this.#bytesOf(key);
    const value = bytes && winner(decodeTrustedRecord(bytes), this.nowMs);
    if (value === undefined) this.#call.session.clients.keyMisses++;
    else this.#call.session.clients.keyHits++;
    return value;
  }

  find(key: Buffer): LiveValue | undefined {
    const value = this.valueOf(key);
    this.isUnsure ||= value?.collection === 'mark';
    return value;
  }

  stringOf(key: Buffer): Uint8Array | undefined {
    const bytes = this.#bytesOf(key);
    const plain = bytes && plainValue(bytes, 'string');
    if (plain !== undefined) {
      this.#call.session.clients.keyHits++;
      return plain;
    }
    const value = this.find(key);
    if (value?.collection === 'mark') throw new Refused(WRONG_TYPE);
    return value?.bytes;
  }

  #bytesOf(key: Buffer): Uint8Array | undefined {
    return this.#records[this.#keys.indexOf(key)];
  }
}
