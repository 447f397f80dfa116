/** Commands that work through many elements. A storage may run them in steps, while it keeps others from their keys. */
import { present } from './long-read.ts';
import type { RespValue } from './resp/value.ts';
import type { Collection, Limits, Rest } from './store.ts';

/** So many elements are read in the time that one takes to change. */
export const READS_PER_ITEM = 8;
/** The storage may start deferred work again, so work that has begun goes on for this many times as long. */
const RESTART_FACTOR = 2;

/** The reply of work on about `items` elements, which the storage may defer. The command must return it at once. */
export function inSteps(limits: Limits, items: number, work: Rest<RespValue>): RespValue {
  return limits.defer !== undefined && limits.isLong?.(items) ? limits.defer(work) : atOnce(work);
}

/** Like `inSteps`, for work of unknown size. It must not defer anything itself. */
export function inStepsIfLong<Value>(limits: Limits, work: Rest<Value>): Value | null {
  for (let items = 0; limits.defer === undefined || !limits.isLong?.(items / RESTART_FACTOR);) {
    const next = work.next();
    if (next.done) return next.value;
    items += next.value;
  }
  try {
    return limits.defer(work);
  } catch (error) {
    work.return(undefined as Value);
    throw error;
  }
}

export function atOnce<Value>(work: Generator<unknown, Value>): Value {
  for (;;) {
    const { done, value } = work.next();
    if (done) return value;
  }
}

/** Like `Limits.gather`. An undefined item stands for work without a result. */
export function* gathered<Item>(limits: Limits, items: Iterable<Item | undefined>): Rest<Item[]> {
  if (limits.defer === undefined) return limits.gather(present(items));
  const all: Item[] = [];
  for (const item of items) {
    if (item !== undefined) all.push(...limits.gather([item]));
    yield 1 / READS_PER_ITEM;
  }
  return all;
}

export function totalSize(collections: readonly Collection[]): number {
  return collections.reduce((sum, { size }) => sum + size, 0);
}

/** The range of a command that reads every element. */
export const WHOLE: { readonly expected: number } = { expected: Infinity };
