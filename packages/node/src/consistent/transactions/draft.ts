/** One run of a request's commands on an overlay. It has no effect until the coordinator commits it. */
import type { Job } from '../../database/executor/long-work.ts';
import { MemoryInUse } from '../../resources/request-budget.ts';
import { ANSWER_BYTES_MAX } from '../../settings/transaction-sizes.ts';
import type { Execution } from '../commands/leader-commands.ts';
import { bytesOfAll, type Result, type TransactionsRequest } from '../protocol.ts';
import { INDIVISIBLE, type TransactionOptions } from '../store/scope.ts';
import type { Overlay } from './overlay.ts';
import type { Shard } from './shard.ts';
import { SpanningStore } from './spanning-store.ts';

export interface Draft {
  readonly store: SpanningStore;
  readonly finished: readonly { readonly execution: Execution; readonly replies: Result['replies'] }[];
  /** What has ended the run. */
  readonly error: unknown;
}

export interface DraftOptions {
  readonly overlay: Overlay;
  readonly nowMs: number;
  /** Undefined unless the request has its turn as a large one. It then fails with MemoryInUse once it is no longer small. */
  readonly memoryBytes: number | undefined;
  /** The random numbers of earlier runs. With others, each run would need other pages. */
  readonly draws: number[];
}

function needsTurn(): never {
  throw new MemoryInUse();
}

export function* runDraft(shard: Shard, request: TransactionsRequest, options: DraftOptions): Job<Draft> {
  const draft = yield* runCommands(shard, request, options, 'defer');
  return draft.error === INDIVISIBLE && !options.overlay.hasMissed
    ? yield* runCommands(shard, request, options, 'run')
    : draft;
}

function* runCommands(
  { context, runner }: Shard,
  { kind, protocol, transactions }: TransactionsRequest,
  { overlay, nowMs, memoryBytes, draws }: DraftOptions,
  onLongWork: SpanningStore['onLongWork'],
): Job<Draft> {
  const { database, commands: handlers, runtime, caches } = context;
  let drawn = 0;
  overlay.beginRun();
  const options: TransactionOptions = {
    ...runner.options,
    nowMs,
    memoryBytes: memoryBytes ?? runner.options.memoryBytes,
    guard: undefined,
    onLarge: memoryBytes === undefined ? needsTurn : undefined,
    draw: (count) => (draws[drawn++] ??= runtime.random.uint32()) % count,
  };
  const [store, isWrite] = [new SpanningStore(overlay, options), kind === 'write'];
  store.onLongWork = onLongWork;
  store.cache = caches[database];
  store.keys.expiries = [];
  try {
    let outputBytesMax = ANSWER_BYTES_MAX;
    const finished: Draft['finished'][number][] = [];
    for (const { commands } of transactions) {
      if (finished.length > 0 && finished.length % store.sizes.items === 0) yield;
      const execution = {
        database,
        protocol,
        commands,
        isWrite,
        outputBytesMax,
        isDiskFull: false,
        addsData: false,
        messages: undefined,
      };
      const replies = yield* handlers.runInSteps(store, execution);
      outputBytesMax -= bytesOfAll(replies);
      finished.push({ execution, replies });
    }
    return { store, finished, error: undefined };
  } catch (error) {
    return { store, finished: [], error };
  }
}
