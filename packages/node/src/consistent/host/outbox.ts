/**
 * Sends the envelopes of one database. Those that its shards make for one peer in one turn share a message.
 *
 *   database u8 | generation | one envelope; or with several shards, any number of (shard u8 | envelope)
 */
import { ByteWriter } from '@kvd/replication/internal';
import type { Payload } from '../../peers/consistent-message.ts';
import type { DatabaseContext } from '../context.ts';
import { ENVELOPE, type Envelope, sizeHintOf } from '../protocol.ts';

/** The transport keeps the order only of messages that fit one frame. A larger envelope travels alone. */
const SHARED_BYTES_MAX = 64 * 1024;

export interface Network {
  /** False if the message certainly does not arrive. */
  send(to: string, payload: Payload): boolean;
  isLinked(to: string): boolean;
  /** Writes the queued messages now. */
  flush(): void;
  /** While true, this node must not act alone either. */
  isSuspect(): boolean;
  /** A peer that went on without this node after `kvctl cluster force`. This node is suspect then. */
  leftBehindBy(): string | undefined;
}

export class Outbox {
  readonly #context: DatabaseContext;
  readonly #network: Network;
  readonly #hooks: Record<'onQueued' | 'onLost', () => void>;
  /** By peer. */
  readonly #queued = new Map<string, ByteWriter>();

  constructor(context: DatabaseContext, network: Network, hooks: Record<'onQueued' | 'onLost', () => void>) {
    this.#context = context;
    this.#network = network;
    this.#hooks = hooks;
  }

  /** False if the envelope certainly does not arrive. */
  send(to: string, shard: number, envelope: Envelope): boolean {
    const sizeHint = sizeHintOf(envelope.body);
    let queued = this.#queued.get(to);
    if (this.#context.shards === 1 || sizeHint > SHARED_BYTES_MAX || envelope.body.type === 'chunk') {
      if (queued !== undefined) this.#sendQueued(queued, to);
      return this.#transmit(to, sizeHint, (writer) => this.#write(writer, shard, envelope));
    }
    if (queued === undefined) {
      if (!this.#network.isLinked(to)) return false;
      this.#queued.set(to, (queued = new ByteWriter(1024 + sizeHint)));
      this.#hooks.onQueued();
    }
    this.#write(queued, shard, envelope);
    if (queued.length > SHARED_BYTES_MAX) this.#sendQueued(queued, to);
    return true;
  }

  flush(): void {
    this.#queued.forEach(this.#sendQueued, this);
    this.#network.flush();
  }

  #write(writer: ByteWriter, shard: number, envelope: Envelope): void {
    if (this.#context.shards > 1) writer.uint8(shard);
    ENVELOPE.write(writer, envelope);
  }

  #sendQueued(queued: ByteWriter, to: string): void {
    this.#queued.delete(to);
    if (!this.#transmit(to, queued.length + 8, (writer) => writer.raw(queued.finish()))) this.#hooks.onLost();
  }

  #transmit(to: string, sizeHint: number, writeEnvelopes: Payload['write']): boolean {
    const write = (writer: ByteWriter): void => {
      writer.uint8(this.#context.database);
      writer.varint(this.#context.generation);
      writeEnvelopes(writer);
    };
    return this.#network.send(to, { sizeHint, write });
  }
}
