/** The payloads of FUNCTION DUMP and FUNCTION RESTORE: the code of each library, then a version and a checksum. */
import { BAD_DATA, BAD_PAYLOAD, FormatError, Refused } from '../errors.ts';
import { Crc64 } from './crc64.ts';
import { FOOTER_BYTES, hasValidFooter } from './dump-payload.ts';
import { RdbBuilder } from './writing/rdb-builder.ts';
import { RdbCursor, sourceOfBuffer } from './rdb-cursor.ts';
import { OPCODE, StringTooLarge } from './rdb-format.ts';

/** That of Redis 7.0, the first release with functions. */
const VERSION = 10;

export function buildLibraryPayload(codes: readonly Uint8Array[]): Buffer {
  const builder = new RdbBuilder();
  for (const code of codes) builder.byte(OPCODE.function).string(code);
  builder.integer(VERSION, 2);
  return builder.bytes(new Crc64().update(builder.view).digest()).view;
}

/** `bytesMax` limits all code together, after decompression. Throws Refused. */
export function readLibraryPayload(payload: Buffer, bytesMax: number): readonly Buffer[] {
  if (!hasValidFooter(payload)) throw new Refused(BAD_PAYLOAD);
  const cursor = new RdbCursor(sourceOfBuffer(payload.subarray(0, -FOOTER_BYTES)), bytesMax);
  const codes: Buffer[] = [];
  try {
    for (let sizeBytes = 0; cursor.bytesLeft > 0;) {
      if (cursor.byte() !== OPCODE.function) throw new Refused('ERR given type is not a function');
      const code = cursor.string();
      if (code.length === 0) throw new Refused(BAD_DATA);
      sizeBytes += code.length;
      if (sizeBytes > bytesMax) throw new StringTooLarge(sizeBytes, bytesMax);
      codes.push(code);
    }
    return codes;
  } catch (error) {
    if (error instanceof StringTooLarge)
      throw new Refused(`ERR kvd: the payload has more than ${bytesMax} bytes of code; load fewer libraries`);
    throw error instanceof FormatError ? new Refused(BAD_DATA) : error;
  }
}
