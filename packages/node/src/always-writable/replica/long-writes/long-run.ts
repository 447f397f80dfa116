/** Runs the commands of a long write in steps. Their changes stay in the transaction's working set. */
import type { CommandsOperation, SequenceResult } from '@kvd/replication';
import { type Accounting, accounted, calledBack, type Job } from '../../../database/executor/long-work.ts';
import type { ReplicaDependencies } from '../dependencies.ts';
import type { UnfinishedCommands } from '../replica-contract.ts';
import type { ReplicatedStore } from '../store/replicated-store.ts';
import { StillCounting } from '../transactions/transaction-limits.ts';
import type { Changed } from '../transactions/working-set.ts';

/** So many records are encoded in the time that one takes to change. */
const ENCODED_PER_ITEM = 8;
/** A run that has taken longer was probably paused. */
const AHEAD_MS_MAX = 8000;
const POLL_MS = 5;

export interface CommandsRun {
  /** Undefined if a watched key has changed. */
  readonly results: readonly SequenceResult[] | undefined;
  readonly items: readonly Changed[];
}

export interface LongRun {
  readonly transaction: ReplicatedStore;
  /** Throws what the commands have thrown. */
  readonly outcome: () => CommandsRun;
}

/**
 * The other owners go on expiring keys while the commands run, and may tell readers so. If the commands have changed or
 * watched something that has expired since, they run again as of a time in the future, and the write waits for it.
 */
export function* runLong(deps: ReplicaDependencies, begin: (nowMs: number) => ReplicatedStore): Job<LongRun> {
  const { clock, timers } = deps;
  const startMs = clock.monotonicMs();
  for (let runs = 1, aheadMs = 0; ; runs++) {
    const dueMs = clock.monotonicMs() + aheadMs;
    let run: LongRun | undefined;
    while ((run = yield* runInSteps(deps, begin(clock.wallMs() + aheadMs))) === undefined) yield;
    const spentMs = Math.min(runs * AHEAD_MS_MAX, clock.monotonicMs() - startMs);
    // A large bundle takes a while to reach the other owners. Among many deadlines, no run would keep that margin.
    const marginMs = runs === 1 ? spentMs / 4 : 0;
    if (run.transaction.records.firstDeadlineMs > clock.wallMs() + marginMs) {
      while (clock.monotonicMs() < dueMs) yield calledBack((done) => timers.set(POLL_MS, done));
      return run;
    }
    // The memory plan has no room for two runs.
    run = undefined;
    aheadMs = Math.ceil(1.25 * spentMs);
    deps.probe('long-write-ran-again');
  }
}

/**
 * Returns undefined if the first command has done a slice of a search or count, and must run again. That has to happen
 * here: an ordinary run would use up the result, and then find itself long again.
 */
function* runInSteps(deps: ReplicaDependencies, transaction: ReplicatedStore): Job<LongRun | undefined> {
  const { diskWait, budget } = transaction;
  transaction.onLongWork = 'defer';
  const run: Accounting['run'] = (step) => {
    // This extends the lease of dots before it is used up.
    deps.dots.whenReady(() => {});
    return diskWait.step(step);
  };
  const accounting = { account: deps.memory.account, diskWait, keptBytes: () => budget.keptBytes, run };
  try {
    const outcome = yield* accounted(stepsOf(deps, transaction), accounting);
    return { transaction, outcome: () => outcome };
  } catch (error) {
    if (error instanceof StillCounting) return undefined;
    const outcome = (): never => {
      throw error;
    };
    return { transaction, outcome };
  } finally {
    transaction.rest?.return(undefined);
  }
}

function* stepsOf(deps: ReplicaDependencies, transaction: ReplicatedStore): Generator<undefined, CommandsRun> {
  const [{ records }, operation] = [transaction, transaction.request.operation as CommandsOperation];
  let results: CommandsRun['results'];
  for (const { address } of operation.watched) transaction.watch(address);
  if (transaction.areUnchanged(operation.watched)) {
    const commands = deps.commands(transaction, operation) as UnfinishedCommands;
    for (results = commands.goOn(); results === undefined; results = commands.goOn()) yield;
  }
  return { results, items: yield* records.changesInSteps(ENCODED_PER_ITEM * deps.longWriteSizes.items) };
}
