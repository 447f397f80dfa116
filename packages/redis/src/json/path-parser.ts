/**
 * Parses the paths of Redis: JSONPath, and the legacy paths that do not begin with `$`. Parsers of RFC 9535 do not fit,
 * because Redis also takes `=~`, `$.[0]`, names such as `$.first-name` and `$.2`, and comparisons of several values.
 */
import { Buffer, isUtf8 } from 'node:buffer';
import { Refused } from '../errors.ts';
import { formatNumber, readNumber } from './numbers.ts';
import { quoted } from './text.ts';

export type Selector =
  /** `name` is canonical text, with its quotes. */
  | { readonly kind: 'name'; readonly name: Buffer }
  | { readonly kind: 'index'; readonly index: number }
  | { readonly kind: 'slice'; readonly from: number; readonly until: number; readonly step: number }
  /** The wildcard has no filter. */
  | { readonly kind: 'children'; readonly filter: Filter | undefined };

export interface Segment {
  /** After `..`, the selectors apply at every depth. */
  readonly isDeep: boolean;
  readonly selectors: readonly Selector[];
}

export type Operand =
  | { readonly kind: 'literal'; readonly text: Buffer }
  | { readonly kind: '@' | '$'; readonly segments: readonly Segment[] };

export type Comparison = '==' | '!=' | '<' | '<=' | '>' | '>=' | '=~';

export type Filter =
  | { readonly kind: '&&' | '||'; readonly parts: readonly Filter[] }
  | { readonly kind: '!'; readonly part: Filter }
  | { readonly kind: 'exists'; readonly operand: Operand }
  | { readonly kind: Comparison; readonly left: Operand; readonly right: Operand };

export interface Path {
  /** Commands answer a legacy path with one result, and JSONPath with a list. */
  readonly isLegacy: boolean;
  readonly segments: readonly Segment[];
}

const PATH_BYTES_MAX: number = 64 * 1024;
/** The segments and parentheses that lead to any point of a path. Evaluation recurses for each. */
const NESTING_MAX = 256;

const LEGACY_ROOT: Path = { isLegacy: true, segments: [] };
const WILDCARD: Selector = { kind: 'children', filter: undefined };
const NAME = /[\w`~+#%$^/:\u0080-\uffff-]+/y;
const STRING = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/sy;
const INTEGER = /-?\d+/y;
const STEP = /[1-9]\d*/y;
const NUMBER = /-?\d+(?:\.\d+)?(?:e[+-]?\d+)?/iy;
const WORD = /true|false|null/y;
const COMPARISON = /[=!<>]=|[<>]|=~/y;
/** The escapes of JSON, and `\'`. Any other backslash stands for itself. */
const ESCAPES = /\\(?:["'\\/bfnrt]|u[\da-fA-F]{4})/g;
/** A pattern has its own meaning for a backslash before a letter, as in `\b`. */
const PATTERN_ESCAPES = /\\(?:["'\\]|u[\da-fA-F]{4})/g;

/** A missing path is the legacy root. Throws Refused. */
export function parsePath(argument: Buffer | undefined): Path {
  if (argument === undefined) return LEGACY_ROOT;
  if (argument.length > PATH_BYTES_MAX)
    throw new Refused(`ERR kvd: a JSON path can have at most ${PATH_BYTES_MAX} bytes`);
  if (!isUtf8(argument)) throw new Refused('ERR invalid JSON path: it is not valid UTF-8');
  const text = argument.toString();
  if (text === '.') return LEGACY_ROOT;
  const isLegacy = !/^\$(?:$|[.[])/.test(text);
  const prefix = !isLegacy ? '' : text.startsWith('.') ? '$' : '$.';
  return { isLegacy, segments: new PathParser(prefix + text, prefix.length).parse() };
}

class PathParser {
  readonly #text: string;
  readonly #addedLength: number;
  #at = 1;

  constructor(text: string, addedLength: number) {
    this.#text = text;
    this.#addedLength = addedLength;
  }

  parse(): readonly Segment[] {
    const segments = this.#segments(0);
    return this.#at === this.#text.length ? segments : this.#fail('`.` or `[`; write an unusual name as ["name"]');
  }

  #segments(nesting: number): readonly Segment[] {
    for (const segments: Segment[] = []; ;) {
      checkNesting(nesting + segments.length);
      const isDeep = this.#takes('..');
      const hasDot = isDeep || this.#takes('.');
      if (this.#takes('[')) segments.push({ isDeep, selectors: this.#bracket(nesting + segments.length + 1) });
      else if (hasDot) segments.push({ isDeep, selectors: [this.#afterDot()] });
      else return segments;
    }
  }

  #afterDot(): Selector {
    if (this.#takes('*')) return WILDCARD;
    return { kind: 'name', name: quoted(this.#match(NAME) ?? this.#fail('a name, `*` or `[`')) };
  }

  #bracket(nesting: number): readonly Selector[] {
    const selectors = this.#separated(',', () => this.#selector(nesting));
    return this.#takes(']') ? selectors : this.#fail('`]`');
  }

  #selector(nesting: number): Selector {
    if (this.#takes('*')) return WILDCARD;
    if (this.#takes('?')) return { kind: 'children', filter: this.#filter(nesting) };
    const name = this.#string(ESCAPES);
    if (name !== undefined) return { kind: 'name', name };
    const first = this.#match(INTEGER);
    if (!this.#takes(':'))
      return { kind: 'index', index: Number(first ?? this.#fail('a quoted name, an index, a slice, `*` or `?`')) };
    const until = Number(this.#match(INTEGER) ?? Infinity);
    return {
      kind: 'slice',
      from: Number(first ?? 0),
      until,
      step: Number((this.#takes(':') && this.#match(STEP)) || 1),
    };
  }

  #filter(nesting: number): Filter {
    const joined = (kind: '&&' | '||', part: () => Filter): Filter => {
      const parts = this.#separated(kind, part);
      return parts.length === 1 ? (parts[0] as Filter) : { kind, parts };
    };
    return joined('||', () => joined('&&', () => this.#test(nesting)));
  }

  #test(nesting: number): Filter {
    checkNesting(nesting);
    if (this.#takes('!')) return { kind: '!', part: this.#test(nesting + 1) };
    if (this.#takes('(')) {
      const inner = this.#filter(nesting + 1);
      return this.#takes(')') ? inner : this.#fail('an operator or `)`');
    }
    const left = this.#operand(nesting, ESCAPES);
    const kind = this.#match(COMPARISON) as Comparison | undefined;
    if (kind === undefined) return { kind: 'exists', operand: left };
    return { kind, left, right: this.#operand(nesting, kind === '=~' ? PATTERN_ESCAPES : ESCAPES) };
  }

  #operand(nesting: number, escapes: RegExp): Operand {
    for (const kind of ['@', '$'] as const) if (this.#takes(kind)) return { kind, segments: this.#segments(nesting) };
    const text =
      this.#string(escapes) ??
      this.#match(WORD) ??
      formatNumber(readNumber(this.#match(NUMBER) ?? this.#fail('`@`, `$` or a value')));
    return { kind: 'literal', text: Buffer.from(text) };
  }

  #string(escapes: RegExp): Buffer | undefined {
    const string = this.#match(STRING)?.slice(1, -1).replace(escapes, characterOf);
    if (string?.isWellFormed() === false) this.#fail('a string with both halves of each surrogate pair');
    return string === undefined ? undefined : quoted(string);
  }

  #separated<Item>(separator: string, item: () => Item): readonly Item[] {
    const items = [item()];
    while (this.#takes(separator)) items.push(item());
    return items;
  }

  #takes(token: string): boolean {
    const isNext = this.#text.startsWith(token, this.#skipSpaces());
    if (isNext) this.#at += token.length;
    return isNext;
  }

  #match(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.#skipSpaces();
    const token = pattern.exec(this.#text)?.[0];
    this.#at += token?.length ?? 0;
    return token;
  }

  #skipSpaces(): number {
    while (this.#text[this.#at] === ' ') this.#at++;
    return this.#at;
  }

  #fail(expected: string): never {
    throw new Refused(`ERR invalid JSON path: at position ${this.#at + 1 - this.#addedLength}, expected ${expected}`);
  }
}

function characterOf(sequence: string): string {
  return sequence === "\\'" ? "'" : (JSON.parse(`"${sequence}"`) as string);
}

function checkNesting(nesting: number): void {
  if (nesting > NESTING_MAX) throw new Refused(`ERR kvd: a JSON path can have at most ${NESTING_MAX} levels`);
}
