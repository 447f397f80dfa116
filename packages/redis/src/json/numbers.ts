/** As in Redis, a JSON number is an integer from -2^63 to 2^64 - 1, or else a double. `1` and `1.0` are not the same text. */
import { Refused } from '../errors.ts';
import { INT64_MAX, INT64_MIN } from '../resp/decimal.ts';

export type JsonNumber = bigint | number;

const UINT64_MAX = 2n ** 64n - 1n;
const INTEGER = /^(?:0|-?[1-9]\d{0,19})$/;

/** The text must have JSON's syntax. A number that is too large becomes infinite. */
export function readNumber(text: string): JsonNumber {
  const integer = INTEGER.test(text) ? BigInt(text) : undefined;
  return integer !== undefined && integer >= INT64_MIN && integer <= UINT64_MAX ? integer : Number(text);
}

/** The canonical text. A double has its shortest digits, and always a point or an exponent. */
export function formatNumber(value: JsonNumber): string {
  if (typeof value === 'bigint') return String(value);
  if (value === 0) return Object.is(value, -0) ? '-0.0' : '0.0';
  if (Math.abs(value) >= 1e16 || Math.abs(value) < 1e-5) return value.toExponential().replace('+', '');
  return Number.isInteger(value) ? `${value}.0` : String(value);
}

export function isInt64(value: JsonNumber): value is bigint {
  return typeof value === 'bigint' && value >= INT64_MIN && value <= INT64_MAX;
}

export type Arithmetic = (left: JsonNumber, right: JsonNumber) => JsonNumber;

/** Two integers give an integer, which is signed if both are. Any other pair gives a double. The result throws Refused. */
function arithmetic(
  onIntegers: (left: bigint, right: bigint) => bigint | undefined,
  onDoubles: (left: number, right: number) => number,
): Arithmetic {
  return (left, right) => {
    if (typeof left === 'bigint' && typeof right === 'bigint') {
      const most = isInt64(left) && isInt64(right) ? INT64_MAX : UINT64_MAX;
      const exact = onIntegers(left, right);
      if (exact === undefined || exact < INT64_MIN || exact > most) throw new Refused('ERR numeric overflow');
      return exact;
    }
    const result = onDoubles(Number(left), Number(right));
    if (!Number.isFinite(result)) throw new Refused('ERR result is not a number');
    return result;
  };
}

export const add: Arithmetic = arithmetic(
  (a, b) => a + b,
  (a, b) => a + b,
);
export const multiply: Arithmetic = arithmetic(
  (a, b) => a * b,
  (a, b) => a * b,
);
/** Above 64, only the parity of the exponent matters: any base but -1, 0 and 1 overflows. */
export const raise: Arithmetic = arithmetic(
  (a, b) => (b < 0n ? undefined : a ** (b > 64n ? 64n + (b % 2n) : b)),
  Math.pow,
);
