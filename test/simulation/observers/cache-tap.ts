/** I54: between two events, the cached elements and scores of each collection are those that its stored records show. */
import { LsmError } from '@kvd/lsm';
import { decodeRecord, FAMILY, prefixEnd, storageKey, VersionVector } from '@kvd/replication';
import {
  ElementCache,
  unpacked,
} from '../../../packages/node/src/always-writable/replica/collections/element-cache.ts';
import { OrderCache } from '../../../packages/node/src/always-writable/replica/collections/order-cache.ts';
import { SCORED, scoreOf } from '../../../packages/node/src/always-writable/replica/collections/score-index.ts';
import { orderOfScore } from '../../../packages/node/src/key-formats/score-order.ts';
import { elementValue, removedIn } from '../../../packages/node/src/always-writable/replica/collections/visibility.ts';
import { RecordKeeper } from '../../../packages/node/src/always-writable/replica/records/record-keeper.ts';
import { InvariantViolation } from '../invariant.ts';
import { nameOfAddress } from '../models/key-names.ts';
import { Scheduler } from '../world/scheduler.ts';
import { examined } from './examined.ts';
import type { StoreTap } from './store-tap.ts';

/** A stale entry stays stale, so not every event needs a check. */
const EVENTS_PER_CHECK = 200;
const NOT_CACHED = new Error('not cached');
const { scoresWithin, endOf } = OrderCache.prototype;
const textOf = (bytes) => Buffer.from(bytes).toString('latin1');

/** Returns the function that ends the checks. */
export function installCacheTap(tap: StoreTap): () => void {
  const [{ load }, { together }, { step }] = [ElementCache.prototype, RecordKeeper.prototype, Scheduler.prototype];
  const nodes = new Map<RecordKeeper['stores'], { sequence: number }>();
  const loaded = new WeakMap<ElementCache | OrderCache, Map<string, { address: Buffer; code: number }>>();
  let events = 0;
  const note = (cache, address, code) =>
    loaded.set(cache, (loaded.get(cache) ?? new Map()).set(textOf(address), { address: Buffer.from(address), code }));
  ElementCache.prototype.load = function (address, known, code, elements) {
    note(this, address, code);
    return load.call(this, address, known, code, elements);
  };
  OrderCache.prototype.scoresWithin = function (address, range, all) {
    note(this, address, SCORED);
    return scoresWithin.call(this, address, range, all);
  };
  OrderCache.prototype.endOf = function (address, wanted, all) {
    const cached = endOf.call(this, address, wanted, all);
    try {
      if (cached !== undefined) compare(address, cached, all().take(wanted.count).map(textOf).toArray());
    } catch (error) {
      if (error instanceof InvariantViolation) tap.violation ??= error;
      throw error;
    }
    return cached;
  };
  RecordKeeper.prototype.together = function (batch, work) {
    if (!nodes.has(this.stores)) nodes.set(this.stores, { sequence: 0 });
    return together.call(this, batch, work);
  };
  const checkAll = () => {
    for (const [stores, last] of nodes) {
      const [elements, scores] = [loaded.get(stores.summaries.elements), loaded.get(stores.summaries.orders)];
      if (!elements?.size && !scores?.size) continue;
      if (!tap.holdings.some(({ engine, isCorrupt }) => engine === stores.engine && !isCorrupt)) continue;
      try {
        const { lastSequence, state } = stores.engine.stats();
        if (lastSequence === last.sequence || state === 'failed') continue;
        last.sequence = lastSequence;
        for (const [name, each] of elements ?? []) if (!checkElements(stores, each)) elements.delete(name);
        for (const [name, each] of scores ?? []) if (!checkScores(stores, each)) scores.delete(name);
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
    OrderCache.prototype.scoresWithin = scoresWithin;
    OrderCache.prototype.endOf = endOf;
    RecordKeeper.prototype.together = together;
    Scheduler.prototype.step = step;
  };
}

/** Returns false if the collection is no longer cached. */
function checkElements(stores, { address, code }): boolean {
  const known = stores.summaries.inMemory(address);
  const packed = known && stores.summaries.elements.get(address, known, code);
  if (packed === undefined) return false;
  const pair = ({ name, value }) => [name, value].map(textOf);
  const cached = unpacked(packed, {}, known.mayExpire ? stores.clock.wallMs() : undefined);
  compare(address, Array.from(cached, pair), storedElements(stores, address, code).map(pair));
  return true;
}

/** Like `checkElements`. */
function checkScores(stores, { address, code }): boolean {
  try {
    const cached = scoresWithin.call(stores.summaries.orders, address, { from: Buffer.alloc(0) }, () => {
      throw NOT_CACHED;
    });
    const orderOf = ({ name, value }) => textOf(orderOfScore(scoreOf(value), name));
    compare(address, cached, storedElements(stores, address, code).map(orderOf).sort());
    return true;
  } catch (error) {
    if (error === NOT_CACHED) return false;
    throw error;
  }
}

function storedElements({ engine, clock }, address, code) {
  const header = engine.getSync(storageKey(address, FAMILY.records));
  const removed = header === undefined ? VersionVector.EMPTY : removedIn(decodeRecord(header));
  const prefix = storageKey(address, FAMILY.records, Buffer.of(code));
  using cursor = engine.cursor({ gte: prefix, lt: prefixEnd(prefix), fillCache: false });
  return cursor.nextMany(Number.MAX_SAFE_INTEGER).flatMap(([key, record]) => {
    const value = elementValue(decodeRecord(record), removed, clock.wallMs());
    return value === undefined ? [] : { name: key.subarray(prefix.length), value: value.bytes };
  });
}

function compare(address, ...lists): void {
  const [cached, stored] = lists.map((list) => JSON.stringify(list));
  examined('I54 cached collections');
  if (cached === stored) return;
  throw new InvariantViolation(
    'I54 cache',
    `${nameOfAddress(address)} is cached as ${cached}, but stored as ${stored}`,
  );
}
