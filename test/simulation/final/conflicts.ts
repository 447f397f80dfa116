/** Compares each node's conflict index with all of its records. */
import {
  conflictUntilMs,
  databaseOfAddress,
  decodeAddress,
  decodeRecord,
  FAMILY,
  hasConflict,
  isElement,
  localKey,
  prefixEnd,
} from '@kvd/replication';
import { kindOf } from '../../../packages/node/src/database/database.ts';
import { isRequestAddress } from '../../../packages/node/src/key-formats/request-keys.ts';
import { InvariantViolation } from '../invariant.ts';
import { examined } from '../observers/examined.ts';
import type { FinalState } from './state.ts';

const PREFIX = localKey(FAMILY.nodeState, Buffer.from('conflict/'));

/** I11: a node has an index entry for exactly its keys with a conflict, and its counts agree with its records. */
export function conflictsAreIndexed({ machines }: Pick<FinalState, 'machines'>): void {
  for (const { machine, records } of machines) {
    const { id, engine, node } = machine;
    if (engine === undefined || node === undefined) continue;
    const { services } = node;
    const entries = new Map<string, number>();
    using cursor = engine.cursor({ gte: PREFIX, lt: prefixEnd(PREFIX) });
    while (cursor.next()) {
      // The entry as docs/internals/formats.md describes it: database, generation, slot, rest of the address.
      const name = cursor.key.subarray(PREFIX.length);
      const address = Buffer.concat([name.subarray(6, 8), name.subarray(0, 6), name.subarray(8)]);
      entries.set(address.toString('latin1'), Number(cursor.value.readBigUInt64BE()));
    }
    const counts = new Map<number, number>();
    for (const { key, address, bytes } of records) {
      if (isElement(address) || isRequestAddress(address)) continue;
      examined('I11 conflicts');
      const [record, name] = [decodeRecord(bytes), address.toString('latin1')];
      const [stored, expected] = [entries.get(name) ?? 0, conflictUntilMs(record)];
      if (stored !== expected)
        throw new InvariantViolation('I11 conflicts', `${id}: the index has ${stored}, and not ${expected}`, key);
      entries.delete(name);
      const database = databaseOfAddress(address);
      const { rule } = services.keyspaceOf(decodeAddress(address).key);
      if (rule === 'siblings' && hasConflict(record, services.nowMs()))
        counts.set(database, (counts.get(database) ?? 0) + 1);
    }
    if (entries.size > 0)
      throw new InvariantViolation('I11 conflicts', `${id}: ${entries.size} index entries have no record`);
    for (const database of services.databases()) {
      const [held, expected] = [
        kindOf(services.inDatabase(database)).conflicts?.held() ?? 0,
        counts.get(database) ?? 0,
      ];
      if (held !== expected)
        throw new InvariantViolation(
          'I11 conflicts',
          `${id} counts ${held} in database ${database}, and has ${expected}`,
        );
    }
  }
}
