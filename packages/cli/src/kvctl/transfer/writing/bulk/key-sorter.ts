/**
 * An external merge sort of encoded keys. Sorted runs go to one temporary file without a name, so a killed process
 * leaves nothing behind. Equal keys keep their order.
 *
 *   a run: blocks of (slot u16 | length u32 | the key's bytes)
 */
import { randomUUID } from 'node:crypto';
import { closeSync, openSync, readSync, statfsSync, unlinkSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { CliError } from '../../../../errors.ts';
import { compareKeys, type EncodedKey, keyOfBytes } from './encoded-keys.ts';

const RUN_BYTES = 32 * 1024 * 1024;
const BLOCK_BYTES = 32 * 1024;
/** The merge holds one block of each run. */
const MERGE_BYTES_MAX = 128 * 1024 * 1024;
const KEY_OVERHEAD_BYTES = 320;
const HEAD_BYTES = 6;
/** The directory may be in memory, or on the disk of a node. */
const FREE_SPACE_SHARE = 1 / 4;

/** The length and the checksum of each block. */
interface Run {
  readonly position: number;
  readonly blocks: Uint32Array;
}

export class KeySorter {
  readonly #runBytes: number;
  #runs: Run[] = [];
  #keys: EncodedKey[] = [];
  #keyBytes = 0;
  #mergeBytes = 0;
  #file: number | undefined;
  #fileBytes = 0;

  constructor(runBytes: number = RUN_BYTES) {
    this.#runBytes = runBytes;
  }

  /** Takes the key. Returns false if it has no room for more. */
  add(key: EncodedKey): boolean {
    this.#keys.push(key);
    this.#keyBytes += key.bytes.length + KEY_OVERHEAD_BYTES;
    if (this.#keyBytes < this.#runBytes) return true;
    try {
      return this.#spill();
    } catch (error) {
      if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
      return false;
    }
  }

  /** Yields all keys, once. */
  *sorted(): Generator<EncodedKey> {
    try {
      yield* merged([...this.#runs.map((run) => this.#read(run)), this.#keys.sort(compareKeys).values()]);
    } finally {
      this.close();
    }
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    [this.#file, this.#runs, this.#keys] = [undefined, [], []];
  }

  #spill(): boolean {
    const { bavail, bsize } = statfsSync(tmpdir());
    if (this.#fileBytes + this.#keyBytes > (this.#fileBytes + bavail * bsize) * FREE_SPACE_SHARE) return false;
    const [file, position, blocks] = [(this.#file ??= openNameless()), this.#fileBytes, [] as number[]];
    let largest = 0;
    for (const block of blocksOf(this.#keys.sort(compareKeys))) {
      if (writeSync(file, block, 0, block.length, this.#fileBytes) < block.length) return false;
      blocks.push(block.length, crc32(block));
      this.#fileBytes += block.length;
      largest = Math.max(largest, block.length);
    }
    this.#runs.push({ position, blocks: Uint32Array.from(blocks) });
    [this.#keys, this.#keyBytes] = [[], 0];
    return (this.#mergeBytes += largest) < MERGE_BYTES_MAX;
  }

  *#read({ position, blocks }: Run): Generator<EncodedKey> {
    for (let i = 0; i < blocks.length; i += 2) {
      const block = Buffer.allocUnsafe(blocks[i] as number);
      position += readSync(this.#file as number, block, 0, block.length, position);
      if (crc32(block) !== blocks[i + 1])
        throw new CliError(
          'CLI_BAD_INPUT',
          `a temporary file in ${tmpdir()} is corrupt; TMPDIR names another directory`,
        );
      for (let at = 0, end = 0; at < block.length; at = end) {
        end = at + HEAD_BYTES + block.readUInt32BE(at + 2);
        yield keyOfBytes(block.readUInt16BE(at), block.subarray(at + HEAD_BYTES, end));
      }
    }
  }
}

function openNameless(): number {
  const path = join(tmpdir(), `kvctl-${randomUUID()}.sort`);
  const file = openSync(path, 'wx+', 0o600);
  unlinkSync(path);
  return file;
}

function* blocksOf(keys: readonly EncodedKey[]): Generator<Buffer> {
  let [parts, length]: [Buffer[], number] = [[], 0];
  for (const [i, { slot, bytes }] of keys.entries()) {
    const head = Buffer.allocUnsafe(HEAD_BYTES);
    head.writeUInt32BE(bytes.length, head.writeUInt16BE(slot));
    parts.push(head, bytes);
    length += HEAD_BYTES + bytes.length;
    if (length < BLOCK_BYTES && i < keys.length - 1) continue;
    yield Buffer.concat(parts, length);
    [parts, length] = [[], 0];
  }
}

function* merged(runs: readonly IterableIterator<EncodedKey>[]): Generator<EncodedKey> {
  if (runs.length === 1) return yield* runs[0] as IterableIterator<EncodedKey>;
  const later = merged(runs.slice(runs.length >> 1));
  let next = later.next();
  for (const key of merged(runs.slice(0, runs.length >> 1))) {
    for (; !next.done && compareKeys(next.value, key) < 0; next = later.next()) yield next.value;
    yield key;
  }
  for (; !next.done; next = later.next()) yield next.value;
}
