/** The bytes that the requests of one coordinator may hold together. A request that is alone always fits. */
export class ByteBudget {
  readonly #bytesMax: number;
  held = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** False: there is no space for `bytes` beside what others hold; `own` is what the asker holds already. */
  take(bytes: number, own = 0): boolean {
    if (this.held > own && this.held + bytes > this.#bytesMax) return false;
    this.held += bytes;
    return true;
  }

  give(bytes: number): void {
    this.held -= bytes;
  }
}
