/** The JSON commands that tell something about each match of a path. */
import type { Buffer } from 'node:buffer';
import { integerOf } from '../arguments/arguments.ts';
import { refuse, wrongArity } from '../errors.ts';
import { failure, type RespValue, simple } from '../resp/value.ts';
import type { JsonNode, Kind } from './document.ts';
import {
  type JsonRequest,
  type JsonRun,
  lengthOfString,
  NO_DOCUMENT,
  NO_PATH,
  replyOfNumber,
  wrongKind,
} from './request.ts';
import { positionIn, select } from './select.ts';

/** The commands of Redis differ in their replies to what is missing. Each of those is null unless it is given. */
interface Inspection {
  readonly reply: (node: JsonNode) => RespValue;
  /** The kind of value that the command is for. Absent: any. */
  readonly kind?: Kind;
  readonly noKey?: RespValue;
  readonly legacy?: Partial<Record<'noKey' | 'noMatch' | 'otherKind', RespValue>>;
}

const [NO_KEY, NO_MATCH] = [failure(NO_DOCUMENT), failure(NO_PATH)];
const NO_OBJECT = failure(`${NO_PATH} or not an object`);

function inspect(request: JsonRequest, args: readonly Buffer[], { reply, kind, noKey, legacy }: Inspection): RespValue {
  const [root, { isLegacy, segments }] = [request.find(args[1]), request.path(args[2])];
  if (root === undefined) return (isLegacy ? legacy?.noKey : noKey) ?? null;
  const fits = (node: JsonNode): boolean => kind === undefined || node.kind === kind;
  const found = select(root, segments);
  if (!isLegacy) return found.map((node) => (fits(node) ? reply(node) : null));
  if (found[0] === undefined) return legacy?.noMatch ?? null;
  return fits(found[0]) ? reply(found[0]) : (legacy?.otherKind ?? null);
}

function inspecting(inspection: Inspection): JsonRun {
  return (request, args) => inspect(request, args, inspection);
}

export const type: JsonRun = (request, args) => {
  const resp2 = inspect(request, args, {
    reply: (node) => (node.kind === 'number' && typeof node.number === 'bigint' ? 'integer' : node.kind),
  });
  return { kind: 'by-protocol', resp2, resp3: [resp2] };
};

export const strlen: JsonRun = inspecting({
  kind: 'string',
  reply: lengthOfString,
  noKey: NO_KEY,
  legacy: { noMatch: NO_MATCH, otherKind: failure(wrongKind('string')) },
});

export const arrlen: JsonRun = inspecting({
  kind: 'array',
  reply: (array) => array.count(),
  noKey: NO_KEY,
  legacy: { noMatch: NO_MATCH, otherKind: failure(`${NO_PATH} or not an array`) },
});

export const objlen: JsonRun = inspecting({
  kind: 'object',
  reply: (object) => object.count(),
  noKey: NO_OBJECT,
  legacy: { otherKind: failure(wrongKind('object')) },
});

export const objkeys: JsonRun = inspecting({
  kind: 'object',
  reply: (object) => object.children().map((member) => held(member, member.name)),
  noKey: NO_KEY,
  legacy: { otherKind: NO_OBJECT },
});

export const resp: JsonRun = inspecting({ reply: asResp, legacy: { noMatch: NO_MATCH } });

/** JSON.DEBUG MEMORY key [path]: the length of the stored text. */
export const memory: JsonRun = (request, args) =>
  inspect(request, args.slice(1), {
    reply: ({ start, end }) => end - start,
    noKey: [],
    legacy: { noKey: 0, noMatch: NO_MATCH },
  });

/** JSON.ARRINDEX key path value [start [stop]]. `stop` is exclusive, and 0 means the end. */
export const arrindex: JsonRun = (request, args) => {
  const [start = 0, stop = 0] = args.slice(4, 6).map(integerOf);
  if (args.length > 6) refuse(wrongArity('json.arrindex'));
  const wanted = request.value(args[3]);
  const reply = (array: JsonNode): number => {
    const until = stop === 0 ? Infinity : positionIn(array, stop);
    let index = start > 0 ? Math.min(start, array.count() - 1) : positionIn(array, start);
    for (let element = array.at(index); element !== undefined && index < until; element = element.next, index++)
      if (element.equals(wanted)) return index;
    return -1;
  };
  const legacy = { noKey: NO_MATCH, noMatch: NO_MATCH, otherKind: failure(wrongKind('array')) };
  return inspect(request, args, { kind: 'array', reply, noKey: NO_MATCH, legacy });
};

function asResp(node: JsonNode): RespValue {
  switch (node.kind) {
    case 'null':
      return null;
    case 'boolean':
      return simple(String(node.isTrue));
    case 'number':
      return replyOfNumber(node.number);
    case 'string':
      return held(node, node.string);
    case 'array':
      return [simple('['), ...node.children().map(asResp)];
    case 'object':
      return [simple('{'), ...node.children().flatMap((member) => [held(member, member.name), asResp(member)])];
  }
}

/** Counts the memory of a decoded string that stays in the reply. */
function held({ meter }: JsonNode, string: string): string {
  meter.borrow(2 * string.length);
  return string;
}
