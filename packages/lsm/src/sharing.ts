/** For a server that shares an engine among clients, and the machine between them and the engine's jobs. */
import type { Backlog } from './background.ts';
import { type Engine, partsOf } from './engine.ts';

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

/** Tells the engine the process's CPU limit in cores, at most 1. */
export function limitCores(engine: Engine, cores: () => number): void {
  partsOf(engine).latency.cores = cores;
}

export function backlogOf(engine: Engine): Backlog {
  return partsOf(engine).background.backlog;
}

/** The first cursor sorts the memtables. This does a short step of that instead, and returns true once little is left. */
export function prepareCursor(engine: Engine): boolean {
  const { active, sealed } = partsOf(engine).tree;
  return active.prepareScan() && sealed.every(({ memtable }) => memtable.prepareScan());
}
