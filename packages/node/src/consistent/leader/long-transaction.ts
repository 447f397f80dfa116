/**
 * A transaction that runs in steps, between which the leader serves other keys. A shard runs one at a time.
 *
 *   lock its keys ─► fix its timestamp ─► run on private changes ─► if they are large, log them ahead ─► commit
 *
 * No change is visible before the commit. The commit adds the new key counts and the receipt (the stored replies) to
 * the open batch. Changes that were logged ahead take effect with that batch, so a failover keeps all or nothing. Once
 * some of its changes are in the log, only the end of the term can stop the transaction.
 */
import type { DiskWait } from '@kvd/lsm/internal';
import type { RespProtocol } from '@kvd/redis';
import { keysNamed } from '../../database/executor/internal-commands.ts';
import { type Accounting, accounted, type Job } from '../../database/executor/long-work.ts';
import type { GroupContext } from '../context.ts';
import { HEADER_ADDRESS } from '../pages/addresses.ts';
import { encodeEffects } from '../pages/page-effects.ts';
import { CHANGED, type Result, type Transaction } from '../protocol.ts';
import type { PagedStore } from '../store/paged-store.ts';
import type { HeldKeys } from './held-keys.ts';
import type { Task } from './sessions.ts';
import type { TransactionRunner } from './transaction-runner.ts';

/**
 * The number of keys that one step locks, as a multiple of the number of keys that one step may change. Locking a key
 * is much faster than changing it.
 */
const LOCKS_PER_ITEM = 8;

/** The leader's log, as used for changes that are logged before the batch that commits them. */
export interface AheadLog {
  /**
   * Prepares to log changes ahead of their commit. It first seals the open batch, because that batch may hold earlier
   * changes of the same keys.
   */
  begin(): void;
  readonly hasSpace: () => boolean;
  add(bytes: Buffer): void;
  /** Makes the open batch commit the changes that were added. */
  end(): void;
}

export interface LongRun {
  readonly context: GroupContext;
  readonly runner: TransactionRunner;
  readonly task: Task;
  readonly diskWait: DiskWait;
  /** Whether the work may be run again later. If so, a read that would wait for the disk throws ColdRead instead. */
  readonly mayRunAgain?: () => boolean;
}

interface LongTransaction extends LongRun {
  readonly transaction: Transaction;
  readonly protocol: RespProtocol;
  readonly held: HeldKeys;
  readonly log: AheadLog;
}

/**
 * Runs a transaction in steps, commits it, and returns its result. Throws the same errors as `TransactionRunner.run`,
 * or INDIVISIBLE if the transaction cannot run in steps. The caller must add the task to the open batch within the last
 * step.
 */
export function* runLongTransaction(run: LongTransaction): Job<Result> {
  const { context, runner, task, transaction, protocol, held } = run;
  const execution = runner.executionOf(task, transaction.commands, protocol);
  let store: PagedStore;
  let replies: Result['replies'];
  try {
    yield* lockKeys(run);
    if (transaction.watched.some((each) => runner.hasChanged(each, 'locked'))) return CHANGED;
    store = runner.beginLong(held);
    replies = yield* forTask(run, store, context.commands.runInSteps(store, execution));
    runner.checkSpace(store, execution);
  } catch (error) {
    return runner.failed(error);
  }
  context.runtime.probe?.('long-transaction');
  const { changes } = store.keys.changes;
  const isAhead = changes.size > 0 && store.budget.keptBytes > runner.sizes.aheadBytes;
  const { header } = store.keys;
  changes.delete(HEADER_ADDRESS);
  if (isAhead) yield* forTask(run, store, logAhead(run, store));
  if (runner.commitLong(store, { task, header, isAhead }) && execution.isWrite) task.hasEffects = true;
  runner.release();
  return runner.conclude(task, execution, replies);
}

function* lockKeys({ context, runner, transaction, held }: LongTransaction): Job {
  const most = LOCKS_PER_ITEM * runner.sizes.items;
  let count = 0;
  for (const { key } of transaction.watched) held.add(key);
  for (const command of transaction.commands)
    for (const key of keysNamed(context.commandTable, command)) {
      held.add(key);
      if (++count % most === 0) yield;
    }
}

function* logAhead({ context, runner, log }: LongTransaction, { keys, budget }: PagedStore): Job {
  log.begin();
  for (const { bytes } of encodeEffects(keys.changes, [], budget.keptBytes, runner.sizes.partBytes)) {
    yield log.hasSpace;
    log.add(bytes);
  }
  log.end();
  context.runtime.probe?.('logged-ahead');
}

/** Wraps `steps` so that each step runs as part of the task's transaction, within the task's limits. */
export function forTask<Value>(
  { context, runner, task, diskWait, mayRunAgain }: LongRun,
  store: PagedStore,
  steps: Job<Value>,
): Job<Value> {
  const keptBytes = (): number => (task.memory === undefined ? store.budget.keptBytes : 0);
  const run: Accounting['run'] = (step) => runner.runFor(task, () => diskWait.run(step, mayRunAgain ?? (() => false)));
  return accounted(steps, { account: context.memory, diskWait, keptBytes, run });
}
