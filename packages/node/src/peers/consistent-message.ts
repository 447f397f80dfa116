/**
 * Encodes the message `consistent` around a payload that is written in place. The general codec would copy it, and it
 * may be as large as a request or a reply.
 */
import type { HybridTime } from '@kvd/replication';
import { ByteWriter } from '@kvd/replication/internal';

/** Room for the time, the stream and the length of the payload. */
const HEADER = new Uint8Array(24);

export interface Payload {
  /** The bytes that will probably do. */
  readonly sizeHint: number;
  write(writer: ByteWriter): void;
}

/** The same bytes as `encodeMessage` gives. */
export function encodeConsistent(payload: Payload, hybridTime: HybridTime): Buffer {
  const [header, out] = [new ByteWriter(HEADER.length), new ByteWriter(HEADER.length + payload.sizeHint)];
  out.raw(HEADER);
  payload.write(out);
  header.uint64(hybridTime);
  header.varint(0);
  header.varint(out.length - HEADER.length);
  // No extensions follow.
  out.varint(0);
  const bytes = out.finish().subarray(HEADER.length - header.length);
  bytes.set(header.finish());
  return bytes;
}
