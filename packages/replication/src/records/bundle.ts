/**
 * Records that were written as one travel as one: a bundle stands where a single record would, under the address of the key that the request was
 * about. Whoever keeps it takes it apart, and keeps all of it or nothing. docs/internals/formats.md "Bundles".
 *
 *   format u8 | receipt, if the format says so | count | per record: address, record | per watched key: address, context
 *
 * The record of a key stands before those of its elements: it says which of them are gone. The watched keys of a
 * transaction are not stored. Owners use them to detect a concurrent change.
 */
import { ByteReader, ByteWriter, arrayFor } from '../wire/encoding.ts';
import type { ReplicaItem } from '../wire/messages.ts';

/** The format byte of a bundle. A single record begins with a different one. */
const FORMAT = 0xb0;
const FORMAT_WITH_RECEIPT = 0xb1;
const ITEM_BYTES_MIN = 2;
/** Enough for two lengths. */
const LENGTHS_BYTES = 8;

export function isBundle(record: Uint8Array): boolean {
  return record[0] === FORMAT || hasReceipt(record);
}

export function hasReceipt(record: Uint8Array): boolean {
  return record[0] === FORMAT_WITH_RECEIPT;
}

/** Lets a replica answer the request if its coordinator is lost. It is kept in memory only. */
export interface Receipt {
  /** The request's entry node, and its number there. */
  readonly entry: string;
  readonly n: number;
  /** The number in the coordinator's previous receipt for this slot; 0 if there is none. */
  readonly previous: number;
  /** The encoded results of the commands. */
  readonly reply: Uint8Array;
}

const RECEIPT_BYTES = 96;

/** A key that a transaction has watched. */
export interface WatchedState {
  readonly address: Uint8Array;
  /** The encoded version vector that the coordinator held. */
  readonly context: Uint8Array;
}

export function encodeBundle(
  items: readonly ReplicaItem[],
  watched: readonly WatchedState[] = [],
  receipt?: Receipt,
): Buffer {
  let sizeHint = receipt === undefined ? LENGTHS_BYTES : RECEIPT_BYTES + receipt.reply.length;
  for (const { address, record } of items) sizeHint += address.length + record.length + LENGTHS_BYTES;
  for (const { address, context } of watched) sizeHint += address.length + context.length + LENGTHS_BYTES;
  const writer = new ByteWriter(sizeHint);
  writer.uint8(receipt === undefined ? FORMAT : FORMAT_WITH_RECEIPT);
  if (receipt !== undefined) {
    writer.text(receipt.entry);
    writer.varint(receipt.n);
    writer.varint(receipt.previous);
    writer.sized(receipt.reply);
  }
  writer.varint(items.length);
  for (const { address, record } of items) {
    writer.sized(address);
    writer.sized(record);
  }
  for (const { address, context } of watched) {
    writer.sized(address);
    writer.sized(context);
  }
  return writer.finish();
}

/** The records that the item stands for: itself, or those of the bundle. Views. Throws REPLICATION_BAD_RECORD. */
export function itemsOf(item: ReplicaItem): readonly ReplicaItem[] {
  return isBundle(item.record) ? decodeBundle(item.record).items : [item];
}

/** Views. Throws REPLICATION_BAD_RECORD. */
export function decodeBundle(bundle: Uint8Array): {
  readonly items: readonly ReplicaItem[];
  readonly watched: readonly WatchedState[];
  readonly receipt?: Receipt;
} {
  const reader = new ByteReader(bundle, 'REPLICATION_BAD_RECORD');
  const receipt = readReceipt(reader);
  const count = reader.count(ITEM_BYTES_MIN);
  const items = arrayFor<ReplicaItem>(count);
  for (let i = 0; i < count; i++) items[i] = { address: reader.sized(), record: reader.sized() };
  const watched: WatchedState[] = [];
  while (reader.remaining > 0) watched.push({ address: reader.sized(), context: reader.sized() });
  return receipt === undefined ? { items, watched } : { items, watched, receipt };
}

/** The number of its records, without decoding them. Throws REPLICATION_BAD_RECORD. */
export function sizeOfBundle(bundle: Uint8Array): number {
  const reader = new ByteReader(bundle, 'REPLICATION_BAD_RECORD');
  readReceipt(reader);
  return reader.count(ITEM_BYTES_MIN);
}

/** The address of its first record, without decoding the others. Throws REPLICATION_BAD_RECORD. */
export function firstAddressOf(bundle: Uint8Array): Uint8Array {
  const reader = new ByteReader(bundle, 'REPLICATION_BAD_RECORD');
  readReceipt(reader);
  reader.count(ITEM_BYTES_MIN);
  return reader.sized();
}

function readReceipt(reader: ByteReader): Receipt | undefined {
  return reader.uint8() === FORMAT_WITH_RECEIPT
    ? { entry: reader.text(), n: reader.varint(), previous: reader.varint(), reply: reader.sized() }
    : undefined;
}
