/** Checks and reads RDB files for an import. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { checkRdb, NodeError, type RdbSummary, readRdb } from '@kvd/node/rdb';
import { AOF_ADVICE, badInput, type CheckedFile, type ImportFile } from './import-file.ts';
import { STRING_BYTES_MAX } from '../../key-data.ts';

/** A command, a timestamp, or a line of the manifest. */
const AOF_START = /^(?:\*\d+\r\n|#TS:|file \S+ seq )/;

const RDB_START = /^(?:REDIS|VALKEY)/;

type CheckedRdb = CheckedFile & Pick<RdbSummary, 'hasFieldExpiry'>;

/** Throws CliError CLI_BAD_INPUT. */
export async function checkRdbFile(file: ImportFile, signal: AbortSignal): Promise<CheckedRdb> {
  const aofError = badInput(
    `${file.name} is part of an append-only file (AOF), which kvctl does not read; ${AOF_ADVICE}`,
  );
  if (AOF_START.test(file.read(0, 0).toString('latin1', 0, 300))) throw aofError;
  if (file.read(0, 0).toString('latin1', 0, 4) === 'PK\x03\x04')
    throw badInput(`${file.name} is a ZIP archive or a workbook; unpack it, or save the sheet as "CSV UTF-8"`);
  if (!RDB_START.test(file.read(0, 0).toString('latin1', 0, 6)))
    throw badInput(
      `${file.name} is not an RDB file, a file of "kvctl export" or a CSV file; nothing was imported. If it is CSV, give it a name that ends with .csv`,
    );
  const steps = checkRdb(file, STRING_BYTES_MAX);
  try {
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done && step.value.isAofBase) throw aofError;
      if (step.done) return checkedOf(file, step.value);
      await nextTurn();
      signal.throwIfAborted();
    }
  } catch (cause) {
    if (!(cause instanceof NodeError)) throw cause;
    throw badInput(
      `${file.name} is not a valid RDB file: ${cause.message}; nothing was imported. If Redis can load it, import from that server with --from`,
      cause,
    );
  }
}

/** The database that the replication stream is in after this snapshot. A primary begins with SELECT anyway. */
export function streamDatabaseOf(file: ImportFile): number {
  try {
    for (const entry of readRdb(file, STRING_BYTES_MAX)) {
      if (entry.kind !== 'aux') break;
      if (entry.name === 'repl-stream-db') return Math.max(0, Number(entry.value));
    }
  } catch (error) {
    // `check` reports it.
    if (!(error instanceof NodeError)) throw error;
  }
  return 0;
}

function checkedOf(file: ImportFile, { keys, libraries, extras, hasFieldExpiry }: RdbSummary): CheckedRdb {
  return {
    file,
    hasFieldExpiry,
    keyCount: keys,
    libraries: [...(libraries?.values() ?? [])],
    extras: extras.filter((extra) => !libraries?.has(extra)),
    *keys() {
      for (const entry of readRdb(file, STRING_BYTES_MAX)) if (entry.kind === 'key') yield entry;
    },
  };
}
