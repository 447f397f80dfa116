/**
 * A write with a request id stores its replies in a request key, in the same atomic write as its changes
 * (database/executor/request-record.ts). A request key is a companion of the write's first key (companion-keys.ts), with
 * the hash of the id as its 32 hex digits.
 *
 * It is a string with a deadline, so it is replicated, repaired, moved and removed like any other. But it is no user's
 * data: counts, scans, size limits, events, backups and change logs leave it out.
 *
 * A flush keeps it, so that a retry does not run again. In an always-writable database `d`, it is therefore stored in
 * the internal database 16 + `d`, which stays in generation 0. For a consistent one, see consistent/pages/addresses.ts.
 */
import { Buffer } from 'node:buffer';
import { DATABASES, databaseOfAddress } from '@kvd/replication';
import { addressOfKey, REQUEST_WINDOW_MS } from '@kvd/replication/internal';
import { CompanionKeys } from './companion-keys.ts';

const REQUESTS = new CompanionKeys(':kvd:request:', 32);
/** The number of databases in the addresses of records: those of the users, and one for the request keys of each. */
export const STORED_DATABASES: number = 2 * DATABASES;

/** A request key outlives the window, because a late retry may wait in a queue, and clocks differ. */
export const REQUEST_KEPT_MS: number = REQUEST_WINDOW_MS + 30_000;

/** No shorter key is a request key. */
export const REQUEST_KEY_BYTES_MIN: number = REQUESTS.suffixBytes;

/** `token` is the 16-byte hash of the id. */
export function requestKeyOf(key: Buffer, token: Uint8Array): Buffer {
  return REQUESTS.nameOf(key, Buffer.from(token).toString('hex'));
}

export function tokenOfRequestKey(key: Buffer): Uint8Array {
  return Buffer.from(REQUESTS.digitsOf(key), 'hex');
}

export function isRequestKey(key: Uint8Array): boolean {
  return REQUESTS.matches(key);
}

/** The address of a key of an always-writable database, which may be a request key. */
export function addressOfAnyKey(slot: number, database: number, generation: number, key: Uint8Array): Buffer {
  return key.length >= REQUEST_KEY_BYTES_MIN && isRequestKey(key)
    ? addressOfKey(slot, DATABASES + database, 0, key)
    : addressOfKey(slot, database, generation, key);
}

export function isRequestAddress(address: Uint8Array): boolean {
  return databaseOfAddress(address) >= DATABASES;
}
