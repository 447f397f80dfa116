/**
 * A companion is a key that kvd keeps beside a user's key. Its name begins like that of the user's key, so the same
 * rights and keyspace settings apply. It is in the same slot.
 *
 *   the start of the key's name | an infix that names the kind | hex digits | 4 characters that select the slot
 */
import { Buffer } from 'node:buffer';
import { SLOT_COUNT, slotOf } from '@kvd/ring';

const CHARACTERS = Buffer.from('0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_');
const ENDING_BYTES = 4;
/** A key has at most 64 KiB. */
const KEY_BYTES_MAX = 65_535;

/** For each slot, an ending that hashes to it. Built on first use. */
let endings: Buffer | undefined;

export class CompanionKeys {
  /** The bytes that follow the start of the user's key. */
  readonly suffixBytes: number;
  readonly #infix: Buffer;

  constructor(infix: string, digitCount: number) {
    this.#infix = Buffer.from(infix);
    this.suffixBytes = infix.length + digitCount + ENDING_BYTES;
  }

  nameOf(key: Buffer, digits: string): Buffer {
    const start = key.subarray(0, KEY_BYTES_MAX - this.suffixBytes);
    const name = Buffer.concat([start, this.#infix, Buffer.from(digits), Buffer.alloc(ENDING_BYTES)]);
    // A CRC is linear, so the ending alone makes up the difference. With a hash tag, any ending gives the right slot.
    const at = ENDING_BYTES * (slotOf(name) ^ slotOf(key));
    name.set((endings ??= findEndings()).subarray(at, at + ENDING_BYTES), name.length - ENDING_BYTES);
    return name;
  }

  digitsOf(name: Buffer): string {
    return name.toString('latin1', name.length - this.suffixBytes + this.#infix.length, name.length - ENDING_BYTES);
  }

  /** Whether the name is that of such a companion. */
  matches(bytes: Uint8Array): boolean {
    const [infix, at] = [this.#infix, bytes.length - this.suffixBytes];
    for (let i = 0; i < infix.length; i++) if (bytes[at + i] !== infix[i]) return false;
    return true;
  }

  /** The user's key. Undefined if the name is no such companion, or may have been shortened. */
  ownerOf(name: Buffer): Buffer | undefined {
    const isWhole = this.matches(name) && name.length < KEY_BYTES_MAX;
    return isWhole ? name.subarray(0, name.length - this.suffixBytes) : undefined;
  }
}

function findEndings(): Buffer {
  const [found, ending] = [Buffer.alloc(ENDING_BYTES * SLOT_COUNT), Buffer.alloc(ENDING_BYTES)];
  for (let i = 0, missing = SLOT_COUNT; missing > 0; i++) {
    for (let place = 0; place < ENDING_BYTES; place++) ending[place] = CHARACTERS[(i >> (6 * place)) & 63] as number;
    const at = ENDING_BYTES * slotOf(ending);
    if (found[at] !== 0) continue;
    found.set(ending, at);
    missing--;
  }
  return found;
}
