/**
 * What the broker has to send to one connected peer. One `notify` message is in flight at a time, and the next one
 * takes all that has gathered meanwhile. That keeps the order, which the transport does not for long messages.
 */
import { Buffer } from 'node:buffer';
import type { Notice, NotifyMessage } from '@kvd/replication';

/** A message takes no further item once it has this size. */
const MESSAGE_BYTES = 1024 * 1024;
/** Notices for a peer that is this far behind are dropped. */
const BACKLOG_BYTES_MAX = 32 * 1024 * 1024;
/** What an item takes in memory beside its bytes. */
const ITEM_BYTES = 128;

export class PeerOutbox {
  /** The stream of the message in flight; 0 if there is none. */
  stream = 0;
  /** When the message in flight counts as lost. */
  lostAtMs = 0;
  sentAtMs = 0;
  #isFirst = true;
  /** Whether the peer must get a message even if there is nothing in it. */
  #mustSend = false;
  #interests: Map<string, number>;
  /** Topics of notices without arguments. Each waits only once, so none is ever dropped. */
  readonly #signals = new Set<string>();
  readonly #notices: Notice[] = [];
  #noticeBytes = 0;
  /** Callbacks for the interests that are not sent yet, and for those in flight. */
  #awaitUnsent: (() => void)[] = [];
  #awaitInFlight: (() => void)[] = [];
  /** How many notices have left the queue so far, and how many of those are acknowledged or lost. */
  #taken = 0;
  #settled = 0;
  /** Each callback waits until `count` notices are settled. Ascending. */
  readonly #awaitNotices: { readonly count: number; readonly done: () => void }[] = [];

  constructor(interests: ReadonlyMap<string, number>) {
    this.#interests = new Map(interests);
  }

  announce(topic: string, value: number): void {
    this.#interests.set(topic, value);
  }

  signal(topic: string): void {
    this.#signals.add(topic);
  }

  /** Returns false if the notice is dropped. */
  add(notice: Notice): boolean {
    if (this.#noticeBytes >= BACKLOG_BYTES_MAX) return false;
    this.#notices.push(notice);
    this.#noticeBytes += bytesOf(notice);
    return true;
  }

  /** Calls back when the peer has all interests announced so far, or is gone. */
  whenAnnounced(done: () => void): void {
    if (this.#interests.size > 0) this.#awaitUnsent.push(done);
    else if (this.stream !== 0) this.#awaitInFlight.push(done);
    else done();
  }

  /** Calls back when the peer has all notices added so far, or is gone. */
  whenDelivered(done: () => void): void {
    const count = this.#taken + this.#notices.length;
    if (count === this.#settled) done();
    else this.#awaitNotices.push({ count, done });
  }

  get hasMessage(): boolean {
    return (
      this.stream === 0 && (this.#mustSend || this.#interests.size + this.#signals.size + this.#notices.length > 0)
    );
  }

  take(stream: number): NotifyMessage {
    const interests: { topic: Buffer; value: number }[] = [];
    const notices: Notice[] = [];
    let bytes = 0;
    for (const [topic, value] of this.#interests) {
      if (bytes >= MESSAGE_BYTES) break;
      this.#interests.delete(topic);
      interests.push({ topic: Buffer.from(topic, 'latin1'), value });
      bytes += topic.length + ITEM_BYTES;
    }
    for (const topic of this.#signals) {
      if (bytes >= MESSAGE_BYTES) break;
      this.#signals.delete(topic);
      notices.push({ topics: [Buffer.from(topic, 'latin1')], args: [] });
      bytes += topic.length + ITEM_BYTES;
    }
    let count = 0;
    for (; count < this.#notices.length && bytes < MESSAGE_BYTES; count++) {
      const size = bytesOf(this.#notices[count] as Notice);
      bytes += size;
      this.#noticeBytes -= size;
    }
    if (this.#interests.size === 0) this.#awaitInFlight = this.#awaitUnsent.splice(0);
    this.#taken += count;
    const isFirst = this.#isFirst;
    [this.stream, this.#isFirst, this.#mustSend] = [stream, false, false];
    return { kind: 'notify', stream, isFirst, interests, notices: notices.concat(this.#notices.splice(0, count)) };
  }

  acknowledged(): void {
    this.stream = 0;
    this.#settled = this.#taken;
    for (const done of this.#awaitInFlight.splice(0)) done();
    while ((this.#awaitNotices[0]?.count ?? Infinity) <= this.#settled) this.#awaitNotices.shift()?.done();
  }

  /** The message in flight is lost: its notices are not sent again, and the peer gets all interests anew. */
  restart(interests: ReadonlyMap<string, number>): void {
    [this.stream, this.#isFirst, this.#mustSend] = [0, true, true];
    this.#interests = new Map(interests);
    this.release();
  }

  /** Ends all waiting for this peer. */
  release(): void {
    for (const done of [...this.#awaitInFlight.splice(0), ...this.#awaitUnsent.splice(0)]) done();
    for (const { done } of this.#awaitNotices.splice(0)) done();
  }
}

function bytesOf({ topics, args }: Notice): number {
  let bytes = ITEM_BYTES;
  for (const topic of topics) bytes += topic.length;
  for (const argument of args) bytes += argument.length;
  return bytes;
}
