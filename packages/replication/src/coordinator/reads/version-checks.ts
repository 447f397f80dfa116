/**
 * Lets a read move a large value only once. The coordinator sends the header of its own record, and a replica with the
 * same header answers with an empty record. A header has the dots, checksums and lengths of all values, and says where
 * it ends, so a record that begins with it has nothing that the coordinator lacks.
 */
import { PlainRecord } from '../../records/plain-record.ts';
import { decodeOutline, headerLengthIn } from '../../records/record-codec.ts';
import type { Records } from './read-entry.ts';
import { Buffer } from 'node:buffer';

/** A shorter record costs less to send than its header costs to find. */
const RECORD_BYTES_MIN = 1024;
const SAME = new Uint8Array(0);

const plain = new PlainRecord();

/** The `held` of a fetch, for the coordinator's own records. */
export function headersOf(own: Records): Records | undefined {
  for (let at = 0; at < own.length; at++)
    if ((own[at]?.length ?? 0) >= RECORD_BYTES_MIN)
      return own.map((record) => ((record?.length ?? 0) < RECORD_BYTES_MIN ? undefined : headerToCheck(record)));
  return undefined;
}

/** Undefined if the record is to be sent in any case. The bytes may be its outline. */
export function headerToCheck(bytes: Uint8Array | undefined): Uint8Array | undefined {
  if (bytes === undefined) return undefined;
  if (plain.read(bytes, true)) return Buffer.from(bytes.subarray(0, plain.headerBytes));
  try {
    const record = decodeOutline(bytes);
    // Another replica may still have the bytes that expiry has stripped here.
    return record.values.every((value) => value.tombstone || value.bytes)
      ? Buffer.from(bytes.subarray(0, headerLengthIn(record, bytes)))
      : undefined;
  } catch {
    // The merge reports the corrupt record.
    return undefined;
  }
}

/** What a replica sends of its record to a coordinator that holds the header. */
export function unlessHeld(record: Uint8Array, header: Uint8Array): Uint8Array {
  for (let at = 0; at < header.length; at++) if (header[at] !== record[at]) return record;
  return SAME;
}

/** A replica's answer, with the coordinator's own records in place of the confirmed ones. */
export function withConfirmed(records: Records, own: Records): Records {
  return records.map((record, at) => (record?.length === 0 ? (own[at] ?? record) : record));
}
