/**
 * Reads values from all blob files of a directory, whether the MANIFEST lists them or not. Several may claim an id. The
 * checksum in the reference tells which one has the value.
 */
import { Buffer } from 'node:buffer';
import {
  BLOB_FOOTER_BYTES,
  type BlobMeta,
  type BlobReference,
  decodeBlobFooter,
  summaryOffsetOf,
} from '../blob/blob-format.ts';
import type { Directory } from '../blob/blob-file.ts';
import { openTablesOf, TableCache } from '../cache/table-cache.ts';
import { LsmError } from '../errors.ts';
import { blobFileName, fileNumbers } from '../file-system/file-names.ts';
import { isLostForGood, typed, unlessLost, withFile } from '../file-system/io-error.ts';
import { openTableShares } from '../file-system/open-files.ts';
import { createReadCounters } from '../sstable/read-counters.ts';

const INDEX_BYTES = 32 * 1024 * 1024;

export class SalvagedBlobs {
  readonly #files: readonly BlobMeta[];
  readonly #cache: TableCache;

  constructor(directory: Directory, names: readonly string[], listed: readonly BlobMeta[] = []) {
    const known = new Set(listed.map(({ number }) => number));
    const others = fileNumbers(names, 'blob').filter((number) => !known.has(number));
    this.#files = [...listed, ...others.flatMap((number) => unlessLost(() => describe(directory, number)) ?? [])];
    const openMax = openTableShares(directory.fileSystem).compaction;
    this.#cache = new TableCache({ ...directory, counters: createReadCounters() }, openTablesOf(openMax, INDEX_BYTES));
  }

  /** Throws LSM_CORRUPTION, LSM_IO. */
  read(reference: BlobReference): Buffer {
    let problem: LsmError | undefined;
    for (const file of this.#files) {
      if (reference.id < file.firstId || reference.id > file.lastId) continue;
      try {
        return this.#cache.blobReader(file).value(reference);
      } catch (error) {
        if (!(error instanceof LsmError && isLostForGood(error))) throw error;
        problem ??= error;
      }
    }
    throw problem ?? new LsmError('LSM_CORRUPTION', `no blob file has value ${reference.id}`, { kind: 'missing' });
  }

  close(): void {
    this.#cache.close();
  }
}

/** Undefined if the file cannot be a complete one. */
function describe({ fileSystem, directory }: Directory, number: number): BlobMeta | undefined {
  const path = `${directory}/${blobFileName(number)}`;
  const footer = Buffer.alloc(BLOB_FOOTER_BYTES);
  try {
    const sizeBytes = fileSystem.size(path) ?? 0;
    if (sizeBytes < footer.length) return undefined;
    withFile(fileSystem.open(path, 'read'), (file) => file.read(footer, sizeBytes - footer.length));
    const meta = { number, sizeBytes, ...decodeBlobFooter(footer) };
    return summaryOffsetOf(meta) < sizeBytes - footer.length ? meta : undefined;
  } catch (error) {
    throw typed(error, 'read', path);
  }
}
