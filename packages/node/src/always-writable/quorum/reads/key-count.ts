/**
 * Counts the keys of a database in the whole cluster: a machine, driven as the others are. Each owner keeps the number of keys of each
 * slot (replica/records/slot-sums.ts), so that a count is one question to some of them.
 *
 *   each run of slots ─► its first owner that can be reached: it coordinates the writes there ─► one question to each ─► the sum
 *                          a refusal, a lost connection or silence ─► the next owner, for the runs that it was asked for
 *
 * An owner answers only after its long writes. It is awaited meanwhile, because the next owner may not have them yet.
 */
import { Buffer } from 'node:buffer';
import { isOutdated, type Millis, type ScanReplyMessage, type SlotsOfRun } from '@kvd/replication';
import { type MachineDependencies, slowLast } from '../../../cluster/driver/effects.ts';
import { failed, type Refusal } from '../../requests/refusals.ts';
import type { RequestEffects } from '../../requests/stages.ts';

/** If an owner is silent for this long, the next one is asked. */
const TIMEOUT_MS = 500;
const NOTHING = Buffer.alloc(0);

export type KeyCountOutcome = { readonly status: 'ok'; readonly keys: number } | Refusal;

export interface KeyCountRequest {
  readonly database: number;
  readonly generation: number;
  readonly timeoutMs: number;
  /** Counts only the keys with a conflict. */
  readonly onlyConflicts?: true | undefined;
}

export type KeyCounterDependencies = MachineDependencies & Pick<RequestEffects, 'mayOverrun'>;

interface Count {
  readonly request: KeyCountRequest;
  readonly untilMs: Millis;
  /** Nodes that refused or were lost. */
  readonly excluded: Set<string>;
  /** Nodes that did not answer in time. They may still be counting, and are asked again when no other is left. */
  readonly silent: Set<string>;
  readonly done: (outcome: KeyCountOutcome) => void;
  keys: number;
  /** Questions without an answer. */
  waiting: number;
}

interface Question {
  readonly count: Count;
  readonly node: string;
  readonly runs: readonly SlotsOfRun[];
  untilMs: Millis;
}

export class KeyCounter {
  readonly #deps: KeyCounterDependencies;
  /** Only those of unfinished counts. A loop over the map skips the questions of a count that ends meanwhile. */
  readonly #questions = new Map<number, Question>();

  constructor(dependencies: KeyCounterDependencies) {
    this.#deps = dependencies;
  }

  start(request: KeyCountRequest, now: Millis, done: (outcome: KeyCountOutcome) => void): void {
    const untilMs = now + request.timeoutMs;
    const count: Count = { request, untilMs, excluded: new Set(), silent: new Set(), done, keys: 0, waiting: 0 };
    this.#ask(count, this.#deps.ring().runs(), now);
  }

  /** Replies that belong to no count are passed over. */
  receive(from: string, { stream, status, reason, count: keys }: ScanReplyMessage, now: Millis): void {
    const question = this.#questions.get(stream);
    if (question?.node !== from) return;
    const { count } = question;
    if (isOutdated(reason)) return this.#finish(count, failed('outdated', `${from} knows another ${reason}`));
    if (status !== 'ok' || keys === undefined) return this.#lost(stream, question, now);
    this.#questions.delete(stream);
    count.keys += keys;
    count.waiting--;
    if (count.waiting === 0) this.#finish(count, { status: 'ok', keys: count.keys });
  }

  unreachable(node: string, now: Millis): void {
    for (const stream of this.#questions.keys()) this.undelivered(stream, node, now);
  }

  /** The question was dropped on its way out, or its answer cannot come any more. */
  undelivered(stream: number, node: string, now: Millis): void {
    const question = this.#questions.get(stream);
    if (question?.node === node) this.#lost(stream, question, now);
  }

  tick(now: Millis): void {
    const { isSlow, mayOverrun, out } = this.#deps;
    for (const [stream, question] of this.#questions) {
      const { count, node, untilMs } = question;
      if (now < untilMs) continue;
      if (isSlow?.(node) || !mayOverrun(count.untilMs, count.request.timeoutMs, now)) {
        this.#lost(stream, question, now, count.silent);
        continue;
      }
      question.untilMs = now + TIMEOUT_MS;
      out.wakeAt(question.untilMs);
    }
  }

  stop(): void {
    for (const { count } of this.#questions.values()) this.#finish(count, failed('stopping', 'the node is stopping'));
  }

  #ask(count: Count, runs: readonly SlotsOfRun[], now: Millis): void {
    if (now >= count.untilMs)
      return this.#finish(count, failed('quorum', `no count of all keys in ${count.request.timeoutMs} ms`));
    const { ring, reachable, out, nextStream, header } = this.#deps;
    const byNode = new Map<string, SlotsOfRun[]>();
    for (const { from, to } of runs) {
      const owners = slowLast(ring().row(from), this.#deps);
      const able = owners.filter((each) => !count.excluded.has(each) && reachable(each));
      const node = able.find((each) => !count.silent.has(each)) ?? able[0];
      if (node === undefined) {
        const why = 'each is unreachable, being rebuilt, or recounting its keys; try again';
        const detail = `no owner of slots ${from} to ${to} can report its number of keys: ${why}`;
        return this.#finish(count, failed('unreachable', detail));
      }
      const asked = byNode.get(node);
      if (asked === undefined) byNode.set(node, [{ from, to }]);
      else asked.push({ from, to });
    }
    const untilMs = Math.min(count.untilMs, now + TIMEOUT_MS);
    out.wakeAt(untilMs);
    const { database, generation, onlyConflicts } = count.request;
    count.waiting += byNode.size;
    for (const [node, counted] of byNode) {
      const stream = nextStream();
      this.#questions.set(stream, { count, node, runs: counted, untilMs });
      const [first] = counted as [SlotsOfRun];
      const page = {
        fromSlot: first.from,
        toSlot: first.from,
        after: NOTHING,
        limit: 1,
        ...(onlyConflicts && { onlyConflicts }),
      };
      const remainingMs = Math.max(1, count.untilMs - now);
      out.send(node, { kind: 'scan', stream, header: header(remainingMs), ...page, database, generation, counted });
    }
  }

  #lost(stream: number, { count, node, runs }: Question, now: Millis, among: Set<string> = count.excluded): void {
    this.#questions.delete(stream);
    count.waiting--;
    among.add(node);
    this.#ask(count, runs, now);
  }

  #finish(count: Count, outcome: KeyCountOutcome): void {
    for (const [stream, question] of this.#questions) if (question.count === count) this.#questions.delete(stream);
    count.done(outcome);
  }
}
