/**
 * I56: the change log has every committed change once, in a serial order. A reader follows it through changing nodes, and
 * applies it to a store of its own, the mirror, as a standby does.
 */
import { Raft } from '@kvd/replication/internal';
import { CommandsAtLeader } from '../../../packages/node/src/consistent/commands/leader-commands.ts';
import { ChangeLog } from '../../../packages/node/src/consistent/history/change-log.ts';
import { readPosition } from '../../../packages/node/src/database/change-positions.ts';
import type { DatabaseServices } from '../../../packages/node/src/database/database.ts';
import { withLink } from '../consistent/simulated-link.ts';
import type { Link } from '../consistent/workload.ts';
import { InvariantViolation } from '../invariant.ts';
import { examined } from '../observers/examined.ts';
import { isOk, type Reply, textOf } from '../workloads/kind.ts';
import type { RandomStream } from '../world/random.ts';
import type { Command } from './commands.ts';
import { type Moments, tap } from './moments.ts';
import { checkEqual, contentOf } from './readable.ts';
import { difference, type ReplayStep, SKEW_MS } from './serial-replay.ts';
import { SingleStore } from './single-store.ts';

const INVARIANT = 'I56 change log';
/** Lists every key with its value. */
const READ_VALUES = `local keys = redis.call('KEYS', '*') table.sort(keys)
for i, key in ipairs(keys) do keys[i] = { key, redis.call('DUMP', key) } end
return keys`;
/** For each tick of a leader. */
const HANDOVER_CHANCE = 0.02;

export interface Transaction {
  readonly position: string;
  readonly timeMs: number;
  readonly commands: readonly Command[];
}

export class Follower {
  /** Set once a recovery has ended the log that it followed. */
  isGone = false;
  /** While it is set, leaders hand over at random. Unlike an election, that takes almost no time. */
  movesLeaders = false;
  readonly random: RandomStream;
  readonly transactions: Transaction[] = [];
  /** For each logged transaction, the numbers of the runs in it (moments.ts). */
  readonly #runs = new Map<string, readonly number[]>();
  #position = '0';
  #pieces: Buffer[][] = [];

  constructor(random: RandomStream) {
    this.random = random;
  }

  /** Install it after the moments. Returns a function that removes the taps. */
  install(moments: Moments): () => void {
    const runsOf = new WeakMap();
    const begin = (real, _, { log }) => {
      if (log !== undefined) runsOf.set(log.changes, [...(runsOf.get(log.changes) ?? []), moments.nextNumber]);
      return real();
    };
    const removals = [
      tap(CommandsAtLeader, 'run', begin),
      tap(CommandsAtLeader, 'runInSteps', begin),
      tap(Raft, 'tick', (real, raft, now) => {
        real();
        if (!this.movesLeaders || !raft.isReady || !this.random.chance(HANDOVER_CHANCE)) return;
        const successor = this.random.pick(raft.membership.voters);
        if (successor !== raft.leader && raft.transferLeadership(successor, now) === undefined)
          examined('I56 handovers');
      }),
      tap(ChangeLog, 'add', (real, log, changes, _, reserved) => {
        real();
        this.#runs.set(nameOf(reserved ?? log.clock, changes[0].words), runsOf.get(changes) ?? []);
      }),
    ];
    return () => {
      for (const remove of removals) remove();
    };
  }

  /** Reads through a new node every few requests, until `isOver`. `open` gives a link's setup, if its node is up. */
  async follow(open, wait: (ms: number) => Promise<void>, isOver: () => boolean): Promise<void> {
    while (!isOver() && !this.isGone) {
      const setup = open(this.random.below(1000) / 1000);
      if (setup !== undefined)
        await withLink(setup, async (link) => {
          for (let left = 4; left > 0 && (await this.#read(link, 'BLOCK', '50')) !== undefined;) left--;
        });
      await wait(this.random.below(20));
    }
  }

  /** Returns false if a request has failed. */
  async catchUp(link: Link): Promise<boolean> {
    for (let hasMoved: boolean | undefined = true; hasMoved && !this.isGone;) {
      hasMoved = await this.#read(link);
      if (hasMoved === undefined) return this.isGone;
    }
    return true;
  }

  /** Whether the position has moved. Undefined after an error. */
  async #read(link: Link, ...options: Command): Promise<boolean | undefined> {
    const before = this.#position;
    const [reply] = await link.send([['KVD.CHANGES', before, 'COUNT', `${this.random.pick([1, 5, 100])}`, ...options]]);
    if (!isOk(reply)) return void (this.isGone ||= textOf(reply).includes('GONE kvd'));
    if (before !== this.#position) return true;
    for (const [position, timeMs, isLast, changes] of reply[1]) {
      this.#pieces.push(...changes.map((change) => change.slice(1)));
      if (isLast === 1)
        this.transactions.push({ position: textOf(position), timeMs, commands: this.#pieces.splice(0) });
    }
    this.#position = textOf(reply[0]);
    return this.#position !== before;
  }

  /** Runs the requests on a single store in the log's order, and compares it with the mirror at each position. */
  checkEachPosition(services: DatabaseServices, steps: readonly ReplayStep[], ended: SingleStore): void {
    const [reference, mirror] = [new SingleStore(services), new SingleStore(services, 'standby')];
    const byNumber = Map.groupBy(steps, ({ number }) => number);
    let [latestMs, lastSentMs] = [0, 0];
    for (const transaction of this.transactions) {
      const { position, timeMs } = transaction;
      const words = transaction.commands[0].map((word) => Buffer.from(word).toString('latin1'));
      reference.setTime(timeMs);
      const numbers = this.#runs.get(nameOf(readPosition(position).stamp, words)) ?? [];
      const own = numbers.flatMap((number) => byNumber.get(number) ?? []);
      for (const { commands, run = (store) => store.run(commands) } of own) run(reference);
      if (own.some(({ answeredMs }) => answeredMs + SKEW_MS < lastSentMs))
        throw new InvariantViolation(INVARIANT, `${position} follows a write that was sent after it was acknowledged`);
      lastSentMs = Math.max(lastSentMs, ...own.map(({ sentMs }) => sentMs));
      apply(mirror, transaction);
      latestMs = Math.max(latestMs, timeMs);
      compare(`at ${position}`, [...reference.takeChanged(), ...mirror.takeChanged()], latestMs, reference, mirror);
      examined('I56 positions');
    }
    compare('at the end', [...ended.takeChanged()], Math.max(latestMs, ended.nowMs), ended, mirror);
  }

  /** Compares the mirror with the database itself. Returns false if a request has failed. */
  async checkEnd(services: DatabaseServices, link: Link): Promise<boolean> {
    if (!(await this.catchUp(link))) return false;
    if (this.isGone) return true;
    const commands = [['EVAL', READ_VALUES, '0']];
    const [count, stored] = [this.transactions.length, await link.send(commands)];
    // A request from the time of the faults may still take effect.
    if (!isOk(stored[0]) || !(await this.catchUp(link)) || this.transactions.length > count) return false;
    const mirror = new SingleStore(services, 'standby');
    for (const transaction of this.transactions) apply(mirror, transaction);
    const problem = difference(commands, stored, mirror.run(commands));
    if (problem !== undefined) throw new InvariantViolation(INVARIANT, problem);
    examined('I56 end states');
    return true;
  }
}

/** Several shards may use a stamp, so the name has the key too. That is the third word of XGROUP. */
function nameOf(stamp: number, words: readonly string[]): string {
  return `${stamp} ${words.slice(0, words[0] === 'XGROUP' ? 3 : 2)}`;
}

/** Throws InvariantViolation if a command fails. */
export function apply(mirror: SingleStore, { position, timeMs, commands }: Transaction): void {
  mirror.setTime(timeMs);
  const replies: readonly Reply[] = mirror.run(commands);
  const failed = replies.findIndex((reply) => !isOk(reply));
  if (failed < 0) return;
  throw new InvariantViolation(
    INVARIANT,
    `at ${position}, ${textOf(commands[failed]).slice(0, 200)} fails: ${textOf(replies[failed])}`,
  );
}

/** The stores remove expired keys at different times, so what has expired at `nowMs` does not count. */
function compare(
  when: string,
  keys: readonly string[],
  nowMs: number,
  reference: SingleStore,
  mirror: SingleStore,
): void {
  for (const key of new Set(keys))
    checkEqual(`${when}, ${key} in the mirror`, contentOf(mirror, key, nowMs), contentOf(reference, key, nowMs));
}
