/** JSON.GET and JSON.MGET: parts of documents as text. */
import type { Buffer } from 'node:buffer';
import { optionName } from '../arguments/arguments.ts';
import { notAvailable, refuse, wrongArity } from '../errors.ts';
import { NOTHING } from '../resp/value.ts';
import { endOfString, type JsonNode } from './document.ts';
import type { Meter } from './limits.ts';
import type { Path } from './path-parser.ts';
import { type JsonRequest, type JsonRun, NO_PATH, reject } from './request.ts';
import { select } from './select.ts';
import { CLOSE_ARRAY, CLOSE_OBJECT, closes, COLON, COMMA, OPEN_ARRAY, opens, QUOTE, TextBuilder } from './text.ts';

type Layout = Partial<Record<'INDENT' | 'NEWLINE' | 'SPACE', Buffer>>;

const LAYOUT_STEPS = 4;

/** JSON.GET key [INDENT text] [NEWLINE text] [SPACE text] [path …]. */
export const get: JsonRun = (request, args) => {
  const paths: Buffer[] = [];
  let layout: Layout | undefined;
  for (let i = 2; i < args.length; i++) {
    const option = optionName(args[i]);
    if (option === 'INDENT' || option === 'NEWLINE' || option === 'SPACE')
      layout = { ...layout, [option]: args[++i] ?? refuse(wrongArity('json.get')) };
    else if (option === 'FORMAT' && i + 1 < args.length) checkFormat(args[++i]);
    else if (option !== 'NOESCAPE') paths.push(args[i] as Buffer);
  }
  const root = request.find(args[1]);
  if (root === undefined) return null;
  const text =
    paths.length > 1 ? textByPath(request, root, paths) : (textAt(root, request.path(paths[0])) ?? reject(NO_PATH));
  return layout === undefined ? text : laidOut(text, layout, request.meter);
};

/** JSON.MGET key … path. */
export const mget: JsonRun = (request, args) => {
  const path = request.path(args.at(-1));
  return args
    .slice(1, -1)
    .map((key) => (request.store.typeOf(key) === 'json' && textAt(request.open(key), path)) || null);
};

function checkFormat(format: Buffer | undefined): void {
  if (optionName(format) !== 'STRING') refuse(notAvailable('this FORMAT', 'leave it out, and parse the JSON text'));
}

/** The first match of a legacy path, or an array of all matches. */
function textAt(root: JsonNode, { isLegacy, segments }: Path): Buffer | undefined {
  const found = select(root, segments);
  if (isLegacy) return found[0]?.bytes;
  const out = new TextBuilder(
    root.meter,
    found.reduce((sum, { start, end }) => sum + end - start + 1, 2),
  );
  out.byte(OPEN_ARRAY);
  for (const { text, start, end } of found) {
    if (out.length > 1) out.byte(COMMA);
    out.copy(text, start, end);
  }
  out.byte(CLOSE_ARRAY);
  return out.view;
}

/** An object with a member for each path. Beside JSONPath, a legacy path gets all its matches too. */
function textByPath(request: JsonRequest, root: JsonNode, given: readonly Buffer[]): Buffer {
  const paths = new Map(given.map((each) => [String(each), request.path(each)]));
  const isLegacy = [...paths.values()].every((path) => path.isLegacy);
  const out = new TextBuilder(root.meter, 0);
  for (const [name, { segments }] of paths) {
    out.write(`${out.length === 0 ? '{' : ','}${JSON.stringify(name)}:`);
    out.copy(textAt(root, { isLegacy, segments }) ?? reject(NO_PATH));
  }
  out.byte(CLOSE_OBJECT);
  return out.view;
}

function laidOut(text: Buffer, { INDENT = NOTHING, NEWLINE = NOTHING, SPACE = NOTHING }: Layout, meter: Meter): Buffer {
  meter.spend(LAYOUT_STEPS * text.length);
  const out = new TextBuilder(meter, text.length);
  const beginLine = (depth: number): void => {
    meter.spend(LAYOUT_STEPS * depth);
    out.copy(NEWLINE);
    for (let level = 0; level < depth; level++) out.copy(INDENT);
  };
  for (let at = 0, depth = 0; at < text.length;) {
    const byte = text[at];
    const end = byte === QUOTE ? endOfString(text, at) : at + 1;
    if (closes(byte) && !opens(text[at - 1])) beginLine(--depth);
    out.copy(text, at, end);
    if (opens(byte) && !closes(text[end])) beginLine(++depth);
    else if (byte === COMMA) beginLine(depth);
    else if (byte === COLON) out.copy(SPACE);
    at = end;
  }
  return out.view;
}
