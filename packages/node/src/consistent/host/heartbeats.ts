/**
 * One heartbeat between two hosts stands for those of all their idle shards. It lists the shards that its sender leads.
 * While a shard's leader is listed, the followers start no election. Only availability depends on that: a read or write
 * still needs the answers of a majority.
 */
import type { Buffer } from 'node:buffer';
import { fields } from '@kvd/replication/internal';
import { TICK_MS } from '../context.ts';

export const HEARTBEAT_TICKS = 2;
/** After this silence, the peer's shards fall back on their own timers. */
export const SILENCE_MS = 600;

export interface Leadership {
  readonly shard: number;
  readonly epoch: number;
  readonly term: number;
}

const LED = fields.list(
  fields.structure<Leadership>({ shard: fields.byte, epoch: fields.number, term: fields.number }),
);

interface Peer {
  readonly encoded: Buffer;
  readonly led: ReadonlyMap<number, Leadership>;
  silentMs: number;
}

export function encodeLeaderships(led: readonly Leadership[]): Buffer {
  return fields.encode(LED, led);
}

export class Heartbeats {
  readonly #peers = new Map<string, Peer>();
  readonly #onChange: (shard?: number) => void;

  /** `onChange` gets the shard whose leadership has changed, or none if a peer has come or gone. */
  constructor(onChange: (shard?: number) => void) {
    this.#onChange = onChange;
  }

  hears(node: string): boolean {
    return this.#peers.has(node);
  }

  confirms(node: string, { shard, epoch, term }: Leadership): boolean {
    const listed = this.#peers.get(node)?.led.get(shard);
    return listed?.epoch === epoch && listed.term === term;
  }

  /** Throws ReplicationError. */
  receive(node: string, encoded: Buffer): void {
    const before = this.#peers.get(node);
    if (before?.encoded.equals(encoded)) return void (before.silentMs = 0);
    const led = new Map(fields.decode(LED, encoded).map((each) => [each.shard, each]));
    this.#peers.set(node, { encoded, led, silentMs: 0 });
    if (before === undefined) return this.#onChange();
    for (const each of before.led.values()) if (!this.confirms(node, each)) this.#onChange(each.shard);
    for (const shard of led.keys()) if (!before.led.has(shard)) this.#onChange(shard);
  }

  forget(node: string): void {
    if (this.#peers.delete(node)) this.#onChange();
  }

  tick(): void {
    for (const [node, peer] of this.#peers) if ((peer.silentMs += TICK_MS) > SILENCE_MS) this.forget(node);
  }
}
