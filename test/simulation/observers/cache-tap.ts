/** I54: between two events, the cached elements of each small collection are those that its stored records show. */
import { LsmError } from '@kvd/lsm';
import { decodeRecord, FAMILY, prefixEnd, storageKey, VersionVector } from '@kvd/replication';
import {
  ElementCache,
  unpacked,
} from '../../../packages/node/src/always-writable/replica/collections/element-cache.ts';
import { elementValue, removedIn } from '../../../packages/node/src/always-writable/replica/collections/visibility.ts';
import { RecordKeeper } from '../../../packages/node/src/always-writable/replica/records/record-keeper.ts';
import { InvariantViolation } from '../invariant.ts';
import { nameOfAddress } from '../models/key-names.ts';
import { Scheduler } from '../world/scheduler.ts';
import { examined } from './examined.ts';
import type { StoreTap } from './store-tap.ts';

/** A stale entry stays stale, so not every event needs a check. */
const EVENTS_PER_CHECK = 200;

/** Returns the function that ends the checks. */
export function installCacheTap(tap: StoreTap): () => void {
  const [{ load }, { together }, { step }] = [ElementCache.prototype, RecordKeeper.prototype, Scheduler.prototype];
  const nodes = new Map<RecordKeeper['stores'], { sequence: number }>();
  const loaded = new WeakMap<ElementCache, Map<string, { address: Buffer; code: number }>>();
  let events = 0;
  ElementCache.prototype.load = function (address, known, code, elements) {
    const own = { address: Buffer.from(address), code };
    loaded.set(this, (loaded.get(this) ?? new Map()).set(own.address.toString('hex'), own));
    return load.call(this, address, known, code, elements);
  };
  RecordKeeper.prototype.together = function (batch, work) {
    if (!nodes.has(this.stores)) nodes.set(this.stores, { sequence: 0 });
    return together.call(this, batch, work);
  };
  const checkAll = () => {
    for (const [stores, last] of nodes) {
      const collections = loaded.get(stores.summaries.elements);
      if (!collections?.size || !tap.holdings.some(({ engine, isCorrupt }) => engine === stores.engine && !isCorrupt))
        continue;
      try {
        const { lastSequence, state } = stores.engine.stats();
        if (lastSequence === last.sequence || state === 'failed') continue;
        last.sequence = lastSequence;
        for (const [name, collection] of collections) if (!check(stores, collection)) collections.delete(name);
      } catch (error) {
        if (error instanceof InvariantViolation) tap.violation ??= error;
        else if (!(error instanceof LsmError)) throw error;
      }
    }
  };
  Scheduler.prototype.step = function () {
    if (++events % EVENTS_PER_CHECK === 0) checkAll();
    return step.call(this);
  };
  return () => {
    ElementCache.prototype.load = load;
    RecordKeeper.prototype.together = together;
    Scheduler.prototype.step = step;
  };
}

/** Returns false if the collection is no longer cached. */
function check({ engine, summaries, clock }, { address, code }): boolean {
  const known = summaries.inMemory(address);
  const packed = known && summaries.elements.get(address, known, code);
  if (packed === undefined) return false;
  const nowMs = clock.wallMs();
  const header = engine.getSync(storageKey(address, FAMILY.records));
  const removed = header === undefined ? VersionVector.EMPTY : removedIn(decodeRecord(header));
  const prefix = storageKey(address, FAMILY.records, Buffer.of(code));
  const pair = (name, value) => JSON.stringify([name, value].map((bytes) => Buffer.from(bytes).toString('latin1')));
  const stored = [];
  using cursor = engine.cursor({ gte: prefix, lt: prefixEnd(prefix), fillCache: false });
  for (const [key, record] of cursor.nextMany(Number.MAX_SAFE_INTEGER)) {
    const value = elementValue(decodeRecord(record), removed, nowMs);
    if (value !== undefined) stored.push(pair(key.subarray(prefix.length), value.bytes));
  }
  const cached = Array.from(unpacked(packed, {}, known.mayExpire ? nowMs : undefined), ({ name, value }) =>
    pair(name, value),
  );
  examined('I54 cached collections');
  if (`${cached}` === `${stored}`) return true;
  throw new InvariantViolation(
    'I54 cache',
    `${nameOfAddress(address)} is cached as ${cached}, but stored as ${stored}`,
  );
}
