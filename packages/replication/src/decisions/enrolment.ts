/**
 * A node with a new disk may have lost votes, and a new decider never had them. Such a node neither votes nor proposes
 * until it has merged all other deciders of the slot, and the former ones while the slot moves. Each of them answers only
 * without an intent, and once it uses this node's ring. From then on it ignores the former deciders. It no longer hears
 * the former disk either, because that disk's connections have closed.
 *
 *   for each of those nodes:  survey ─► the slots that have a chain there ─► catch-up.ts, slot by slot
 *   once all are merged:      note it on disk ─► enrolled
 *
 * Progress is kept in memory only. It starts over with each new ring.
 */
import { Alarm } from '../alarm.ts';
import type { Millis } from '../effects.ts';
import { SLOT_MAX } from '../records/address.ts';
import type { NodeId, SlotsOfRun } from '../wire/messages.ts';
import type { CatchUp } from './catch-up.ts';
import type { DeciderContext } from './context.ts';
import type { Survey, SurveyReply } from './notes.ts';

/** The most slots that are being merged from one node at a time. */
const SLOTS_AT_ONCE = 32;
const RETRY_MS = 100;

/** Why a node is not enrolled. */
export const UNENROLLED = { newDecider: 1, lostVotes: 2 } as const;

export interface EnrolmentDependencies
  extends Pick<DeciderContext, 'chains' | 'disk' | 'send' | 'nextId' | 'reachable' | 'wakeAt'> {
  readonly catchUp: Pick<CatchUp, 'merge'>;
  /** By slot, why this node is not enrolled, or 0. Only this class changes it. */
  readonly unenrolled: Uint8Array;
  /** Stores such a table, with a sync. `durable` is never called if the disk fails. */
  save(unenrolled: Uint8Array, durable: () => void): void;
  ringEpoch(): number;
  /** The nodes to merge. Undefined if this node is no decider of the slot. */
  sourcesOf(slot: number): readonly NodeId[] | undefined;
  /** Whether the node runs a release without decisions, so that no slot has any. */
  isOld(node: NodeId): boolean;
  /** Whether a rebuild is fetching the slot's records. It does that much faster than a comparison. */
  isRebuilding(slot: number): boolean;
}

/** What is left to merge from one node. */
interface Source {
  readonly node: NodeId;
  /** Those that the next survey asks about. Empty once it is answered. */
  unsurveyed: number[];
  surveyId: number;
  /** The slots that have a chain there. */
  waiting: number[];
  /** Those of them to try again later. */
  failed: number[];
  merging: number;
}

interface Attempt {
  readonly sources: Map<NodeId, Source>;
  /** By slot, the number of nodes that are not merged yet. */
  readonly left: Uint8Array;
  /** Slots that are merged, and not yet enrolled. */
  readonly merged: number[];
  isSaving: boolean;
}

export class Enrolment {
  readonly #deps: EnrolmentDependencies;
  readonly #alarm: Alarm;
  /** Undefined before `start`, and after `withdraw`. */
  #attempt: Attempt | undefined;
  #retryAt: Millis = Infinity;
  #now: Millis = 0;

  constructor(dependencies: EnrolmentDependencies) {
    this.#deps = dependencies;
    this.#alarm = new Alarm(dependencies);
  }

  /** This node stops voting in the slots. The caller stores the table, and then calls `start`. */
  withdraw(slots: Iterable<number>, reason: keyof typeof UNENROLLED): void {
    const { unenrolled } = this.#deps;
    this.#attempt = undefined;
    for (const slot of slots) unenrolled[slot] = Math.max(unenrolled[slot] as number, UNENROLLED[reason]);
  }

  /** Starts over. Call it at the start, and after each new ring. */
  start(now: Millis): void {
    const { unenrolled, sourcesOf, chains } = this.#deps;
    const attempt: Attempt = { sources: new Map(), left: new Uint8Array(SLOT_MAX + 1), merged: [], isSaving: false };
    for (let slot = 0; slot < unenrolled.length; slot++) {
      const nodes = unenrolled[slot] === 0 ? undefined : sourcesOf(slot);
      if (nodes === undefined) continue;
      chains.find(slot)?.doubt();
      attempt.left[slot] = nodes.length;
      if (nodes.length === 0) attempt.merged.push(slot);
      for (const node of nodes) attempt.sources.getOrInsertComputed(node, newSource).unsurveyed.push(slot);
    }
    this.#attempt = attempt;
    this.retry(now);
  }

  /** Whether this node is a decider of some slot in which it has lost its votes, and is not enrolled again. */
  get isRecovering(): boolean {
    const { unenrolled, sourcesOf } = this.#deps;
    let slot = unenrolled.indexOf(UNENROLLED.lostVotes);
    while (slot >= 0 && sourcesOf(slot) === undefined) slot = unenrolled.indexOf(UNENROLLED.lostVotes, slot + 1);
    return slot >= 0;
  }

  /** Asks again wherever an answer is missing. Call it when a connection is new. */
  retry(now: Millis): void {
    const attempt = this.#attempt;
    this.#now = now;
    this.#retryAt = Infinity;
    if (attempt === undefined) return;
    for (const source of attempt.sources.values()) {
      if (!this.#deps.reachable(source.node)) continue;
      source.waiting = source.waiting.concat(source.failed.splice(0));
      if (source.unsurveyed.length === 0) this.#proceed(attempt, source);
      else if (this.#deps.isOld(source.node)) this.#surveyed(attempt, source, []);
      else this.#survey(source);
    }
    this.#save(attempt);
    if (attempt.sources.size > 0) this.#alarm.set((this.#retryAt = now + RETRY_MS));
  }

  tick(now: Millis): void {
    this.#alarm.rang(now);
    if (now >= this.#retryAt) this.retry(now);
    else this.#alarm.set(this.#retryAt);
  }

  /** A repeated survey keeps its id, so that a slow answer still counts. */
  #survey(source: Source): void {
    const id = (source.surveyId ||= this.#deps.nextId());
    const runs = runsOf(source.unsurveyed);
    this.#deps.send(source.node, { type: 'survey', id, ringEpoch: this.#deps.ringEpoch(), runs });
  }

  asked(from: NodeId, { id, ringEpoch, runs }: Survey): void {
    if (this.#deps.ringEpoch() < ringEpoch) return;
    const slots: number[] = [];
    for (const { slot, number, hasIntent } of this.#deps.chains.all())
      if ((number > 0 || hasIntent) && runs.some(({ from, to }) => from <= slot && slot <= to)) slots.push(slot);
    this.#deps.send(from, { type: 'survey-reply', id, slots });
  }

  answered(from: NodeId, { id, slots }: SurveyReply, now: Millis): void {
    const attempt = this.#attempt;
    const source = attempt?.sources.get(from);
    this.#now = now;
    if (attempt !== undefined && source?.surveyId === id) this.#surveyed(attempt, source, slots);
  }

  #surveyed(attempt: Attempt, source: Source, withChains: readonly number[]): void {
    const listed = new Set(withChains);
    for (const slot of source.unsurveyed.splice(0)) {
      if (listed.has(slot)) source.waiting.push(slot);
      else noteMerged(attempt, slot);
    }
    this.#proceed(attempt, source);
  }

  #proceed(attempt: Attempt, source: Source): void {
    const { catchUp, isRebuilding, chains } = this.#deps;
    while (source.merging < SLOTS_AT_ONCE && source.waiting.length > 0) {
      const slot = source.waiting.pop() as number;
      if (isRebuilding(slot) || chains.find(slot)?.hasIntent === true) {
        source.failed.push(slot);
        continue;
      }
      source.merging++;
      catchUp.merge(source.node, slot, true, this.#now, (upTo) => {
        source.merging--;
        if (this.#attempt !== attempt) return;
        if (upTo === undefined) source.failed.push(slot);
        else noteMerged(attempt, slot);
        if (this.#deps.reachable(source.node)) this.#proceed(attempt, source);
      });
    }
    if (source.merging + source.waiting.length + source.failed.length === 0) attempt.sources.delete(source.node);
    this.#save(attempt);
  }

  #save(attempt: Attempt): void {
    const { chains, disk, unenrolled, save } = this.#deps;
    if (attempt.isSaving || attempt.merged.length === 0) return;
    const [slots, table] = [attempt.merged.splice(0), unenrolled.slice()];
    for (const slot of slots) {
      table[slot] = 0;
      const chain = chains.find(slot);
      if (chain?.gap === undefined) continue;
      chain.fill(chain.number);
      disk.save(slot, chain);
    }
    attempt.isSaving = true;
    save(table, () => {
      attempt.isSaving = false;
      if (this.#attempt !== attempt) return;
      for (const slot of slots) unenrolled[slot] = 0;
      this.#save(attempt);
    });
  }
}

function newSource(node: NodeId): Source {
  return { node, unsurveyed: [], surveyId: 0, waiting: [], failed: [], merging: 0 };
}

function noteMerged({ left, merged }: Attempt, slot: number): void {
  if ((left[slot] = (left[slot] as number) - 1) === 0) merged.push(slot);
}

/** The slots must ascend. */
export function runsOf(slots: Iterable<number>): readonly SlotsOfRun[] {
  const runs: { from: number; to: number }[] = [];
  for (const slot of slots) {
    const last = runs.at(-1);
    if (last?.to === slot - 1) last.to = slot;
    else runs.push({ from: slot, to: slot });
  }
  return runs;
}
