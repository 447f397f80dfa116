/**
 * The order of one connection's commands: one queue for each slot. A command starts when it is first in the queues of
 * all its slots, and leaves them when it is answered. So commands on one slot take effect in the order sent, whatever
 * fails or is retried on the way, and commands on different slots run side by side.
 *
 *   slot of {t}   SET {t}a (under way) ◄─ HSET {t}b ◄─ GET {t}a ◄─ MGET {t}a x
 *   slot of x     GET x (under way) ◄────────────────────────────────┘
 *
 * The first command may take those behind it along (always-writable/commands/pipelined-requests.ts). Those have then
 * begun, and are answered in order.
 */
import type { Stage } from '../database/database.ts';

/** A command's place in one queue. */
export interface QueueEntry<Command> {
  readonly command: Command;
  readonly queue: number;
  /** The same command's place in its next queue. */
  readonly other: QueueEntry<Command> | undefined;
  behind: QueueEntry<Command> | undefined;
  /** For the last entry of a queue: the last entry of the next queue in the same bucket. */
  sibling: QueueEntry<Command> | undefined;
}

export interface QueuedCommand<Command> {
  readonly entry: QueueEntry<Command> | undefined;
  /** The queues in which it is not first, and one more while its rank holds it. */
  waitsFor: number;
  readonly stage: Stage;
}

const BUCKETS = 64;

export class SlotQueues<Command extends QueuedCommand<Command>> {
  readonly #start: (command: Command) => void;
  /** The last entry of each queue, chained by bucket. Unlike a Map, this allocates nothing for a command. */
  readonly #tails = new Array<QueueEntry<Command> | undefined>(BUCKETS).fill(undefined);
  #size = 0;
  /** A command that could start, but waits to see whether the next ones can share its request. */
  #held: Command | undefined;
  readonly #ready: Command[] = [];
  #isStarting = false;

  constructor(start: (command: Command) => void) {
    this.#start = start;
  }

  get isEmpty(): boolean {
    return this.#size === 0;
  }

  /** Adds the command after all earlier ones. Call `startHeld` when no more commands follow for now. */
  enter(command: Command): void {
    if (this.#held !== undefined && command.entry?.queue !== this.#held.entry?.queue) {
      // The held command may be answered at once, and so end this one's wait for its rank. It must not start before it has entered.
      command.waitsFor++;
      this.startHeld();
      command.waitsFor--;
    }
    this.#size++;
    for (let entry = command.entry; entry !== undefined; entry = entry.other) {
      const tail = this.#removeTail(entry.queue);
      entry.sibling = this.#tails[entry.queue % BUCKETS];
      this.#tails[entry.queue % BUCKETS] = entry;
      if (tail === undefined) continue;
      tail.behind = entry;
      command.waitsFor++;
    }
    if (command.waitsFor === 0) this.#held = command;
  }

  /** For a command that has entered earlier, and can start. It waits for the next ones in the same way. */
  hold(command: Command): void {
    this.startHeld();
    this.#held = command;
  }

  /** Returns true if a command was started. */
  startHeld(): boolean {
    const held = this.#held;
    this.#held = undefined;
    if (held !== undefined) this.start(held);
    return held !== undefined;
  }

  /** Removes an answered command, and starts those that were waiting only for it. */
  leave(command: Command): void {
    this.#size--;
    for (let entry = command.entry; entry !== undefined; entry = entry.other) {
      const { queue, behind } = entry;
      if (behind === undefined) this.#removeTail(queue);
      else if (--behind.command.waitsFor === 0 && behind.command.stage === 'waiting') this.start(behind.command);
    }
  }

  /** A command that is answered at once starts the next one. The loop keeps a thousand of them off the stack. */
  start(command: Command): void {
    if (this.#isStarting) return void this.#ready.push(command);
    this.#isStarting = true;
    try {
      for (let next: Command | undefined = command; next !== undefined; next = this.#ready.shift()) this.#start(next);
    } finally {
      this.#isStarting = false;
    }
  }

  #removeTail(queue: number): QueueEntry<Command> | undefined {
    let before: QueueEntry<Command> | undefined;
    let tail = this.#tails[queue % BUCKETS];
    for (; tail !== undefined && tail.queue !== queue; tail = tail.sibling) before = tail;
    if (tail === undefined) return undefined;
    if (before === undefined) this.#tails[queue % BUCKETS] = tail.sibling;
    else before.sibling = tail.sibling;
    tail.sibling = undefined;
    return tail;
  }
}
