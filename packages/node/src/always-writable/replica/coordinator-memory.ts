/**
 * A coordinator's side of the memory gate. A request that has to wait is sent back, so that its arguments stay at the
 * entry node, which has counted them. A permit with the request's id waits in its place.
 *
 *   offered ─────► waiting ──────────► granted ───────► claimed ────► ended
 *   it is sent back  its entry node asks  its turn has come  it runs again
 *
 * The entry node asks again after each answer. A permit lapses if it stops, so a lost node keeps no memory.
 */
import { ARGUMENT_OVERHEAD_BYTES } from '@kvd/redis';
import type { CommandsOperation } from '@kvd/replication';
import { Holding, type MemoryAccount, SMALL_REQUEST_BYTES, type Stage } from '../../resources/memory-account.ts';
import { type Holder, MemoryGate, type MemoryGateDependencies, STUCK_MS } from '../../resources/memory-gate.ts';
import { bytesAfterDeath, MemoryInUse, tooLargeAfterDeath } from '../../resources/request-budget.ts';
import { NextStep } from '../../runtime/next-step.ts';
import type { Timers } from '../../runtime/runtime.ts';
import { isPermitRequest } from '../requests/internal-operations.ts';
import type { Received } from '../requests/stages.ts';

/** Until its outcome, a write is in its bundle, in the memtable, and in the messages to two other owners. */
const COPIES = 4;
const TICK_MS = 20;
/** An entry node has its answer within this time, long before it would give the coordinator up. */
const ANSWER_MS = 200;
const LAPSE_MS = 5000;

/** `send`: the request has its permit, or is not known here. */
export type PermitAnswer = 'send' | 'wait' | 'stuck';

interface Permit extends Holder {
  state: 'offered' | 'waiting' | 'granted' | 'claimed';
  /** What the request had taken when it was sent back. */
  bytes: number;
  silentMs: number;
  answer: ((answer: PermitAnswer) => void) | undefined;
}

const NEW_PERMIT: Permit = {
  state: 'offered',
  bytes: 0,
  silentMs: 0,
  answer: undefined,
  forwarded: undefined,
  memory: undefined,
};

export interface CoordinatorMemoryDependencies extends MemoryGateDependencies<Permit> {
  readonly timers: Timers;
  readonly maxValueBytes: number;
  /** What answered writes still hold: memtables that await their flush, and messages to slower owners. */
  readonly backlogBytes: () => number;
  readonly unsentReplyBytes: () => number;
  /** An owner of the slot that cannot be reached, if there is one. */
  readonly lostOwner: (slot: number) => string | undefined;
}

export class CoordinatorMemory {
  readonly account: MemoryAccount;
  readonly #deps: CoordinatorMemoryDependencies;
  readonly #gate: MemoryGate<Permit>;
  readonly #permits = new Map<string, Permit>();
  readonly #nextTick: NextStep;
  readonly #held = new Map<Received, Holding>();

  constructor(dependencies: CoordinatorMemoryDependencies) {
    this.#deps = dependencies;
    this.account = dependencies.account;
    this.#gate = new MemoryGate({ ...dependencies, isDrained: ({ bytes }) => this.#isDrained(bytes) });
    this.#nextTick = new NextStep(dependencies.timers, () => this.#tick());
  }

  /** Throws TooMuch if the request may not take this much of its limit now. */
  check(request: Received, bytes: number, limitBytes: number): void {
    const { slot, sending } = request;
    const { account, maxValueBytes, lostOwner } = this.#deps;
    const cautiousBytes = bytesAfterDeath(limitBytes, maxValueBytes);
    const lost = sending?.repeated && bytes > cautiousBytes ? lostOwner(slot) : undefined;
    if (lost !== undefined) throw tooLargeAfterDeath(lost, cautiousBytes);
    const permittedBytes = this.#claim(request);
    // A permit was given when the backlog was low enough for the size that was known then.
    if (permittedBytes !== undefined && (bytes < account.shareBytes || permittedBytes >= account.shareBytes)) return;
    if ((permittedBytes !== undefined || account.admits('changes', bytes)) && this.#isDrained(bytes)) return;
    this.#offer(request, bytes);
    throw new MemoryInUse();
  }

  /** Whether earlier requests have left little enough behind for one of this size. */
  #isDrained(bytes: number): boolean {
    const { account, unsentReplyBytes, backlogBytes } = this.#deps;
    // The transport would drop a reply beyond the account's limit, although its write has happened.
    if (unsentReplyBytes() >= account.limitBytes / 2) return false;
    if (bytes < account.shareBytes) return true;
    // Beyond the account's limit, a client that does not read its replies is closed.
    return backlogBytes() < account.shareBytes / 2 && account.bytesIn('replies') <= account.limitBytes;
  }

  /** Counts a write that has run, with the size of its records and replies, until `release`. False if it is too small for that. */
  hold(request: Received, bytes: number): boolean {
    if (COPIES * bytes < SMALL_REQUEST_BYTES) return false;
    this.#end(request);
    this.#count(request, 'changes', COPIES * bytes);
    return true;
  }

  /** Counts the addresses that the commands' pre-read will list, until `hold` or `release`. False if it is not their turn. */
  admitsPreRead(request: Received, { commands }: CommandsOperation): boolean {
    const bytes = ARGUMENT_OVERHEAD_BYTES * commands.reduce((sum, { length }) => sum + length, 0);
    if (bytes < SMALL_REQUEST_BYTES || this.#held.has(request)) return true;
    if (this.#claim(request) === undefined && !this.account.admits('forwarded', bytes)) {
      this.#offer(request, 0);
      return false;
    }
    this.#count(request, 'forwarded', bytes);
    return true;
  }

  release(request: Received): void {
    this.#end(request);
    if (this.#held.size === 0) return;
    this.#held.get(request)?.release();
    this.#held.delete(request);
  }

  /** The entry node asks whether to send the request again. `answer` is called once, possibly within this call. */
  ask(request: Received, answer: (answer: PermitAnswer) => void): void {
    const permit = this.#permits.get(nameOf(request));
    if (permit === undefined) return answer('send');
    reply(permit, 'wait');
    [permit.silentMs, permit.answer] = [0, answer];
    if (permit.state === 'offered') this.#gate.awaitTurn(permit, grantOf(permit));
    else if (permit.state !== 'waiting') reply(permit, 'send');
  }

  stop(): void {
    this.#nextTick.stop();
    for (const name of this.#permits.keys()) this.#remove(name);
  }

  /** The request is sent back. One that has outgrown its permit keeps its turn. */
  #offer(request: Received, bytes: number): void {
    const permit = this.#permits.get(nameOf(request)) ?? { ...NEW_PERMIT };
    this.#permits.set(nameOf(request), permit);
    [permit.bytes, permit.silentMs] = [Math.max(permit.bytes, bytes), 0];
    if (permit.state === 'granted' || permit.state === 'claimed') this.#gate.awaitDrain(permit, grantOf(permit));
    if (!this.#nextTick.isDue) this.#nextTick.after(TICK_MS);
  }

  /** The size for which the request has a permit, if it has one. The permit then lasts until `#end`. */
  #claim(request: Received): number | undefined {
    const permit = this.#permits.size === 0 ? undefined : this.#permits.get(nameOf(request));
    if (permit?.state !== 'granted' && permit?.state !== 'claimed') return undefined;
    permit.state = 'claimed';
    return permit.bytes;
  }

  /** The request has run. */
  #end(request: Received): void {
    if (this.#permits.size === 0 || isPermitRequest(request.operation)) return;
    if (this.#claim(request) !== undefined) this.#remove(nameOf(request));
  }

  #remove(name: string): void {
    const permit = this.#permits.get(name) as Permit;
    this.#gate.release(permit);
    this.#permits.delete(name);
    reply(permit, 'send');
  }

  #tick(): void {
    const answer = this.#gate.tick(TICK_MS) === 'stuck' ? 'stuck' : 'wait';
    for (const [name, permit] of this.#permits) {
      permit.silentMs += TICK_MS;
      if (permit.silentMs >= (permit.state === 'claimed' ? STUCK_MS : LAPSE_MS)) this.#remove(name);
      else if (permit.silentMs >= ANSWER_MS) reply(permit, answer);
    }
    if (this.#permits.size > 0 && !this.#nextTick.isDue) this.#nextTick.after(TICK_MS);
  }

  #count(request: Received, stage: Stage, bytes: number): void {
    this.#held.get(request)?.release();
    const holding = new Holding(this.#deps.account, stage);
    holding.set(bytes);
    this.#held.set(request, holding);
  }
}

/** Makes the permit wait, and returns the function that grants it. */
function grantOf(permit: Permit): () => void {
  permit.state = 'waiting';
  return () => {
    permit.state = 'granted';
    reply(permit, 'send');
  };
}

function reply(permit: Permit, value: PermitAnswer): void {
  const { answer } = permit;
  permit.answer = undefined;
  answer?.(value);
}

function nameOf({ origin, n }: Received): string {
  return `${origin.id.entry} ${n}`;
}
