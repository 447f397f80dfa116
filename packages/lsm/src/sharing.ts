/** For a server that shares an engine among clients, and the machine between them and the engine's jobs. */
import type { Backlog } from './background.ts';
import { type Engine, partsOf } from './engine.ts';
import type { IndependentReads } from './reads/overlapped-reads.ts';

/** From now on, small commits are answered while larger ones wait for flushes and compactions (small-writes.ts). */
export function favourSmallWrites(engine: Engine): void {
  partsOf(engine).smallWrites.areFavoured = true;
}

/**
 * Makes the engine flush and compact at other moments than engines that get the same writes, and have another `rank`.
 * Ranks 1 and 2 begin with short memtables. That brings their flushes forward by a third or two of the time between
 * flushes, and their compactions by several flushes.
 */
export function staggerFlushes(engine: Engine, rank: number): void {
  partsOf(engine).writes.shortMemtables = 4 * (rank % 3);
}

/** Runs reads of this engine so that their waits for the disk overlap. Returns true if none had to wait. */
export function overlapReads(engine: Engine, reads: IndependentReads): boolean {
  return partsOf(engine).overlapped.run(reads);
}

export function backlogOf(engine: Engine): Backlog {
  return partsOf(engine).background.backlog;
}

/** The first cursor sorts the memtables. This does a short step of that instead, and returns true once little is left. */
export function prepareCursor(engine: Engine): boolean {
  const { active, sealed } = partsOf(engine).tree;
  return active.prepareScan() && sealed.every(({ memtable }) => memtable.prepareScan());
}
