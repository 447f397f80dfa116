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
