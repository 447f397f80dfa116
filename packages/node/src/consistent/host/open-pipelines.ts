/**
 * The pipelines that an entry node has under way in a database with several shards. It decides which of them run as one
 * transaction across shards.
 *
 * Otherwise a pipeline keeps its order without locks, because each request waits for the one before. That costs a round
 * for each write, but no more work than the same commands from separate clients. A transaction saves the rounds, but its
 * locks conflict the more often, the more commands wait. So the locked commands have a limit, which conflicts lower.
 */

/** A transaction across shards takes about as long as this many requests in a row. */
export const REQUESTS_PER_TRANSACTION = 3;
/** With more pipelines at once, clients wait for the node's time and not for the rounds. */
const BACKLOG_FROM = 5;
/** A backlog is remembered for this many ticks, because it often returns at once. */
const BACKLOG_TICKS = 2;
const LOCKED = { least: 32, first: 2000, most: 16_384 };
/** The calls that a write saves in a transaction, and those that a shard and a command add, in relation to each other. */
const WEIGHTS = { write: 6, shard: 5, command: 1 };

export class OpenPipelines {
  readonly #shards: number;
  #open = 0;
  #backlogTicks = 0;
  #locked = 0;
  #lockedMax = LOCKED.first;

  constructor(shards: number) {
    this.#shards = shards;
  }

  get isBacklogged(): boolean {
    return this.#open >= BACKLOG_FROM;
  }

  get wasBacklogged(): boolean {
    return this.#backlogTicks > 0;
  }

  /** How many more commands may run in transactions now. */
  get lockable(): number {
    return Math.floor(this.#lockedMax) - this.#locked;
  }

  /** Whether one transaction takes less work than a request for each write. It assumes keys that are spread evenly. */
  isCheaperJoined(commands: number, writeRequests: number): boolean {
    const shards = this.#shards * (1 - (1 - 1 / this.#shards) ** commands);
    return WEIGHTS.write * writeRequests > WEIGHTS.shard * shards + WEIGHTS.command * commands;
  }

  /** A request of a pipeline is sent. `locked` counts its commands if it is a transaction across shards, and is otherwise 0. */
  begin(locked: number): void {
    if (++this.#open >= BACKLOG_FROM) this.#backlogTicks = BACKLOG_TICKS;
    this.#locked += locked;
  }

  tick(): void {
    if (!this.isBacklogged) this.#backlogTicks--;
  }

  /** `hasConflicted`: the transaction had to start again, or was given up. */
  end(locked: number, hasConflicted: boolean): void {
    this.#open--;
    this.#locked -= locked;
    const next = hasConflicted ? this.#lockedMax / 2 : this.#lockedMax + locked / 4;
    this.#lockedMax = Math.min(LOCKED.most, Math.max(LOCKED.least, next));
  }
}
