/**
 * Tracks answers to additions that the entry node may not have read. A paused node has such answers waiting. When it
 * resumes, it may think that the coordinator is silent, and have the addition run elsewhere. The addition counts once
 * as long as both nodes remember its id (replication crdt/delta.ts), so a counter is told how many ids have come since.
 */
import type { WriteOperation } from '@kvd/replication';
import { SLOT_COUNT } from '@kvd/ring';
import type { Received } from '../requests/stages.ts';

/** The most ids that a counter remembers. */
const IDS_MAX = 1024;

interface Unread {
  /** The number of ids in the slot's writes that began before this one, or a few more. */
  readonly at: number;
  /** When the asker gives up. */
  readonly untilMs: number;
}

type CountedWrite = Pick<Received, 'slot' | 'operation'>;

export class UnreadAnswers {
  /** By slot, the ids in all writes that this node has begun to coordinate. */
  readonly #begun = new Uint32Array(SLOT_COUNT);
  /** By slot, the ids in those that have no outcome yet. */
  readonly #open = new Uint32Array(SLOT_COUNT);
  /** By asker and slot, the first answer since the asker was last heard. */
  readonly #first = new Map<string, Map<number, Unread>>();

  begins({ slot, operation }: CountedWrite): void {
    const ids = idsIn(operation);
    this.#begun[slot] = (this.#begun[slot] as number) + ids;
    this.#open[slot] = (this.#open[slot] as number) + ids;
  }

  ends({ slot, operation }: CountedWrite): void {
    this.#open[slot] = (this.#open[slot] as number) - idsIn(operation);
  }

  /** Call it after `ends` for a write of another node. `untilMs`: when that node gives up. */
  answered(asker: string, { slot, operation }: CountedWrite, untilMs: number): void {
    if (!mayAdd(operation)) return;
    let answers = this.#first.get(asker);
    if (answers === undefined) this.#first.set(asker, (answers = new Map()));
    const at = (this.#begun[slot] as number) - (this.#open[slot] as number) - idsIn(operation);
    if (!answers.has(slot)) answers.set(slot, { at, untilMs });
  }

  /** How many ids a counter in the write's slot must remember, because their writes may be run elsewhere too. */
  idsToRemember({ slot, operation }: CountedWrite, nowMs: number): number {
    const open = this.#open[slot] as number;
    return mayAdd(operation) ? Math.max(open, this.#since(slot, nowMs)) : open;
  }

  heard(asker: string): void {
    const answers = this.#first.get(asker);
    if (answers !== undefined && answers.size > 0) answers.clear();
  }

  /** Ids in writes of the slot that were begun since the first answer that may be unread. */
  #since(slot: number, nowMs: number): number {
    let most = 0;
    for (const answers of this.#first.values()) {
      const first = answers.size === 0 ? undefined : answers.get(slot);
      if (first === undefined) continue;
      if (first.untilMs < nowMs) answers.delete(slot);
      else most = Math.max(most, (this.#begun[slot] as number) - first.at);
    }
    return Math.min(most, IDS_MAX);
  }
}

/** Whether the write may add to a counter, which remembers each request by its id. */
function mayAdd(operation: WriteOperation): boolean {
  const { type } = operation;
  return type === 'add' || type === 'add-float' || type === 'sequence' || idsIn(operation) > 1;
}

/** The number of ids by which counters may have to remember the write. Several pipelined INCRs are one addition. */
function idsIn(operation: WriteOperation): number {
  if (operation.type === 'commands') return operation.isReadOnly ? 1 : Math.min(operation.commands.length, IDS_MAX);
  if (operation.type !== 'sequence' || operation.operations.every(({ type }) => type === 'add')) return 1;
  return operation.operations.length;
}
