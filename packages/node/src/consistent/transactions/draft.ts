/** One run of a request's commands on an overlay. It has no effect until the coordinator commits it. */
import type { Execution } from '../context.ts';
import { ANSWER_BYTES_MAX } from '../../settings/transaction-sizes.ts';
import { bytesOfAll, type Result, type TransactionsRequest } from '../protocol.ts';
import { MemoryInUse } from '../../resources/request-budget.ts';
import type { TransactionOptions } from '../store/scope.ts';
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

export function runDraft(
  { context, executor }: Shard,
  { kind, protocol, transactions }: TransactionsRequest,
  { overlay, nowMs, memoryBytes, draws }: DraftOptions,
): Draft {
  const { database, commands: handlers, runtime, caches } = context;
  let drawn = 0;
  const options: TransactionOptions = {
    ...executor.options,
    nowMs,
    memoryBytes: memoryBytes ?? executor.options.memoryBytes,
    guard: undefined,
    onLarge: memoryBytes === undefined ? needsTurn : undefined,
    draw: (count) => (draws[drawn++] ??= runtime.random.uint32()) % count,
  };
  const [store, isWrite] = [new SpanningStore(overlay, options), kind === 'write'];
  store.cache = caches[database];
  store.keys.expiries = [];
  try {
    let outputBytesMax = ANSWER_BYTES_MAX;
    const finished = transactions.map(({ commands }) => {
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
      const replies = handlers.run(store, execution);
      outputBytesMax -= bytesOfAll(replies);
      return { execution, replies };
    });
    return { store, finished, error: undefined };
  } catch (error) {
    return { store, finished: [], error };
  }
}
