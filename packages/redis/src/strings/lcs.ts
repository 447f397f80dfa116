/** LCS key key [LEN | IDX [MINMATCHLEN n] [WITHMATCHLEN]]: the longest text whose bytes are in both strings, in their order. */
import { Buffer } from 'node:buffer';
import { Refused, SYNTAX } from '../errors.ts';
import { fieldMap, NOTHING, type RespValue } from '../resp/value.ts';
import { type DataCommand, noElements, type Run, runFamily } from '../command.ts';
import type { Store } from '../store.ts';
import { int64Of, optionName } from '../arguments/arguments.ts';

/** The limit on the product of both lengths: about 20 ms of work, during which nobody else is served. */
const CELLS_MAX = 2 ** 22;
/** For the budget: the work of one cell. */
const CELL_WORK_BYTES = 16;

function stringAt(store: Store, key: Buffer | undefined): Buffer {
  const value = store.peek(key as Buffer);
  if (value === null) throw new Refused('ERR The specified keys must contain string values');
  return value === undefined ? NOTHING : Buffer.from(value);
}

/** The lengths of what the first `i` bytes of one and the first `j` of the other have in common. */
class CommonLengths {
  readonly #lengths: Uint32Array;
  readonly #width: number;

  constructor(a: Buffer, b: Buffer) {
    this.#width = b.length + 1;
    this.#lengths = new Uint32Array((a.length + 1) * this.#width);
    for (let i = 1; i <= a.length; i++) {
      for (let j = 1; j <= b.length; j++) {
        this.#lengths[i * this.#width + j] =
          a[i - 1] === b[j - 1] ? this.at(i - 1, j - 1) + 1 : Math.max(this.at(i - 1, j), this.at(i, j - 1));
      }
    }
  }

  at(i: number, j: number): number {
    return this.#lengths[i * this.#width + j] as number;
  }
}

/** A run of bytes that both have: where it begins in each, and its length. */
interface Match {
  readonly inA: number;
  readonly inB: number;
  readonly length: number;
}

/** The matches, from last to first. */
function matchesOf(a: Buffer, b: Buffer, lengths: CommonLengths): readonly Match[] {
  const matches: Match[] = [];
  for (let i = a.length, j = b.length; i > 0 && j > 0;) {
    let length = 0;
    while (i > 0 && j > 0 && a[i - 1] === b[j - 1]) [i, j, length] = [i - 1, j - 1, length + 1];
    if (length > 0) matches.push({ inA: i, inB: j, length });
    else if (lengths.at(i - 1, j) > lengths.at(i, j - 1)) i--;
    else j--;
  }
  return matches;
}

const lcs: Run = (store, args) => {
  const [a, b] = [stringAt(store, args[1]), stringAt(store, args[2])];
  let [returnsPlaces, returnsLength, withLengths, shortest] = [false, false, false, 0n];
  for (let i = 3; i < args.length; i++) {
    const option = optionName(args[i]);
    if (option === 'IDX') returnsPlaces = true;
    else if (option === 'LEN') returnsLength = true;
    else if (option === 'WITHMATCHLEN') withLengths = true;
    else if (option === 'MINMATCHLEN' && args[i + 1] !== undefined) shortest = int64Of(args[++i]);
    else throw new Refused(SYNTAX);
  }
  if (returnsPlaces && returnsLength)
    throw new Refused('ERR If you want both the length and indexes, please just use IDX.');
  if (a.length * b.length > CELLS_MAX)
    throw new Refused(`ERR kvd: the product of the string lengths exceeds ${CELLS_MAX}`);
  store.budget.work(CELL_WORK_BYTES * (a.length + 1) * (b.length + 1));
  const lengths = new CommonLengths(a, b);
  const length = lengths.at(a.length, b.length);
  if (returnsLength) return length;
  const matches = matchesOf(a, b, lengths);
  if (!returnsPlaces)
    return Buffer.concat(matches.map((match) => a.subarray(match.inA, match.inA + match.length)).reverse());
  const places = matches
    .filter((match) => match.length >= shortest)
    .map((match): RespValue => {
      const both = [match.inA, match.inB].map((from) => [from, from + match.length - 1]);
      return withLengths ? [...both, match.length] : both;
    });
  return fieldMap({ matches: places, len: length });
};

const reads = runFamily({ group: 'string', flags: ['readonly'], keyFlags: ['RO', 'access'] });

export const LCS_COMMAND: DataCommand = reads('lcs', -3, lcs, { lastKey: 2, elementsOf: noElements });
