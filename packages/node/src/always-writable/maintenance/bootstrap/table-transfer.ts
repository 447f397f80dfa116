/**
 * Lets anti-entropy bootstrap a replica by transferring whole tables. A table that is small, or cannot be ingested, is
 * merged record by record.
 */
import { Buffer } from 'node:buffer';
import { type KeyRange, TableImage, tableSizeBytesOf } from '@kvd/lsm/internal';
import {
  addressOfStorageKey,
  FAMILY,
  keyAddressOf,
  prefixEnd,
  type ReplicaItem,
  slotOfAddress,
  type SlotSpan,
  storageKey,
} from '@kvd/replication';
import { asBuffer, fields, type TablePage, type TableRequest, type TableTransfer } from '@kvd/replication/internal';
import { badState } from '../../../errors.ts';
import type { LocalReplicaStore } from '../anti-entropy/local-replica-store.ts';
import { DERIVED_DATA } from './derived-data.ts';
import { OutgoingPage, type OutgoingPageDependencies } from './outgoing-page.ts';
import { type IngestionDependencies, PageIngestion } from './page-ingestion.ts';

/** A table below this share of the usual size is not worth a file. */
const TABLE_SHARE_MIN = 1 / 32;
/** The most data that the store compares with its own records in one turn. */
const PIECE_MAX = { records: 768, bytes: 1024 * 1024 };

export interface TableTransferDependencies extends OutgoingPageDependencies, IngestionDependencies {
  readonly store: Pick<LocalReplicaStore, 'merge' | 'mergeConfirmed'>;
  readonly probe: (name: string) => void;
}

export class BootstrapTables implements Omit<TableTransfer, 'isSupported'> {
  readonly #deps: TableTransferDependencies;

  constructor(dependencies: TableTransferDependencies) {
    this.#deps = dependencies;
  }

  read(request: TableRequest, done: (page: TablePage | undefined) => void): void {
    new OutgoingPage(this.#deps, request, done).run();
  }

  merge(page: TablePage, done: (error?: Error) => void, spans: readonly SlotSpan[]): void {
    this.#deps.background.noteBacklog(this.#deps.backlogOfRebuild(spans.map(({ slot }) => slot)));
    this.#merge(page, spans).then(
      () => done(),
      (error: Error) => {
        this.#deps.unreadable(error);
        done(error);
      },
    );
  }

  async #merge({ table, derived, items }: TablePage, spans: readonly SlotSpan[]): Promise<void> {
    const { engine, store, probe } = this.#deps;
    const image = table.length === 0 ? undefined : new TableImage(asBuffer(table));
    if (image !== undefined && table.length >= tableSizeBytesOf(engine) * TABLE_SHARE_MIN) {
      const contested = await new PageIngestion(this.#deps, image, fields.decode(DERIVED_DATA, derived), {
        slots: spans.map(({ slot }) => slot),
        ranges: () => spans.flatMap((span) => this.#rangesOf(span)),
        isWanted: () => spans.every(({ slot }) => this.#deps.copies.isMissing(slot)),
      }).run();
      if (contested !== undefined) {
        probe('table-ingested');
        return this.#whileHeld(spans, (done) => store.mergeConfirmed([...contested, ...items], done));
      }
    }
    for (const piece of inPieces(recordsOf(image, items), spans))
      await this.#whileHeld(spans, (done) => store.merge(piece.items, done, piece.spans));
  }

  /**
   * Returns the engine key ranges of the records in a span of a slot. The ranges include all elements of the span's
   * last key, because this node may have more elements than the source node.
   */
  #rangesOf({ slot, after, until }: SlotSpan): KeyRange[] {
    const { databases, generations } = this.#deps;
    const from = after.length === 0 ? undefined : storageKey(after, FAMILY.records, Buffer.of(0));
    const to = until.length === 0 ? undefined : prefixEnd(storageKey(keyAddressOf(until), FAMILY.records));
    return databases.prefixes(slot, FAMILY.records, generations).flatMap((prefix) => {
      const end = prefixEnd(prefix) as Buffer;
      const [gte, lt] = [from?.compare(prefix) === 1 ? from : prefix, to?.compare(end) === -1 ? to : end];
      return gte.compare(lt) < 0 ? { gte, lt } : [];
    });
  }

  /**
   * Runs `merge` if this node still holds all slots of `spans`, and rejects if it does not. Records must not be stored
   * in a slot that this node has dropped during the transfer.
   */
  #whileHeld(spans: readonly SlotSpan[], merge: (done: (error?: Error) => void) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      if (!spans.every(({ slot }) => this.#deps.placement.holds(slot))) reject(badState('the slots have moved away'));
      else merge((error) => (error === undefined ? resolve() : reject(error)));
    });
  }
}

/** All records of a page, in order. */
export function* recordsOf(image: TableImage | undefined, items: readonly ReplicaItem[]): Generator<ReplicaItem> {
  let next = 0;
  for (const [key, record] of image?.entries() ?? []) {
    const address = addressOfStorageKey(key, FAMILY.records);
    for (let item = items[next]; item && Buffer.compare(item.address, address) < 0; item = items[++next]) yield item;
    yield { address, record };
  }
  yield* items.slice(next);
}

/** Splits the records into pieces limited by `PIECE_MAX`. Yields each piece with the address ranges that it covers. */
function* inPieces(
  records: Iterable<ReplicaItem>,
  spans: readonly SlotSpan[],
): Generator<{ readonly items: readonly ReplicaItem[]; readonly spans: readonly SlotSpan[] }> {
  let [items, bytes, rest]: [ReplicaItem[], number, readonly SlotSpan[]] = [[], 0, spans];
  for (const item of records) {
    if (items.length >= PIECE_MAX.records || bytes >= PIECE_MAX.bytes) {
      const { address } = items.at(-1) as ReplicaItem;
      const at = rest.findIndex(({ slot }) => slot === slotOfAddress(address));
      const cut = rest[at] as SlotSpan;
      yield { items, spans: [...rest.slice(0, at), { ...cut, until: address }] };
      [items, bytes, rest] = [[], 0, [{ ...cut, after: address }, ...rest.slice(at + 1)]];
    }
    items.push(item);
    bytes += item.record.length;
  }
  yield { items, spans: rest };
}
