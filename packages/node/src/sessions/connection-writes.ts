/**
 * The writes of one connection: which are under way, so that a command on all keys can wait for them, and the last one that was
 * acknowledged, which WAIT asks about.
 */
import { Buffer } from 'node:buffer';
import type { Consistency, WriteOutcome } from '@kvd/replication';

export interface LastWrite {
  readonly key: Uint8Array;
  /** Encoded version vector of the record after it. */
  readonly context: Uint8Array;
  readonly consistency: Consistency;
  /** The database of the key. */
  readonly database: number;
  /** The database's generation when the write was answered. In a later generation no node holds the write. */
  readonly generation: number;
}

export class ConnectionWrites {
  /**
   * The last write, with its bytes as text (one character per byte). A view would keep its whole buffer in memory as
   * long as the connection lives, and there may be 10,000 connections.
   */
  #last: (Omit<LastWrite, 'key' | 'context'> & { readonly key: string; readonly context: string }) | undefined;
  /** Members that hold the last write, when that was a FLUSH: it is done once all do. */
  flushed: number | undefined;
  #underWay = 0;
  #waiting: (() => void)[] = [];

  get last(): LastWrite | undefined {
    const last = this.#last;
    return last && { ...last, key: Buffer.from(last.key, 'latin1'), context: Buffer.from(last.context, 'latin1') };
  }

  begin(): void {
    this.#underWay++;
  }

  /** Call it after the client was answered: a command that waited for that answer may have started its own write. */
  end(write: Omit<LastWrite, 'context'>, outcome: WriteOutcome): void {
    if (outcome.status === 'ok' && outcome.result.applied) {
      this.#last = { ...write, key: textOf(write.key), context: textOf(outcome.context) };
    }
    if (outcome.status === 'ok') this.flushed = undefined;
    if (--this.#underWay > 0 || this.#waiting.length === 0) return;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const go of waiting) go();
  }

  /** Calls `go` when no write is in flight, at once if none is now. */
  whenSettled(go: () => void): void {
    if (this.#underWay === 0) go();
    else this.#waiting.push(go);
  }
}

function textOf(bytes: Uint8Array): string {
  return Buffer.prototype.latin1Slice.call(bytes);
}
