/**
 * A value that replaces a key, and is too large for one write, is first built in a staged key and then renamed. The name
 * of a staged key begins like that of its target, so the same rights and keyspace settings apply. It is in the same slot.
 *
 *   the start of the target's name | `:kvd:staged:` | 16 random hex digits | 4 characters that select the slot
 */
import { Buffer } from 'node:buffer';
import { slotOf } from '@kvd/ring';

const INFIX = ':kvd:staged:';
const SUFFIX_BYTES = INFIX.length + 20;
const CHARACTERS = Buffer.from('0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_');
/** A key has at most 64 KiB. */
const START_BYTES = 65_535 - SUFFIX_BYTES;

/** `random` returns 32 random bits. */
export function stagedKeyOf(key: Buffer, random: () => number): Buffer {
  const digits = [random(), random()].map((bits) => bits.toString(16).padStart(8, '0')).join('');
  const staged = Buffer.concat([key.subarray(0, START_BYTES), Buffer.from(`${INFIX}${digits}\0\0\0\0`)]);
  const ending = staged.subarray(-4);
  // A CRC is linear, so the search hashes only the ending. In a name with a hash tag, any ending gives the right slot.
  const difference = slotOf(staged) ^ slotOf(key);
  for (let i = 0; ; i++) {
    for (let place = 0; place < 4; place++) ending[place] = CHARACTERS[(i >> (6 * place)) & 63] as number;
    if (slotOf(ending) === difference) return staged;
  }
}

export function isStagedKey(key: Buffer): boolean {
  const at = key.length - SUFFIX_BYTES;
  return key[at] === INFIX.charCodeAt(0) && key.toString('latin1', at, at + INFIX.length) === INFIX;
}

/** The key that a staged key is built for. Undefined for any other key, and if the name may have been shortened. */
export function targetOfStaged(key: Buffer): Buffer | undefined {
  const length = key.length - SUFFIX_BYTES;
  return isStagedKey(key) && length < START_BYTES ? key.subarray(0, length) : undefined;
}
