/** The receipts of each batch, on disk. docs/reference/formats.md has the keys. */
import type { Command } from '@kvd/redis';
import { fields } from '@kvd/replication/internal';
import { COMMAND, type List, PackedList } from '../../requests/packed-list.ts';
import type { Partition } from '../log/replica-storage.ts';
import { afterPrefix, type Binary, binaryOf, binaryOfNumber, bufferOf, numberAt } from '../pages/binary.ts';
import { type RawChange, STEP_BYTES } from '../pages/effects.ts';
import { RESULT, type Result } from '../protocol.ts';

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

const RECEIPTS = list(
  structure<SessionReceipts>({
    node: nodeId,
    session: number,
    tasks: list(structure({ id: number, results: list(RESULT), messages: PackedList.field(COMMAND) })),
  }),
);
const [RECORD, PIECE] = ['r', 'q'];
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

export class Receipts {
  #lastNumber = 0;

  /** The receipts of each batch, with their keys. Pieces that no record refers to have none. Throws what the engine does. */
  *load(partition: Partition): Generator<readonly [readonly Binary[], readonly SessionReceipts[]], void> {
    const pieces = Map.groupBy(under(partition, PIECE), ([address]) => numberAt(address, PIECE.length));
    for (const [address, value] of under(partition, RECORD)) {
      this.#lastNumber = numberAt(address, RECORD.length);
      const own = pieces.get(this.#lastNumber) ?? [];
      pieces.delete(this.#lastNumber);
      const whole = own.length > 0 && fields.decode(RECEIPTS, Buffer.concat(own.map(([, piece]) => piece)));
      const receipts = whole && value.equals(summaryOf(whole)) ? whole : fields.decode(RECEIPTS, value);
      yield [[address, ...own.map(([key]) => key)], receipts];
    }
    yield [[...pieces.values()].flat().map(([key]) => key), []];
  }

  /** Large receipts are cut into pieces, because the engine holds several copies of the value that it writes. */
  changesFor(receipts: readonly SessionReceipts[], sizeHint: number, mayCut: boolean): RawChange[] {
    const name = binaryOfNumber(++this.#lastNumber);
    const value = fields.encode(RECEIPTS, receipts, sizeHint);
    if (value.length <= 2 * STEP_BYTES || !mayCut) return [[RECORD + name, value]];
    const changes: RawChange[] = [[RECORD + name, summaryOf(receipts)]];
    for (let at = 0; at < value.length; at += STEP_BYTES)
      changes.push([PIECE + name + binaryOfNumber(at), value.subarray(at, at + STEP_BYTES)]);
    return changes;
  }
}
