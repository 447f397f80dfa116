/** Reads a whole blob file through its checksums. Both checks yield the bytes of each slice, so that the caller can pause. */
import { LsmError } from '../errors.ts';
import type { BlobMeta, IdRange } from './blob-format.ts';
import type { Directory } from './blob-file.ts';
import { BlobScanner } from './blob-scanner.ts';

const SLICE_BYTES = 512 * 1024;

/** Values that cannot be read. */
export interface BlobLoss extends IdRange {
  readonly error: LsmError;
}

/** Throws LSM_CORRUPTION or LSM_IO at the first problem. */
export function* auditBlobFile(directory: Directory, file: BlobMeta): Generator<number, void> {
  const reader = new BlobScanner(directory, file, file.recordBytes / file.values < 4096);
  yield* visitRecords(reader, (position) => reader.borrowRecord(position));
}

/** Goes on after a problem, and returns all of them in the order of their ids. */
export function* blobLosses(directory: Directory, file: BlobMeta): Generator<number, readonly BlobLoss[]> {
  const losses: BlobLoss[] = [];
  const attempt = <Result>(firstId: number, lastId: number, read: () => Result): Result | undefined => {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof LsmError)) throw error;
      losses.push({ firstId, lastId, error });
      return undefined;
    }
  };
  const reader = attempt(file.firstId, file.lastId, () => new BlobScanner(directory, file));
  if (reader !== undefined)
    yield* visitRecords(reader, (at) => attempt(reader.idAt(at), reader.idAt(at), () => reader.borrowRecord(at)));
  return losses;
}

/** Calls `visit` with each position, and closes the reader. */
export function* visitRecords(reader: BlobScanner, visit: (position: number) => void): Generator<number, void> {
  try {
    let doneBytes = 0;
    for (let position = 0; position < reader.meta.values; position++) {
      visit(position);
      const end = reader.offsetAt(position + 1);
      if (end - doneBytes < SLICE_BYTES) continue;
      yield end - doneBytes;
      doneBytes = end;
    }
    yield reader.meta.sizeBytes - doneBytes;
  } finally {
    reader.close();
  }
}
