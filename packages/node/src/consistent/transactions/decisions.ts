/**
 * The commits that this shard has decided, until every prepared participant has applied them. Aborts are not logged: an
 * attempt that a confirmed leader neither runs nor finds here can never commit.
 */
import { fields } from '@kvd/replication/internal';
import { under } from '../leader/receipts.ts';
import { binaryOfNumber } from '../pages/binary.ts';
import type { Shard } from './shard.ts';
import { ATTEMPT_ID, type AttemptId } from './steps.ts';

interface Decision {
  readonly id: AttemptId;
  readonly prepared: readonly number[];
}

/** On disk, under the serial. */
const DECISION_FAMILY = 'c';
const DECISION = fields.structure<Decision>({ id: ATTEMPT_ID, prepared: fields.list(fields.byte) });

export class Decisions {
  readonly serials = new Set<number>();
  readonly #shard: Shard;
  readonly #applied: number[] = [];

  /** Throws what the engine does. */
  constructor(shard: Shard) {
    this.#shard = shard;
    for (const [, value] of under(shard.partition, DECISION_FAMILY)) {
      const decision = fields.decode(DECISION, value);
      this.serials.add(decision.id.serial);
      shard.steps.later(() => this.announce(decision));
    }
  }

  /** Call `announce` once the open batch is committed. */
  add(decision: Decision): void {
    this.dropApplied();
    this.serials.add(decision.id.serial);
    this.#shard.store([DECISION_FAMILY + binaryOfNumber(decision.id.serial), fields.encode(DECISION, decision)]);
  }

  announce({ id, prepared }: Decision): void {
    let left = prepared.length;
    const tell = (shard: number): void =>
      void this.#shard.steps.send(shard, { kind: 'commit', id }, ({ status }) => {
        if (status !== 'ok') tell(shard);
        else if (--left === 0) this.#applied.push(id.serial);
      });
    prepared.forEach(tell);
  }

  dropApplied(): void {
    for (const serial of this.#applied.splice(0)) {
      this.serials.delete(serial);
      this.#shard.store([DECISION_FAMILY + binaryOfNumber(serial), undefined]);
    }
  }
}
