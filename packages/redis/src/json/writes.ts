/** JSON.SET JSON.MSET JSON.MERGE JSON.DEL JSON.CLEAR: the commands that write values of any kind. */
import { Buffer } from 'node:buffer';
import { optionName } from '../arguments/arguments.ts';
import { refuse, resultTooLarge, SYNTAX, wrongArity } from '../errors.ts';
import { OK } from '../resp/value.ts';
import { JsonNode } from './document.ts';
import { Edits, outermost } from './edits.ts';
import { checkDepth } from './limits.ts';
import type { ParsedJson } from './parser.ts';
import type { Segment, Selector } from './path-parser.ts';
import { type JsonRequest, type JsonRun, reject } from './request.ts';
import { select } from './select.ts';
import { COLON } from './text.ts';

type Condition = 'NX' | 'XX' | undefined;

const FLOAT_TYPES = ['BF16', 'FP16', 'FP32', 'FP64'];
const EMPTY = { array: Buffer.from('[]'), object: Buffer.from('{}'), number: Buffer.from('0') } as const;

/** JSON.SET key path value [NX | XX] [FPHA type]. Redis may round floats to that type, and kvd keeps all their digits. */
export const set: JsonRun = (request, args) => {
  let condition: Condition;
  for (let i = 4; i < args.length; i++) {
    const option = optionName(args[i]);
    if ((option === 'NX' || option === 'XX') && condition === undefined) condition = option;
    else if (option !== 'FPHA') reject(SYNTAX);
    else if (!FLOAT_TYPES.includes(optionName(args[++i]))) reject('ERR invalid FPHA type');
  }
  return setOne(request, args.slice(1), condition) ? OK : null;
};

/** JSON.MSET key path value …. An error undoes the earlier writes, as in any command. */
export const mset: JsonRun = (request, args) => {
  if (args.length % 3 !== 1) refuse(wrongArity('json.mset'));
  for (let i = 1; i < args.length; i += 3)
    if (!setOne(request, args.slice(i, i + 3), undefined))
      reject('ERR kvd: a path of JSON.MSET has no parent object; set the parent first');
  return OK;
};

/** Returns false if nothing was written. */
function setOne(request: JsonRequest, [key, path, json]: readonly Buffer[], condition: Condition): boolean {
  const [{ store }, { segments }] = [request, request.path(path)];
  // A document that is replaced as a whole need not be read.
  const isReplaced = segments.length === 0 && store.typeOf(key as Buffer) === 'json';
  const [root, value] = [isReplaced ? undefined : request.find(key), request.parse(json)];
  if (root === undefined) {
    if (condition === (isReplaced ? 'NX' : 'XX')) return false;
    if (segments.length > 0) reject('ERR new objects must be created at the root');
    if (value.text.length > store.valueBytesMax) refuse(resultTooLarge(store.valueBytesMax));
    store.setDocument(key as Buffer, value.text);
    return true;
  }
  const [edits, found] = [new Edits(root), outermost(select(root, segments))];
  if (condition === (found.length > 0 ? 'NX' : 'XX')) return false;
  if (found.length === 0) addMember(edits, segments, value);
  for (const node of found) {
    checkDepth(node.depth + value.depth);
    edits.replace(node, value.text);
  }
  return request.save(key, edits);
}

/** Only the last segment of a path can be created, and only if the path names one place. */
function addMember(edits: Edits, segments: readonly Segment[], value: ParsedJson): void {
  if (!segments.every(isSingular)) reject('ERR wrong static path');
  const last = segments.at(-1)?.selectors[0] as Selector;
  if (last.kind !== 'name') reject('ERR array index out of range');
  const [parent] = select(edits.root, segments.slice(0, -1));
  if (parent?.kind !== 'object') return;
  checkDepth(segments.length + value.depth);
  edits.insert(parent, Buffer.concat([last.name, Buffer.of(COLON), value.text]));
}

function isSingular({ isDeep, selectors: [first, second] }: Segment): boolean {
  return !isDeep && second === undefined && (first?.kind === 'name' || first?.kind === 'index');
}

/** JSON.MERGE key path patch, by RFC 7396. As in Redis, a patch for a missing key or path is stored as it is. */
export const merge: JsonRun = (request, args) => {
  if (args.length > 4) reject(SYNTAX);
  const [{ store, meter }, root] = [request, request.find(args[1])];
  const found = root === undefined ? [] : select(root, request.path(args[2]).segments);
  if (root === undefined || found.length === 0) return set(request, args);
  const [edits, patch] = [new Edits(root), request.parse(args[3])];
  for (const node of found) {
    checkDepth(node.depth + patch.depth);
    mergeInto(edits, node, new JsonNode(patch.text, meter));
  }
  const text = edits.apply(store.valueBytesMax);
  // Matches that overlap may have added the same name twice.
  store.setDocument(args[1] as Buffer, outermost(found).length < found.length ? request.parse(text).text : text);
  return OK;
};

function mergeInto(edits: Edits, target: JsonNode, patch: JsonNode): void {
  if (target.kind !== 'object' || patch.kind !== 'object') return edits.replace(target, withoutNulls(patch));
  const changes = new Map(patch.children().map((member) => [member.name, member]));
  for (let member = target.first; member !== undefined && changes.size > 0; member = member.next) {
    const { name } = member;
    const change = changes.get(name);
    if (change?.kind === 'null') edits.remove(member);
    else if (change !== undefined) mergeInto(edits, member, change);
    changes.delete(name);
  }
  for (const added of changes.values()) {
    if (added.kind === 'null') continue;
    added.meter.borrow(added.end - added.nameStart);
    edits.insert(target, Buffer.concat([added.text.subarray(added.nameStart, added.start), withoutNulls(added)]));
  }
}

/** What a patch makes of a value that is no object. */
function withoutNulls(patch: JsonNode): Buffer {
  const edits = new Edits(new JsonNode(patch.bytes, patch.meter));
  const visit = (node: JsonNode): void => {
    for (let member = node.kind === 'object' ? node.first : undefined; member !== undefined; member = member.next) {
      visit(member);
      if (member.kind !== 'null') continue;
      member.meter.countMatch();
      edits.remove(member);
    }
  };
  visit(edits.root);
  return edits.isEmpty ? patch.bytes : edits.apply(Infinity);
}

/** JSON.DEL key [path]. As in Redis, the key goes with the last element or member of its root. */
export const del: JsonRun = (request, args) => {
  if (args.length > 3) refuse(wrongArity(String(args[0]).toLowerCase()));
  const [{ store }, key, root] = [request, args[1] as Buffer, request.find(args[1])];
  if (root === undefined) return 0;
  const { segments } = request.path(args[2]);
  if (segments.length === 0) return Number(store.delete(key));
  const [edits, found] = [new Edits(root), outermost(select(root, segments))];
  if (found.length === 0) return 0;
  for (const node of found) edits.remove(node);
  const text = edits.apply(Infinity);
  if (text.length === EMPTY.object.length) store.delete(key);
  else store.setDocument(key, text);
  return found.length;
};

/** JSON.CLEAR key [path]: empties arrays and objects, and sets numbers to 0. */
export const clear: JsonRun = (request, args) => {
  if (args.length > 3) refuse(wrongArity('json.clear'));
  const edits = new Edits(request.open(args[1]));
  const hasContent = (node: JsonNode): boolean =>
    node.kind === 'number' ? Number(node.number) !== 0 : node.first !== undefined;
  const found = outermost(select(edits.root, request.path(args[2]).segments).filter(hasContent));
  for (const node of found) edits.replace(node, EMPTY[node.kind as keyof typeof EMPTY]);
  request.save(args[1], edits);
  return found.length;
};
