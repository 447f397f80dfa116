/** The JSON commands that change numbers, booleans, strings or arrays. */
import { Buffer } from 'node:buffer';
import { integerOf } from '../arguments/arguments.ts';
import { refuse, wrongArity } from '../errors.ts';
import { failure, type RespValue } from '../resp/value.ts';
import { JsonNode, type Kind } from './document.ts';
import { Edits } from './edits.ts';
import { checkDepth } from './limits.ts';
import { type Arithmetic, formatNumber } from './numbers.ts';
import type { ParsedJson } from './parser.ts';
import {
  type JsonRequest,
  type JsonRun,
  lengthOfString,
  NO_PATH,
  reject,
  replyOfNumber,
  wrongKind,
} from './request.ts';
import { positionIn, select } from './select.ts';
import { COMMA, TextBuilder } from './text.ts';

/** The words of Redis for a legacy path without a match of the kind. */
const NOT_OF_KIND = {
  number: 'does not contains a number',
  boolean: 'not a bool',
  string: 'not a string',
  array: 'not an array',
} as const satisfies Partial<Record<Kind, string>>;
const [TRUE, FALSE] = [Buffer.from('true'), Buffer.from('false')];

interface Changed<Result> {
  readonly kind: keyof typeof NOT_OF_KIND;
  readonly isLegacy: boolean;
  /** For each match. Undefined for one of another kind. */
  readonly results: readonly (Result | undefined)[];
}

/**
 * As in Redis, a value is changed once for each time that the path matches it, and after the values within it. `args` have
 * the key and the path.
 */
function changeEach<Result>(
  request: JsonRequest,
  args: readonly Buffer[],
  kind: Changed<Result>['kind'],
  change: (node: JsonNode, edits: Edits) => Result,
): Changed<Result> {
  const [edits, { isLegacy, segments }] = [new Edits(request.open(args[1])), request.path(args[2])];
  const matches = select(edits.root, segments);
  const results: (Result | undefined)[] = matches.map(() => undefined);
  const ofKind = matches.map((node, index) => ({ node, index })).filter(({ node }) => node.kind === kind);
  const lastFirst = ofKind.sort((a, b) => b.node.start - a.node.start);
  for (const same of Map.groupBy(lastFirst, ({ node }) => node.start).values()) {
    const { node, index } = same[0] as (typeof same)[number];
    if (same.length === 1) {
      results[index] = change(node, edits);
      continue;
    }
    let text = edits.textOf(node);
    for (const { index } of same) {
      const own = new Edits(new JsonNode(text, node.meter, 0, 0, node.depth));
      results[index] = change(own.root, own);
      node.meter.spend(text.length);
      text = own.apply(request.store.valueBytesMax);
    }
    edits.replace(node, text);
  }
  request.save(args[1], edits);
  return { kind, isLegacy, results };
}

/** A legacy path gets the last result, and JSONPath gets all. */
function replyOf<Result>(
  { kind, isLegacy, results }: Changed<Result>,
  convert = (result: Result) => result as RespValue,
): RespValue {
  if (!isLegacy) return results.map((result) => (result === undefined ? null : convert(result)));
  const last = results.findLast((result) => result !== undefined);
  return last === undefined ? failure(`${NO_PATH} or ${NOT_OF_KIND[kind]}`) : convert(last);
}

/** JSON.NUMINCRBY key path number, and the like. The reply is JSON text in RESP2, and a list of numbers in RESP3. */
export function calculating(calculate: Arithmetic): JsonRun {
  return (request, args) => {
    const given = request.value(args[3]);
    const operand = given.kind === 'number' ? given.number : reject('ERR bad input number');
    const changed = changeEach(request, args, 'number', (node, edits) => {
      const result = calculate(node.number, operand);
      edits.replace(node, Buffer.from(formatNumber(result)));
      return result;
    });
    const resp2 = changed.isLegacy
      ? replyOf(changed, formatNumber)
      : `[${changed.results.map((result) => (result === undefined ? 'null' : formatNumber(result)))}]`;
    return { kind: 'by-protocol', resp2, resp3: replyOf({ ...changed, isLegacy: false }, replyOfNumber) };
  };
}

export const toggle: JsonRun = (request, args) => {
  const changed = changeEach(request, args, 'boolean', (node, edits) => {
    edits.replace(node, node.isTrue ? FALSE : TRUE);
    return !node.isTrue;
  });
  return replyOf(changed, changed.isLegacy ? String : Number);
};

/** JSON.STRAPPEND key [path] string. */
export const strappend: JsonRun = (request, args) => {
  if (args.length > 4) refuse(wrongArity('json.strappend'));
  const suffix = request.value(args.at(-1));
  const addedBytes = suffix.kind === 'string' ? lengthOfString(suffix) : reject(wrongKind('string'));
  const withClosingQuote = suffix.text.subarray(1);
  const append = (node: JsonNode, edits: Edits): number => {
    edits.replace({ start: node.end - 1, end: node.end }, withClosingQuote);
    return lengthOfString(node) + addedBytes;
  };
  return replyOf(changeEach(request, args.slice(0, -1), 'string', append));
};

/** JSON.ARRAPPEND key path value …. */
export const arrappend: JsonRun = (request, args) => insert(request, args, args.slice(3), undefined);

/** JSON.ARRINSERT key path index value …. */
export const arrinsert: JsonRun = (request, args) => insert(request, args, args.slice(4), integerOf(args[3]));

function insert(
  request: JsonRequest,
  args: readonly Buffer[],
  values: readonly Buffer[],
  index: number | undefined,
): RespValue {
  const { text, depth } = joined(request, values);
  const change = (array: JsonNode, edits: Edits): number => {
    const length = array.count();
    if (Math.abs(index ?? 0) > length) reject('ERR index out of bounds');
    checkDepth(array.depth + 1 + depth);
    edits.insert(array, text, index === undefined ? undefined : array.at(positionIn(array, index)));
    return length + values.length;
  };
  return replyOf(changeEach(request, args, 'array', change));
}

/** The values with commas between them. */
function joined(request: JsonRequest, values: readonly Buffer[]): ParsedJson {
  const out = new TextBuilder(request.meter, 0);
  let deepest = 0;
  for (const value of values) {
    const { text, depth } = request.parse(value);
    if (out.length > 0) out.byte(COMMA);
    out.copy(text);
    deepest = Math.max(deepest, depth);
  }
  return { text: out.view, depth: deepest };
}

/** JSON.ARRPOP key [path [index]]. An index beyond an end means that end. */
export const arrpop: JsonRun = (request, args) => {
  if (args.length > 4) refuse(wrongArity('json.arrpop'));
  const index = args[3] === undefined ? -1 : integerOf(args[3]);
  const pop = (array: JsonNode, edits: Edits): RespValue => {
    const element = array.at(positionIn(array, index)) ?? array.at(positionIn(array, -1));
    if (element === undefined) return null;
    const text = edits.textOf(element);
    edits.remove(element);
    return text;
  };
  return replyOf(changeEach(request, args, 'array', pop));
};

/** JSON.ARRTRIM key path start stop. Both are inclusive. */
export const arrtrim: JsonRun = (request, args) => {
  const [start, stop] = [integerOf(args[3]), integerOf(args[4])];
  const trim = (array: JsonNode, edits: Edits): number => {
    const [from, until] = [positionIn(array, start), Math.min(positionIn(array, stop) + 1, array.count())];
    const firstAfter = array.at(from < until ? until : 0);
    if (from > 0 && from < until) edits.remove(array.first as JsonNode, array.at(from - 1)?.end);
    if (firstAfter !== undefined) edits.remove(firstAfter, array.end - 1);
    return Math.max(0, until - from);
  };
  return replyOf(changeEach(request, args, 'array', trim));
};
