/**
 * Runs a job and does not trust its result: what can be seen at once is checked (job-check.ts), and all of its tables
 * are read again by a job of their own (table-audit.ts), which must find what the first one said.
 *
 * The order of both is that of the task runner; nothing else of the engine waits for them.
 */
import { Buffer } from 'node:buffer';
import { LsmError } from '../errors.ts';
import { messageOf } from '../file-system/file-error.ts';
import type { TaskRunner } from '../task-runner/task-runner.ts';
import type { Timers } from '../runtime/timers.ts';
import type { TableMeta } from '../version/version.ts';
import { checkJobResult, type JobCheck } from './job-check.ts';
import type { CheckJob, CompactJob, FlushJob, JobResult, TableOutput } from './job.ts';

export interface CheckedResult {
  readonly tables: TableMeta[];
  readonly result: JobResult;
}

/** `done` gets LSM_COMPACTION for a result that is not as it should be, else what the job throws. */
export function runChecked(
  tasks: TaskRunner,
  job: FlushJob | CompactJob,
  check: JobCheck & { readonly timers: Pick<Timers, 'defer'> },
  done: (error: unknown, checked?: CheckedResult) => void,
): void {
  tasks.run(job, (error, result) => {
    if (result === undefined) return done(error ?? new Error('the task runner gave neither result nor error'));
    const work = checkJobResult(job, result, check);
    const goOn = (): void => {
      let step: IteratorResult<void, TableMeta[]>;
      try {
        step = work.next();
      } catch (problem) {
        return done(problem);
      }
      if (!step.done) return check.timers.defer(goOn);
      const checked = { tables: step.value, result };
      if (checked.tables.length === 0) done(undefined, checked);
      else audit(tasks, job, checked, done);
    };
    goOn();
  });
}

function audit(
  tasks: TaskRunner,
  job: FlushJob | CompactJob,
  checked: CheckedResult,
  done: (error: unknown, checked?: CheckedResult) => void,
): void {
  const claimed = checked.result.tables;
  const tables = claimed.map(({ fileNumber, sizeBytes, salt }) => ({ fileNumber, sizeBytes, salt, globalSequence: 0 }));
  const { type, id, directory } = job;
  const check: CheckJob = {
    type: 'check',
    id,
    of: type,
    directory,
    extensionModules: [],
    tables,
    blobs: checked.result.blobs,
  };
  tasks.run(check, (error, found) => {
    try {
      if (found === undefined) throw refused(error ?? new Error('the task runner gave neither result nor error'));
      for (const [i, table] of claimed.entries()) compare(table, found.tables[i]);
    } catch (problem) {
      done(problem);
      return;
    }
    done(undefined, checked);
  });
}

const NUMBERS = ['fileNumber', 'sizeBytes', 'entries', 'deletes', 'rangeDeletes', 'checksum'] as const;
const SEQUENCES = ['smallestSequence', 'largestSequence'] as const;

function compare(claimed: TableOutput, found: TableOutput | undefined): void {
  for (const name of [...NUMBERS, ...SEQUENCES]) {
    if (claimed[name] === found?.[name]) continue;
    throw refused(`table ${claimed.fileNumber} has ${name} ${found?.[name]}, the job said ${claimed[name]}`);
  }
  for (const name of ['recordBytes', 'firstId', 'lastId', 'offset', 'length'] as const) {
    if (claimed.references?.[name] === found?.references?.[name]) continue;
    throw refused(`table ${claimed.fileNumber} has other references than the job said`);
  }
  for (const name of ['smallest', 'largest'] as const) {
    if (Buffer.compare(claimed[name], found?.[name] as Uint8Array) === 0) continue;
    throw refused(`table ${claimed.fileNumber} has another ${name} key than the job said`);
  }
}

/** The error is not reported as damage: the outputs are dropped, and the inputs are as good as before. */
function refused(cause: unknown): LsmError {
  const why = messageOf(cause);
  return new LsmError('LSM_COMPACTION', `background job refused: ${why}`, { cause });
}
