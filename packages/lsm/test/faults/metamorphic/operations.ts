/** Operations on a store, drawn from a seed as data, so that the same list can be done to engines under any options. */
import type { Durability } from '../../../src/options.ts';
import { SeededRandom } from '../../../src/testing/seeded-random.ts';

export const KEY_COUNT = 160;
/** Every eighth key is a number that is added to. */
const MERGED_EVERY = 8;
const VALUE_LENGTHS = [0, 3, 20, 20, 20, 60, 60, 150, 700];
/** Snapshots and cursors that are held at a time. */
export const HELD_MAX = 4;

export type Write =
  | { readonly type: 'put'; readonly key: number; readonly value: Buffer }
  | { readonly type: 'delete'; readonly key: number }
  | { readonly type: 'merge'; readonly key: number; readonly operand: number }
  | { readonly type: 'delete range'; readonly from: number; readonly to: number };

export interface Walk {
  readonly from: number | undefined;
  readonly to: number | undefined;
  /** Whether the bounds themselves are in it. */
  readonly withFrom: boolean;
  readonly withTo: boolean;
  readonly reverse: boolean;
  readonly limit: number;
  /** Of the snapshot held there, if one is. */
  readonly snapshot: number | undefined;
}

export type Operation =
  | { readonly type: 'write'; readonly writes: readonly Write[]; readonly durability: Durability }
  | { readonly type: 'get'; readonly key: number; readonly snapshot: number | undefined }
  | { readonly type: 'walk'; readonly walk: Walk }
  | { readonly type: 'hold snapshot' | 'hold cursor' | 'step cursor' | 'let go'; readonly place: number }
  | { readonly type: 'flush' | 'settle' | 'compact' | 'reopen' };

export function keyBytes(key: number): Buffer {
  return Buffer.from(`key/${String(key).padStart(4, '0')}`);
}

function isMerged(key: number): boolean {
  return key % MERGED_EVERY === 0;
}

export class OperationSource {
  readonly #random: SeededRandom;
  #values = 0;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed ^ 0x0b5e55ed);
  }

  list(count: number): Operation[] {
    return Array.from({ length: count }, () => this.#next());
  }

  #next(): Operation {
    const dice = this.#below(1000);
    if (dice < 440) return this.#write();
    if (dice < 860) return { type: 'get', key: this.#below(KEY_COUNT), snapshot: this.#held(0.15) };
    if (dice < 930) return { type: 'walk', walk: this.#walk() };
    const place = this.#below(HELD_MAX);
    if (dice < 945) return { type: 'hold snapshot', place };
    if (dice < 955) return { type: 'hold cursor', place };
    if (dice < 975) return { type: 'step cursor', place };
    if (dice < 985) return { type: 'let go', place };
    if (dice < 992) return { type: 'flush' };
    if (dice < 996) return { type: 'settle' };
    return { type: dice < 998 ? 'compact' : 'reopen' };
  }

  #write(): Operation {
    const writes = Array.from({ length: this.#below(4) === 0 ? 1 + this.#below(6) : 1 }, () => this.#one());
    return {
      type: 'write',
      writes,
      durability: (['memory', 'os', 'interval', 'sync'] as const)[this.#below(4)] ?? 'os',
    };
  }

  #one(): Write {
    const key = this.#below(KEY_COUNT);
    const dice = this.#below(100);
    if (dice < 4) {
      const to = Math.min(KEY_COUNT - 1, key + this.#below(dice === 0 ? KEY_COUNT : 12));
      return { type: 'delete range', from: key, to };
    }
    if (dice < 22) return { type: 'delete', key };
    if (isMerged(key)) {
      const number = this.#below(1000);
      return dice < 80 ? { type: 'merge', key, operand: number } : { type: 'put', key, value: number32(number) };
    }
    const length = VALUE_LENGTHS[this.#below(VALUE_LENGTHS.length)] as number;
    return { type: 'put', key, value: Buffer.alloc(length, `value ${this.#values++} `) };
  }

  #walk(): Walk {
    const [a, b] = [this.#below(KEY_COUNT), this.#below(KEY_COUNT)].sort((x, y) => x - y) as [number, number];
    return {
      from: this.#below(4) === 0 ? undefined : a,
      to: this.#below(4) === 0 ? undefined : b,
      withFrom: this.#below(2) === 0,
      withTo: this.#below(2) === 0,
      reverse: this.#below(2) === 0,
      limit: this.#below(3) === 0 ? -1 : this.#below(20),
      snapshot: this.#held(0.2),
    };
  }

  #held(share: number): number | undefined {
    return this.#random.uint32() / 2 ** 32 < share ? this.#below(HELD_MAX) : undefined;
  }

  #below(limit: number): number {
    return this.#random.uint32() % limit;
  }
}

/** A value that is added to. */
export function number32(number: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(number);
  return bytes;
}
