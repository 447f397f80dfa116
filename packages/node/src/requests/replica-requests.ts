/** Answers the requests that coordinators send to this node's replica: to store records, to show them, and to scan. */
import {
  type FetchMessage,
  OVERTAKEN,
  type ReplicateMessage,
  type ScanMessage,
  type ScanReplyMessage,
} from '@kvd/replication';
import { refusedFetch, refusedScan } from '../shard/replica-contract.ts';
import type { PeerWatch } from './peer-watch.ts';
import type { RequestContext } from './driver.ts';

export class ReplicaRequests {
  readonly #context: RequestContext;
  readonly #watch: PeerWatch;

  constructor(context: RequestContext, watch: PeerWatch) {
    this.#context = context;
    this.#watch = watch;
  }

  replicate(from: string, message: ReplicateMessage): void {
    const context = this.#context;
    context.parts.replica.merges.replicate(from, message, (reason, refused) => {
      const notStored = refused.filter((item) => item.reason !== OVERTAKEN);
      this.#watch.replicated(message, notStored, context.now());
      const status = reason === '' ? 'stored' : 'refused';
      context.reply(from, { kind: 'replicate-reply', stream: message.stream, status, reason, refused });
    });
  }

  /** A strict reader sees only what has reached the disk. */
  fetch(from: string, { stream, header, addresses, durability, isBatch }: FetchMessage): void {
    const { status, reason, role, doubt, records } = this.#context.parts.replica.fetch(
      addresses,
      header.ringEpoch,
      isBatch,
    );
    const reply = { kind: 'fetch-reply', stream, status, reason, role, doubt, records } as const;
    if (durability === undefined || reply.status === 'refused') return this.#context.reply(from, reply);
    this.#context.parts.replica.settled(durability, (error) =>
      this.#context.run(() =>
        this.#context.reply(from, error === undefined ? reply : { ...reply, ...refusedFetch('failed') }),
      ),
    );
  }

  scan(from: string, message: ScanMessage): void {
    this.#context.reply(from, { kind: 'scan-reply', stream: message.stream, ...this.#scanned(message) });
  }

  #scanned(message: ScanMessage): Omit<ScanReplyMessage, 'kind' | 'stream'> {
    const { replica, placement } = this.#context.parts;
    const runs = message.counted ?? [{ from: message.fromSlot, to: message.toSlot }];
    if (runs.some(({ from, to }) => placement.isAnyOutdated(from, to, message.header.ringEpoch)))
      return refusedScan('epoch');
    return message.counted === undefined ? replica.scan(message) : replica.countKeys(message, message.counted);
  }
}
