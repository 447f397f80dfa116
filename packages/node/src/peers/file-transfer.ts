/**
 * The file transfer of bootstraps, Raft snapshots and backups. Each moves its files piece by piece, as the receiver asks
 * for them. This part reads the pieces without holding up clients, and charges snapshots and backups to the node's
 * throttle. A bootstrap charges the same throttle where it asks for a piece, in anti-entropy.
 *
 *   wait for the disk, off the main thread ─► wait for the scheduler ─► step ─► … ─► the piece
 */
import type { Engine } from '@kvd/lsm';
import { ColdRead, DiskWait } from '@kvd/lsm/internal';
import type { TransferThrottle } from '@kvd/replication/internal';
import type { BackgroundGroup, Backlog } from '../resources/background.ts';
import type { Runtime } from '../runtime/runtime.ts';

export interface PieceSource<Piece> {
  /** Decides its share of a busy node's time. Absent: `planned`. */
  readonly backlog?: Backlog;
  /** Calls `done` once the next step is unlikely to wait for the disk. Never throws. */
  whenLoaded(done: () => void): void;
  /** Works for a few milliseconds. Returns the piece once it is complete. */
  step(): Piece | undefined;
}

export interface FileTransferDependencies extends Pick<Runtime, 'clock'> {
  readonly background: Pick<BackgroundGroup, 'run' | 'noteBacklog'>;
  readonly throttle: TransferThrottle;
}

export class FileTransfer {
  readonly #deps: FileTransferDependencies;

  constructor(dependencies: FileTransferDependencies) {
    this.#deps = dependencies;
  }

  get pieceBytesMax(): number {
    return this.#deps.throttle.pieceBytesMax;
  }

  /** Charges a piece that has passed just now to the throttle. Returns how long to hold back the next. */
  delayAfter(bytes: number): number {
    return this.#deps.throttle.delayAfter(bytes, this.#deps.clock.monotonicMs());
  }

  /** Calls one of the callbacks once, and never within this call. The returned function cancels the work and both. */
  read<Piece>(source: PieceSource<Piece>, done: (piece: Piece) => void, failed: (error: unknown) => void): () => void {
    const { background } = this.#deps;
    let isCancelled = false;
    const queueStep = (): void => {
      background.noteBacklog(source.backlog ?? 'planned');
      background.run(step);
    };
    const step = (): void => {
      if (isCancelled) return;
      let piece: Piece | undefined;
      try {
        piece = source.step();
      } catch (error) {
        return failed(error);
      }
      if (piece === undefined) source.whenLoaded(queueStep);
      else done(piece);
    };
    source.whenLoaded(queueStep);
    return () => {
      isCancelled = true;
    };
  }
}

/**
 * A piece that is built from an engine's records. While `mayInterrupt` returns true, a read that would wait for the disk
 * ends the step, so each step must open its own cursor.
 */
export function recordSource<Piece>(
  engine: Engine,
  step: () => Piece | undefined,
  mayInterrupt: () => boolean = () => true,
): PieceSource<Piece> {
  const diskWait = new DiskWait(engine);
  return {
    whenLoaded: (done) => diskWait.whenLoaded(done),
    step: () => {
      try {
        return diskWait.run(step, mayInterrupt);
      } catch (error) {
        if (!(error instanceof ColdRead)) throw error;
        return undefined;
      }
    },
  };
}
