/**
 * Closes the gaps of this node's chains. Each committed decision is with two of the three deciders, as records or as an
 * intent. So any two deciders without an intent have all decisions between them, and one partner's answer is enough.
 *
 *   ask ─► the partner waits until it has no intent ─► its head ─┬─► the decisions, from its memory
 *                                                                ├─► or equal Merkle leaves
 *                                                                └─► or a comparison of the slot
 */
import { Alarm } from '../alarm.ts';
import { hashesEqual } from '../anti-entropy/record-hash.ts';
import type { Millis } from '../effects.ts';
import type { Hash128, NodeId } from '../wire/messages.ts';
import type { Chain } from './chain.ts';
import type { DeciderContext } from './context.ts';
import { encodeDecision, numberOf } from './decision.ts';
import type { CatchUpReply, CatchUpRequest, ChainReport } from './notes.ts';

/** A question without an answer has failed after this time. */
const ANSWER_MS = 2000;
/** A gap that no request waits for is left this long, because hints usually bring its records. */
const BACKGROUND_DELAY_MS = 1000;
/** The most such gaps that are closed at a time. */
const BACKGROUND_MAX = 4;
const RETRY_MS = 20;

export interface CatchUpDependencies extends DeciderContext {
  /** Undefined if the local copy is not to be trusted. */
  leafOf(slot: number): Hash128 | undefined;
  /** Merges all records of the slot that the node holds. */
  pull(from: NodeId, slot: number, done: (isMerged: boolean) => void): void;
  /** An attempt to close the slot's gap has ended. */
  onProgress(slot: number): void;
}

/** Gets the number up to which both nodes together had all decisions. Undefined if the records could not be merged. */
type Merged = (upTo: number | undefined) => void;

interface Question {
  readonly to: NodeId;
  readonly chain: Chain;
  /** The number of the local head when it was asked. */
  readonly number: number;
  readonly isEnrolling: boolean;
  readonly untilMs: Millis;
  readonly done: Merged;
}

export class CatchUp {
  readonly #deps: CatchUpDependencies;
  /** By id, oldest first. */
  readonly #questions = new Map<number, Question>();
  /** By slot, when to close its gap in the background; oldest first. */
  readonly #due = new Map<number, Millis>();
  /** The slots whose gap is being closed. */
  readonly #running = new Set<number>();
  readonly #pulling = new Set<number>();
  /** By slot, when an attempt last failed. */
  readonly #failedMs = new Map<number, Millis>();
  readonly #alarm: Alarm;
  #now: Millis = 0;

  constructor(dependencies: CatchUpDependencies) {
    this.#deps = dependencies;
    this.#alarm = new Alarm(dependencies);
  }

  /** Closes the slot's gap in the background. */
  later(slot: number, now: Millis): void {
    if (this.#due.has(slot)) return;
    this.#due.set(slot, now + BACKGROUND_DELAY_MS);
    this.#alarm.set(now + BACKGROUND_DELAY_MS);
  }

  /** Closes the slot's gap at once, unless that is being done or has just failed. */
  soon(slot: number, now: Millis): void {
    this.#now = now;
    if (now >= (this.#failedMs.get(slot) ?? -Infinity) + RETRY_MS) this.#close(slot);
  }

  #close(slot: number): void {
    const { chains, partnersOf, reachable, isEnrolled, disk, onProgress } = this.#deps;
    const chain = chains.of(slot);
    const partners = partnersOf(slot);
    if (chain.gap === undefined || partners === undefined || !isEnrolled(slot) || this.#running.has(slot)) return;
    const asked = chain.hasIntent ? [] : partners.filter(reachable);
    if (asked.length === 0) return this.later(slot, this.#now);
    let open = asked.length;
    this.#running.add(slot);
    const done: Merged = (upTo) => {
      if (open <= 0 || (upTo === undefined && --open > 0)) return;
      open = 0;
      this.#running.delete(slot);
      if (upTo === undefined || !isEnrolled(slot)) this.#failedMs.set(slot, this.#now);
      else {
        this.#failedMs.delete(slot);
        chain.fill(upTo);
        disk.save(slot, chain);
      }
      if (chain.gap !== undefined) this.later(slot, this.#now);
      if (this.#due.size > 0) this.#alarm.set(this.#now);
      onProgress(slot);
    };
    for (const partner of asked) this.merge(partner, slot, false, this.#now, done);
  }

  /** Merges the decisions that the node has in the slot. */
  merge(to: NodeId, slot: number, isEnrolling: boolean, now: Millis, done: Merged): void {
    const [id, chain] = [this.#deps.nextId(), this.#deps.chains.of(slot)];
    this.#questions.set(id, { to, chain, number: chain.number, isEnrolling, untilMs: now + ANSWER_MS, done });
    this.#alarm.set(now + ANSWER_MS);
    this.#deps.send(to, { type: 'catch-up', id, slot, after: chain.gap?.after ?? chain.number, isEnrolling });
  }

  answered(from: NodeId, { id, report }: CatchUpReply, now: Millis): void {
    const question = this.#questions.get(id);
    if (question?.to !== from) return;
    this.#now = now;
    this.#questions.delete(id);
    const { chain, number, isEnrolling, done } = question;
    if (report === undefined || chain.hasIntent) return done(undefined);
    chain.hear(report.head);
    const upTo = Math.max(number, numberOf(report.head));
    // A node may be enrolling because it could not apply one of these decisions, such as an outline without its value.
    const decisions = isEnrolling ? undefined : report.decisions;
    for (const decision of decisions ?? []) {
      const entry = { slot: chain.slot, decision, encoded: encodeDecision(decision), partners: undefined };
      this.#deps.recent.add(chain.slot, decision, entry.encoded);
      chain.enqueue((next) => this.#deps.disk.apply(entry, chain, next));
    }
    chain.enqueue((next) => {
      if (decisions !== undefined || chain.gap === undefined) done(upTo);
      else this.#compare(from, chain.slot, report.leaf, (isMerged) => done(isMerged ? upTo : undefined));
      next();
    });
  }

  #compare(from: NodeId, slot: number, theirs: Hash128, done: (isMerged: boolean) => void): void {
    const leaf = this.#deps.leafOf(slot);
    if (leaf !== undefined && hashesEqual(leaf, theirs)) return done(true);
    if (this.#pulling.has(slot)) return done(false);
    this.#pulling.add(slot);
    this.#deps.pull(from, slot, (isMerged) => {
      this.#pulling.delete(slot);
      done(isMerged);
    });
  }

  asked(from: NodeId, request: CatchUpRequest): void {
    const { chains, partnersOf, isEnrolled, leafOf, recent, send } = this.#deps;
    const { id, slot, after, isEnrolling } = request;
    const chain = chains.of(slot);
    if (chain.afterIntent !== undefined) return void chain.afterIntent.push(() => this.asked(from, request));
    const mayAnswer = isEnrolling || (isEnrolled(slot) && partnersOf(slot)?.includes(from) === true);
    const { head } = chain;
    chain.enqueue((next) => {
      const leaf = mayAnswer ? leafOf(slot) : undefined;
      const report: ChainReport | undefined = leaf && {
        head,
        leaf,
        decisions: recent.between(slot, after, numberOf(head)),
      };
      send(from, { type: 'catch-up-reply', id, slot, report });
      next();
    });
  }

  unreachable(node: NodeId, now: Millis): void {
    this.#now = now;
    for (const [id, { to, done }] of [...this.#questions])
      if (to === node && this.#questions.delete(id)) done(undefined);
  }

  tick(now: Millis): void {
    this.#now = now;
    this.#alarm.rang(now);
    for (const [id, { untilMs, done }] of this.#questions) {
      if (now < untilMs) {
        this.#alarm.set(untilMs);
        break;
      }
      this.#questions.delete(id);
      done(undefined);
    }
    for (const [slot, dueMs] of this.#due) {
      if (this.#running.size >= BACKGROUND_MAX) return;
      if (now < dueMs) return this.#alarm.set(dueMs);
      this.#due.delete(slot);
      this.#close(slot);
    }
  }
}
