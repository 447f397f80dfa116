/**
 * A transaction that runs in steps, between which the leader serves other keys. A shard has one at a time.
 *
 *   lock its keys ─► take its time ─► run on private changes ─► if they are large, log them ahead ─► commit
 *
 * Nothing shows before the commit, which adds the header and the receipt to the open batch. What was logged ahead takes
 * effect with that batch, so a failover keeps all or nothing. Once a part is in the log, only the end of the term stops it.
 */
import type { DiskWait } from '@kvd/lsm/internal';
import type { RespProtocol } from '@kvd/redis';
import { Holding } from '../../resources/memory-account.ts';
import type { GroupContext } from '../context.ts';
import { HEADER_ADDRESS } from '../pages/addresses.ts';
import { encodeEffects } from '../pages/effects.ts';
import { CHANGED, type Result, type Transaction } from '../protocol.ts';
import type { PagedStore } from '../store/paged-store.ts';
import type { Executor } from './executor.ts';
import type { HeldKeys } from './held-keys.ts';
import type { Job } from '../../database/executor/long-work.ts';
import type { Task } from './sessions.ts';

/** Locking a key takes a fraction of the time of changing it. */
const LOCKS_PER_ITEM = 8;

/** The leader's log, for changes that go ahead of their batch. */
export interface AheadLog {
  /** Seals the open batch, which may hold earlier changes of the same keys. */
  begin(): void;
  readonly hasSpace: () => boolean;
  add(bytes: Buffer): void;
  /** The open batch commits what was added. */
  end(): void;
}

export interface LongRun {
  readonly context: GroupContext;
  readonly executor: Executor;
  readonly task: Task;
  readonly diskWait: DiskWait;
  /** If it returns true, a read that would wait for the disk throws ColdRead. */
  readonly mayRunAgain?: () => boolean;
}

interface LongTransaction extends LongRun {
  readonly transaction: Transaction;
  readonly protocol: RespProtocol;
  readonly held: HeldKeys;
  readonly log: AheadLog;
}

/** Throws what `Executor.run` does, or INDIVISIBLE. The caller must add the task to the open batch within the last step. */
export function* runLongTransaction(run: LongTransaction): Job<Result> {
  const { context, executor, task, transaction, protocol, held } = run;
  const execution = executor.executionOf(task, transaction.commands, protocol);
  let store: PagedStore;
  let replies: Result['replies'];
  try {
    yield* lockKeys(run);
    if (transaction.watched.some((each) => executor.hasChanged(each, 'locked'))) return CHANGED;
    store = executor.beginLong(held);
    replies = yield* accounted(run, store, context.commands.runInSteps(store, execution));
    executor.checkSpace(store, execution);
  } catch (error) {
    return executor.failed(error);
  }
  context.runtime.probe?.('long-transaction');
  const { changes } = store.keys.changes;
  const isAhead = changes.size > 0 && store.budget.keptBytes > executor.sizes.aheadBytes;
  const { header } = store.keys;
  changes.delete(HEADER_ADDRESS);
  if (isAhead) yield* accounted(run, store, logAhead(run, store));
  if (executor.commitLong(store, { task, header, isAhead }) && execution.isWrite) task.hasEffects = true;
  executor.release();
  return executor.conclude(task, execution, replies);
}

function* lockKeys({ context, executor, transaction, held }: LongTransaction): Job {
  const most = LOCKS_PER_ITEM * executor.sizes.items;
  let count = 0;
  for (const { key } of transaction.watched) held.add(key);
  for (const command of transaction.commands)
    for (const key of context.commands.keysOf(command)) {
      held.add(key);
      if (++count % most === 0) yield;
    }
}

function* logAhead({ context, executor, log }: LongTransaction, { keys, budget }: PagedStore): Job {
  log.begin();
  for (const { bytes } of encodeEffects(keys.changes, [], budget.keptBytes, executor.sizes.partBytes)) {
    yield log.hasSpace;
    log.add(bytes);
  }
  log.end();
  context.runtime.probe?.('logged-ahead');
}

/** Runs the steps within the task's limits. Between them, the store's memory counts, and the disk reads ahead. */
export function* accounted<Value>(run: LongRun, store: PagedStore, steps: Job<Value>): Job<Value> {
  const { context, executor, task, diskWait } = run;
  const memory = new Holding(context.memory, 'changes');
  try {
    for (;;) {
      memory.set(0);
      const next = executor.runFor(task, () => diskWait.run(() => steps.next(), run.mayRunAgain));
      if (next.done) return next.value;
      if (task.memory === undefined) memory.set(store.budget.keptBytes);
      yield next.value ?? (diskWait.isReady() ? undefined : untilLoaded(run));
    }
  } finally {
    memory.release();
    steps.return(undefined as Value);
  }
}

function untilLoaded({ context, diskWait }: LongRun): () => boolean {
  let isLoaded = false;
  diskWait.whenLoaded(() => {
    isLoaded = true;
    context.soon();
  });
  return () => isLoaded;
}
