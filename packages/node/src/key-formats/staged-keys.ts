/**
 * A value that replaces a key, and is too large for one write, is first built in a staged key and then renamed. A staged
 * key is a companion of its target (companion-keys.ts), with 16 random hex digits.
 */
import type { Buffer } from 'node:buffer';
import { CompanionKeys } from './companion-keys.ts';

const STAGED = new CompanionKeys(':kvd:staged:', 16);

/** `random` returns 32 random bits. */
export function stagedKeyOf(key: Buffer, random: () => number): Buffer {
  return STAGED.nameOf(key, [random(), random()].map((bits) => bits.toString(16).padStart(8, '0')).join(''));
}

export function isStagedKey(key: Buffer): boolean {
  return STAGED.matches(key);
}

/** The key that a staged key is built for. Undefined for any other key, and if the name may have been shortened. */
export function targetOfStaged(key: Buffer): Buffer | undefined {
  return STAGED.ownerOf(key);
}
