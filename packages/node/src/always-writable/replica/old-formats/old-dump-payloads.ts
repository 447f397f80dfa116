/**
 * Reads the payloads that DUMP wrote up to release 0.2.0:
 *
 *   'KVD' | format u8 | type u8 | count u32 | per element: length u32, name, deadline f64 (0: none), length u32, value | check u32
 */
import { Buffer } from 'node:buffer';
import { BAD_DATA, BAD_PAYLOAD, checkRestore, OK, RdbCursor, Refused, type Run, sourceOfBuffer } from '@kvd/redis';
import { KEY_TYPES, murmur3 } from '@kvd/replication';
import type { ReplicatedStore } from '../store/replicated-store.ts';
import type { Content, CopiedElement } from '../store/contents.ts';
import { restoreContent } from '../store/restored-values.ts';

const MAGIC = Buffer.from('KVD\x01', 'latin1');
const CHECK_BYTES = 4;

export function isOldPayload(payload: Buffer): boolean {
  return payload.subarray(0, MAGIC.length).equals(MAGIC);
}

export const restoreOld: Run<ReplicatedStore> = (store, args) => {
  const deadlineMs = checkRestore(store, args);
  restoreContent(store, args[1] as Buffer, decode(args[3] as Buffer), deadlineMs);
  return OK;
};

function decode(bytes: Buffer): Content {
  const payload = bytes.subarray(0, -CHECK_BYTES);
  const type = KEY_TYPES[payload[MAGIC.length] as number];
  if (
    type === undefined ||
    type === 'json' ||
    murmur3(payload, payload.length, 0)[0] !== bytes.readUInt32BE(payload.length)
  )
    throw new Refused(BAD_PAYLOAD);
  return { type, elements: elementsAt(new RdbCursor(sourceOfBuffer(payload.subarray(MAGIC.length + 1)))) };
}

function* elementsAt(cursor: RdbCursor): Generator<CopiedElement> {
  const word = (): number => cursor.bytes(4).readUInt32BE();
  for (let left = word(); left > 0; left--) {
    const name = cursor.bytes(word());
    const deadlineMs = cursor.bytes(8).readDoubleBE();
    yield { name, deadlineMs: deadlineMs === 0 ? undefined : deadlineMs, value: cursor.bytes(word()) };
  }
  if (cursor.bytesLeft > 0) throw new Refused(BAD_DATA);
}
