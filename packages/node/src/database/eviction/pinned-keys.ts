/**
 * The keys that some member is writing in steps. Evicting one would leave the later steps as a partial value. A pin
 * ends with the connection to its member.
 */
import { type Broker, textOf } from '../../messaging/broker.ts';

/** On the wire: docs/internals/protocol.md "Notices". */
const PINNED = 'P';

export class PinnedKeys {
  readonly #broker: Broker;

  constructor(broker: Broker) {
    this.#broker = broker;
    broker.handle(PINNED, {});
  }

  has(database: number, key: Uint8Array): boolean {
    const pinned = this.#broker.topics(PINNED);
    return pinned.size > 0 && pinned.has(topicOf(database, key));
  }

  /** Calls `work` once the other members know. It must call `unpin` once. */
  pin(database: number, key: Uint8Array, work: (unpin: () => void) => void): void {
    const [broker, topic] = [this.#broker, topicOf(database, key)];
    const add = (count: number): void =>
      broker.announce(topic, (broker.interestedIn(topic).get(broker.self) ?? 0) + count);
    add(1);
    broker.whenAnnounced(() => work(() => add(-1)));
  }
}

function topicOf(database: number, key: Uint8Array): string {
  return `${PINNED}${database} ${textOf(key)}`;
}
