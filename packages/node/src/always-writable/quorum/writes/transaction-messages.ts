/**
 * Publishes keyspace events and the messages of transactions at their coordinator, in the order in which the writes of
 * the slot have run. The outcomes of writes come in any order, so each waits in its slot's queue.
 *
 *   the write runs ─► queue ─► it and all earlier ones have an outcome ─► publish if ok ─► delivered ─► reply
 *
 * The reply waits for the delivery, because the client's next message may leave from another node. A write that a second
 * coordinator takes over publishes under the same IDs, so subscribers get each message once.
 */
import type { Command } from '@kvd/redis';
import {
  decodeAddress,
  encodeResults,
  type SequenceResult,
  sequenceResults,
  type WriteOutcome,
} from '@kvd/replication';
import type { ExecutorServices } from '../../../database/database.ts';
import { bulkStrings, bytesOfReply } from '../../../database/encoded-replies.ts';
import { operationEvents } from '../../../database/messages/operation-events.ts';
import { isPublishCommand, publish } from '../../../database/messages/publish.ts';
import { DELIVER_MS } from '../../../messaging/broker.ts';
import { hasScripts } from '../../requests/internal-operations.ts';
import { type Received, type PlannedWrite, requestIdOf, type WriteMessages } from '../../requests/stages.ts';

/**
 * Splits results into replies and messages. `messages` is undefined if there are none. The messages are decoded one at
 * a time, and can be iterated only once.
 */
function splitResults(results: readonly SequenceResult[]): {
  readonly replies: readonly SequenceResult[];
  readonly messages: Iterable<Command> | undefined;
} {
  const end = results.findLastIndex((result) => 'rejected' in result || result.applied) + 1;
  if (end === results.length) return { replies: results, messages: undefined };
  const encoded = results.slice(end) as readonly { readonly value: Uint8Array }[];
  return { replies: results.slice(0, end), messages: decoded(encoded) };
}

function* decoded(results: readonly { readonly value: Uint8Array }[]): Generator<Command, void> {
  for (const { value } of results) yield bulkStrings(bytesOfReply({ kind: 'encoded', bytes: value }));
}

interface Queued {
  readonly messages: Iterable<Command> | undefined;
  /** The replies without the messages. Set only if the write's result holds both replies and messages. */
  readonly replies?: readonly SequenceResult[];
  deadline?: number;
  /** Publishes the entry's messages. Set once the write has succeeded, and called when all earlier entries are done. */
  release?: () => void;
}

type Dependencies = Pick<ExecutorServices, 'events' | 'runtime' | 'scheduler' | 'subscriptions'>;

export class TransactionMessages implements WriteMessages {
  readonly #services: () => Dependencies;
  /**
   * The queue of each slot, in the order of its writes. An entry's map key is its write. An entry that `afterWrites`
   * added has no write, and uses itself as the key.
   */
  readonly #queues = new Map<number, Map<Received | Queued, Queued>>();

  constructor(services: () => Dependencies) {
    this.#services = services;
  }

  ran(write: PlannedWrite, deadline: number): void {
    const queued = this.#messagesOf(write);
    if (queued?.messages === undefined) return;
    const { slot } = write;
    queued.deadline = deadline;
    this.#queues.set(slot, (this.#queues.get(slot) ?? new Map()).set(write.received, queued));
  }

  #messagesOf({ operation, address, effect }: PlannedWrite): Queued | undefined {
    const { result, keyExisted = false, ranAtMs = 0 } = effect;
    const { events } = this.#services();
    if (operation.type === 'commands') {
      const mayPublish =
        (events.isOn && !operation.isReadOnly) || hasScripts(operation) || operation.commands.some(isPublishCommand);
      return mayPublish && result.value ? splitResults(sequenceResults(result)) : undefined;
    }
    if (!events.isOn || operation.type === 'merge') return undefined;
    const { key, keyspace } = decodeAddress(address);
    const context = { key, existed: keyExisted, nowMs: ranAtMs };
    const made =
      operation.type === 'sequence'
        ? operationEvents(operation.operations, sequenceResults(result), context)
        : operationEvents([operation], [result], context);
    const messages = made.flatMap((event) => events.messagesOf(keyspace, event));
    return messages.length === 0 ? undefined : { messages };
  }

  afterWrites(slot: number, publish: () => void): void {
    const queued: Queued = { messages: [], release: publish };
    if (this.#queues.get(slot)?.set(queued, queued) === undefined) publish();
  }

  has(write: Received): boolean {
    return this.#queues.size > 0 && this.#queues.get(write.slot)?.has(write) === true;
  }

  settle(write: Received, outcome: WriteOutcome, reply: (outcome: WriteOutcome) => void): void {
    const { slot } = write;
    const queue = this.#queues.get(slot) as Map<Received | Queued, Queued>;
    const queued = queue.get(write) as Queued;
    if (outcome.status === 'ok') {
      const result = queued.replies ? { ...outcome.result, value: encodeResults(queued.replies) } : outcome.result;
      const done = this.#inTime(queued, () => reply({ ...outcome, result }));
      queued.release = () => this.#publish(write, queued.messages ?? [], done);
    } else {
      queue.delete(write);
      reply(outcome);
    }
    for (const [first, { release }] of queue) {
      if (release === undefined) return;
      queue.delete(first);
      release();
    }
    this.#queues.delete(slot);
  }

  /**
   * Returns a function that calls `reply` at most once. A timer also calls that function, so that the slow delivery of
   * a message cannot make a finished write time out.
   */
  #inTime({ deadline = 0 }: Queued, reply: () => void): () => void {
    const { clock, timers } = this.#services().runtime;
    let hasReplied = false;
    const once = (): void => {
      if (hasReplied) return;
      hasReplied = true;
      timers.clear(timer);
      reply();
    };
    const timer = timers.set(Math.max(0, Math.min(DELIVER_MS, (deadline - clock.monotonicMs()) / 4)), once);
    return once;
  }

  #publish(write: Received, messages: Iterable<Command>, done: () => void): void {
    const { entry, incarnation, n } = requestIdOf(write);
    const services = this.#services();
    const sentTo = new Set<string>();
    let i = 0;
    for (const command of messages) {
      if (i % 64 === 63) services.scheduler.keepAlive();
      publish(services, command, { sentTo, id: `${entry} ${incarnation} ${n} ${i++}` });
    }
    services.subscriptions.whenDelivered(sentTo, done);
  }
}
