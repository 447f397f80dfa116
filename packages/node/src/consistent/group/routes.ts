/**
 * Keeps the leader in touch with two kinds of entry nodes that its announcements would miss.
 *
 * A node that is cut off from the leader starts a survey. Nodes that know the leader pass the survey on, and the leader
 * answers the same way. Both ends then use that relay until a message arrives directly. Raft messages are never relayed.
 *
 * A node that has just left the ring still has clients, until it has stopped.
 */
import { type GroupContext, TICK_MS } from '../context.ts';
import type { Body, Envelope } from '../protocol.ts';

const RELAYED: ReadonlySet<Body['type']> = new Set(['requests', 'open', 'answers', 'announcement', 'wake']);
/** It must end well before the leader forgets the session of a former member. Otherwise a resent write could run twice. */
const FAREWELL_MS = 10_000;

type Send = (to: string, envelope: Envelope) => boolean;

export class Routes {
  readonly #context: GroupContext;
  readonly #send: Send;
  /** By the node at the other end. */
  readonly #relays = new Map<string, string>();
  /** When each node was last seen as a member that is not lost. */
  readonly #memberAtMs = new Map<string, number>();
  #nowMs = 0;

  constructor(context: GroupContext, send: Send) {
    this.#context = context;
    this.#send = send;
  }

  send(to: string, envelope: Envelope): boolean {
    const relay = this.#relays.get(to);
    if (relay === undefined || !RELAYED.has(envelope.body.type)) return this.#send(to, envelope);
    return this.#send(relay, { ...envelope, relayed: { from: this.#context.self, to } });
  }

  /** Returns the node that wrote the message, or undefined if the message was for another node. */
  receive(peer: string, envelope: Envelope, leader: string | undefined): string | undefined {
    const [{ self }, { relayed, body }] = [this.#context, envelope];
    this.#relays.delete(peer);
    if (relayed === undefined) {
      if (body.type === 'survey' && leader !== undefined && leader !== self && leader !== peer)
        this.#send(leader, { ...envelope, relayed: { from: peer, to: leader } });
      return peer;
    }
    if (relayed.to !== self) return void this.#send(relayed.to, envelope);
    this.#relays.set(relayed.from, peer);
    return relayed.from;
  }

  /** Forgets the routes through the peer. Returns the nodes that are out of reach now. */
  disconnected(peer: string): readonly string[] {
    const behind = [...this.#relays].flatMap(([node, relay]) => (relay === peer ? node : []));
    for (const node of behind) this.#relays.delete(node);
    return this.#relays.has(peer) ? behind : [peer, ...behind];
  }

  /** Whether a leader should answer this message with an announcement. */
  needsAnnouncement(node: string, { body, relayed }: Envelope): boolean {
    if (body.type !== 'survey' && body.type !== 'open') return false;
    if (this.#context.ring().member(node) !== undefined) return body.type === 'survey' && relayed !== undefined;
    return this.#nowMs - (this.#memberAtMs.get(node) ?? -Infinity) < FAREWELL_MS;
  }

  tick(): void {
    this.#nowMs += TICK_MS;
    for (const { id, isLost } of this.#context.ring().members) if (!isLost) this.#memberAtMs.set(id, this.#nowMs);
  }
}
