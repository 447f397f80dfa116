/**
 * Encodes the message `consistent` around a payload that is written in place. The general codec would copy it, and it
 * may be as large as a request or a reply.
 */
import type { HybridTime } from '@kvd/replication';
import { ByteWriter } from '@kvd/replication/internal';
import { type MessageBytes, ScatteredBytes, ScatteringWriter } from './frames/scattered-bytes.ts';

/** Room for the time, the stream and the length of the payload. */
const HEADER = new Uint8Array(24);
/** A shorter message is cheap to copy, and may be compressed. */
const SCATTERED_BYTES_MIN = 2 * 1024 * 1024;

export interface Payload {
  /** The bytes that will probably do. */
  readonly sizeHint: number;
  write(writer: ByteWriter): void;
}

/** The same bytes as `encodeMessage` gives. The payload's byte strings must not change until they are sent. */
export function encodeConsistent(payload: Payload, hybridTime: HybridTime): MessageBytes {
  const scattering = payload.sizeHint < SCATTERED_BYTES_MIN ? undefined : new ScatteringWriter(HEADER.length);
  const [header, out] = [new ByteWriter(HEADER.length), scattering ?? new ByteWriter(HEADER.length + payload.sizeHint)];
  out.raw(HEADER);
  payload.write(out);
  header.uint64(hybridTime);
  header.varint(0);
  header.varint(out.length - HEADER.length + (scattering?.sharedBytes ?? 0));
  // No extensions follow.
  out.varint(0);
  const start = HEADER.length - header.length;
  const bytes = out.finish().subarray(start);
  bytes.set(header.finish());
  return scattering === undefined ? bytes : new ScatteredBytes(scattering, start);
}
