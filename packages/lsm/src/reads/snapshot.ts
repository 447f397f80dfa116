/** Snapshots: sequence numbers that compaction must keep readable until they are released. */

/** A state to read from, as it was when it was made. Release it, or use `using`. */
export class Snapshot implements Disposable {
  readonly sequence: number;
  /** The snapshots of its engine: to another engine the sequence means nothing. */
  readonly list: SnapshotList;
  #release: (() => void) | undefined;

  constructor(sequence: number, list: SnapshotList, release: () => void) {
    this.sequence = sequence;
    this.list = list;
    this.#release = release;
  }

  get isReleased(): boolean {
    return this.#release === undefined;
  }

  /** Reading from it afterwards is an error. Releasing twice is not. */
  release(): void {
    const release = this.#release;
    this.#release = undefined;
    release?.();
  }

  [Symbol.dispose](): void {
    this.release();
  }
}

export class SnapshotList {
  readonly #open = new Map<number, number>();
  /** Open snapshots, with the time at which each was taken. */
  readonly #openedAtMs = new Map<Snapshot, number>();
  /** Called when what the oldest snapshot alone could see may go. */
  onOldestReleased: () => void;

  constructor(onOldestReleased: () => void = () => {}) {
    this.onOldestReleased = onOldestReleased;
  }

  take(sequence: number, nowMs = 0): Snapshot {
    this.#open.set(sequence, (this.#open.get(sequence) ?? 0) + 1);
    const snapshot = new Snapshot(sequence, this, () => {
      this.#openedAtMs.delete(snapshot);
      this.#leave(sequence);
    });
    this.#openedAtMs.set(snapshot, nowMs);
    return snapshot;
  }

  /** Sequence of the oldest snapshot, `undefined` when there is none. Snapshots are taken in order. */
  get oldest(): number | undefined {
    return this.#open.keys().next().value;
  }

  /** The open snapshots with the time at which each was taken, oldest first. */
  get openedAtMs(): ReadonlyMap<Snapshot, number> {
    return this.#openedAtMs;
  }

  #leave(sequence: number): void {
    const left = (this.#open.get(sequence) as number) - 1;
    if (left > 0) {
      this.#open.set(sequence, left);
      return;
    }
    const wasOldest = this.oldest === sequence;
    this.#open.delete(sequence);
    if (wasOldest) this.onOldestReleased();
  }

  get size(): number {
    return this.#open.size;
  }

  /** Ascending, each once. */
  sequences(): number[] {
    return [...this.#open.keys()].sort((a, b) => a - b);
  }
}
