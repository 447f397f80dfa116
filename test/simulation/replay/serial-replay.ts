/**
 * I53: the shards answer as one store. Concurrent clients record their requests and replies. The requests are then run
 * one by one, in the order of their times, on a single store, and every reply must be equal.
 *
 * A request's time must also lie between its sending and its reply, so the order agrees with real time.
 */
import type { DatabaseServices } from '../../../packages/node/src/database/database.ts';
import { InvariantViolation } from '../invariant.ts';
import { examined } from '../observers/examined.ts';
import { type Reply, textOf } from '../workloads/kind.ts';
import type { Command } from './commands.ts';
import type { Follower } from './follower.ts';
import { type Moment, Moments } from './moments.ts';
import { checkRestore, timesToRestore } from './restores.ts';
import { SingleStore } from './single-store.ts';

const INVARIANT = 'I53 serial replay';
/** How much the nodes' clocks may differ. */
export const SKEW_MS = 2;
const SHOWN_STEPS = 12;

/** What the replay does at a request's moment. */
export interface ReplayStep extends Moment {
  readonly sentMs?: number;
  readonly answeredMs?: number;
  readonly commands: readonly Command[];
  /** Runs the step, if it is not just its commands. */
  readonly run?: (store: SingleStore) => readonly Reply[];
  /** Returns what is wrong, if anything. */
  readonly check: (store: SingleStore) => string | undefined;
}

export class SerialReplay {
  readonly moments = new Moments();
  readonly #steps: ReplayStep[] = [];

  add(step: ReplayStep, { sentMs, answeredMs }: Record<'sentMs' | 'answeredMs', number>): void {
    this.#steps.push({ ...step, sentMs, answeredMs });
    if (step.nowMs < sentMs - SKEW_MS || step.nowMs > answeredMs + SKEW_MS)
      fail(`${describe(step)} was sent at ${sentMs} and answered at ${answeredMs}`);
  }

  /** Throws InvariantViolation. */
  check(services: DatabaseServices, follower?: Follower): void {
    const store = new SingleStore(services);
    const steps = this.#steps.toSorted((a, b) => a.nowMs - b.nowMs || a.number - b.number);
    const times = follower === undefined ? [] : timesToRestore(follower.transactions, follower.random);
    const restoreBefore = (nowMs: number): void => {
      while (times[0] < nowMs) checkRestore({ ...follower, services }, times.shift(), store);
    };
    for (const [i, step] of steps.entries()) {
      restoreBefore(step.nowMs);
      store.advanceTo(step.nowMs);
      const problem = step.check(store);
      examined('I53 replies');
      if (problem === undefined) continue;
      const before = steps.slice(Math.max(0, i - SHOWN_STEPS), i).map(describe);
      fail([`${describe(step)}: ${problem}`, 'after:', ...before].join('\n  '));
    }
    restoreBefore(Infinity);
    follower?.checkEachPosition(services, steps, store);
  }
}

export function fail(message: string): never {
  throw new InvariantViolation(INVARIANT, message);
}

/** Describes the first difference between the replies to the commands. */
export function difference(commands: readonly Command[], got: readonly Reply[], expected: readonly Reply[]) {
  const [have, want] = [got, expected].map((replies) =>
    shown(replies.map((reply, i) => (commands[i][0] === 'KEYS' ? reply.toSorted(Buffer.compare) : reply))),
  );
  if (have === want) return undefined;
  let at = 0;
  while (have[at] === want[at]) at++;
  const around = (text: string): string => text.slice(Math.max(0, at - 100), at + 100);
  return `the shards have answered ${around(have)}, and one store answers ${around(want)}`;
}

function shown(reply: Reply): string {
  // A scan follows the numbers of the pages, which depend on whether the elements were added in bulk.
  if (
    Array.isArray(reply) &&
    reply.length === 2 &&
    textOf(reply[0]) === '0' &&
    Array.isArray(reply[1]) &&
    !reply[1].some(Array.isArray)
  )
    return `[0,[${reply[1].map(shown).sort()}]]`;
  if (Array.isArray(reply)) return `[${reply.map(shown)}]`;
  return reply instanceof Uint8Array ? JSON.stringify(textOf(reply)) : textOf(reply);
}

function describe({ nowMs, commands }: ReplayStep): string {
  const short = (command: Command): string =>
    command
      .slice(0, 30)
      .map((word) => String(word).slice(0, 30))
      .join(' ');
  return `${nowMs} ${JSON.stringify(commands.map(short))}`;
}
