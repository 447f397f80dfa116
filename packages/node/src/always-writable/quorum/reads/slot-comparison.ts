/**
 * Asks other owners whether their copy of a whole slot equals the local one, by its Merkle leaf. If it does, no key of
 * the slot needs to be fetched. Writes in flight make leaves differ for a moment, so an owner is asked several times.
 */
import type { ExchangeLeavesReplyMessage, ReplicaStore } from '@kvd/replication';
import type { MachineDependencies } from '../../../cluster/driver/effects.ts';
import type { Runtime } from '../../../runtime/runtime.ts';

const TRIES_MAX = 8;
const RETRY_MS = 50;

export interface SlotComparisonDependencies extends Pick<MachineDependencies, 'ring' | 'out' | 'nextStream' | 'run'> {
  readonly store: Pick<ReplicaStore, 'leaf'>;
  readonly timers: Runtime['timers'];
}

export class SlotComparison {
  readonly #deps: SlotComparisonDependencies;
  /** By stream: what to do if the leaves are equal. */
  readonly #asked = new Map<number, () => void>();

  constructor(dependencies: SlotComparisonDependencies) {
    this.#deps = dependencies;
  }

  /** Calls `done` once: with true if, under one ring, each owner's copy has equalled the local one since this call. */
  compare(slot: number, owners: readonly string[], done: (areEqual: boolean) => void): void {
    const { ring, timers, run } = this.#deps;
    const { epoch } = ring();
    const open = new Set(owners);
    const streams: number[] = [];
    const end = (): void => {
      for (const stream of streams) this.#asked.delete(stream);
      done(open.size === 0 && ring().epoch === epoch);
    };
    const attempt = (tries: number): void => {
      if (open.size === 0 || tries === TRIES_MAX) return end();
      for (const owner of open) streams.push(this.#ask(slot, owner, () => open.delete(owner)));
      timers.set(RETRY_MS, () => run(() => attempt(tries + 1)));
    };
    attempt(0);
  }

  /** Returns false if the reply does not belong to a request of this class. */
  receive({ stream, status, differing }: ExchangeLeavesReplyMessage): boolean {
    if (status === 'ok' && differing.length === 0) this.#asked.get(stream)?.();
    return this.#asked.delete(stream);
  }

  #ask(slot: number, owner: string, onEqual: () => void): number {
    const { ring, store, nextStream, out } = this.#deps;
    const { epoch: ringEpoch, replicas: group } = ring();
    const stream = nextStream();
    try {
      const leaves = [{ slot, leaf: store.leaf(slot, group) }];
      this.#asked.set(stream, onEqual);
      out.send(owner, {
        kind: 'exchange-leaves',
        stream,
        ringEpoch,
        group,
        fromSlot: slot,
        toSlot: slot,
        width: 1,
        leaves,
      });
    } catch {
      // A copy that cannot be read equals no other.
    }
    return stream;
  }
}
