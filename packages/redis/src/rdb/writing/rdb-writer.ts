/** Writes an RDB file in chunks. A large collection is read twice, because its length comes before its elements. */
import { Buffer } from 'node:buffer';
import { Crc64 } from '../crc64.ts';
import { PLAIN_LAYOUTS, type PlainType } from './plain-layouts.ts';
import { RdbBuilder } from './rdb-builder.ts';
import { isValkey, OPCODE, type RdbElement, TYPE, type ValueType } from '../rdb-format.ts';
import { NotInTarget, type RdbTarget } from './rdb-targets.ts';
import { StreamBuilder } from './stream-builder.ts';
import { itemOfElement } from '../stream-elements.ts';

export interface WrittenKey {
  readonly database: number;
  readonly key: Buffer;
  readonly type: ValueType;
  readonly expiresAtMs: number | undefined;
  /** Each call must give the same elements. */
  elements(): Iterable<RdbElement>;
}

const CHUNK_BYTES = 256 * 1024;
const ELEMENT_OVERHEAD_BYTES = 64;
/** Redis does not load a later expiry time of a field. It is in the year 10889. */
const FIELD_EXPIRY_MS_MAX = 2 ** 48 - 1;

export class RdbWriter {
  readonly #target: RdbTarget;
  readonly #checksum = new Crc64();
  #out = new RdbBuilder();
  #database: number | undefined;

  /** `libraries`: the code of each function library. */
  constructor(target: RdbTarget, libraries: readonly Buffer[]) {
    this.#target = target;
    this.#out.bytes(Buffer.from(`${isValkey(target.version) ? 'VALKEY0' : 'REDIS00'}${target.version}`));
    for (const code of libraries) this.#out.byte(OPCODE.function).string(code);
  }

  /** Yields the chunks that the key completes. Throws NotInTarget. */
  add(key: WrittenKey): Generator<Buffer> {
    return key.type === 'stream' ? this.#addStream(key) : this.#addPlain(key, key.type);
  }

  /** Returns the last chunk. No server loads a file without it. */
  finish(): Buffer {
    this.#out.byte(OPCODE.end);
    return Buffer.concat([this.#take(), this.#checksum.digest()]);
  }

  *#addPlain(key: WrittenKey, type: PlainType): Generator<Buffer> {
    const first: RdbElement[] = [];
    let [count, bytes, latestMs] = [0, 0, 0];
    for (const element of key.elements()) {
      if (bytes < CHUNK_BYTES) first.push(element);
      count++;
      bytes += ELEMENT_OVERHEAD_BYTES + element.name.length + element.value.length;
      latestMs = Math.max(latestMs, element.expiresAtMs ?? 0);
    }
    if (count === 0) return;
    if (type === 'json' && !this.#target.hasJson)
      throw new NotInTarget(
        'is a JSON document; give --target redis-8.0 or later, or add +json if the server has that module, as in valkey-9+json',
      );
    const plain = type === 'json' && this.#target.doubles === 'binary' ? 'binaryJson' : type;
    const { code, begin, add } = PLAIN_LAYOUTS[latestMs > 0 ? this.#expiringHash(latestMs) : plain];
    this.#beginKey(key, code);
    begin?.(this.#out, count);
    for (const element of first.length === count ? first : key.elements()) {
      add(this.#out, element);
      if (this.#out.sizeBytes >= CHUNK_BYTES) yield this.#take();
    }
  }

  #expiringHash(latestMs: number): PlainType {
    if (!this.#target.hasFieldExpiry)
      throw new NotInTarget(
        'has fields with a deadline; give --target redis-7.4, valkey-9 or later, or remove the deadlines with HPERSIST',
      );
    if (isValkey(this.#target.version)) return 'expiringHashOfValkey';
    if (latestMs > FIELD_EXPIRY_MS_MAX)
      throw new NotInTarget('has a field that expires after the year 10889; remove that deadline with HPERSIST');
    return 'expiringHash';
  }

  *#addStream(key: WrittenKey): Generator<Buffer> {
    const { backLengths } = this.#target;
    const [counted, written] = [new StreamBuilder(), new StreamBuilder(backLengths)];
    for (const element of key.elements()) {
      counted.add(itemOfElement(element));
      counted.take();
    }
    if (counted.hasAmbiguousSize && backLengths === undefined)
      throw new NotInTarget(
        'has a stream value of a length that servers store differently; give --target redis-7.0, redis-7.4, redis-8.8 or valkey-9, or use --format resp',
      );
    this.#beginKey(key, TYPE.stream2);
    this.#out.length(counted.nodeCount);
    for (const element of key.elements()) {
      written.add(itemOfElement(element));
      if (this.#out.bytes(written.take()).sizeBytes >= CHUNK_BYTES) yield this.#take();
    }
  }

  #beginKey({ database, key, expiresAtMs }: WrittenKey, code: number): void {
    if (database !== this.#database) this.#out.byte(OPCODE.selectDatabase).length(database);
    this.#database = database;
    if (expiresAtMs !== undefined) this.#out.byte(OPCODE.expireMs).int64(expiresAtMs);
    this.#out.byte(code).string(key);
  }

  #take(): Buffer {
    const { view } = this.#out;
    this.#out = new RdbBuilder();
    this.#checksum.update(view);
    return view;
  }
}
