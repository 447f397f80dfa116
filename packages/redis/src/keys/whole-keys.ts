/** RENAME RENAMENX COPY DUMP RESTORE SORT SORT_RO: keys as a whole, of whichever type. */
import { Buffer } from 'node:buffer';
import { NO_SUCH_KEY, Refused, SYNTAX, WRONG_TYPE } from '../errors.ts';
import { NOTHING, OK, type RespValue } from '../resp/value.ts';
import { type DataCommand, type Run, runFamily } from '../command.ts';
import { atOnce, gathered, inStepsIfLong, WHOLE } from '../long-work.ts';
import type { Rest, Store } from '../store.ts';
import { dump, restore } from './dump.ts';
import { integerOf, isFloat, keysWithStore, optionName } from '../arguments/arguments.ts';

/** For the budget of SORT: the work of one lookup, the memory of one result, and how often a weight is compared. */
const LOOK_UP_BYTES = 1024;
const FOUND_BYTES = 128;
const COMPARISONS = 16;

function rename(isForNew: boolean): Run {
  return (store, args) => {
    const [, from, to] = args as readonly [Buffer, Buffer, Buffer];
    const content = store.whole(from);
    if (content === undefined) throw new Refused(NO_SUCH_KEY);
    if (isForNew && store.typeOf(to) !== undefined) return 0;
    if (!from.equals(to)) content.moveTo(to);
    return isForNew ? 1 : OK;
  };
}

/** COPY source target [DB n] [REPLACE]. Throws Refused. */
export function readCopyOptions(args: readonly Buffer[]): {
  readonly replaces: boolean;
  readonly database: number | undefined;
} {
  let replaces = false;
  let database: number | undefined;
  for (let i = 3; i < args.length; i++) {
    const option = optionName(args[i]);
    if (option === 'REPLACE') replaces = true;
    else if (option === 'DB' && args[i + 1] !== undefined) database = integerOf(args[++i]);
    else throw new Refused(SYNTAX);
  }
  return { replaces, database };
}

/** A store has one database, so the caller must handle the option DB. */
const copy: Run = (store, args) => {
  const [, from, to] = args as readonly [Buffer, Buffer, Buffer];
  const { replaces } = readCopyOptions(args);
  if (from.equals(to)) throw new Refused('ERR source and destination objects are the same');
  const content = store.whole(from);
  if (content === undefined || (!replaces && store.typeOf(to) !== undefined)) return 0;
  content.copyTo(to);
  return 1;
};

interface SortWanted {
  readonly by: Buffer | undefined;
  readonly gets: readonly Buffer[];
  readonly limit: { readonly offset: number; readonly count: number } | undefined;
  readonly isDescending: boolean;
  readonly isAlphabetic: boolean;
  readonly store: Buffer | undefined;
}

function readSort(args: readonly Buffer[]): SortWanted {
  let by: Buffer | undefined;
  let store: Buffer | undefined;
  let limit: SortWanted['limit'];
  const gets: Buffer[] = [];
  let [isDescending, isAlphabetic] = [false, false];
  for (let i = 2; i < args.length; i++) {
    const option = optionName(args[i]);
    if (option === 'ASC') isDescending = false;
    else if (option === 'DESC') isDescending = true;
    else if (option === 'ALPHA') isAlphabetic = true;
    else if (option === 'LIMIT' && args[i + 2] !== undefined) {
      limit = { offset: integerOf(args[i + 1]), count: integerOf(args[i + 2]) };
      i += 2;
    } else if (option === 'BY' && args[i + 1] !== undefined) by = args[++i];
    else if (option === 'GET' && args[i + 1] !== undefined) gets.push(args[++i] as Buffer);
    else if (option === 'STORE' && args[i + 1] !== undefined) store = args[++i];
    else throw new Refused(SYNTAX);
  }
  return { by, gets, limit, isDescending, isAlphabetic, store };
}

/**
 * Looks up the pattern with the element in place of `*`: a string, or after `->` a field of a hash. Only the slot of
 * the sorted key is searched.
 */
function lookUp(store: Store, pattern: Buffer, element: Buffer): Buffer | undefined {
  store.budget.work(LOOK_UP_BYTES + 4 * (pattern.length + element.length));
  const text = pattern.toString('latin1');
  if (text === '#') return element;
  const star = text.indexOf('*');
  if (star < 0) return undefined;
  const arrow = text.indexOf('->', star);
  // A `->` at the end is part of the key's name.
  const isField = arrow >= 0 && arrow < text.length - 2;
  const [key, field] = isField ? [text.slice(0, arrow), text.slice(arrow + 2)] : [text, ''];
  const name = Buffer.from(key.slice(0, star) + element.toString('latin1') + key.slice(star + 1), 'latin1');
  const type = store.typeOf(name);
  if (type !== undefined) store.cache?.noteUse(name);
  if (type !== (isField ? 'hash' : 'string')) return undefined;
  const value = isField ? store.collection(name, 'hash').get(Buffer.from(field, 'latin1')) : store.peek(name);
  return value ? Buffer.from(value.buffer, value.byteOffset, value.length) : undefined;
}

/** Keys that are named by a pattern cannot be locked in advance. */
const sort: Run = (store, args) =>
  readsKeysByPattern('sort', args) ? atOnce(sorting(store, args)) : inStepsIfLong(store, sorting(store, args));

function* sorting(store: Store, args: readonly Buffer[]): Rest<RespValue> {
  const wanted = readSort(args);
  const key = args[1] as Buffer;
  const type = store.typeOf(key);
  if (type === 'string' || type === 'json' || type === 'hash' || type === 'stream') throw new Refused(WRONG_TYPE);
  const sorted = order(store, type === undefined ? [] : yield* elementsOf(store, key, type), wanted);
  const { offset = 0, count = -1 } = wanted.limit ?? {};
  const first = Math.max(0, offset);
  const shown = sorted.slice(first, count < 0 ? undefined : first + count);
  store.budget.borrow(FOUND_BYTES * shown.length * wanted.gets.length);
  const found =
    wanted.gets.length === 0 ? shown : shown.flatMap((each) => wanted.gets.map((get) => lookUp(store, get, each)));
  if (wanted.store === undefined) return found.map((value): RespValue => value ?? null);
  store.mayChange(found.length);
  store.delete(wanted.store);
  if (found.length === 0) return 0;
  const list = store.collection(wanted.store, 'list');
  for (const value of found) {
    list.push('right', [value ?? NOTHING]);
    yield 1;
  }
  return found.length;
}

function* elementsOf(store: Store, key: Buffer, type: 'set' | 'zset' | 'list'): Rest<readonly Buffer[]> {
  store.mayGather?.(store.collection(key, type).size);
  if (type === 'zset')
    return (yield* gathered(store, store.collection(key, type).byScore(WHOLE))).map(({ member }) =>
      Buffer.from(member),
    );
  if (type === 'set')
    return (yield* gathered(store, store.collection(key, type).members(WHOLE))).map(({ name }) => Buffer.from(name));
  return (yield* gathered(store, store.collection(key, type).values(0, Infinity))).map((value) => Buffer.from(value));
}

function order(store: Store, elements: readonly Buffer[], wanted: SortWanted): readonly Buffer[] {
  const { by, isDescending, isAlphabetic } = wanted;
  if (by !== undefined && !by.includes('*')) return isDescending ? [...elements].reverse() : elements;
  const weighed = elements.map((element) => {
    const weight = by === undefined ? element : lookUp(store, by, element);
    store.budget.work(COMPARISONS * (weight?.length ?? 0));
    if (isAlphabetic) return { element, weight: weight ?? NOTHING, number: 0 };
    return { element, weight: NOTHING, number: numberIn(weight?.toString('latin1') ?? '') };
  });
  const turn = isDescending ? -1 : 1;
  weighed.sort((a, b) => turn * (a.number - b.number || a.weight.compare(b.weight) || a.element.compare(b.element)));
  return weighed.map(({ element }) => element);
}

/** Parses as C does: empty text is 0, and hexadecimal such as 0x10 is accepted. */
function numberIn(text: string): number {
  const [, sign, digits] = /^([+-]?)(0x[0-9a-f]+)$/i.exec(text) ?? [];
  if (digits !== undefined) return Number(digits) * (sign === '-' ? -1 : 1);
  if (text !== '' && !isFloat(text)) throw new Refused("ERR One or more scores can't be converted into double");
  return Number(text.replace(/inf(inity)?$/i, 'Infinity'));
}

/** Whether the command is a SORT that looks up other keys, which are not among its arguments. */
export function readsKeysByPattern(name: string, args: readonly Buffer[]): boolean {
  const isLookUp = (argument: Buffer, i: number): boolean =>
    ['BY', 'GET'].includes(optionName(argument)) && args[i + 1]?.includes('*') === true;
  return (name === 'sort' || name === 'sort_ro') && args.some(isLookUp);
}

const sortReadOnly: Run = (store, args) => {
  if (readSort(args).store !== undefined) throw new Refused(SYNTAX);
  return sort(store, args);
};

const reads = runFamily({ group: 'generic', flags: ['readonly'], keyFlags: ['RO', 'access'] });
const writes = runFamily({ group: 'generic', flags: ['write', 'denyoom'], keyFlags: ['RO', 'access'] });
const SORTS = ['set', 'sortedset', 'list', 'dangerous'];
const MOVES = { lastKey: 2, keyFlags: ['RW', 'access', 'delete'] } as const;

export const WHOLE_KEY_COMMANDS: readonly DataCommand[] = [
  writes('rename', 3, rename(false), { ...MOVES, flags: ['write'] }),
  writes('renamenx', 3, rename(true), { ...MOVES, flags: ['write', 'fast'] }),
  writes('copy', -3, copy, { lastKey: 2 }),
  reads('dump', 2, dump),
  writes('restore', -4, restore, { categories: ['dangerous'], keyFlags: ['OW', 'update'] }),
  writes('sort', -2, sort, {
    flags: ['write', 'denyoom', 'movablekeys'],
    categories: SORTS,
    findKeys: (args) => keysWithStore(args, 2, { BY: 1, GET: 1, LIMIT: 2, STORE: 1 }),
  }),
  reads('sort_ro', -2, sortReadOnly, { flags: ['readonly', 'movablekeys'], categories: SORTS }),
];
