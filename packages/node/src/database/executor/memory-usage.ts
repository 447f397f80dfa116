import {
  type Collections,
  type Element,
  inSlices,
  integerOf,
  optionName,
  Refused,
  type Run,
  type Store,
  SYNTAX,
  stringView,
} from '@kvd/redis';

/** MEMORY USAGE: an estimate of what a key takes. */

/** Approximate bytes of a record beyond its key and value: header, context of one writer, and the engine's entry. */
const RECORD_OVERHEAD_BYTES = 64;
/** How many elements of a collection are sampled by default. */
const SAMPLES = 5;

/** The elements of a collection as they are stored. */
type ElementsOf = (key: Buffer, type: keyof Collections) => Iterable<Element>;

/** `MEMORY USAGE key [SAMPLES n]`: samples n elements of a collection, or all if n is 0. */
export function usageOf(store: Store, args: readonly Buffer[], elementsOf: ElementsOf): ReturnType<Run> {
  let samples = SAMPLES;
  for (let i = 3; i < args.length; i += 2) {
    if (optionName(args[i]) !== 'SAMPLES' || args[i + 1] === undefined) throw new Refused(SYNTAX);
    samples = integerOf(args[i + 1]) || Infinity;
    if (samples < 0) throw new Refused(SYNTAX);
  }
  return bytesOf(store, args[2] as Buffer, samples, elementsOf);
}

/** The result is an estimate. */
function bytesOf(transaction: Store, key: Buffer, samples: number, elementsOf: ElementsOf): ReturnType<Run> {
  const type = transaction.typeOf(key);
  if (type === undefined) return null;
  const ofKeyItself = key.length + RECORD_OVERHEAD_BYTES;
  if (type === 'string') return ofKeyItself + stringView(transaction, key).length;
  if (type === 'json') return ofKeyItself + (transaction.documentOf(key)?.length ?? 0);
  const collection = transaction.collection(key, type);
  const { size } = collection;
  const items = function* (): Generator<number | undefined> {
    let [looked, bytes] = [0, 0];
    for (const { name, value } of elementsOf(key, type)) {
      bytes += key.length + name.length + value.length + RECORD_OVERHEAD_BYTES;
      if (++looked >= samples) break;
      yield undefined;
    }
    yield ofKeyItself + Math.round((bytes / Math.max(1, looked)) * size);
  };
  return inSlices(collection, { shape: 'one', count: 1, items, reply: (total) => [total] });
}
