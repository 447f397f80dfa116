/** For a server that shares an engine among clients, and the machine between them and the engine's jobs. */
import type { Backlog } from './background.ts';
import { type Engine, partsOf } from './engine.ts';

/** From now on, small commits are answered while larger ones wait for flushes and compactions (small-writes.ts). */
export function favourSmallWrites(engine: Engine): void {
  partsOf(engine).smallWrites.areFavoured = true;
}

export function backlogOf(engine: Engine): Backlog {
  return partsOf(engine).background.backlog;
}

/** The first cursor sorts the memtables. This does a short step of that instead, and returns true once little is left. */
export function prepareCursor(engine: Engine): boolean {
  const { active, sealed } = partsOf(engine).tree;
  return active.prepareScan() && sealed.every(({ memtable }) => memtable.prepareScan());
}
