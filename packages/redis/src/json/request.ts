/** What the JSON commands share: their store, one meter for all their work, and their errors. */
import { Buffer } from 'node:buffer';
import { Refused } from '../errors.ts';
import type { RespValue } from '../resp/value.ts';
import type { Store } from '../store.ts';
import { JsonNode } from './document.ts';
import type { Edits } from './edits.ts';
import { Meter } from './limits.ts';
import { isInt64, type JsonNumber } from './numbers.ts';
import { type ParsedJson, parseJson } from './parser.ts';
import { type Path, parsePath } from './path-parser.ts';

export const NO_DOCUMENT = "ERR could not perform this operation on a key that doesn't exist";
export const NO_PATH = 'ERR Path does not exist';

const PATH_STEPS_PER_BYTE = 50;
const PATH_MEMORY_PER_BYTE = 64;

/** What a JSON command does. `args` start with its name. Throws Refused. */
export type JsonRun = (request: JsonRequest, args: readonly Buffer[]) => RespValue;

/** All its calls may throw Refused. */
export class JsonRequest {
  readonly store: Store;
  readonly meter: Meter;

  constructor(store: Store) {
    this.store = store;
    this.meter = new Meter(store.budget);
  }

  /** The root of the key's document, if the key exists. */
  find(key: Buffer | undefined): JsonNode | undefined {
    const text = this.store.documentOf(key as Buffer);
    if (text === undefined) return undefined;
    this.meter.allowFor(text);
    return new JsonNode(text, this.meter);
  }

  open(key: Buffer | undefined, ifMissing = NO_DOCUMENT): JsonNode {
    return this.find(key) ?? reject(ifMissing);
  }

  path(argument: Buffer | undefined): Path {
    const path = parsePath(argument);
    this.meter.spend(PATH_STEPS_PER_BYTE * (argument?.length ?? 0));
    this.meter.borrow(PATH_MEMORY_PER_BYTE * (argument?.length ?? 0));
    return path;
  }

  parse(argument: Buffer | undefined): ParsedJson {
    return parseJson(argument as Buffer, this.meter);
  }

  value(argument: Buffer | undefined): JsonNode {
    return new JsonNode(this.parse(argument).text, this.meter);
  }

  /** Returns false if there was nothing to write. */
  save(key: Buffer | undefined, edits: Edits): boolean {
    if (!edits.isEmpty) this.store.setDocument(key as Buffer, edits.apply(this.store.valueBytesMax));
    return !edits.isEmpty;
  }
}

export function reject(error: string): never {
  throw new Refused(error);
}

export function wrongKind(expected: string): string {
  return `WRONGTYPE wrong type of path value - expected ${expected}`;
}

export function replyOfNumber(value: JsonNumber): RespValue {
  return isInt64(value) ? value : { kind: 'double', value: Number(value) };
}

/** Redis counts the bytes of a string, not its characters. */
export function lengthOfString(node: JsonNode): number {
  return Buffer.byteLength(node.string);
}
