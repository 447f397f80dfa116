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

/** Whether `readNumber` loses digits of the text. It loses none of `1.10` or `1e2`. */
export function isRounded(text: string): boolean {
  const [given, kept] = [decimalOf(text), decimalOf(formatNumber(readNumber(text)))];
  return given.digits !== kept.digits || given.exponent !== kept.exponent;
}

/** The magnitude of a number as digits × 10^exponent, without zeros at either end of the digits. */
function decimalOf(text: string): { readonly digits: string; readonly exponent: number } {
  const [mantissa = '', power = 0] = text.split(/e/i);
  const [whole = '', fraction = ''] = mantissa.split('.');
  const all = (whole + fraction).replace(/^-?0*/, '');
  let end = all.length;
  while (all[end - 1] === '0') end--;
  return { digits: all.slice(0, end), exponent: end === 0 ? 0 : Number(power) - fraction.length + all.length - end };
}

/**
 * Whether Redis may read this canonical text as a neighbouring double. Its parser multiplies or divides the digits by a power
 * of ten, which is certain to be exact only if a double holds both.
 */
export function isHardToParse(text: string): boolean {
  if (typeof readNumber(text) === 'bigint') return false;
  const [mantissa = '', power = 0] = text.split('e');
  const [whole = '', fraction = ''] = mantissa.split('.');
  return !Number.isSafeInteger(Number(whole + fraction)) || Math.abs(Number(power) - fraction.length) > 22;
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
