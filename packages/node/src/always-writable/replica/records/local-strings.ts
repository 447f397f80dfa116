/** Lists the strings with a common prefix that this node holds, without asking another replica. */
import { Buffer } from 'node:buffer';
import { type Engine, LsmError } from '@kvd/lsm';
import {
  addressOfStorageKey,
  decodeAddress,
  decodeTrustedRecord,
  FAMILY,
  isElement,
  prefixEnd,
  storageKey,
  winner,
} from '@kvd/replication';
import { addressIn, type DatabasePlace } from '../../../cluster/databases/database-layout.ts';

/** In an address, these bytes end the key. */
const TERMINATOR_BYTES = 2;
const STRINGS_MAX = 256;

export type LocalString = readonly [key: Uint8Array, value: Buffer];

/** The prefix must have a hash tag. The list ends early at a record that cannot be read. */
export function localStrings(
  engine: Engine,
  database: DatabasePlace & { nowMs(): number },
  prefix: Buffer,
): readonly LocalString[] {
  const gte = storageKey(addressIn(database, prefix), FAMILY.records).subarray(0, -TERMINATOR_BYTES);
  const found: LocalString[] = [];
  try {
    using cursor = engine.cursor({ gte, lt: prefixEnd(gte) });
    while (found.length < STRINGS_MAX && cursor.next()) {
      const address = addressOfStorageKey(cursor.key, FAMILY.records);
      const value = isElement(address) ? undefined : winner(decodeTrustedRecord(cursor.value), database.nowMs());
      if (value !== undefined) found.push([decodeAddress(address).key, Buffer.from(value.bytes)]);
    }
  } catch (error) {
    if (!(error instanceof LsmError)) throw error;
  }
  return found;
}
