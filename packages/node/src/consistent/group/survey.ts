/**
 * Starts a Raft group where there is none: for a new database, or after most voters were lost for good. Raft cannot
 * decide that, so all members of the ring must report the same twice in a row. Replicas were then not moving between
 * them, and the reports show one moment.
 *
 * Each group has an epoch, and replicas of a lower one take no part in anything.
 */
import { isDeepStrictEqual } from 'node:util';
import { type LogPosition, type MemberId, nodeOf } from '@kvd/replication/internal';
import { type GroupContext, TICK_MS } from '../context.ts';
import type { Report, StoredReplica } from '../protocol.ts';
import { isGone } from './wanted-voters.ts';

const ROUND_MS = 1000;
const PERMISSION_MS = 10_000;
/** Above all times in milliseconds. */
const EPOCH_STEP = 2 ** 43;

/**
 * Each recovery raises the epoch by a step. Within a step, the older group wins: the other was made by an empty node
 * that took itself for a whole cluster.
 */
export function nextEpoch(epoch: number, nowMs: number): number {
  return (Math.ceil(epoch / EPOCH_STEP) + 1) * EPOCH_STEP - (Math.floor(Math.abs(nowMs)) % (EPOCH_STEP - 1));
}

export function isFromRecovery(epoch: number): boolean {
  return epoch > EPOCH_STEP;
}

export function comparePositions(a: LogPosition, b: LogPosition): number {
  return a.term - b.term || a.index - b.index;
}

type Holding = Pick<Report, 'member' | 'stored' | 'ringEpoch'>;

export class Survey {
  /** The members that have not answered the last round. */
  silent: readonly string[] = [];
  /** How many voters have lost their data, if only an operator may accept that. */
  loss: 'most' | 'all' | undefined;
  readonly #context: GroupContext;
  #round: number;
  #ageMs = Infinity;
  #permittedMs = 0;
  #mayBeEmpty = false;
  #current = new Map<string, Holding>();
  #previous: ReadonlyMap<string, Holding> | undefined;

  constructor(context: GroupContext) {
    this.#context = context;
    this.#round = 1 + context.runtime.random.uint32();
  }

  permitRecovery(mayBeEmpty: boolean): void {
    this.#mayBeEmpty = mayBeEmpty;
    this.#permittedMs = PERMISSION_MS;
  }

  /** Forgets all, because there is a leader or another group. */
  reset(): void {
    this.silent = [];
    this.loss = undefined;
    this.#round++;
    this.#ageMs = Infinity;
    this.#permittedMs = 0;
    this.#previous = undefined;
  }

  /** Call it while no leader is known. `isStarting`: this process has known none yet. */
  tick(isStarting: boolean): void {
    this.#permittedMs -= TICK_MS;
    this.#ageMs += TICK_MS;
    if (this.#ageMs < ROUND_MS) {
      // Nodes connect, and learn of a new database, at different moments.
      if (isStarting) for (const id of this.#missing) this.#context.send(id, { type: 'survey', round: this.#round });
      return;
    }
    if (this.#ageMs < Infinity) this.silent = this.#missing;
    if (this.silent.length > 0) this.loss = undefined;
    this.#startRound();
  }

  /** Returns true if this node should now start a group. `isNew`: no member has ever known one. */
  reported(from: string, { round, member, stored, ringEpoch }: Report, isNew: boolean): boolean {
    if (round !== this.#round || this.#current.has(from) || ringEpoch !== this.#context.ring().epoch) return false;
    this.#current.set(from, { member, stored, ringEpoch });
    if (this.#missing.length > 0) return false;
    this.silent = [];
    const previous = this.#previous;
    this.#previous = this.#current;
    if (previous === undefined) this.#startRound();
    const isCurrent = [...this.#current.values()].every((holding) => holding.ringEpoch === ringEpoch);
    return isCurrent && isDeepStrictEqual(previous, this.#current) && this.#decide(isNew);
  }

  get #missing(): readonly string[] {
    return this.#context.ring().members.flatMap(({ id, isLost }) => (isLost || this.#current.has(id) ? [] : id));
  }

  #startRound(): void {
    this.#round++;
    this.#ageMs = 0;
    this.#current = new Map();
    for (const id of this.#missing) this.#context.send(id, { type: 'survey', round: this.#round });
  }

  #decide(isNew: boolean): boolean {
    const { self, wanted } = this.#context;
    const ring = this.#context.ring();
    const [[founder, best] = [wanted()[0], undefined]] = [...this.#current]
      .flatMap(([node, { stored }]): [string, StoredReplica][] => (stored?.index ? [[node, stored]] : []))
      .sort(([nodeA, a], [nodeB, b]) => b.epoch - a.epoch || comparePositions(b, a) || (nodeA < nodeB ? -1 : 1));
    const canElect = [...this.#current.values()].some((holding) => this.#canWin(holding));
    // `cluster lost` and `cluster force` have accepted the loss already.
    const isAccepted = isNew || (best !== undefined && !areMost(best.voters, (voter) => !isGone(ring, nodeOf(voter))));
    const loss = best === undefined ? 'all' : 'most';
    this.loss = canElect || isAccepted ? undefined : loss;
    const isPermitted = this.#permittedMs > 0 && (loss === 'most' || this.#mayBeEmpty);
    return !canElect && (isAccepted || isPermitted) && founder === self;
  }

  /** Each candidate goes by the voters in its own log, which may lack the latest change. */
  #canWin({ member, stored }: Holding): boolean {
    if (member === undefined || !stored?.voters.includes(member)) return false;
    return areMost(stored.voters, (voter) => {
      const other = this.#current.get(nodeOf(voter));
      return other?.member === voter && other.stored !== undefined && comparePositions(other.stored, stored) <= 0;
    });
  }
}

function areMost(voters: readonly MemberId[], holds: (voter: MemberId) => boolean): boolean {
  return 2 * voters.filter(holds).length > voters.length;
}
