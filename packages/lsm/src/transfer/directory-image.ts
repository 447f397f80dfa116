/** Makes the files of an engine directory from sorted entries, in memory, one table at a time. */
import { Buffer } from 'node:buffer';
import { writeLogAndManifest } from '../checkpoint.ts';
import { tableMeta } from '../compaction/job-check.ts';
import { KIND_PUT, makeInternalKey } from '../encoding/internal-key.ts';
import { CURRENT_FILE, tableFileName } from '../file-system/file-names.ts';
import type { File } from '../file-system/file-system.ts';
import { TableWriter } from '../sstable/table-writer.ts';
import { encodeCurrent } from '../version/current-file.ts';
import { stateOf } from '../version/engine-state.ts';
import { LEVELS, type TableChange } from '../version/version.ts';
import { appendingTo } from './table-image.ts';

const SEQUENCE = 1;
/** The tables are meant for scans. */
const TABLE_OPTIONS = { codec: 'snappy', blockSizeBytes: 16 * 1024, bloomBitsPerKey: 0 } as const;

export interface FileImage {
  readonly name: string;
  readonly bytes: Buffer;
}

export interface DirectoryImageOptions {
  readonly mergeOperatorName: string;
  readonly tableSizeBytes: number;
}

/** Keys must ascend. The same entries give the same bytes. */
export function* directoryImage(
  entries: Iterator<readonly [key: Buffer, value: Buffer]>,
  { mergeOperatorName, tableSizeBytes }: DirectoryImageOptions,
): Generator<FileImage> {
  const added: TableChange[] = [];
  for (let entry = entries.next(); !entry.done;) {
    const fileNumber = added.length + 1;
    const salt = [fileNumber, 0] as const;
    yield imageOf(tableFileName(fileNumber), (file) => {
      const writer = new TableWriter(file, { ...TABLE_OPTIONS, salt });
      for (; !entry.done && writer.sizeBytesEstimate < tableSizeBytes; entry = entries.next())
        writer.add(makeInternalKey(entry.value[0], SEQUENCE, KIND_PUT), entry.value[1]);
      added.push({ level: LEVELS - 1, table: tableMeta({ ...writer.finish(), fileNumber, salt, superseded: 0 }) });
    });
  }
  const state = stateOf([{ mergeOperatorName, added, nextFileNumber: added.length + 1, lastSequence: SEQUENCE }]);
  const rest: FileImage[] = [];
  const manifestNumber = writeLogAndManifest(state, (name, write) => rest.push(imageOf(name, write)));
  yield* [...rest, { name: CURRENT_FILE, bytes: encodeCurrent(manifestNumber) }];
}

function imageOf(name: string, write: (file: File) => void): FileImage {
  const pieces: Buffer[] = [];
  write(appendingTo(pieces));
  return { name, bytes: Buffer.concat(pieces) };
}
