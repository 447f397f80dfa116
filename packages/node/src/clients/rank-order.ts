/**
 * Holds a connection's write until its earlier writes of a lower rank (database/write-ranks.ts) are answered. Those of
 * its own slot need no waiting, because the slot's queue orders them, and so they can still share a request.
 *
 *   HSET job:1, LPUSH q 1, HSET job:2, LPUSH q 2, DEL lock    runs as    HSET, HSET ─► LPUSH, LPUSH ─► DEL
 *
 * A command waits only for earlier ones, so there is no deadlock.
 */
import { RANK, type Rank } from '../database/write-ranks.ts';
import { Fifo } from '../runtime/fifo.ts';
import type { RunningCommand } from './running-command.ts';
import type { SlotQueues } from './slot-queues.ts';

/** The writes that count as one rank. */
class Level {
  /** Oldest first. The first one is unanswered. */
  readonly open = new Fifo<RunningCommand>();
  readonly held = new Fifo<RunningCommand>();
  /** The number and the slot of the last write. */
  last = 0;
  lastSlot: number | undefined = undefined;
  /** The number of the last write to another slot than that. */
  lastElsewhere = 0;
}

export class RankOrder {
  readonly #queues: SlotQueues<RunningCommand>;
  /** By rank. A level is made on first use. */
  readonly #levels: (Level | undefined)[] = [undefined, undefined, undefined, undefined];
  #numbers = 0;
  #held = 0;
  /** The last write, if it is a held DEL. */
  #lastDelete: RunningCommand | undefined;

  constructor(queues: SlotQueues<RunningCommand>) {
    this.#queues = queues;
  }

  /** Call it before the command enters its slots' queues. */
  enter(command: RunningCommand, rank: Rank): void {
    const { slot } = command;
    if (this.#lastDelete !== undefined) this.#noteAfterDelete(this.#lastDelete, command, rank);
    const level = (this.#levels[rank === RANK.deadline ? RANK.reference : rank] ??= new Level());
    if (slot === undefined || slot !== level.lastSlot) level.lastElsewhere = level.last;
    level.last = command.number = ++this.#numbers;
    level.lastSlot = slot;
    level.open.push(command);
    if (rank > RANK.value) this.#hold(command, rank);
  }

  #hold(command: RunningCommand, rank: Rank): void {
    let awaited = 0;
    for (let lower = 0; lower < rank; lower++) {
      const level = this.#levels[lower];
      if (level === undefined) continue;
      const isSameSlot = command.slot !== undefined && command.slot === level.lastSlot;
      awaited = Math.max(awaited, isSameSlot ? level.lastElsewhere : level.last);
    }
    if (awaited < this.#oldestBelow(rank)) return;
    command.awaited = awaited;
    command.waitsFor++;
    this.#held++;
    (this.#levels[rank] as Level).held.push(command);
    if (command.resolved.name === 'del' || command.resolved.name === 'unlink') this.#lastDelete = command;
  }

  /**
   * A DEL that is followed by a write of elements to its key replaces a collection, and releases nothing. If it waited,
   * a pipeline of such pairs would take a round for each.
   */
  #noteAfterDelete(del: RunningCommand, next: RunningCommand, rank: Rank): void {
    this.#lastDelete = undefined;
    const writesElements = rank === RANK.reference || next.resolved.spec?.group === 'hash';
    if (del.awaited === 0 || !writesElements || del.keys.length > 1) return;
    if (!(del.keys[0] as Buffer).equals(next.keys[0] as Buffer)) return;
    // With the rank of that write, the DEL can still share its request.
    if (del.awaited >= this.#oldestBelow(rank)) (this.#levels[rank] ??= new Level()).held.push(del);
    else if (this.#free(del).waitsFor === 0) this.#queues.hold(del);
  }

  /** Call it when a write of that rank has been answered. */
  leave(rank: Rank): void {
    const { open } = this.#levels[rank === RANK.deadline ? RANK.reference : rank] as Level;
    while (open.first?.value !== undefined) open.shift();
    if (this.#held > 0) this.#release();
  }

  /** All commands are freed before the first one starts, so that it can take the others along. */
  #release(): void {
    const freed: RunningCommand[] = [];
    for (let rank = 1; rank < this.#levels.length; rank++) {
      const [held, oldest] = [this.#levels[rank]?.held, this.#oldestBelow(rank)];
      while (held?.first !== undefined && held.first.awaited < oldest) {
        const command = held.shift() as RunningCommand;
        if (command.awaited > 0) freed.push(this.#free(command));
      }
    }
    for (const command of freed.filter(({ waitsFor }) => waitsFor === 0)) this.#queues.start(command);
  }

  #free(command: RunningCommand): RunningCommand {
    command.awaited = 0;
    command.waitsFor--;
    this.#held--;
    return command;
  }

  /** The number of the oldest unanswered write of a lower rank. */
  #oldestBelow(rank: number): number {
    let oldest = Infinity;
    for (let lower = 0; lower < rank; lower++)
      oldest = Math.min(oldest, this.#levels[lower]?.open.first?.number ?? Infinity);
    return oldest;
  }
}
