/**
 * Reports on copies that are being rebuilt: in the log when a rebuild begins and ends, and to other nodes through this
 * node's health, which travels with gossip (docs/internals/protocol.md "Health"). Only this file knows the format of
 * that health.
 *
 *   FILLING 34% 40s   copies here lack data: another node must not be stopped. The seconds are left out while they are unknown
 *   FILLING 34% 40s corrupt 12-14   since data in these slots were corrupt
 *   COMPARING         copies here may lack the last writes before an unclean end, or the last decisions: over within seconds
 *   WARMING 12s       the node has started in a busy cluster, and warms up for about this much longer
 */
import type { SlotsOfRun } from '@kvd/replication';
import type { ReplicaStates } from './replica-states.ts';
import type { Runtime } from '../../runtime/runtime.ts';
import { NextStep } from '../../runtime/next-step.ts';

const LOOK_EVERY_MS = 500;
/** No time is estimated before both limits are reached, because copies become in sync in bursts. */
const ESTIMATE_AFTER_MS = 2000;
const ESTIMATE_AFTER_SHARE = 0.1;

export interface RebuildWatchDependencies {
  readonly copies: Pick<ReplicaStates, 'progress' | 'settle'>;
  readonly runtime: Pick<Runtime, 'clock' | 'timers' | 'log'>;
  /** Records that comparing with others has brought, since the start. */
  readonly received: () => number;
  /** Whether this node has lost its votes on decisions, and has yet to merge the other deciders. */
  readonly isEnrolling: () => boolean;
  /** What `health` says may have changed. */
  readonly changed: () => void;
}

export class RebuildWatch {
  readonly #deps: RebuildWatchDependencies;
  readonly #next: NextStep;
  #beganMs: number | undefined;
  #shareAtBegin = 0;
  #missingAtBegin = 0;
  /** Roughly when the first copies became in sync. Before that, the node was waiting for others. */
  #movedFromMs = 0;
  #receivedAtBegin = 0;
  /** The start of the rebuild has been logged. */
  #isReported = false;

  constructor(dependencies: RebuildWatchDependencies) {
    this.#deps = dependencies;
    this.#next = new NextStep(dependencies.runtime.timers, () => this.#look());
  }

  /** Copies may have ceased to be in sync. */
  wake(): void {
    if (!this.#next.isDue && !this.#next.isStopped) this.#look();
  }

  stop(): void {
    this.#next.stop();
  }

  /** `undefined`: all copies are in sync. `damaged`: the slots where corruption was found that is not healed yet. */
  health(damaged: readonly SlotsOfRun[] = []): string | undefined {
    const { left, missing, share } = this.#deps.copies.progress;
    if (left === 0 && !this.#deps.isEnrolling()) return undefined;
    if (missing === 0) return 'COMPARING';
    const seconds = this.#secondsLeft(share);
    const time = seconds === undefined ? '' : ` ${seconds}s`;
    return `FILLING ${Math.floor(share * 100)}%${time}${damaged.length === 0 ? '' : ` damaged ${textOfRuns(damaged)}`}`;
  }

  #secondsLeft(share: number): number | undefined {
    if (this.#beganMs === undefined) return undefined;
    const elapsedMs = this.#deps.runtime.clock.monotonicMs() - this.#movedFromMs;
    const gained = share - this.#shareAtBegin;
    if (elapsedMs < ESTIMATE_AFTER_MS || gained < ESTIMATE_AFTER_SHARE) return undefined;
    return Math.ceil((elapsedMs * (1 - share)) / gained / 1000);
  }

  #look(): void {
    const { copies, runtime, received, changed } = this.#deps;
    copies.settle();
    const { missing, left, share } = copies.progress;
    const now = runtime.clock.monotonicMs();
    if (missing > 0 && this.#beganMs === undefined) {
      this.#beganMs = now;
      this.#shareAtBegin = share;
      this.#missingAtBegin = missing;
      this.#receivedAtBegin = received();
      this.#isReported = false;
    }
    if (share === this.#shareAtBegin) this.#movedFromMs = now;
    if (this.#beganMs !== undefined) this.#logProgress(missing, now - this.#beganMs);
    if (missing === 0) this.#beganMs = undefined;
    changed();
    if (left > 0 || this.#deps.isEnrolling()) this.#next.after(LOOK_EVERY_MS);
  }

  /** Logs nothing until another node has sent missing data. In a new cluster none does, and no warning is needed. */
  #logProgress(missing: number, elapsedMs: number): void {
    const { log } = this.#deps.runtime;
    if (!this.#isReported && this.#deps.received() === this.#receivedAtBegin) return;
    if (!this.#isReported)
      log('warn', 'fill-began', {
        slots: this.#missingAtBegin,
        // A quick fill is already over.
        ...(missing > 0 && { advice: 'do not stop another node before fill-ended' }),
      });
    this.#isReported = true;
    // Same log level as the start: whoever saw that line waits for this one.
    if (missing === 0) log('warn', 'fill-ended', { seconds: Math.round(elapsedMs / 100) / 10 });
  }
}

/** The health of a node that has found corrupt data a moment ago, and had them rebuilt from the others. */
export const MENDED = 'MENDED';

/** The health of a node that serves no clients, because another member requires more of them. */
export const UNPROTECTED = 'UNPROTECTED';

export function warmUpHealth(secondsLeft: number | undefined): string | undefined {
  return secondsLeft === undefined ? undefined : `WARMING ${secondsLeft}s`;
}

/** The health of a node that has no data yet. */
export const NOT_REBUILT = 'FILLING 0%';

/** Whether the copies of a node with that health lack data. */
export function reportsRebuild(health = ''): boolean {
  return health.startsWith('FILLING');
}

const NOT_WRITING: readonly string[] = ['FAILED', 'READ_ONLY', 'DEGRADED'];

/** Whether the engine of a node with that health takes writes. */
export function takesWrites(health = ''): boolean {
  return !NOT_WRITING.includes(health);
}

/** The most runs that a health lists. If a disk has more corruption, the log has the rest. */
const CORRUPT_RUNS_MAX = 8;

/** The health of a node with data that cannot be read and that no other node has: `DAMAGED 12-14,9205`, in slots. */
export function corruptHealth(runs: readonly SlotsOfRun[]): string {
  return `DAMAGED ${textOfRuns(runs)}`;
}

function textOfRuns(runs: readonly SlotsOfRun[]): string {
  const named = [...new Set(runs.map(({ from, to }) => (from === to ? `${from}` : `${from}-${to}`)))];
  return `${named.slice(0, CORRUPT_RUNS_MAX).join(',')}${named.length > CORRUPT_RUNS_MAX ? ',…' : ''}`;
}

/** What a member's health says of its copies. */
export interface ReportedProgress {
  readonly percent: number;
  readonly secondsLeft: number | null;
}

export interface ReportedHealth {
  readonly word: string;
  /** Set for FILLING. */
  readonly filling: ReportedProgress | null;
  /** The runs of corrupt slots. Set for DAMAGED, and for FILLING after corruption. */
  readonly damagedSlots: string | null;
  /** Set for WARMING. */
  readonly warmUpSecondsLeft?: number;
}

export function readHealth(health: string): ReportedHealth {
  const [word = '', ...rest] = health.split(' ');
  if (word === 'DAMAGED') return { word, filling: null, damagedSlots: rest.join(' ') };
  if (word === 'WARMING')
    return { word, filling: null, damagedSlots: null, warmUpSecondsLeft: Number.parseInt(rest.join(' '), 10) };
  const found = /^FILLING (\d+)%(?: (\d+)s)?(?: damaged (\S+))?$/.exec(health);
  if (found === null) return { word: health, filling: null, damagedSlots: null };
  const secondsLeft = found[2] === undefined ? null : Number(found[2]);
  return { word: 'FILLING', filling: { percent: Number(found[1]), secondsLeft }, damagedSlots: found[3] ?? null };
}

/** Whether a member with this health may lack writes that it has acknowledged, or hold keys that were deleted long ago. */
export function mayLackWrites(health: string): boolean {
  return ['FILLING', 'DAMAGED', 'FAILED'].includes(readHealth(health).word);
}
