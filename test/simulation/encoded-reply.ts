/** Replies that another node has made come as bytes of RESP2. */
import { collectPieces, isInPieces, type RespValue } from '../../packages/node/src/resp/value.ts';

/** All of the reply as values; nothing is told where the rest of it is lost. Throws for what is no reply. */
export function whole(reply: RespValue, done: (reply: RespValue) => void): void {
  if (!isInPieces(reply)) return done(plain(reply));
  collectPieces(reply, (all) => {
    if (all !== undefined) done(plain(all));
  });
}

function plain(reply: RespValue): RespValue {
  if (Array.isArray(reply)) return reply.map((each) => plain(each as RespValue));
  const isEncoded = typeof reply === 'object' && reply !== null && 'kind' in reply && reply.kind === 'encoded';
  return isEncoded ? new Reader(Buffer.from(reply.bytes)).next() : reply;
}

/** The replies in the bytes, which must end with a whole one. */
export function repliesIn(bytes: Buffer): readonly RespValue[] {
  const [reader, replies] = [new Reader(bytes), [] as RespValue[]];
  while (!reader.isAtEnd) replies.push(reader.next());
  return replies;
}

class Reader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length;
  }

  next(): RespValue {
    const end = this.#bytes.indexOf('\r\n', this.#at);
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
      default:
        throw new Error(`no reply: ${line}`);
    }
  }
}
