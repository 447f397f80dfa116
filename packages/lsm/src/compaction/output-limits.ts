/** Keeps a job within its rate, and away from the last free space of the disk, which the engine's log needs. */
import { LsmError } from '../errors.ts';
import type { FileSystem } from '../file-system/file-system.ts';

export type Pace = (bytes: number, bytesPerSecond: number) => void;

/** Bytes between two checks of the rate. */
const PACE_BYTES = 64 * 1024;
/** Between two checks of the free space, a job writes at most this share of what it must leave free. */
const LOOK_SHARE = 4;

interface LimitedJob {
  readonly directory: string;
  readonly keptFreeBytes: number;
  readonly bytesPerSecond?: number;
}

export class OutputLimits {
  readonly #job: LimitedJob;
  readonly #fileSystem: FileSystem;
  readonly #pace: Pace | undefined;
  #unpacedBytes = 0;
  #bytesToLook = 0;

  constructor(job: LimitedJob, fileSystem: FileSystem, pace: Pace | undefined) {
    this.#job = job;
    this.#fileSystem = fileSystem;
    this.#pace = job.bytesPerSecond ? pace : undefined;
  }

  /** Call it before writing that many bytes. Throws LSM_NO_SPACE. */
  take(bytes: number): void {
    this.#bytesToLook -= bytes;
    if (this.#bytesToLook <= 0) this.#checkSpace(bytes);
    if (this.#pace === undefined) return;
    this.#unpacedBytes += bytes;
    if (this.#unpacedBytes < PACE_BYTES) return;
    this.#pace(this.#unpacedBytes, this.#job.bytesPerSecond as number);
    this.#unpacedBytes = 0;
  }

  #checkSpace(bytes: number): void {
    const { keptFreeBytes, directory } = this.#job;
    if (keptFreeBytes === 0) return;
    const freeBytes = this.#fileSystem.space?.(directory)?.freeBytes ?? Infinity;
    if (freeBytes < keptFreeBytes + bytes)
      throw new LsmError('LSM_NO_SPACE', `the disk is nearly full: ${freeBytes} bytes are free, the log needs them`);
    this.#bytesToLook = keptFreeBytes / LOOK_SHARE;
  }
}
