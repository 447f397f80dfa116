/** Runs one command over many keys, a limited number at a time, and gives one answer. */
import type { RespValue } from '../resp/value.ts';
import type { TurnBudget } from '../runtime/turn-budget.ts';

/** Keys of one command that are on their way at once: enough to fill a group commit, too few to flood a node. */
const AT_ONCE_MAX = 128;
/** Many answers come synchronously, so the turn's budget is checked each time this many items have been started. */
const BETWEEN_LOOKS = 16;

/** Either a result or what to tell the client. */
export type Settled<Result> = (result: Result | undefined, failed?: RespValue) => void;

/**
 * Runs `each` for every number below `count`; `done` gets the results in this order, or the first failure, once nothing is under way.
 * After a failure no more is started. When a turn of the event loop is spent, the rest leaves room for others.
 */
export function scatter<Result>(
  budget: TurnBudget,
  count: number,
  each: (index: number, settled: Settled<Result>) => void,
  done: (results: readonly (Result | undefined)[], failed: RespValue | undefined) => void,
): void {
  const results = new Array<Result | undefined>(count);
  let next = 0;
  // Reading and checking a large number of arguments may already have spent the turn.
  let looked = count > AT_ONCE_MAX ? -BETWEEN_LOOKS : 0;
  let underWay = 0;
  let isStarting = false;
  let failure: RespValue | undefined;
  const start = (index: number): void =>
    each(index, (result, failed) => {
      results[index] = result;
      failure ??= failed;
      underWay--;
      goOn();
    });
  const goOn = (): void => {
    // An answer may come within the call: the loop below goes on then.
    if (isStarting) return;
    isStarting = true;
    while (next < count && underWay < AT_ONCE_MAX && failure === undefined) {
      if (next - looked >= BETWEEN_LOOKS) {
        looked = next;
        // Answers that come meanwhile start nothing.
        if (budget.isSpent) return budget.later(goOnInTurn);
      }
      underWay++;
      start(next++);
    }
    isStarting = false;
    if (underWay === 0) done(results, failure);
  };
  const goOnInTurn = (): void => {
    isStarting = false;
    goOn();
  };
  goOn();
}
