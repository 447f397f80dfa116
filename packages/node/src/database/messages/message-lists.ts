/**
 * Publishes the pub/sub messages of transactions, in the order in which their lists are queued. A long list is sent in
 * slices, and each slice waits until the other nodes have received the previous one. So the messages of a list are
 * never all in memory at once, and no backlog overflows.
 */
import { bytesIn, type Command } from '@kvd/redis';
import { Fifo } from '../../runtime/fifo.ts';
import type { DatabaseServices } from '../database.ts';
import { publish } from './publish.ts';

const SLICE_BYTES = 1024 * 1024;
/** The memory overhead of a message on its way to the subscribers, in addition to its bytes. */
const MESSAGE_BYTES = 1024;

interface Unpublished {
  readonly messages: Iterator<Command>;
  readonly id: string;
  readonly done: () => void;
  count: number;
}

type Dependencies = Pick<DatabaseServices, 'scheduler' | 'subscriptions'>;

export class MessageLists {
  readonly #services: () => Dependencies;
  readonly #lists = new Fifo<Unpublished>();

  constructor(services: () => Dependencies) {
    this.#services = services;
  }

  /**
   * Queues the messages for publishing, and calls `done` once they are delivered. If a list is published twice with the
   * same `id`, subscribers get it only once.
   */
  publish(messages: Iterable<Command>, id: string, done: () => void): void {
    this.#lists.push({ messages: messages[Symbol.iterator](), id, done, count: 0 });
    if (this.#lists.length === 1) this.#goOn();
  }

  readonly #goOn = (): void => {
    const services = this.#services();
    const list = this.#lists.first as Unpublished;
    const sentTo = new Set<string>();
    for (let bytes = 0; bytes < SLICE_BYTES;) {
      const next = list.messages.next();
      if (next.done) {
        this.#lists.shift();
        if (this.#lists.length > 0) services.scheduler.later(this.#goOn);
        return services.subscriptions.whenDelivered(sentTo, list.done);
      }
      publish(services, next.value, { sentTo, id: `${list.id} ${list.count++}` });
      bytes += MESSAGE_BYTES + bytesIn(next.value);
    }
    services.subscriptions.whenDelivered(sentTo, () => services.scheduler.later(this.#goOn));
  };
}
