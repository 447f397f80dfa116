/**
 * MurmurHash3 x86 128 (Austin Appleby, public domain): fast and well spread, but not safe against deliberate
 * collisions.
 */
import type { Hash128 } from './messages.ts';

const C1 = 0x239b961b;
const C2 = 0xab0e9789;
const C3 = 0x38b34ae5;
const C4 = 0xa1e38b93;

function finalMix(hash: number): number {
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return hash ^ (hash >>> 16);
}

const BLOCK_BYTES = 16;
const KEPT_BYTES = 4096;
const kept = new Uint8Array(KEPT_BYTES + BLOCK_BYTES);
const keptWords = new DataView(kept.buffer);
const lanes = new Uint32Array(4);

/** MurmurHash3_x86_128 of the first `length` bytes. */
export function murmur3(bytes: Uint8Array, length: number, seed: number): Hash128 {
  const input = hashInput(length);
  input.set(length === bytes.length ? bytes : bytes.subarray(0, length));
  murmur3Into(lanes, input, length, seed);
  return [lanes[0] as number, lanes[1] as number, lanes[2] as number, lanes[3] as number];
}

/** Memory for the input of the next hash. It has room for padding, so that the input is read in whole words. */
export function hashInput(length: number): Uint8Array {
  return length <= KEPT_BYTES ? kept : new Uint8Array(length + BLOCK_BYTES);
}

/** Writes the four lanes into `hash`. `input` must come from `hashInput`. */
export function murmur3Into(hash: Uint32Array | Int32Array, input: Uint8Array, length: number, seed: number): void {
  const words = input === kept ? keptWords : new DataView(input.buffer);
  for (let at = length; at < length + BLOCK_BYTES; at += 4) words.setInt32(at, 0);
  let h1 = seed | 0;
  let h2 = h1;
  let h3 = h1;
  let h4 = h1;
  for (let at = 0; ; at += BLOCK_BYTES) {
    let k1 = Math.imul(words.getInt32(at, true), C1);
    let k2 = Math.imul(words.getInt32(at + 4, true), C2);
    let k3 = Math.imul(words.getInt32(at + 8, true), C3);
    let k4 = Math.imul(words.getInt32(at + 12, true), C4);
    k1 = h1 ^ Math.imul((k1 << 15) | (k1 >>> 17), C2);
    k2 = h2 ^ Math.imul((k2 << 16) | (k2 >>> 16), C3);
    k3 = h3 ^ Math.imul((k3 << 17) | (k3 >>> 15), C4);
    k4 = h4 ^ Math.imul((k4 << 18) | (k4 >>> 14), C1);
    if (at + BLOCK_BYTES > length) return finish(hash, k1 ^ length, k2 ^ length, k3 ^ length, k4 ^ length);
    h1 = (Math.imul(((k1 << 19) | (k1 >>> 13)) + h2, 5) + 0x561ccd1b) | 0;
    h2 = (Math.imul(((k2 << 17) | (k2 >>> 15)) + h3, 5) + 0x0bcaa747) | 0;
    h3 = (Math.imul(((k3 << 15) | (k3 >>> 17)) + h4, 5) + 0x96cd1c35) | 0;
    h4 = (Math.imul(((k4 << 13) | (k4 >>> 19)) + h1, 5) + 0x32ac3b17) | 0;
  }
}

function finish(hash: Uint32Array | Int32Array, h1: number, h2: number, h3: number, h4: number): void {
  h1 = (h1 + h2 + h3 + h4) | 0;
  h2 = finalMix((h2 + h1) | 0);
  h3 = finalMix((h3 + h1) | 0);
  h4 = finalMix((h4 + h1) | 0);
  h1 = (finalMix(h1) + h2 + h3 + h4) | 0;
  hash[0] = h1;
  hash[1] = h2 + h1;
  hash[2] = h3 + h1;
  hash[3] = h4 + h1;
}
