/**
 * The requests that wait at their entry nodes for this coordinator's memory. A permit is known by its request's id.
 *
 *   offered ─► queued ─► reserved ─► granted ─► claimed ─► ended
 *   sent back  its entry  its turn    the backlog  the request
 *              node asks  has come    has drained  runs again
 *
 * The entry node asks again after each answer. A permit lapses if it stops, so a lost node keeps no memory.
 */
import { isPermitRequest } from '../requests/internal-operations.ts';
import { NextStep } from '../../runtime/next-step.ts';
import type { Received } from '../requests/stages.ts';
import { Holding, type MemoryAccount } from '../../resources/memory-account.ts';
import type { Timers } from '../../runtime/runtime.ts';

const TICK_MS = 20;
/** An entry node has its answer within this time, long before it would give the coordinator up. */
const ANSWER_MS = 200;
const LAPSE_MS = 5000;
/** A request whose backlog has not drained within this time lets the others go first. */
const DRAIN_MS = 5000;
/** If no request gets a permit for this long, the holder of the memory is stuck. */
const PATIENCE_MS = 120_000;

/** `send`: the request has its permit, or is not known here. */
export type PermitAnswer = 'send' | 'wait' | 'stuck';

interface Permit {
  readonly holding: Holding;
  state: 'offered' | 'queued' | 'reserved' | 'granted' | 'claimed';
  /** What the request had taken when it was sent back. */
  bytes: number;
  silentMs: number;
  reservedMs: number;
  answer: ((answer: PermitAnswer) => void) | undefined;
}

export interface MemoryPermitsDependencies {
  readonly account: MemoryAccount;
  readonly timers: Timers;
  readonly permitBytes: number;
  readonly isDrained: (bytes: number) => boolean;
}

export class MemoryPermits {
  count = 0;
  readonly #deps: MemoryPermitsDependencies;
  readonly #permits = new Map<string, Permit>();
  readonly #nextTick: NextStep;
  #stuckMs = 0;

  constructor(dependencies: MemoryPermitsDependencies) {
    this.#deps = dependencies;
    this.#nextTick = new NextStep(dependencies.timers, () => this.#tick());
  }

  /** Call it when a request is sent back. One that has outgrown its permit keeps its turn. */
  offer(request: Received, bytes: number): void {
    const known = this.#permits.get(nameOf(request));
    const holding = known?.holding ?? new Holding(this.#deps.account, 'changes');
    if (holding.isWaiting) return;
    const state = holding.bytes > 0 ? 'reserved' : 'offered';
    this.#permits.set(nameOf(request), { holding, state, bytes, silentMs: 0, reservedMs: 0, answer: known?.answer });
    this.count = this.#permits.size;
    if (!this.#nextTick.isDue) this.#nextTick.after(TICK_MS);
  }

  /** `answer` is called once, possibly within this call. */
  ask(request: Received, answer: (answer: PermitAnswer) => void): void {
    const permit = this.#permits.get(nameOf(request));
    if (permit === undefined) return answer('send');
    reply(permit, 'wait');
    [permit.silentMs, permit.answer] = [0, answer];
    if (permit.state === 'offered') this.#queue(permit);
    else if (permit.state === 'granted' || permit.state === 'claimed') reply(permit, 'send');
  }

  /** The size for which the request has a permit, if it has one. The permit then lasts until `end`. */
  claim(request: Received): number | undefined {
    const permit = this.count === 0 ? undefined : this.#permits.get(nameOf(request));
    if (permit?.state !== 'granted' && permit?.state !== 'claimed') return undefined;
    permit.state = 'claimed';
    return permit.bytes;
  }

  /** Call it when the request has run. */
  end(request: Received): void {
    if (!isPermitRequest(request.operation) && this.claim(request) !== undefined) this.#remove(nameOf(request));
  }

  stop(): void {
    this.#nextTick.stop();
    for (const name of this.#permits.keys()) this.#remove(name);
  }

  #remove(name: string): void {
    const permit = this.#permits.get(name);
    if (permit === undefined) return;
    permit.holding.release();
    this.#permits.delete(name);
    this.count = this.#permits.size;
    if (this.count === 0) this.#stuckMs = 0;
    reply(permit, 'send');
  }

  #queue(permit: Permit): void {
    permit.state = 'queued';
    permit.holding.reserve(this.#deps.permitBytes, () => {
      [permit.state, permit.reservedMs] = ['reserved', 0];
      this.#grant(permit);
    });
  }

  #grant(permit: Permit): void {
    if (this.#deps.isDrained(permit.bytes)) {
      [permit.state, this.#stuckMs] = ['granted', 0];
      reply(permit, 'send');
    } else if ((permit.reservedMs += TICK_MS) >= DRAIN_MS) this.#queue(permit);
  }

  /** Time counts in ticks, so that no permit lapses while this node is busy. */
  #tick(): void {
    this.#stuckMs += TICK_MS;
    for (const [name, permit] of [...this.#permits]) {
      if (permit.state === 'reserved') this.#grant(permit);
      permit.silentMs += TICK_MS;
      if (permit.silentMs >= (permit.state === 'claimed' ? PATIENCE_MS : LAPSE_MS)) this.#remove(name);
      else if (permit.silentMs >= ANSWER_MS) reply(permit, this.#stuckMs < PATIENCE_MS ? 'wait' : 'stuck');
    }
    if (this.count > 0 && !this.#nextTick.isDue) this.#nextTick.after(TICK_MS);
  }
}

function reply(permit: Permit, value: PermitAnswer): void {
  const { answer } = permit;
  permit.answer = undefined;
  answer?.(value);
}

function nameOf({ origin, n }: Received): string {
  return `${origin.id.entry} ${n}`;
}
