/**
 * The latest committed decisions, in memory. They close a partner's short gap without a comparison of the slot, and their
 * receipts tell whether a request has run before.
 *
 * Each proposer has a budget of its own. So the last decisions of a failed node stay, however busy the others are.
 */
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import { SLOT_MAX } from '../records/address.ts';
import type { OperationResult } from '../records/operation-types.ts';
import type { NodeId, RequestId } from '../wire/messages.ts';
import type { Chain } from './chain.ts';
import { type Decision, decodeDecision, numberOf, receiptsOf } from './decision.ts';

/** What a kept decision takes in the heap, beside its bytes. */
const ENTRY_BYTES = 64;
/** The most bytes that `between` returns. */
const RETURNED_BYTES_MAX = 1024 * 1024;

/** Encoded decisions by slot and number. They are strings, because a view would keep a whole message alive. */
interface Generations {
  recent: Map<number, string>;
  older: Map<number, string>;
  recentBytes: number;
}

/** `new`: the request is in no decision of the chain. `unknown`: it may be in one, or its result was not kept. */
export type EarlierRun = 'new' | 'unknown' | OperationResult;

export class RecentDecisions {
  readonly #byProposer = new Map<NodeId, Generations>();
  readonly #bytesMax: number;

  /** `bytesMax` is shared by all proposers. */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  add(slot: number, { head }: Decision, encoded: Buffer): void {
    const proposer = head.last[0]?.by ?? '';
    const kept = this.#byProposer.getOrInsertComputed(proposer, newGenerations);
    const generationBytes = this.#bytesMax / 2 / this.#byProposer.size;
    if (encoded.length > generationBytes / 2) return;
    if (kept.recentBytes >= generationBytes) [kept.older, kept.recent, kept.recentBytes] = [kept.recent, new Map(), 0];
    kept.recent.set(keyOf(slot, numberOf(head)), encoded.toString('latin1'));
    kept.recentBytes += encoded.length + ENTRY_BYTES;
  }

  /** The decisions after one number, up to and including another. Undefined unless all of them are kept. */
  between(slot: number, after: number, upTo: number): readonly Decision[] | undefined {
    const decisions: Decision[] = [];
    for (let number = after + 1, bytes = 0; number <= upTo; number++) {
      const decision = this.#find(slot, number);
      if (decision === undefined || decision.hasOutlines || (bytes += decision.bundle.length) > RETURNED_BYTES_MAX)
        return undefined;
      decisions.push(decision);
    }
    return decisions;
  }

  /**
   * Looks for a request that was first sent at `since`, and that this node has not had before. Only the decisions from that
   * time on can hold it, and usually there are none.
   */
  earlierRun(chain: Chain, request: Pick<RequestId, 'entry' | 'n'>, since: HybridTime): EarlierRun {
    let { number, time } = chain.beforeOwnRun ?? { number: chain.number, time: chain.head.time };
    for (; number > 0 && time >= since; number--) {
      const decision = this.#find(chain.slot, number);
      if (decision === undefined) return 'unknown';
      const receipt = receiptsOf(decision).find(({ entry, n }) => n === request.n && entry === request.entry);
      if (receipt !== undefined) return receipt.result ?? 'unknown';
      time = decision.previousTime;
    }
    return 'new';
  }

  #find(slot: number, number: number): Decision | undefined {
    const key = keyOf(slot, number);
    for (const { recent, older } of this.#byProposer.values()) {
      const encoded = recent.get(key) ?? older.get(key);
      if (encoded !== undefined) return decodeDecision(Buffer.from(encoded, 'latin1'));
    }
    return undefined;
  }
}

function newGenerations(): Generations {
  return { recent: new Map(), older: new Map(), recentBytes: 0 };
}

function keyOf(slot: number, number: number): number {
  return number * (SLOT_MAX + 1) + slot;
}
