/**
 * Tracks the time up to which this node can forget deletes. It connects this node's activity (comparisons, hints, ring
 * changes) to `Stability` in @kvd/replication, which knows what all members have done.
 *
 *   node-local area   `stable` → three u64 little-endian: the latest time that this node has said or heard, what was stable, and before which time
 *                   what is held may be an old copy
 */
import { wallMsOf } from '@kvd/replication';
import { Buffer } from 'node:buffer';
import { type Engine, WriteBatch } from '@kvd/lsm';
import {
  FAMILY,
  type HybridTime,
  hybridTimeOf,
  type KeptStability,
  localKey,
  type ReportedStability,
  type SharedSlots,
  Stability,
} from '@kvd/replication';
import type { AgreedClock } from '../../peers/agreed-clock.ts';
import { TIMEOUT_MS_MAX } from '../../settings/config.ts';
import type { Placement } from '../placement.ts';
import type { ReplicaStates } from './replica-states.ts';
import { comparisonsNeeded } from './shared-slots.ts';

const KEY = localKey(FAMILY.nodeState, Buffer.from('stable'));
const LOOK_EVERY_MS = 500;

export interface StableTimeDependencies {
  readonly engine: Engine;
  readonly clock: Pick<AgreedClock, 'passedMs'>;
  readonly placement: Placement;
  readonly copies: ReplicaStates;
  /** Writes and deletes younger than this are always kept. */
  readonly graceMs: number;
  readonly onOldDirectory: () => void;
  /** This process has created the directory, so it holds nothing from an earlier time. */
  readonly isNew: boolean;
  /** Whether this node has writes that are still outside their database's current generation. */
  readonly hasLateWrites?: () => boolean;
}

export class StableTime {
  readonly #deps: StableTimeDependencies;
  readonly #stability: Stability;
  /** When the last full comparison with the member began. */
  readonly #comparedMs = new Map<string, number>();
  /** What each peer has last reported as `said`, and whether that was behind the stable time then. */
  readonly #reports = new Map<string, { readonly said: HybridTime; readonly wasBehind: boolean }>();
  #nextLookMs = 0;

  constructor(dependencies: StableTimeDependencies) {
    const { engine, placement, graceMs, onOldDirectory } = dependencies;
    this.#deps = dependencies;
    this.#stability = new Stability({
      self: placement.self,
      members: () => placement.ring.members,
      ringEpoch: () => placement.ring.epoch,
      comparisons: () => comparisonsNeeded(placement.ring),
      underWayMs: Math.min(graceMs, 2 * TIMEOUT_MS_MAX),
      kept: read(engine),
      save: (kept, done) => engine.commit(new WriteBatch().useReserve().put(KEY, bytesOf(kept)), 'sync', done),
      onOldDirectory,
    });
  }

  get now(): HybridTime {
    return this.#stability.stable;
  }

  /** The latest time that this node has reported as settled. No member's stable time is later. */
  get said(): HybridTime {
    return this.#stability.said;
  }

  /** Data held from before this time may have been deleted since; 0 if there is no such data. */
  get old(): HybridTime {
    return this.#stability.old;
  }

  /** The time that all members know to be stable. No node sends or asks for records that ended before it. */
  get known(): HybridTime {
    return this.#stability.known;
  }

  compared(peer: string, sinceMs: number): void {
    this.#comparedMs.set(peer, sinceMs);
  }

  tell(): ReportedStability {
    return { ...this.#stability.tell(), said: this.said };
  }

  /**
   * Whether a peer's report shows that this directory is an old copy. Then the node must restart before it takes the
   * report in, because its running requests may have read deleted values.
   */
  isOutdatedBy({ stable }: ReportedStability): boolean {
    return stable > this.said && !this.#deps.isNew;
  }

  /** Takes over the stable time that made the node restart. */
  adopt(stable: HybridTime): void {
    this.#stability.heard(this.#deps.placement.self, { ringEpoch: -1, steps: [], stable });
  }

  heard(from: string, reported: ReportedStability): void {
    this.#stability.heard(from, reported);
    const { said = reported.stable } = reported;
    this.#reports.set(from, { said, wasBehind: said < this.now });
  }

  /**
   * Whether the peer runs on an old copy of its directory and has not noticed yet. Gossip is the first message on every
   * connection, so this is known before any record arrives.
   */
  isOutdated(peer: string): boolean {
    const report = this.#reports.get(peer);
    return report !== undefined && (report.wasBehind || report.said < this.old);
  }

  /**
   * Call this regularly. `keeping` lists the nodes for which anything is kept here. `oldestIntent` is the time of the oldest
   * decision that may yet be committed.
   */
  advance(
    nowMs: number,
    keeping: () => readonly string[],
    shared: readonly SharedSlots[],
    oldestIntent: () => HybridTime,
  ): void {
    if (nowMs < this.#nextLookMs) return;
    this.#nextLookMs = nowMs + LOOK_EVERY_MS;
    const { clock, placement, copies, graceMs } = this.#deps;
    let comparedSinceMs = Number.POSITIVE_INFINITY;
    for (const { peer } of shared) {
      comparedSinceMs = Math.min(comparedSinceMs, this.#comparedMs.get(peer) ?? Number.NEGATIVE_INFINITY);
    }
    const { change } = placement.ring;
    const isSettled = (change === undefined || change.state === 'staged') && copies.leaving === 0;
    this.#stability.advance(nowMs, {
      isClear: isSettled && keeping().length === 0 && this.#deps.hasLateWrites?.() !== true,
      isWhole: !copies.isAnyMissing(),
      comparedSinceMs,
      passed: hybridTimeOf(Math.max(0, Math.min(clock.passedMs(), wallMsOf(oldestIntent())) - graceMs)),
    });
  }
}

function read(engine: Engine): KeptStability {
  const stored = engine.getSync(KEY);
  const timeAt = (at: number): HybridTime =>
    stored === undefined || stored.length <= at ? 0 : Number(stored.readBigUInt64LE(at));
  return { said: timeAt(0), stable: timeAt(8), old: timeAt(16) };
}

function bytesOf({ said, stable, old }: KeptStability): Buffer {
  const bytes = Buffer.allocUnsafe(24);
  bytes.writeBigUInt64LE(BigInt(said), 0);
  bytes.writeBigUInt64LE(BigInt(stable), 8);
  bytes.writeBigUInt64LE(BigInt(old), 16);
  return bytes;
}
