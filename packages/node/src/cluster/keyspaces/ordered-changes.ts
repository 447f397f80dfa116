/**
 * Makes the changes of users, functions and settings one after the other in the whole cluster, so that each builds on all
 * that succeeded before it. A change waits behind this node's earlier ones, and then for this node's turn (turns.ts).
 *
 * A round stores this node's table at the members that can be reached, and merges theirs. Without rivals, a change takes
 * two rounds: one for the claim, and one for the change.
 */
import type { HybridTime, KeyspaceStamp, KeyspaceTable } from '@kvd/replication';
import { NextStep } from '../../runtime/next-step.ts';
import type { Clock, Timers } from '../../runtime/runtime.ts';
import type { KeyspaceRegistry, TableChange } from './registry.ts';
import type { SpreadDone, SpreadResult } from './spread.ts';
import { isRevoked, nextTicket, stateFor, type Turn, turnOf, turnsAhead, withTurn } from './turns.ts';

/** How often a waiting node checks whether the member ahead of it is lost or stuck. */
const LOOK_MS = 100;

export type ChangeOutcome =
  /** A majority holds the change. */
  | { readonly status: 'ok'; readonly result: SpreadResult }
  /** The change threw this error. Nothing was changed. */
  | { readonly status: 'refused'; readonly error: Error }
  /** No majority has answered. Nothing was changed. */
  | { readonly status: 'failed'; readonly detail: string }
  | { readonly status: 'indeterminate'; readonly detail: string };

export interface OrderedChangesDependencies {
  readonly registry: Pick<KeyspaceRegistry, 'self' | 'table' | 'onChange'>;
  /** Runs a round. */
  readonly change: (change: TableChange, done: SpreadDone) => void;
  readonly reachable: (member: string) => boolean;
  /** Why this node's table cannot be trusted yet, if it cannot. */
  readonly obstacle: () => string | undefined;
  /** A member is passed when it has been ahead for this long without a move. */
  readonly patienceMs: number;
  readonly clock: Pick<Clock, 'monotonicMs'>;
  readonly timers: Timers;
}

interface Request {
  readonly make: TableChange;
  readonly done: (outcome: ChangeOutcome) => void;
  /** 0 before the first round. */
  ticket: HybridTime;
  /** The table that a majority has stored in the latest round. */
  stored?: KeyspaceTable;
  /** Set by the round that has run `make`. `error` is what that threw. */
  made?: { readonly error?: Error };
  /** The first member ahead, and since when its line has been the same. */
  ahead?: { readonly line: string; readonly sinceMs: number };
}

export class OrderedChanges {
  readonly #deps: OrderedChangesDependencies;
  /** The first one is under way. */
  readonly #requests: Request[] = [];
  /** Due while the first request waits for other members. */
  readonly #look: NextStep;

  constructor(dependencies: OrderedChangesDependencies) {
    this.#deps = dependencies;
    this.#look = new NextStep(dependencies.timers, () => this.#advance());
    dependencies.registry.onChange(() => {
      if (!this.#look.isDue) return;
      this.#look.cancel();
      this.#advance();
    });
  }

  /** Calls `make` at most once, and `done` once. */
  change(make: TableChange, done: (outcome: ChangeOutcome) => void): void {
    const detail = this.#deps.obstacle();
    if (detail !== undefined) done({ status: 'failed', detail });
    else if (this.#requests.push({ make, done, ticket: 0 }) === 1) this.#advance();
  }

  stop(): void {
    const isWaiting = this.#look.isDue;
    this.#look.stop();
    if (isWaiting) this.#advance();
  }

  #advance(): void {
    const request = this.#requests[0];
    if (request === undefined) return;
    if (this.#look.isStopped) return this.#finish({ status: 'failed', detail: 'this node is stopping' });
    const { table, self } = this.#deps.registry;
    const own = { member: self, ticket: request.ticket };
    const announced = turnOf(table, self);
    const isAnnounced =
      !isRevoked(table, own.ticket) && announced.ticket === own.ticket && announced.state === stateFor(table, own);
    const [first] = turnsAhead(table, own);
    const passed = isAnnounced && first !== undefined && this.#isStuck(request, first) ? first : undefined;
    if (isAnnounced && first !== undefined && passed === undefined) return this.#look.after(LOOK_MS);
    this.#deps.change(
      (current, stamp) => this.#step(request, current, stamp, passed),
      (error, result) => this.#endRound(request, error, result),
    );
  }

  #isStuck(request: Request, { member, state, ticket }: Turn): boolean {
    const { clock, reachable, patienceMs } = this.#deps;
    const line = `${member} ${state} ${ticket}`;
    if (request.ahead?.line !== line) request.ahead = { line, sinceMs: clock.monotonicMs() };
    return !reachable(member) || clock.monotonicMs() - request.ahead.sinceMs >= patienceMs;
  }

  /** Makes the change if it is this node's turn. Otherwise announces the ticket, and revokes that of `passed`. */
  #step(request: Request, table: KeyspaceTable, stamp: KeyspaceStamp, passed: Turn | undefined): KeyspaceTable {
    if (this.#hasTurn(request, table)) {
      const released = withTurn(table, stamp, { state: 'idle' });
      try {
        const made = request.make(released, { actor: stamp.actor, hybridTime: request.ticket });
        request.made = {};
        return made;
      } catch (error) {
        request.made = { error: error as Error };
        return released;
      }
    }
    const revokedUntil = Math.max(turnOf(table, stamp.actor).revokedUntil, passed?.ticket ?? 0);
    const revoked = withTurn(table, stamp, { revokedUntil });
    if (request.ticket === 0 || isRevoked(revoked, request.ticket))
      request.ticket = nextTicket(revoked, stamp.hybridTime);
    const own = { member: stamp.actor, ticket: request.ticket };
    return withTurn(table, stamp, { ticket: own.ticket, state: stateFor(revoked, own), revokedUntil });
  }

  /** A majority must hold all that the change builds on, and must have had nothing to add. */
  #hasTurn({ stored, ticket }: Request, table: KeyspaceTable): boolean {
    const own = turnOf(table, this.#deps.registry.self);
    const isClaimed = own.state === 'claiming' && own.ticket === ticket && !isRevoked(table, ticket);
    return isClaimed && stored?.equals(table) === true && turnsAhead(table, own).length === 0;
  }

  #endRound(request: Request, error: Error | undefined, result: SpreadResult): void {
    if (request.made?.error !== undefined) return this.#finish({ status: 'refused', error: request.made.error });
    if (request.made !== undefined) return this.#finish(this.#outcomeOf(request, error, result));
    if (error === undefined && isMajority(result)) {
      request.stored = result.table;
      return this.#advance();
    }
    // The requests behind it would find no majority either, each after a timeout of its own.
    const detail = error?.message ?? `${result.missing.join(', ')} did not answer`;
    const failed = this.#requests.splice(0);
    this.#deps.change(
      (table, stamp) => withTurn(table, stamp, { state: 'idle' }),
      () => {},
    );
    for (const { done } of failed) done({ status: 'failed', detail });
  }

  #outcomeOf({ ticket }: Request, error: Error | undefined, result: SpreadResult): ChangeOutcome {
    const unknown = (detail: string): ChangeOutcome => ({ status: 'indeterminate', detail });
    if (error !== undefined) return unknown(`the change could not be stored here: ${error.message}`);
    if (!isMajority(result)) return unknown(`${result.missing.join(', ')} did not confirm the change`);
    if (isRevoked(this.#deps.registry.table, ticket)) return unknown('another member made a change at the same time');
    return { status: 'ok', result };
  }

  #finish(outcome: ChangeOutcome): void {
    const request = this.#requests.shift() as Request;
    this.#advance();
    request.done(outcome);
  }
}

function isMajority({ holders, missing }: SpreadResult): boolean {
  return holders.length > missing.length;
}
