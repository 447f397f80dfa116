/** `cjson.decode`. It accepts more than JSON: any bytes in strings and, by default, all numbers that C's `strtod` reads. */
import { Buffer } from 'node:buffer';
import { type Stack, VALUE_STEPS } from '../stack.ts';

export interface DecoderSettings {
  decodeDepthMax: number;
  /** Whether hexadecimal numbers, leading zeros, a plus sign, NaN and infinity are accepted. */
  decodesInvalid: boolean;
}

/** Error messages show these names. */
const PUNCTUATION: Readonly<Record<string, string>> = {
  '{': 'T_OBJ_BEGIN',
  '}': 'T_OBJ_END',
  '[': 'T_ARR_BEGIN',
  ']': 'T_ARR_END',
  ':': 'T_COLON',
  ',': 'T_COMMA',
  '\0': 'T_END',
};
const ESCAPES: Readonly<Record<string, string>> = {
  ...{ '"': '"', '\\': '\\', '/': '/' },
  ...{ b: '\b', t: '\t', n: '\n', f: '\f', r: '\r' },
};

const PLAIN_TEXT = /[^"\\\0]*/y;
const UNICODE_ESCAPE = /\\u[dD][89abAB][\da-fA-F]{2}\\u[dD][c-fC-F][\da-fA-F]{2}|\\u(?![dD][89a-fA-F])[\da-fA-F]{4}/y;
const LITERAL = /true|false|null/y;
const NUMBER =
  /[-+]?(?:0x(?:[\da-f]+\.?[\da-f]*|\.[\da-f]+)(?:p[-+]?\d+)?|(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|inf(?:inity)?|nan)/iy;
const INVALID_NUMBER = /\+|-?(?:0[x\d]|inf|nan)/iy;

export class JsonDecoder {
  readonly #stack: Stack;
  readonly #settings: DecoderSettings;
  readonly #text: string;
  #at = 0;
  /** The name of the current token, or what is wrong with it. The value of a scalar is on the stack. */
  #token = '';
  #tokenAt = 0;

  constructor(stack: Stack, settings: DecoderSettings, text: string) {
    this.#stack = stack;
    this.#settings = settings;
    this.#text = `${text}\0`;
  }

  pushDocument(): number {
    if (this.#text.length > 2 && this.#text.slice(0, 2).includes('\0'))
      this.#stack.fail('JSON parser does not support UTF-16 or UTF-32');
    this.#stack.machine.spend(this.#text.length);
    this.#advance();
    this.#finishValue(0);
    if (this.#advance() !== 'T_END') this.#expected('the end');
    return 1;
  }

  /** Leaves the value that begins with the current token on the stack. */
  #finishValue(depth: number): void {
    const token = this.#token;
    if (token === 'T_STRING' || token === 'T_NUMBER' || token === 'T_BOOLEAN' || token === 'T_NULL') return;
    if (token !== 'T_OBJ_BEGIN' && token !== 'T_ARR_BEGIN') this.#expected('value');
    if (depth >= this.#settings.decodeDepthMax || !this.#stack.reserve(4))
      this.#stack.fail(`Found too many nested data structures (${depth + 1}) at character ${this.#at}`);
    this.#stack.pushTable();
    if (token === 'T_OBJ_BEGIN') this.#fillObject(depth + 1);
    else this.#fillArray(depth + 1);
  }

  #fillObject(depth: number): void {
    if (this.#advance() === 'T_OBJ_END') return;
    do {
      if (this.#token !== 'T_STRING') this.#expected('object key string');
      if (this.#advance() !== 'T_COLON') this.#expected('colon');
      this.#advance();
      this.#finishValue(depth);
      this.#stack.setEntry();
    } while (this.#hasMore('T_OBJ_END', 'comma or object end'));
  }

  #fillArray(depth: number): void {
    if (this.#advance() === 'T_ARR_END') return;
    let position = 1;
    do {
      this.#finishValue(depth);
      this.#stack.setItem(-2, position++);
    } while (this.#hasMore('T_ARR_END', 'comma or array end'));
  }

  #hasMore(end: string, expected: string): boolean {
    if (this.#advance() === end) return false;
    if (this.#token !== 'T_COMMA') this.#expected(expected);
    this.#advance();
    return true;
  }

  #advance(): string {
    while (' \t\n\r'.includes(this.#text[this.#at] as string)) this.#at++;
    const first = this.#text[this.#at] as string;
    const punctuation = PUNCTUATION[first];
    this.#stack.machine.spend(VALUE_STEPS);
    this.#tokenAt = this.#at;
    if (punctuation !== undefined && first !== '\0') this.#at++;
    this.#token = punctuation ?? (first === '"' ? this.#string() : this.#word(first));
    return this.#token;
  }

  #string(): string {
    let value = '';
    for (this.#at++; ;) {
      value += this.#take(PLAIN_TEXT);
      const stop = this.#text[this.#at];
      if (stop === '"') break;
      if (stop === '\0') return this.#invalid('unexpected end of string');
      this.#stack.machine.spend(4 * VALUE_STEPS);
      const letter = this.#text[this.#at + 1] as string;
      const unicode = letter === 'u' ? this.#take(UNICODE_ESCAPE) : undefined;
      if (unicode !== undefined) value += Buffer.from(JSON.parse(`"${unicode}"`) as string).toString('latin1');
      else if (letter === 'u') return this.#invalid('invalid unicode escape code');
      else if (ESCAPES[letter] === undefined) return this.#invalid('invalid escape code');
      else {
        value += ESCAPES[letter];
        this.#at += 2;
      }
    }
    this.#at++;
    this.#stack.pushString(value);
    return 'T_STRING';
  }

  #word(first: string): string {
    const stack = this.#stack;
    const literal = this.#take(LITERAL);
    if (literal === 'null') stack.api.lua_pushlightuserdata(stack.state, 0);
    else if (literal !== undefined) stack.pushBoolean(literal === 'true');
    if (literal !== undefined) return literal === 'null' ? 'T_NULL' : 'T_BOOLEAN';
    INVALID_NUMBER.lastIndex = this.#at;
    const isInvalid = INVALID_NUMBER.test(this.#text);
    const isRefused = isInvalid && !this.#settings.decodesInvalid;
    if (first !== '-' && !(first >= '0' && first <= '9') && (isRefused || !isInvalid)) return 'invalid token';
    const number = isRefused ? undefined : this.#take(NUMBER);
    if (number === undefined) return 'invalid number';
    if (isInvalid) {
      // Lua reads the forms that JavaScript does not.
      stack.pushString(number);
      stack.pushNumber(stack.number(-1));
      stack.replace(-2);
    } else stack.pushNumber(Number(number));
    return 'T_NUMBER';
  }

  #take(pattern: RegExp): string | undefined {
    const start = this.#at;
    pattern.lastIndex = start;
    if (!pattern.test(this.#text)) return undefined;
    this.#at = pattern.lastIndex;
    return this.#text.slice(start, this.#at);
  }

  #invalid(problem: string): string {
    this.#tokenAt = this.#at;
    return problem;
  }

  #expected(what: string): never {
    return this.#stack.fail(`Expected ${what} but found ${this.#token} at character ${this.#tokenAt + 1}`);
  }
}
