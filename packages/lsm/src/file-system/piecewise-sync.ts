/** Syncs a growing file in small pieces. A sync of the log waits for all that the disk was given before it. */
import type { File } from './file-system.ts';

export const SYNC_PIECE_BYTES: number = 1024 * 1024;

/** While `isWanted` returns true, a write may sync, and throws what `syncNow` throws. */
export function syncingInPieces(file: File, isWanted: () => boolean): File {
  const write = file.write.bind(file);
  let unsyncedBytes = 0;
  file.write = (bytes, position) => {
    if (!isWanted()) return write(bytes, position);
    for (let at = 0; at < bytes.length;) {
      if (unsyncedBytes === SYNC_PIECE_BYTES) {
        file.syncNow();
        unsyncedBytes = 0;
      }
      const piece = bytes.subarray(at, at + SYNC_PIECE_BYTES - unsyncedBytes);
      write(piece, position + at);
      at += piece.length;
      unsyncedBytes += piece.length;
    }
  };
  return file;
}
