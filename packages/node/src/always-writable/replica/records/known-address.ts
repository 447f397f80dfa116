/**
 * Checks addresses from other nodes before they become engine keys. An invalid address could otherwise name the
 * node-local area, or a record that counts in its slot's leaf but appears in no listing of the slot.
 *
 * A record belongs to one generation of its database. A record of an older generation was dropped by a FLUSH that its
 * sender has not heard of, and must not come back. A record of a newer generation would be stored beside the generation
 * that this node still considers current. Both are refused, and the two nodes compare their generations.
 */
import { Buffer } from 'node:buffer';
import { KEY_BYTES_MAX } from '@kvd/lsm';
import {
  hintPrefix,
  databaseOfAddress,
  FAMILY,
  familyPrefix,
  generationOfAddress,
  isRecordAddress,
  localKey,
} from '@kvd/replication';
import { STORED_DATABASES } from '../../../key-formats/request-keys.ts';

/** Slot, database, generation: what an address begins with. In an engine key, the family byte follows. */
export const PLACE_BYTES = 8;

/** What the keys of hints and indexes add to an address at most: a member's name, a score or a time. */
const SUFFIX_BYTES_MAX = 64;

/** Whether the record, its hints and its index entries all get keys that the engine takes. Only a long element's do not. */
export function fitsEngine(address: Uint8Array): boolean {
  const bytesMax = KEY_BYTES_MAX - SUFFIX_BYTES_MAX;
  // Escaping in a hint's key at most doubles the length.
  return 2 * address.length < bytesMax || hintPrefix(address).length <= bytesMax;
}

/** In which generation each database is, as this node knows it. */
export interface Generations {
  generationOf(database: number): number;
}

/** Why nothing may be kept under the address, in the words of `replicate-reply`; '' when it may. */
export type AddressProblem = '' | 'corrupt' | 'generation';

export function addressProblem(address: Uint8Array, generations: Generations): AddressProblem {
  const database = databaseOfAddress(address);
  if (database >= STORED_DATABASES || !isRecordAddress(address)) return 'corrupt';
  return generationOfAddress(address) === generations.generationOf(database) ? '' : 'generation';
}

/** Whether this is a valid record address in an existing database, in any generation. */
export function isAddress(address: Uint8Array): boolean {
  return isRecordAddress(address) && databaseOfAddress(address) < STORED_DATABASES;
}

/** Whether the address is in its database's current generation. The address must be valid. */
export function isCurrent(address: Uint8Array, generations: Generations): boolean {
  return generationOfAddress(address) === generations.generationOf(databaseOfAddress(address));
}

/** The first key that a generation of the database can have in a slot. */
export function placeOf(slot: number, keyspace: number, generation: number): Buffer {
  return familyPrefix({ slot, keyspace, generation }, FAMILY.records).subarray(0, PLACE_BYTES);
}

/** The prefix of the node-local entries with that name for one generation of a database. */
export function generationPrefix(name: Buffer, database: number, generation: number): Buffer {
  const place = Buffer.allocUnsafe(6);
  place.writeUInt16BE(database, 0);
  place.writeUInt32BE(generation, 2);
  return localKey(FAMILY.nodeState, Buffer.concat([name, place]));
}
