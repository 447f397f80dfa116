/**
 * The commands of a connection that wait for memory for their replies. The size of a reply is known only once it has
 * come. So a read whose reply does not fit is dropped, and runs again when it is the connection's oldest command and
 * the memory is reserved. It keeps its place in its slot's queue meanwhile, so no later write overtakes it.
 */
import { Holding, type MemoryAccount } from '../requests/memory-account.ts';
import { LONG_REPLY_BYTES, REFUSED_REPLY_BYTES } from '../settings/client-limits.ts';
import type { ByteGauge } from '../sessions/byte-gauge.ts';
import type { ConnectionOutput } from './connection-output.ts';
import type { RunningCommand } from './running-command.ts';

export interface PostponedDependencies {
  readonly account: MemoryAccount;
  /** The output of all connections, and of this one. */
  readonly gauge: ByteGauge;
  readonly output: ConnectionOutput;
  readonly start: (entry: RunningCommand) => void;
}

export class PostponedCommands {
  readonly #deps: PostponedDependencies;
  readonly #reserved: Holding;
  /** The command that has the reservation, or waits for it. */
  #next: RunningCommand | undefined;

  constructor(dependencies: PostponedDependencies) {
    this.#deps = dependencies;
    this.#reserved = new Holding(dependencies.account, 'replies');
  }

  hasTurn(entry: RunningCommand): boolean {
    return entry === this.#next && !this.#reserved.isWaiting;
  }

  /** Call it with each reply. Returns true if the command is postponed instead. */
  refuses(entry: RunningCommand, weight: number, isOldest: boolean): boolean {
    if (entry === this.#next) this.release();
    else if (entry.isOvertaken || (entry.isRepeatable && !this.#fits(weight, isOldest))) {
      this.postpone(entry, weight);
      // The reads that have shared its request must not show an earlier state than its next run.
      for (let later = entry.next; later?.hasBegun && !later.isOvertaken; later = later.next) later.isOvertaken = true;
      return true;
    }
    return false;
  }

  postpone(entry: RunningCommand, replyBytes: number): void {
    entry.postponedBytes = Math.max(1, replyBytes);
    entry.hasBegun = false;
    entry.isOvertaken = false;
    entry.grouping = 'none';
  }

  /** Call it whenever the oldest command may have changed. */
  resume(oldest: RunningCommand | undefined): void {
    if (oldest === undefined || oldest.postponedBytes === 0 || oldest === this.#next) return;
    const { output, start } = this.#deps;
    this.#next = oldest;
    output.park(true);
    this.#reserved.reserve(oldest.postponedBytes, () => {
      output.park(false);
      oldest.postponedBytes = 0;
      start(oldest);
    });
  }

  release(): void {
    this.#next = undefined;
    this.#reserved.release();
    this.#deps.output.park(false);
  }

  /** Only the oldest reply can be sent at once, so only it may use the share of its stage. */
  #fits(weight: number, isOldest: boolean): boolean {
    const { account, gauge } = this.#deps;
    if (weight < LONG_REPLY_BYTES) return weight < REFUSED_REPLY_BYTES || !gauge.isFull;
    return isOldest ? account.admits('replies', weight) : account.bytes + weight <= account.limitBytes;
  }
}
