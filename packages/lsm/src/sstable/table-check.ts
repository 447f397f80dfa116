/**
 * Reads all of a table and compares it with what is said of it: checksum of the file, number and order of entries, first
 * and last key. In slices, so that whoever calls can pause between them.
 */
import { Buffer } from 'node:buffer';
import { crc32 } from '../encoding/checksum.ts';
import { corruptFile, LsmError } from '../errors.ts';
import type { File, FileSystem } from '../file-system/file-system.ts';
import { compareKeys } from '../encoding/key-order.ts';
import { typed } from '../file-system/io-error.ts';
import { decodeFooter, FOOTER_BYTES, type Footer } from './format.ts';
import { createReadCounters } from './read-counters.ts';
import { TableReader } from './table-reader.ts';

const SLICE_BYTES = 256 * 1024;
/** About a millisecond of work, as the bytes above. */
const ENTRIES_PER_SLICE = 1024;

export interface CheckedTable {
  readonly fileSystem: FileSystem;
  readonly path: string;
  readonly sizeBytes: number;
  readonly salt: readonly [number, number];
}

/** Gives the bytes read so far after each slice; at the end the CRC-32 of the file. Throws LSM_IO, LSM_CORRUPTION. */
export function* checksumInSlices({ fileSystem, path, sizeBytes }: CheckedTable): Generator<number, number> {
  let checksum = 0;
  const file = guarded(path, () => fileSystem.open(path, 'read'));
  try {
    const buffer = Buffer.allocUnsafe(SLICE_BYTES);
    for (let at = 0; at < sizeBytes; at += SLICE_BYTES) {
      const part = buffer.subarray(0, Math.min(SLICE_BYTES, sizeBytes - at));
      readWhole(file, part, { path, at, sizeBytes });
      checksum = crc32(part, checksum);
      yield part.length;
    }
  } finally {
    closeRead(file);
  }
  return checksum;
}

/** Walks all entries, through their checksums. Gives 0 after each slice; at the end the reader's properties and count. */
export function* entriesInSlices(table: CheckedTable): Generator<number, TableReader> {
  const reader = TableReader.openSync({ ...table, counters: createReadCounters() });
  try {
    const iterator = reader.iterator({ fillCache: false });
    let before: Buffer | undefined;
    let entries = 0;
    for (iterator.seekToFirst(); iterator.valid(); iterator.next()) {
      const key = iterator.key();
      if (before !== undefined && compareKeys(before, key) >= 0)
        throw corruptFile(table.path, 'order', 'has entries out of order');
      before = Buffer.from(key);
      iterator.value();
      entries++;
      if (entries % ENTRIES_PER_SLICE === 0) yield 0;
    }
    const expected = reader.properties.entries;
    if (entries !== expected) throw corruptFile(table.path, 'entries', `has ${entries} entries, not ${expected}`);
    return reader;
  } finally {
    reader.close();
  }
}

/** Runs a check without pauses. */
export function atOnce<T>(check: Generator<number, T>): T {
  for (;;) {
    const { done, value } = check.next();
    if (done === true) return value as T;
  }
}

/** Runs a check, with `pause` after each slice. Where that throws, the check ends and closes its file. */
export async function inTurns<T>(check: Generator<number, T>, pause: (bytes: number) => Promise<void>): Promise<T> {
  try {
    let step = check.next();
    for (; step.done !== true; step = check.next()) await pause(step.value);
    return step.value;
  } finally {
    check.return(undefined as never);
  }
}

/** The footer of a table of which nothing is known. Throws LSM_IO, LSM_CORRUPTION, LSM_INCOMPATIBLE_FORMAT. */
export function footerOf(fileSystem: FileSystem, path: string): { footer: Footer; sizeBytes: number } {
  const file = guarded(path, () => fileSystem.open(path, 'read'));
  try {
    const sizeBytes = guarded(path, () => file.size());
    if (sizeBytes < FOOTER_BYTES) throw corruptFile(path, 'size', `has ${sizeBytes} bytes`);
    const bytes = Buffer.alloc(FOOTER_BYTES);
    readWhole(file, bytes, { path, at: sizeBytes - FOOTER_BYTES, sizeBytes });
    return { footer: decodeFooter(bytes, path), sizeBytes };
  } finally {
    closeRead(file);
  }
}

/** A file that is too short is damaged; a read that ends before its file does is the disk's fault. */
function readWhole(file: File, target: Buffer, place: { path: string; at: number; sizeBytes: number }): void {
  const { path, at, sizeBytes } = place;
  const count = guarded(path, () => file.read(target, at));
  if (count === target.length) return;
  if (guarded(path, () => file.size()) < sizeBytes) throw corruptFile(path, 'size', `ends before ${sizeBytes}`);
  const message = `read ${count} of ${target.length} bytes of ${path} at ${at}`;
  throw new LsmError('LSM_IO', message, { file: path, offset: at, kind: 'short-read' });
}

/** Nothing was written, so nothing is lost when that fails. */
function closeRead(file: File): void {
  try {
    file.close();
  } catch {
    // A failed close does not affect what was read.
  }
}

function guarded<T>(path: string, call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw typed(error, 'read', path);
  }
}
