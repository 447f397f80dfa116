/** Gathers the requests of one turn of the event loop into batches: one for each target and consistency. */
import type { Consistency } from '@kvd/replication';
import type { Read, Routed } from './request.ts';
import type { RequestEffects } from './stages.ts';

/** A batch leaves at once when it has this many requests. They run well within one turn's budget. */
export const BATCH_REQUESTS_MAX = 64;
/** The same for its bytes. */
export const BATCH_BYTES_MAX = 128 * 1024;

export interface Batch<Target, Request> {
  readonly target: Target;
  readonly deadline: number;
  readonly requests: Request[];
  bytes: number;
}

export class OpenBatches<Target, Request extends Read | Routed> {
  readonly #effects: RequestEffects;
  readonly #start: (batch: Batch<Target, Request>) => void;
  #open: Batch<Target, Request>[] = [];

  constructor(effects: RequestEffects, start: (batch: Batch<Target, Request>) => void) {
    this.#effects = effects;
    this.#start = start;
  }

  /** Sets the request's deadline to that of its batch. A request of BATCH_BYTES_MAX or more travels alone. */
  add(request: Request, target: Target, bytes: number): void {
    let batch = bytes < BATCH_BYTES_MAX ? this.#find(request, target) : undefined;
    if (batch === undefined) {
      batch = { target, deadline: this.#effects.now() + request.consistency.timeoutMs, requests: [], bytes: 0 };
      this.#open.push(batch);
      this.#effects.flushSoon();
    }
    request.deadline = batch.deadline;
    batch.bytes += bytes;
    if (batch.requests.push(request) >= BATCH_REQUESTS_MAX || batch.bytes >= BATCH_BYTES_MAX) this.#close(batch);
  }

  /** Starts the batches of this turn. */
  flush(): void {
    if (this.#open.length === 0) return;
    const open = this.#open;
    this.#open = [];
    for (const batch of open) this.#start(batch);
  }

  #find(request: Request, target: Target): Batch<Target, Request> | undefined {
    for (let i = 0; i < this.#open.length; i++) {
      const batch = this.#open[i] as Batch<Target, Request>;
      if (batch.target === target && mayShareBatch(batch.requests[0] as Request, request)) return batch;
    }
    return undefined;
  }

  #close(batch: Batch<Target, Request>): void {
    this.#open.splice(this.#open.indexOf(batch), 1);
    this.#effects.run(() => this.#start(batch));
  }
}

/** Whether two requests agree on everything that their batch would decide for both. */
function mayShareBatch(a: Read | Routed, b: Read | Routed): boolean {
  return (
    a.traceId === b.traceId &&
    a.ringEpoch === b.ringEpoch &&
    a.keyspaceVersion === b.keyspaceVersion &&
    a.options?.takesOutline === b.options?.takesOutline &&
    a.database === b.database &&
    (a.consistency === b.consistency || areEqual(a.consistency, b.consistency))
  );
}

export function areEqual(a: Consistency, b: Consistency): boolean {
  const areCountsEqual = a.n === b.n && a.r === b.r && a.w === b.w && a.pr === b.pr && a.pw === b.pw && a.dw === b.dw;
  const isAlike = a.mode === b.mode && a.durability === b.durability && a.datacenters === b.datacenters;
  return areCountsEqual && isAlike && a.timeoutMs === b.timeoutMs;
}
