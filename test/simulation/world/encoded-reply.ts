/** Replies that another node has made come as bytes of RESP2. */
import { encodeReply } from '../../../packages/redis/src/resp/encoder.ts';
import { collectPieces, isInPieces, type RespValue } from '../../../packages/redis/src/resp/value.ts';

/** All of the reply as values; nothing is told where the rest of it is lost. Throws for what is no reply. */
export function whole(reply: RespValue, done: (reply: RespValue) => void): void {
  if (!isInPieces(reply)) return done(plain(reply));
  collectPieces(reply, (all) => {
    if (all !== undefined) done(plain(all));
  });
}

function plain(reply: RespValue): RespValue {
  if (Array.isArray(reply)) return reply.map((each) => plain(each as RespValue));
  // An element that the entry node has read itself is not encoded yet.
  if (typeof reply === 'object' && reply !== null && 'kind' in reply && reply.kind === 'double')
    return plain({ kind: 'encoded', bytes: encodeReply(reply, 2) });
  const isEncoded = typeof reply === 'object' && reply !== null && 'kind' in reply && reply.kind === 'encoded';
  if (!isEncoded) return reply;
  const [value] = repliesIn(Buffer.from(reply.bytes)).replies;
  if (value === undefined) throw new Error('the reply is incomplete');
  return value;
}

/** The whole replies at the start of the bytes, and the bytes after them. */
export function repliesIn(bytes: Buffer): { readonly replies: readonly RespValue[]; readonly rest: Buffer } {
  const replies: RespValue[] = [];
  for (let rest = bytes; ;) {
    const reader = new Reader(rest);
    const reply = reader.next();
    if (reader.rest === undefined) return { replies, rest };
    replies.push(reply);
    rest = reader.rest;
  }
}

class Reader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  /** The unread bytes. Undefined if the bytes ended within a reply. */
  get rest(): Buffer | undefined {
    return this.#at > this.#bytes.length ? undefined : this.#bytes.subarray(this.#at);
  }

  next(): RespValue {
    const end = this.#bytes.indexOf('\r\n', this.#at);
    if (end === -1) {
      this.#at = this.#bytes.length + 1;
      return null;
    }
    const line = this.#bytes.toString('latin1', this.#at, end);
    this.#at = end + 2;
    const text = line.slice(1);
    switch (line[0]) {
      case '+':
        return { kind: 'simple', text };
      case '-':
        return { kind: 'error', text };
      case ':':
        return Number(text);
      case '$': {
        if (text === '-1') return null;
        this.#at += Number(text) + 2;
        return this.#bytes.subarray(this.#at - 2 - Number(text), this.#at - 2);
      }
      case '*':
        return text === '-1' ? null : Array.from({ length: Number(text) }, () => this.next());
      case '_':
        return null;
      case '>':
        return { kind: 'push', items: Array.from({ length: Number(text) }, () => this.next()) };
      default:
        throw new Error(`no reply: ${line}`);
    }
  }
}
