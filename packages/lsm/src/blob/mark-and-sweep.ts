/** The two jobs of garbage collection (collector.ts). Whatever cannot be read counts as live. */
import type { JobResult, MarkJob, Marks, SweepJob } from '../compaction/job.ts';
import { OutputLimits, type Pace } from '../compaction/output-limits.ts';
import { LsmError } from '../errors.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { typed, unlessLost } from '../file-system/io-error.ts';
import { auditBlobFile, visitRecords } from './blob-check.ts';
import { type BlobMeta, type IdRange, idsOverlap, rangeWith } from './blob-format.ts';
import type { Directory } from './blob-file.ts';
import { BlobScanner } from './blob-scanner.ts';
import { BlobWriter } from './blob-writer.ts';
import { readReferencedIds } from './table-references.ts';

const MARKS_PER_SLICE = 2048;

/** Finds the values that the tables refer to. Throws LSM_IO. */
export function* mark(job: MarkJob, fileSystem: FileSystem): Generator<number, Partial<JobResult>> {
  const directory = { fileSystem, directory: job.directory };
  const markers = job.files.map((file) => new Marker(directory, file));
  const unreadableTables: number[] = [];
  for (const table of job.tables) {
    const ids = unlessLost(() => readReferencedIds(directory, table));
    let marked = 0;
    for (const id of ids ?? []) {
      rangeWith(markers, id)?.mark(id);
      if (++marked % MARKS_PER_SLICE === 0) yield MARKS_PER_SLICE;
    }
    if (ids === undefined) {
      unreadableTables.push(table.fileNumber);
      for (const marker of markers) if (idsOverlap(marker, table.references)) marker.markAll();
    }
    yield table.references.length;
  }
  return { marks: markers.map(({ file, live, liveBytes }) => ({ file, live, liveBytes })), unreadableTables };
}

class Marker implements IdRange, Marks {
  readonly file: BlobMeta;
  readonly firstId: number;
  readonly lastId: number;
  live: Uint8Array | undefined;
  liveBytes = 0;
  readonly #directory: Directory;
  #index: BlobScanner | undefined;

  constructor(directory: Directory, file: BlobMeta) {
    this.#directory = directory;
    this.file = file;
    this.firstId = file.firstId;
    this.lastId = file.lastId;
    this.live = new Uint8Array(file.values);
  }

  mark(id: number): void {
    if (this.live === undefined) return;
    const position = unlessLost(() => this.#opened().positionOf(id));
    if (position === undefined) return this.markAll();
    if (this.live[position] === 0) this.liveBytes += this.#opened().sizeAt(position);
    this.live[position] = 1;
  }

  markAll(): void {
    this.live = undefined;
    this.liveBytes = this.file.recordBytes;
  }

  #opened(): BlobScanner {
    this.#index ??= new BlobScanner(this.#directory, this.file);
    return this.#index;
  }
}

/** Copies the live values to one durable file, and reads it again. Throws LSM_CORRUPTION, LSM_IO, LSM_NO_SPACE. */
export function* sweep(job: SweepJob, fileSystem: FileSystem, pace?: Pace): Generator<number, Partial<JobResult>> {
  const directory = { fileSystem, directory: job.directory };
  const limits = new OutputLimits(job, fileSystem, pace);
  const writer = new BlobWriter(fileSystem, job.directory, {
    fileNumbers: [job.fileNumber],
    fileSizeBytes: Infinity,
    isRewritten: true,
  });
  try {
    for (const { file, live } of job.inputs) {
      const reader = new BlobScanner(directory, file);
      yield* visitRecords(reader, (position) => {
        if (live?.[position] === 0) return;
        limits.take(reader.sizeAt(position));
        writer.add(reader.borrowRecord(position));
      });
    }
    writer.finish();
    fileSystem.syncDirectory(job.directory);
  } catch (error) {
    writer.abandon();
    throw typed(error, 'write', job.directory);
  }
  const output = writer.files[0] as BlobMeta;
  try {
    yield* auditBlobFile(directory, output);
  } catch (cause) {
    // No data is corrupt: the output is dropped, and the inputs stay.
    throw new LsmError('LSM_COMPACTION', `job ${job.id} cannot read its blob file`, { cause });
  }
  return { blobs: [output], bytesRead: output.recordBytes, bytesWritten: output.sizeBytes };
}
