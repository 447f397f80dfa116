/**
 * What each batch stores beside its effects: its stamp and its receipts. docs/internals/formats.md has the keys.
 *
 * The time of a batch is stored with its receipts where possible, which saves each replica a record. Only a later batch
 * removes receipts, so the highest stored time is always that of the last batch.
 */
import type { Command } from '@kvd/redis';
import { ByteReader, ByteWriter, fields } from '@kvd/replication/internal';
import { COMMAND, type List, PackedList } from '../../resources/packed-list.ts';
import type { Partition } from '../log/replica-storage.ts';
import { afterPrefix, type Binary, binaryOf, binaryOfNumber, bufferOf, numberAt } from '../pages/binary.ts';
import { type RawChange, STEP_BYTES } from '../pages/page-effects.ts';
import { RESULT, type Result } from '../protocol.ts';
import { Fifo } from '../../runtime/fifo.ts';

const { list, nodeId, number, structure } = fields;

interface SessionReceipts {
  readonly node: string;
  readonly session: number;
  readonly tasks: readonly {
    readonly id: number;
    readonly results: readonly Result[];
    readonly messages: List<Command>;
  }[];
}

/** When and in which group a batch was made. */
export interface Stamp {
  readonly nowMs: number;
  readonly epoch: number | undefined;
}

interface StoreOptions {
  readonly stamp: Record<keyof Stamp, number>;
  readonly sizeHint: number;
  /** Whether a request has a receipt already. The one with the highest number counts, so no old key may be reused. */
  readonly replacesEarlier: boolean;
}

/** How many obsolete records wait to be overwritten, and the size up to which one may. */
const REUSED = { records: 128, bytes: 512 };
const RECEIPTS = list(
  structure<SessionReceipts>({
    node: nodeId,
    session: number,
    tasks: list(structure({ id: number, results: list(RESULT), messages: PackedList.field(COMMAND) })),
  }),
);
const STAMP = structure<Record<keyof Stamp, number>>({ nowMs: number, epoch: number });
const [RECORD, PIECE, STAMP_ADDRESS] = ['r', 'q', 't'];
const UNREADABLE: Result = {
  status: 'aborted',
  replies: [Buffer.from('-UNCERTAIN kvd: the request has run, but a later version has stored its reply\r\n')],
};

/** What stands in for receipts that are in pieces. A leader that knows no pieces still runs nothing twice. */
function summaryOf(receipts: readonly SessionReceipts[]): Buffer {
  const short = receipts.map(({ tasks, ...session }) => ({
    ...session,
    tasks: tasks.map(({ id, results }) => ({ id, results: results.map(() => UNREADABLE), messages: [] })),
  }));
  return fields.encode(RECEIPTS, short);
}

export function* under({ engine, prefix }: Partition, family: Binary): Generator<readonly [Binary, Buffer], void> {
  using cursor = engine.cursor({ gte: bufferOf(prefix + family), lt: bufferOf(afterPrefix(prefix + family)) });
  while (cursor.next()) yield [binaryOf(cursor.key).slice(prefix.length), cursor.value];
}

/** Where the receipts of one batch are stored. */
export interface ReceiptRecord {
  readonly addresses: readonly Binary[];
  readonly isReusable: boolean;
  /** How many requests still need it. */
  tasks: number;
}

export class Receipts {
  /** After `load`, that of the last batch. Later only its epoch stays current. */
  stamp: Stamp = { nowMs: 0, epoch: undefined };
  #lastNumber = 0;
  /** The next batch deletes these. */
  #obsolete: Binary[] = [];
  /** Later batches overwrite these, which saves the engine a key and a tombstone for each. */
  readonly #reusable = new Fifo<Binary>();

  /** The receipts of each batch, with their keys. Pieces that no record refers to have none. Throws what the engine does. */
  *load(partition: Partition): Generator<readonly [readonly Binary[], readonly SessionReceipts[]], void> {
    const stamp = partition.engine.getSync(bufferOf(partition.prefix + STAMP_ADDRESS));
    if (stamp !== undefined) this.stamp = fields.decode(STAMP, stamp);
    const pieces = Map.groupBy(under(partition, PIECE), ([address]) => numberAt(address, PIECE.length));
    for (const [address, value] of under(partition, RECORD)) {
      this.#lastNumber = numberAt(address, RECORD.length);
      const own = pieces.get(this.#lastNumber) ?? [];
      pieces.delete(this.#lastNumber);
      const whole = own.length > 0 && fields.decode(RECEIPTS, Buffer.concat(own.map(([, piece]) => piece)));
      const receipts = whole && value.equals(summaryOf(whole)) ? whole : this.#decode(value);
      yield [[address, ...own.map(([key]) => key)], receipts];
    }
    yield [[...pieces.values()].flat().map(([key]) => key), []];
  }

  #decode(value: Buffer): readonly SessionReceipts[] {
    const reader = new ByteReader(value, 'REPLICATION_BAD_RECORD');
    const receipts = RECEIPTS.read(reader);
    if (reader.remaining > 0) this.stamp = { ...this.stamp, nowMs: Math.max(this.stamp.nowMs, reader.varint()) };
    reader.end();
    return receipts;
  }

  /** Returns the change that stores the stamp in a record of its own. */
  storeStamp(stamp: Record<keyof Stamp, number>): RawChange {
    this.stamp = stamp;
    return [STAMP_ADDRESS, fields.encode(STAMP, stamp)];
  }

  /** No request needs the record any more. */
  release({ addresses, isReusable }: ReceiptRecord): void {
    if (isReusable && this.#reusable.length < REUSED.records) this.#reusable.push(addresses[0] as Binary);
    else this.#obsolete.push(...addresses);
  }

  takeDeletions(): RawChange[] {
    const changes = this.#obsolete.map((address): RawChange => [address, undefined]);
    this.#obsolete = [];
    return changes;
  }

  /**
   * Adds the changes that store the stamp and the receipts. Large ones are cut into pieces, because the engine holds
   * several copies of the value that it writes.
   */
  store(changes: RawChange[], receipts: readonly SessionReceipts[], options: StoreOptions): ReceiptRecord {
    const [{ stamp }, writer] = [options, new ByteWriter(options.sizeHint)];
    RECEIPTS.write(writer, receipts);
    const isWhole = writer.length <= 2 * STEP_BYTES;
    if (isWhole && stamp.epoch === this.stamp.epoch) writer.varint(stamp.nowMs);
    else changes.push(this.storeStamp(stamp));
    const value = writer.finish();
    if (isWhole) {
      const reused = options.replacesEarlier ? undefined : this.#reusable.shift();
      const address = reused ?? RECORD + binaryOfNumber(++this.#lastNumber);
      changes.push([address, value]);
      return { addresses: [address], isReusable: value.length <= REUSED.bytes, tasks: 0 };
    }
    const [name, first] = [binaryOfNumber(++this.#lastNumber), changes.length];
    changes.push([RECORD + name, summaryOf(receipts)]);
    for (let at = 0; at < value.length; at += STEP_BYTES)
      changes.push([PIECE + name + binaryOfNumber(at), value.subarray(at, at + STEP_BYTES)]);
    return { addresses: changes.slice(first).map(([address]) => address), isReusable: false, tasks: 0 };
  }
}
