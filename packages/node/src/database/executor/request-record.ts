/**
 * Makes a transaction with a client's request id take effect once. Such a transaction begins with the internal command
 * `run-request-once KEY CHECKSUM MODE`, which has no reply. The transaction stores its replies in the request key `KEY`, atomically
 * with its changes. If that key exists, the commands do not run, and the stored replies are returned.
 *
 * With the mode `unless-empty`, a null reply is not stored: a blocking command that has found nothing tries again.
 */
import { Buffer } from 'node:buffer';
import { type Command, encodeReply, type RespProtocol, type RespValue, type Store, TooMuch } from '@kvd/redis';
import { fields, ID_REUSED, REQUEST_WINDOW_MS } from '@kvd/replication/internal';
import { tokenOfRequestKey } from '../../key-formats/request-keys.ts';
import { encoded, isNothing } from '../encoded-replies.ts';

export const ONCE: Buffer = Buffer.from('run-request-once');
/** A request key outlives the window, because a late retry may wait in a queue, and clocks differ. */
const KEPT_MS = REQUEST_WINDOW_MS + 30_000;
const OTHER_PROTOCOL = 'ERR kvd: the request has run, but its reply is in another version of RESP; retry with that one';

interface Stored {
  readonly checksum: Uint8Array;
  readonly protocol: number;
  readonly replies: readonly Uint8Array[];
}

/** On disk: docs/internals/formats.md "Request keys". */
const STORED = fields.structure<Stored>({
  checksum: fields.bytes,
  protocol: fields.byte,
  replies: fields.list(fields.bytes),
});

export class RequestRecord {
  readonly #key: Buffer;
  readonly #checksum: Buffer;
  readonly #skipsEmpty: boolean;
  readonly #protocol: RespProtocol;
  #replies: Uint8Array[] = [];
  #hasRun = false;

  constructor([, key, checksum, mode]: Command, protocol: RespProtocol) {
    this.#key = key as Buffer;
    this.#checksum = checksum as Buffer;
    this.#skipsEmpty = mode?.length !== 0;
    this.#protocol = protocol;
  }

  /** The hash of the client's id. */
  get token(): Uint8Array {
    return tokenOfRequestKey(this.#key);
  }

  /** Whether `load` has found the replies of an earlier run. */
  get hasRun(): boolean {
    return this.#hasRun;
  }

  /** Throws TooMuch if the earlier run cannot answer this request. */
  load(store: Store): void {
    const bytes = store.stringOf(this.#key);
    if (bytes === undefined) return;
    const { checksum, protocol, replies } = fields.decode(STORED, Buffer.from(bytes));
    if (!this.#checksum.equals(checksum)) throw new TooMuch(ID_REUSED);
    if (protocol !== this.#protocol) throw new TooMuch(OTHER_PROTOCOL);
    [this.#replies, this.#hasRun] = [replies.toReversed(), true];
  }

  /** The earlier run's reply to the next command. A later attempt of a blocking command may have more commands. */
  nextReply(): RespValue {
    const bytes = this.#replies.pop();
    return bytes === undefined ? null : encoded(bytes);
  }

  add(reply: RespValue): void {
    if (!this.#hasRun) this.#replies.push(encodeReply(reply, this.#protocol));
  }

  /** Throws TooMuch if the replies are larger than a value may be. */
  save(store: Store): void {
    const replies = this.#replies;
    if (this.#skipsEmpty && isNothing(encoded(replies[0] as Uint8Array))) return;
    const value = fields.encode(STORED, { checksum: this.#checksum, protocol: this.#protocol, replies });
    if (value.length > store.valueBytesMax)
      throw new TooMuch(
        `NOID kvd: the reply of a request with an id can have at most ${store.valueBytesMax} bytes; nothing was done; ask for less, or send the command without REQUEST`,
      );
    store.write.set(this.#key, value, { deadline: store.livesFromMs() + KEPT_MS });
  }
}
