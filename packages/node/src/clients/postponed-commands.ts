/**
 * The commands of a connection that wait for memory for their replies. The size of a reply is known only once it has
 * come. So a read whose reply does not fit is dropped, and runs again when it is the connection's oldest command and
 * the memory is reserved. It keeps its place in its slot's queue meanwhile, so no later write overtakes it.
 */
import { Holding } from '../resources/memory-account.ts';
import { LONG_REPLY_BYTES, REFUSED_REPLY_BYTES } from '../settings/client-limits.ts';
import type { ReplyContext } from './reply-queue.ts';
import type { RunningCommand } from './running-command.ts';

export class PostponedCommands {
  readonly #context: ReplyContext;
  readonly #start: (entry: RunningCommand) => void;
  readonly #reserved: Holding;
  /** The command that has the reservation, or waits for it. */
  #next: RunningCommand | undefined;

  constructor(context: ReplyContext, start: (entry: RunningCommand) => void) {
    this.#context = context;
    this.#start = start;
    this.#reserved = new Holding(context.services.memory, 'replies');
  }

  hasTurn(entry: RunningCommand): boolean {
    return entry === this.#next && !this.#reserved.isWaiting;
  }

  /**
   * Call it before a command starts. Returns true if it is postponed instead: the node's output is full, and this
   * client's replies are long or it does not read them. Clients that read short replies are still served.
   */
  delays(entry: RunningCommand, expectedBytes: number): boolean {
    const { session, output } = this.#context;
    if (!session.clients.output.isFull || entry.kind === 'other' || this.hasTurn(entry)) return false;
    if (expectedBytes >= REFUSED_REPLY_BYTES || output.isHeldUp) this.#postpone(entry, expectedBytes);
    return entry.stage === 'postponed';
  }

  /** Call it with each reply. Returns true if the command is postponed instead. */
  refuses(entry: RunningCommand, weight: number, isOldest: boolean): boolean {
    if (entry === this.#next) this.release();
    else if (
      entry.stage === 'overtaken' ||
      (weight >= REFUSED_REPLY_BYTES && entry.isRepeatable && !this.#fits(weight, isOldest))
    ) {
      this.#postpone(entry, weight);
      // The reads that have shared its request must not show an earlier state than its next run.
      for (let later = entry.next; later?.stage === 'running'; later = later.next) later.stage = 'overtaken';
      return true;
    }
    return false;
  }

  #postpone(entry: RunningCommand, replyBytes: number): void {
    entry.weight = replyBytes;
    entry.stage = 'postponed';
    entry.grouping = 'none';
  }

  /** Call it when the connection's oldest command is a postponed one. */
  resume(oldest: RunningCommand): void {
    if (oldest === this.#next) return;
    const { output } = this.#context;
    this.#next = oldest;
    output.park(true);
    this.#reserved.reserve(oldest.weight, () => {
      output.park(false);
      oldest.stage = 'waiting';
      this.#start(oldest);
    });
  }

  release(): void {
    this.#next = undefined;
    this.#reserved.release();
    this.#context.output.park(false);
  }

  /** Only the oldest reply can be sent at once, so only it may use the share of its stage. */
  #fits(weight: number, isOldest: boolean): boolean {
    const account = this.#context.services.memory;
    if (weight < LONG_REPLY_BYTES) return !this.#context.session.clients.output.isFull;
    return isOldest ? account.admits('replies', weight) : account.bytes + weight <= account.limitBytes;
  }
}
