/**
 * Reads one log and judges its end as a torn tail or as corruption. The records up to the first bad one are what may be
 * replayed; what is found behind it is never replayed, but it bears witness: a record there that says "durable up to D"
 * turns a bad record below D from a torn tail into damage.
 *
 * Let X be the offset of the first bad record, or 0 for a bad header. Let D be the greatest durable length claimed by
 * any valid record of the log (including those after X), by the MANIFEST, or by the next log's header. Once a later log
 * has been synced, D is the final length in that header.
 *
 *   X < D
 *       `LSM_CORRUPTION`, kind `wal-middle`; the engine does not open
 *   X ≥ D
 *       a torn tail: the log ends at X, and later records are discarded
 *   garbage after a seal at the expected position
 *       ignored
 *   no seal where the next log's header expects it
 *       later logs are discarded, unless X < D
 *   an unknown kind, format or incompatible feature with a valid CRC
 *       `LSM_INCOMPATIBLE_FORMAT`
 *   a referenced log is missing
 *       `LSM_CORRUPTION`, kind `missing`
 *   an empty, unreferenced log
 *       skipped
 *   decreasing sequences
 *       `LSM_CORRUPTION`, kind `wal-order`
 */
import type { Buffer } from 'node:buffer';
import { readUInt64LE } from '../encoding/encoding.ts';
import { LsmError } from '../errors.ts';
import type { File } from '../file-system/file-system.ts';
import { readWhole } from '../file-system/io-error.ts';
import {
  decodeLogHeader,
  isRecordAt,
  LOG_HEADER_BYTES,
  type LogHeader,
  RECORD_BATCH,
  RECORD_CLEAN_SHUTDOWN,
  RECORD_HEADER_BYTES,
  RECORD_SEAL,
} from './log-format.ts';

export interface LogRecord {
  readonly kind: number;
  readonly offset: number;
  readonly firstSequence: number;
  readonly count: number;
  /** A view into the log. */
  readonly payload: Buffer;
}

export interface LogContents {
  readonly file: string;
  readonly logNumber: number;
  /** Absent when the log was created and not one byte of it kept. */
  readonly header: LogHeader | undefined;
  readonly records: readonly LogRecord[];
  /** Where the first bad record begins, or the file's end. */
  readonly validLength: number;
  /** The file's size without the zeros at its end. The writer may have extended it (log-writer.ts). */
  readonly sizeBytes: number;
  /** The greatest `durable up to` of any whole record, those behind the first bad one included. */
  readonly durableWitness: number;
  /** Whole records behind the first bad one: writes that reached the disk out of order. */
  readonly behind: readonly LogRecord[];
  /** Its last record is a seal; or a clean shutdown, with nothing behind it. */
  readonly ending: 'open' | 'sealed' | 'clean';
}

/** Reads all of `file`. Throws LSM_IO when it cannot be read, LSM_INCOMPATIBLE_FORMAT when it is of a newer format. */
export function readLog(file: File, name: string, logNumber: number): LogContents {
  const bytes = readWhole(file, name);
  const header = decodeLogHeader(bytes, logNumber, name);
  const records: LogRecord[] = [];
  let at = header === undefined ? 0 : LOG_HEADER_BYTES;
  let durableWitness = 0;
  while (header !== undefined && isRecordAt(bytes, at, logNumber)) {
    const record = recordAt(bytes, at);
    if (record.kind > RECORD_CLEAN_SHUTDOWN) throw unknownRecord(name, record);
    records.push(record);
    durableWitness = Math.max(durableWitness, durableUpToAt(bytes, at));
    at += RECORD_HEADER_BYTES + record.payload.length;
  }
  let sizeBytes = bytes.length;
  while (sizeBytes > at && bytes[sizeBytes - 1] === 0) sizeBytes--;
  const behind = scanBehind(bytes, { from: at, to: sizeBytes }, logNumber);
  return {
    file: name,
    logNumber,
    header,
    records,
    validLength: at,
    sizeBytes,
    durableWitness: Math.max(durableWitness, behind.durableWitness),
    behind: behind.records,
    ending: endingOf(records.at(-1), at === sizeBytes),
  };
}

/** Throws LSM_CORRUPTION `wal-middle` when bytes that are known to have been durable are damaged. */
export function checkDurablePart(log: LogContents, durable: number): void {
  const known = Math.max(durable, log.durableWitness);
  if (log.validLength >= known) return;
  const message = `${log.file}: bad record at ${log.validLength}, though the log was durable up to ${known}`;
  throw new LsmError('LSM_CORRUPTION', message, { file: log.file, offset: log.validLength, kind: 'wal-middle' });
}

/** Looks for whole records of this log that start at any offset from `from` up to `to`. */
function scanBehind(
  bytes: Buffer,
  { from, to }: { from: number; to: number },
  logNumber: number,
): { durableWitness: number; records: LogRecord[] } {
  let durableWitness = 0;
  const records: LogRecord[] = [];
  for (let at = from; at < to; at++) {
    if (!isRecordAt(bytes, at, logNumber)) continue;
    durableWitness = Math.max(durableWitness, durableUpToAt(bytes, at));
    records.push(recordAt(bytes, at));
    at += RECORD_HEADER_BYTES + bytes.readUInt32LE(at + 4) - 1;
  }
  return { durableWitness, records };
}

function recordAt(bytes: Buffer, at: number): LogRecord {
  const start = at + RECORD_HEADER_BYTES;
  return {
    kind: bytes[at + 12] as number,
    offset: at,
    firstSequence: readUInt64LE(bytes, at + 24),
    count: bytes.readUInt32LE(at + 32),
    payload: bytes.subarray(start, start + bytes.readUInt32LE(at + 4)),
  };
}

function durableUpToAt(bytes: Buffer, at: number): number {
  return readUInt64LE(bytes, at + 36);
}

function endingOf(last: LogRecord | undefined, atEnd: boolean): LogContents['ending'] {
  // The next log's header says where the seal ends: what a longer file holds behind it was never written.
  if (last?.kind === RECORD_SEAL) return 'sealed';
  return last?.kind === RECORD_CLEAN_SHUTDOWN && atEnd ? 'clean' : 'open';
}

function unknownRecord(file: string, record: LogRecord): LsmError {
  const message = `${file}: record kind ${record.kind} is of a newer format`;
  return new LsmError('LSM_INCOMPATIBLE_FORMAT', message, { file, offset: record.offset });
}

/** True for records that hold writes. */
export function isBatch(record: LogRecord): boolean {
  return record.kind === RECORD_BATCH;
}
