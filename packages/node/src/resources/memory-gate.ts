/**
 * Decides when a large transaction may run, at a leader or at a coordinator. Its size is known only once it runs. So one
 * that outgrows the free memory is undone, waits for its turn, and runs again with memory for its whole limit.
 *
 *   runs ─► too large for now ─► waits in the account's queue ─► waits until the backlog has drained ─► runs again
 */
import { Holding, type MemoryAccount } from './memory-account.ts';

/** A request whose backlog has not drained within this time lets the others go first. */
const DRAIN_MS = 5000;
/** If no request of the node gets memory for this long, its holder is stuck, and the others may fail. */
export const STUCK_MS = 120_000;

/** What one request holds or waits for: memory for its arguments, and for its run and its results. */
export type Holder = Record<'forwarded' | 'memory', Holding | undefined>;

export interface MemoryGateDependencies<Request> {
  readonly account: MemoryAccount;
  /** The limit on one transaction. */
  readonly runBytes: number;
  /** Whether earlier requests have left little enough outside the account. A leader counts all its backlog there. */
  readonly isDrained?: (request: Request) => boolean;
}

export class MemoryGate<Request extends Holder> {
  /** The requests that hold memory or wait for it. */
  readonly requests = new Set<Request>();
  readonly #deps: MemoryGateDependencies<Request>;
  /** The requests whose turn has come, while their backlog drains. */
  readonly #draining = new Map<Request, { readonly done: () => void; waitedMs: number }>();
  /** The account's count of ended waits, at the last tick. */
  #resumed = 0;
  #stalledMs = 0;

  constructor(dependencies: MemoryGateDependencies<Request>) {
    this.#deps = dependencies;
  }

  /** The request's holding for its arguments, or for its run and its results. */
  holding(request: Request, part: keyof Holder): Holding {
    this.requests.add(request);
    return (request[part] ??= new Holding(this.#deps.account, part === 'memory' ? 'changes' : part));
  }

  /** Calls back once the request has the memory for its run. */
  awaitTurn(request: Request, done: () => void): void {
    this.holding(request, 'memory').reserve(this.#deps.runBytes, () => this.awaitDrain(request, done));
  }

  /** The same for a request that keeps its turn. */
  awaitDrain(request: Request, done: () => void): void {
    if (this.#deps.isDrained?.(request) === false) this.#draining.set(request, { done, waitedMs: 0 });
    else done();
  }

  /** Takes the memory for a run, if that needs no wait. */
  tryTurn(request: Request): boolean {
    const isFree = this.#deps.account.admits('changes', this.#deps.runBytes);
    if (isFree) this.holding(request, 'memory').set(this.#deps.runBytes);
    return isFree;
  }

  /** Gives the request's memory back, and ends its waits. */
  release(request: Request): void {
    if (this.requests.size === 0 || !this.requests.delete(request)) return;
    if (this.requests.size === 0) this.#stalledMs = 0;
    this.#draining.delete(request);
    request.forwarded?.release();
    request.memory?.release();
    request.forwarded = request.memory = undefined;
  }

  /** Time counts in ticks, so that no wait ends while this node is busy. `waitsElsewhere`: the caller delays a request too. */
  tick(elapsedMs: number, waitsElsewhere = false): 'idle' | 'waiting' | 'stuck' {
    const { account, isDrained } = this.#deps;
    for (const [request, wait] of this.#draining) {
      const mayRun = isDrained?.(request);
      if (!mayRun && (wait.waitedMs += elapsedMs) < DRAIN_MS) continue;
      this.#draining.delete(request);
      // Its next turn is no progress.
      this.#resumed += mayRun ? -1 : 1;
      if (mayRun) wait.done();
      else this.awaitTurn(request, wait.done);
    }
    let isWaiting = waitsElsewhere || this.#draining.size > 0;
    for (const { forwarded, memory } of this.requests)
      isWaiting ||= forwarded?.isWaiting === true || memory?.isWaiting === true;
    this.#stalledMs = isWaiting && account.resumed <= this.#resumed ? this.#stalledMs + elapsedMs : 0;
    this.#resumed = Math.max(this.#resumed, account.resumed);
    return !isWaiting ? 'idle' : this.#stalledMs < STUCK_MS ? 'waiting' : 'stuck';
  }
}
