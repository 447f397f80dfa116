/**
 * Reads again what is known to be on disk of a log that may still be written to: every record up to there must be whole and in
 * its place. What comes behind is the writer's.
 */
import { Buffer } from 'node:buffer';
import { LsmError } from '../errors.ts';
import { logFileName } from '../file-system/file-names.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import { typed } from '../file-system/io-error.ts';
import type { LogState } from '../version/version-edit.ts';
import { BatchReader } from '../writes/write-batch.ts';
import { decodeLogHeader, isRecordAt, LOG_HEADER_BYTES, RECORD_BATCH, RECORD_HEADER_BYTES } from './log-format.ts';

const SLICE_BYTES = 256 * 1024;

/** Gives the bytes read after each slice; at the end the number of entries. Throws LSM_CORRUPTION (`wal-middle`, `batch`), LSM_IO. */
export function* logInSlices(
  fileSystem: FileSystem,
  directory: string,
  { number, durableLength }: LogState,
): Generator<number, number> {
  const file = logFileName(number);
  const bytes = yield* readInSlices(fileSystem, `${directory}/${file}`, durableLength);
  let at = decodeLogHeader(bytes, number, file) === undefined ? 0 : LOG_HEADER_BYTES;
  let entries = 0;
  for (let checked = at; at < bytes.length;) {
    if (at === 0 || !isRecordAt(bytes, at, number)) throw damaged(file, at, durableLength);
    const end = at + RECORD_HEADER_BYTES + bytes.readUInt32LE(at + 4);
    const count = bytes.readUInt32LE(at + 32);
    if (bytes[at + 12] === RECORD_BATCH)
      checkBatch(bytes.subarray(at + RECORD_HEADER_BYTES, end), count, { file, offset: at });
    entries += count;
    at = end;
    if (at - checked < SLICE_BYTES) continue;
    checked = at;
    yield 0;
  }
  return entries;
}

/** Throws LSM_CORRUPTION (`batch`) when a batch does not hold the entries that its record says. */
export function checkBatch(payload: Buffer, count: number, { file, offset }: { file: string; offset: number }): void {
  const reader = new BatchReader().reset(payload);
  let entries = 0;
  while (reader.next()) entries++;
  if (entries === count) return;
  const message = `${file}: the batch at ${offset} holds ${entries} entries, not ${count}`;
  throw new LsmError('LSM_CORRUPTION', message, { file, offset, kind: 'batch' });
}

function* readInSlices(fileSystem: FileSystem, path: string, length: number): Generator<number, Buffer> {
  let file: File | undefined;
  try {
    file = fileSystem.open(path, 'read');
    const bytes = Buffer.allocUnsafeSlow(Math.min(length, file.size()));
    for (let at = 0; at < bytes.length;) {
      const count = file.read(bytes.subarray(at, at + SLICE_BYTES), at);
      if (count === 0) throw new LsmError('LSM_IO', `${path} cannot be read at ${at}`, { file: path, offset: at });
      at += count;
      yield count;
    }
    if (bytes.length < length) throw damaged(path, bytes.length, length);
    return bytes;
  } catch (error) {
    throw typed(error, 'read', path);
  } finally {
    file?.close();
  }
}

function damaged(file: string, offset: number, durable: number): LsmError {
  const message = `${file}: bad record at ${offset}, though the log was durable up to ${durable}`;
  return new LsmError('LSM_CORRUPTION', message, { file, offset, kind: 'wal-middle' });
}
