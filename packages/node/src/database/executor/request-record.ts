/**
 * Makes a transaction with a client's request id take effect once. Such a transaction begins with the internal command
 * `run-request-once KEY CHECKSUM MODE`, which has no reply. The transaction stores its replies in the request key `KEY`, atomically
 * with its changes. If that key exists, the commands do not run, and the stored replies are returned.
 *
 * With the mode `unless-empty`, a null reply is not stored: a blocking command that has found nothing tries again.
 * With the mode `step`, the transaction is one of several writes of a request, and its replies are kept for longer.
 */
import { Buffer } from 'node:buffer';
import { type Command, encodeReply, type RespProtocol, type RespValue, type Store, TooMuch } from '@kvd/redis';
import { fields, ID_REUSED } from '@kvd/replication/internal';
import { REQUEST_KEPT_MS, tokenOfRequestKey } from '../../key-formats/request-keys.ts';
import { encoded, isNothing } from '../encoded-replies.ts';

export const ONCE: Buffer = Buffer.from('run-request-once');
/** A retry goes through all earlier steps first, and may lose time at each of them. */
const STEP_KEPT_MS = 15 * 60_000;
export const MODES: Readonly<Record<'always' | 'unlessEmpty' | 'step', Buffer>> = {
  always: Buffer.alloc(0),
  unlessEmpty: Buffer.from('unless-empty'),
  step: Buffer.from('step'),
};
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
  readonly #mode: Buffer;
  readonly #protocol: RespProtocol;
  #replies: Uint8Array[] = [];
  #hasRun = false;

  constructor([, key, checksum, mode]: Command, protocol: RespProtocol) {
    this.#key = key as Buffer;
    this.#checksum = checksum as Buffer;
    this.#mode = mode as Buffer;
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
    if (this.#mode.equals(MODES.unlessEmpty) && isNothing(encoded(replies[0] as Uint8Array))) return;
    const value = fields.encode(STORED, { checksum: this.#checksum, protocol: this.#protocol, replies });
    if (value.length > store.valueBytesMax)
      throw new TooMuch(
        `NOID kvd: the reply of a request with an id can have at most ${store.valueBytesMax} bytes; nothing was done; ask for less, or send the command without REQUEST`,
      );
    const keptMs = this.#mode.equals(MODES.step) ? STEP_KEPT_MS : REQUEST_KEPT_MS;
    store.write.set(this.#key, value, { deadline: store.livesFromMs() + keptMs });
  }
}
