/**
 * KVD.PUT, KVD.DEL and locally decided increments keep their request ids in the key's record, which a flush removes. So
 * each of them also writes a marker: a request key that says in which generation it ran, and what it replied. A retry
 * writes nothing if its marker shows that no record of the current generation lists its id.
 */
import { Buffer } from 'node:buffer';
import { type DottedRecord, decodeAddress, type OperationResult, siblings } from '@kvd/replication';
import { fields } from '@kvd/replication/internal';
import { addressOfAnyKey, requestKeyOf } from '../../key-formats/request-keys.ts';
import type { Received } from './stages.ts';

const TOKEN_BYTES = 16;

export interface Marker extends OperationResult {
  /** The generation of the record that lists the id. Undefined if the operation has changed no record. */
  readonly generation: number | undefined;
}

/** On disk: docs/internals/formats.md "Request keys". */
const MARKER = fields.structure<Marker>({
  generation: fields.optional(fields.number),
  applied: fields.flag,
  value: fields.optional(fields.bytes),
});

/** Undefined unless the request is a single operation with a client's id. */
export function markerAddressOf({ address, operation }: Pick<Received, 'address' | 'operation'>): Buffer | undefined {
  const id = 'requestId' in operation ? operation.requestId : 'requestToken' in operation && operation.requestToken;
  if (!id) return undefined;
  const { slot, keyspace, generation, key } = decodeAddress(address);
  const token = Buffer.concat([typeof id === 'string' ? Buffer.from(id, 'latin1') : id], TOKEN_BYTES);
  return addressOfAnyKey(slot, keyspace, generation, requestKeyOf(Buffer.from(key), token));
}

export function encodeMarker(marker: Marker): Buffer {
  return fields.encode(MARKER, marker);
}

export function markerIn(record: DottedRecord | undefined): Marker | undefined {
  const [first] = record === undefined ? [] : siblings(record);
  return first && fields.decode(MARKER, Buffer.from(first.bytes));
}
