/** HSCAN, SSCAN and ZSCAN, and the options that they share with SCAN. */
import { Refused, SYNTAX } from '../errors.ts';
import { typeOfName, type ValueType } from '../rdb/rdb-format.ts';
import type { RespValue } from '../resp/value.ts';
import { inTurns } from '../long-read.ts';
import type { Run } from '../command.ts';
import { int64Of, optionName } from '../arguments/arguments.ts';
import { checkedPattern, Glob } from '../arguments/glob.ts';
import type { Members } from '../store.ts';
import { inCompactOrder } from './compact-order.ts';

const COUNT_DEFAULT = 10;

export interface ScanOptions {
  readonly match: Glob | undefined;
  readonly count: number;
  /** TYPE of SCAN. */
  readonly type: string | undefined;
  /** False with NOVALUES of HSCAN. */
  readonly hasValues: boolean;
}

/** Reads the options of a scan over keys, or over a collection. As in Redis, the first invalid option is reported. */
export function readScanOptions(args: readonly Buffer[], over: 'keys' | ValueType): ScanOptions {
  let pattern: Buffer | undefined;
  let type: string | undefined;
  let count = COUNT_DEFAULT;
  let hasValues = true;
  for (let i = over === 'keys' ? 2 : 3; i < args.length; i++) {
    const option = optionName(args[i]);
    if (option === 'NOVALUES' && over !== 'keys') {
      if (over !== 'hash') throw new Refused('ERR NOVALUES option can only be used in HSCAN');
      hasValues = false;
      continue;
    }
    const value = args[++i];
    if (value === undefined) throw new Refused(SYNTAX);
    if (option === 'MATCH') pattern = checkedPattern(value);
    else if (option === 'TYPE' && over === 'keys') type = typeOfName(value.toString('latin1').toLowerCase());
    else if (option === 'COUNT') count = Number(int64Of(value));
    else throw new Refused(SYNTAX);
    if (count < 1) throw new Refused(SYNTAX);
  }
  return { match: pattern && new Glob(pattern), count, type, hasValues };
}

/** `show` returns what the reply has after each name, if anything. */
export function scanElements<Value>(
  collection: Members<Value>,
  args: readonly Buffer[],
  show?: (value: Value) => RespValue,
): ReturnType<Run> {
  const cursor = (args[2] as Buffer).toString('latin1');
  if (!/^\d{1,20}$/.test(cursor)) throw new Refused('ERR invalid cursor');
  if (collection.size === 0) return ['0', []];
  const { count, match, hasValues } = readScanOptions(args, collection.type);
  function* page(): Generator<undefined, RespValue> {
    const [next, found] = yield* collection.scan(Number(cursor), count, match, !hasValues);
    const elements = cursor === '0' && next === '0' ? [...inCompactOrder(collection, found)] : found;
    return [next, elements.flatMap(({ name, value }) => (show && hasValues ? [name, show(value)] : [name]))];
  }
  return inTurns(collection, page());
}
