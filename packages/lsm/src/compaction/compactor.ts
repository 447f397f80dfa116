/**
 * Runs a job: reads a sealed memtable or runs of tables in order, keeps what key-fold.ts keeps, and writes new tables.
 * Reads and writes nothing but the files that the job names.
 *
 * A job can be done in slices, with other work between them. The result is accepted only if it accounts for every entry: as
 * many read as the inputs say they hold, and all of them written, dropped or folded. A read that fails fails the job; it is
 * never taken for the end of the input.
 */
import { Buffer } from 'node:buffer';
import { mark, sweep } from '../blob/mark-and-sweep.ts';
import { copyBytes } from '../encoding/copy-bytes.ts';
import { LsmError } from '../errors.ts';
import { messageOf } from '../file-system/file-error.ts';
import type { FileSystem } from '../file-system/file-system.ts';
import { kindAt, sequenceAt, TRAILER_BYTES } from '../encoding/internal-key.ts';
import { compareRanges } from '../encoding/key-order.ts';
import { type MergeOperator, mergeOperator } from '../merge-operator.ts';
import { fragmentsOf } from '../range-delete/fragment.ts';
import { atOnce } from '../sstable/table-check.ts';
import { type CompactionFilter, compactionFilter } from './compaction-filter.ts';
import { type JobInput, openInput } from './job-input.ts';
import type { Job, WritingJob, JobResult } from './job.ts';
import { JobOutputs } from './job-outputs.ts';
import { KeyFold } from './key-fold.ts';
import { FragmentWalk, foldFragments } from './range-fold.ts';
import { auditTables } from './table-audit.ts';

/** About a millisecond of work. Each entry counts as a fixed number of bytes in addition to its own. */
const SLICE_BYTES = 128 * 1024;
const ENTRY_COST_BYTES = 128;

const NOTHING_DONE = {
  tables: [],
  entriesIn: 0,
  entriesDropped: 0,
  entriesFolded: 0,
  rangeDeletesIn: 0,
  bytesRead: 0,
  bytesWritten: 0,
};

export interface JobDependencies {
  readonly fileSystem: FileSystem;
  /** For the result: worker_threads.threadId, 0 on the main thread. */
  readonly threadId: number;
  /** Called with the bytes just done, and waits as long as the rate requires. If absent, jobs run at full speed. */
  readonly pace?: (bytes: number, bytesPerSecond: number) => void;
}

/**
 * Throws LSM_CORRUPTION when an input is damaged, LSM_IO and LSM_NO_SPACE of the disk, LSM_COMPACTION when the job cannot
 * be done as given, LSM_OPTIONS for an unknown merge operator. On failure its output tables are deleted.
 */
export function runJob(job: Job, dependencies: JobDependencies): JobResult {
  return atOnce(jobInSlices(job, dependencies));
}

/**
 * Like `runJob`, but the caller can pause between slices. A slice takes about a millisecond, the end of a table a few
 * more.
 */
export function* jobInSlices(job: Job, { fileSystem, threadId, pace }: JobDependencies): Generator<number, JobResult> {
  if (job.type === 'check') return { ...NOTHING_DONE, ...(yield* auditTables(job, fileSystem)), threadId };
  if (job.type === 'mark') return { ...NOTHING_DONE, ...(yield* mark(job, fileSystem)), threadId };
  if (job.type === 'sweep') return { ...NOTHING_DONE, ...(yield* sweep(job, fileSystem, pace)), threadId };
  const outputs = new JobOutputs(job, fileSystem, pace);
  const input = openInput(job, fileSystem);
  try {
    yield* input.preparation ?? [];
    const counts = yield* rewrite(job, input, outputs);
    const bytesRead = input.bytesRead();
    checkAccount(job, input, counts, outputs);
    outputs.finish();
    const { tables, blobs } = outputs;
    const bytesWritten = [...tables, ...blobs].reduce((sum, file) => sum + file.sizeBytes, 0);
    const losses = input.losses === undefined ? undefined : { losses: input.losses };
    return { tables, blobs, ...counts, ...losses, bytesRead, bytesWritten, threadId };
  } catch (error) {
    outputs.abandon();
    throw error instanceof LsmError ? error : unforeseen(job, error);
  } finally {
    input.close();
  }
}

function unforeseen(job: WritingJob, cause: unknown): LsmError {
  const message = messageOf(cause);
  return new LsmError('LSM_COMPACTION', `job ${job.id} failed: ${message}`, { cause });
}

type Counts = Pick<JobResult, 'entriesIn' | 'entriesDropped' | 'entriesFolded' | 'rangeDeletesIn'>;

function* rewrite(
  job: WritingJob,
  { iterator: input, rangeDeletes, readBlob }: JobInput,
  outputs: JobOutputs,
): Generator<number, Counts> {
  const bottommost = job.type === 'compact' && job.bottommost;
  const fragments = fragmentsOf(rangeDeletes);
  const walk = fragments.length === 0 ? undefined : new FragmentWalk(fragments);
  outputs.setRangeDeletes(foldFragments(fragments, { snapshots: job.snapshots, bottommost }));
  const fold = new KeyFold({
    snapshots: job.snapshots,
    bottommost,
    operator: operatorOf(job),
    filter: filterOf(job),
    readBlob,
    emit: (key, value) => outputs.add(key, value),
  });
  let entriesIn = 0;
  let sliceBytes = 0;
  let userKey: Buffer | undefined;
  for (input.seekToFirst(); input.valid(); input.next()) {
    const key = input.key();
    entriesIn++;
    if (userKey === undefined || !startsSame(key, userKey)) {
      fold.finishKey();
      userKey = userKeyInto(userKey, key);
      outputs.betweenKeys(userKey);
      fold.startKey(userKey, walk?.sequencesAt(userKey));
    }
    const value = input.value();
    fold.add(key, sequenceAt(key, key.length), kindAt(key, key.length), value);
    sliceBytes += key.length + value.length + ENTRY_COST_BYTES;
    if (sliceBytes < SLICE_BYTES) continue;
    yield sliceBytes;
    sliceBytes = 0;
  }
  fold.finishKey();
  return { entriesIn, entriesDropped: fold.dropped, entriesFolded: fold.folded, rangeDeletesIn: rangeDeletes.length };
}

/** The user key, in the memory of the one before if it fits: a new buffer for each key would be a tenth of the job. */
function userKeyInto(previous: Buffer | undefined, internalKey: Buffer): Buffer {
  const length = internalKey.length - TRAILER_BYTES;
  const target = previous?.length === length ? previous : Buffer.allocUnsafe(length);
  copyBytes(internalKey, 0, target, 0, length);
  return target;
}

function startsSame(internalKey: Buffer, userKey: Buffer): boolean {
  const length = userKey.length;
  return (
    internalKey.length === length + TRAILER_BYTES && compareRanges(internalKey, 0, length, userKey, 0, length) === 0
  );
}

function operatorOf(job: WritingJob): MergeOperator | undefined {
  const name = job.mergeOperatorName;
  if (name === undefined || name === '') return undefined;
  const operator = mergeOperator(name);
  if (operator === undefined) throw new LsmError('LSM_OPTIONS', `merge operator ${name} is not known`);
  return operator;
}

function filterOf(job: WritingJob): CompactionFilter | undefined {
  if (job.type === 'flush' || job.compactionFilterName === undefined) return undefined;
  const filter = compactionFilter(job.compactionFilterName);
  if (filter === undefined)
    throw new LsmError('LSM_OPTIONS', `compaction filter ${job.compactionFilterName} is not known`);
  return filter;
}

function checkAccount(job: WritingJob, input: JobInput, counts: Counts, outputs: JobOutputs): void {
  if (input.entries !== undefined && counts.entriesIn !== input.entries) {
    const what = `job ${job.id} read ${counts.entriesIn} entries of tables that hold ${input.entries}`;
    throw new LsmError('LSM_CORRUPTION', what, { kind: 'entries' });
  }
  const accounted = outputs.entries + counts.entriesDropped + counts.entriesFolded;
  if (accounted === counts.entriesIn) return;
  throw new LsmError('LSM_COMPACTION', `job ${job.id} read ${counts.entriesIn} entries and accounts for ${accounted}`);
}
