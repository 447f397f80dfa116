/**
 * Decodes a server's replies in RESP2 or RESP3, from chunks of any size.
 *
 * Bulk strings stay bytes, because a value need not be text. Sets become arrays, maps become objects, and errors become
 * ErrorReply. An integer that a number would round stays its text. Pushes and attributes are dropped. The time is
 * linear in the bytes, however they are cut into chunks.
 */

/** An error that the server has replied with. */
export class ErrorReply extends Error {}

/** An array, set, map, push or attribute whose items are still arriving. */
interface Aggregate {
  readonly type: string;
  readonly items: unknown[];
  readonly length: number;
}

const CR = 0x0d;
const LINE_TYPES = '+-:,(#_';
const BLOB_TYPES = '$=!';
const AGGREGATE_TYPES = '*~>%|';
const TYPES = LINE_TYPES + BLOB_TYPES + AGGREGATE_TYPES;
/** The length of the format prefix, such as `txt:`, with which a RESP3 verbatim string begins. */
const FORMAT_BYTES = 4;

export class ReplyDecoder {
  readonly #onReply: (reply: unknown) => void;
  /** The incomplete aggregates, outermost first. */
  readonly #open: Aggregate[] = [];
  /** The chunks of an incomplete line or string. They are joined once they hold `#neededBytes`. */
  #held: Buffer[] = [];
  #heldBytes = 0;
  #neededBytes = 0;

  constructor(onReply: (reply: unknown) => void) {
    this.#onReply = onReply;
  }

  /** Calls `onReply` for each reply that the chunk completes. Throws SyntaxError if the bytes are not RESP. */
  write(chunk: Buffer): void {
    this.#held.push(chunk);
    this.#heldBytes += chunk.length;
    if (this.#heldBytes < this.#neededBytes) return;
    const bytes = this.#held.length === 1 ? chunk : Buffer.concat(this.#held);
    let [at, end] = [0, 0];
    while (at < bytes.length && (end = this.#decodeItem(bytes, at)) <= bytes.length) at = end;
    this.#held = at < bytes.length ? [bytes.subarray(at)] : [];
    this.#heldBytes = bytes.length - at;
    this.#neededBytes = end - at;
  }

  /** Returns the offset after the item. If that is beyond `bytes`, the item is incomplete and was not decoded. */
  #decodeItem(bytes: Buffer, at: number): number {
    const type = String.fromCharCode(bytes[at] as number);
    if (!TYPES.includes(type)) throw new SyntaxError(`a reply begins with ${JSON.stringify(type)}`);
    const lineEnd = bytes.indexOf(CR, at);
    if (lineEnd === -1 || lineEnd + 2 > bytes.length) return bytes.length + 1;
    const line = bytes.toString('utf8', at + 1, lineEnd);
    let end = lineEnd + 2;
    if (LINE_TYPES.includes(type)) this.#add(valueOfLine(type, line));
    else if (line === '-1') this.#add(null);
    else if (AGGREGATE_TYPES.includes(type)) this.#begin(type, lengthOf(line));
    else {
      end += lengthOf(line) + 2;
      if (end <= bytes.length) this.#add(valueOfBlob(type, bytes.subarray(lineEnd + 2, end - 2)));
    }
    return end;
  }

  #begin(type: string, count: number): void {
    const aggregate: Aggregate = { type, items: [], length: type === '%' || type === '|' ? 2 * count : count };
    if (count === 0) this.#finish(aggregate);
    else this.#open.push(aggregate);
  }

  #add(value: unknown): void {
    const parent = this.#open.at(-1);
    if (parent === undefined) this.#onReply(value);
    else if (parent.items.push(value) === parent.length) this.#finish(this.#open.pop() as Aggregate);
  }

  #finish({ type, items }: Aggregate): void {
    if (type === '%') this.#add(objectOf(items));
    else if (type === '*' || type === '~') this.#add(items);
  }
}

function lengthOf(line: string): number {
  if (/^\d{1,15}$/.test(line)) return Number(line);
  throw new SyntaxError(`a reply has the length ${JSON.stringify(line.slice(0, 20))}`);
}

function valueOfLine(type: string, line: string): unknown {
  switch (type) {
    case '+':
      return line;
    case '-':
      return new ErrorReply(line);
    case ':':
      return Number.isSafeInteger(Number(line)) ? Number(line) : line;
    case ',':
      return Number(line.replace('inf', 'Infinity'));
    case '(':
      return BigInt(line);
    case '#':
      return line === 't';
    default:
      return null;
  }
}

function valueOfBlob(type: string, bytes: Buffer): Buffer | string | ErrorReply {
  if (type === '$') return bytes;
  return type === '=' ? bytes.toString('utf8', FORMAT_BYTES) : new ErrorReply(bytes.toString());
}

type Pair = readonly [name: unknown, value: unknown];

/**
 * The original name-value pairs of each decoded map. A map is decoded to an object, whose property names are strings
 * and cannot hold bytes that are not UTF-8.
 */
const PAIRS = new WeakMap<object, readonly Pair[]>();

function objectOf(items: readonly unknown[]): Record<string, unknown> {
  const pairs = Array.from({ length: items.length / 2 }, (_, i): Pair => [items[2 * i], items[2 * i + 1]]);
  const object = Object.fromEntries(pairs.map(([name, value]) => [String(name), value]));
  PAIRS.set(object, pairs);
  return object;
}

/** The pairs of a map in a reply, in the server's order and with the exact bytes of their names. */
export function pairsOf(map: object): readonly Pair[] {
  return PAIRS.get(map) ?? Object.entries(map);
}
