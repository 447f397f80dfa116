/**
 * The user keys of a cached block without its values. A search of the block itself misses the CPU's cache at each entry
 * that it passes; a search of the directory reads a few adjacent lines. It is never stored.
 *
 *   entry   shared u8 | unshared u8 | offset of the entry in the block u16 | unshared bytes of the user key
 *
 * It is a latin1 string, because V8 keeps a string's bytes in the object itself, and a Buffer's elsewhere.
 */
import { Buffer } from 'node:buffer';
import { TRAILER_BYTES } from '../encoding/internal-key.ts';
import { type Block, EntryHeader, restartsBefore } from './block.ts';

const HEADER_BYTES = 4;
/** The search is linear. In a longer directory, the restart points would be faster. */
const DIRECTORY_BYTES_MAX = 1024;
/** A directory takes at most this share of its block. Smaller entries lie close together anyway. */
const SHARE_MAX = 1 / 4;

const header = new EntryHeader();
const scratch = Buffer.allocUnsafeSlow(DIRECTORY_BYTES_MAX);

/** Returns `undefined` for a block that gains nothing from a directory. Throws LSM_CORRUPTION. */
export function keyDirectoryOf(block: Block): string | undefined {
  const { bytes, entriesEnd } = block;
  if (entriesEnd > 0xffff) return undefined;
  const lengthMax = Math.min(DIRECTORY_BYTES_MAX, entriesEnd * SHARE_MAX);
  let length = 0;
  for (let at = 0; at < entriesEnd; at = header.end) {
    header.decode(block, at);
    const { shared, unshared, keyAt } = header;
    if ((shared | unshared) > 0xff || length + HEADER_BYTES + unshared > lengthMax) return undefined;
    scratch[length++] = shared;
    scratch[length++] = unshared;
    scratch[length++] = at >>> 8;
    scratch[length++] = at;
    for (let i = 0; i < unshared; i++) scratch[length++] = bytes[keyAt + i] as number;
  }
  return scratch.toString('latin1', 0, length);
}

/**
 * The offset at which the search for an internal key starts: all entries before it are smaller. The bytes that the entry
 * there shares with its predecessor are the first bytes of `key`.
 */
export function searchStart(block: Block, key: Buffer): number {
  const { directory } = block;
  if (directory === undefined) return block.restartAt(Math.max(0, restartsBefore(block, key) - 1));
  const soughtLength = key.length - TRAILER_BYTES;
  // As in `findInBlock`: an entry that shares more than this with a smaller one is smaller too.
  let matched = 0;
  for (let at = 0, end = 0; at < directory.length; at = end) {
    const shared = directory.charCodeAt(at);
    end = at + HEADER_BYTES + directory.charCodeAt(at + 1);
    if (shared > matched) continue;
    let next = at + HEADER_BYTES;
    for (matched = shared; next < end && matched < soughtLength; next++, matched++)
      if (directory.charCodeAt(next) !== key[matched]) break;
    if (matched === soughtLength || (next < end && directory.charCodeAt(next) > (key[matched] as number)))
      return (directory.charCodeAt(at + 2) << 8) | directory.charCodeAt(at + 3);
  }
  return block.entriesEnd;
}
