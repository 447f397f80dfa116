/** The values of an MGET, which stay in memory until the last has come. Commands with many bytes take turns. */
import { Holding, type MemoryAccount } from '../../../resources/memory-account.ts';

/** The values are copied into the reply. */
const COPIES = 2;

export class GatheredValues {
  bytes = 0;
  count = 0;
  readonly #account: MemoryAccount;
  readonly #expectedCount: number;
  #holding: Holding | undefined;
  #waiting: (() => void)[] | undefined;

  constructor(account: MemoryAccount, expectedCount: number) {
    this.#account = account;
    this.#expectedCount = expectedCount;
  }

  /** Call it if `bytes` is above SMALL_REQUEST_BYTES. Runs `read` once the memory for all values is reserved. */
  whenReserved(read: () => void): void {
    if (this.#holding === undefined) this.#reserve();
    if (this.#waiting === undefined) read();
    else this.#waiting.push(read);
  }

  release(): void {
    this.#holding?.release();
  }

  #reserve(): void {
    const waiting: (() => void)[] = [];
    this.#waiting = waiting;
    this.#holding = new Holding(this.#account, 'gathered');
    this.#holding.reserve(Math.ceil((COPIES * this.bytes * this.#expectedCount) / this.count), () => {
      this.#waiting = undefined;
      for (const read of waiting) read();
    });
  }
}
