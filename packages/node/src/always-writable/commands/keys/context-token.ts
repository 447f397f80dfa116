/**
 * Contexts as clients hold them: opaque text, good for one key of one database of this cluster, until that is emptied.
 * docs/internals/formats.md "Context tokens".
 *
 *   base64url of   version u8 | database u16 | key hash 8 | what was seen | MAC 16
 *
 * The hash's seed has the database's generation in it: a token from before a FLUSH looks like that of another key.
 *
 * The MAC is there so that a context is only ever what some node has said: one made up by a client could claim to have seen
 * writes that it has not, and a write under it would drop them everywhere. Its key is the cluster's, so that a token of one
 * node is good at all of them.
 */
import { Buffer } from 'node:buffer';
import { decodeSeen, leafBytes, memberNumberOf, murmur3, type VersionVector } from '@kvd/replication';
import type { DatabaseServices } from '../../../database/database.ts';
import { isSameSecret } from '../../../runtime/constant-time.ts';
import { entryOf } from '../key-requests.ts';

/** This value is on the wire. */
const TOKEN_VERSION = 1;
const KEY_HASH_BYTES = 8;
const KEY_HASH_SEED = 0x746f6b65;
const MAC_BYTES = 16;
const VECTOR_AT = 3 + KEY_HASH_BYTES;
/** The longest token text: far longer than the vector of any record needs. */
const TOKEN_BYTES_MAX = 16 * 1024;

/** `seen`: as `encodeSeen` of @kvd/replication makes it. */
export function sealContext(services: DatabaseServices, key: Uint8Array, seen: Uint8Array): string {
  const head = Buffer.alloc(VECTOR_AT);
  head.writeUInt8(TOKEN_VERSION, 0);
  head.writeUInt16BE(services.database, 1);
  head.set(keyHash(services, key), 3);
  const body = Buffer.concat([head, seen]);
  return Buffer.concat([body, macOf(services, body)]).toString('base64url');
}

/** What the token says was seen, encoded; or why it is not taken, in words for the client. */
export function openContext(services: DatabaseServices, key: Uint8Array, token: Buffer): Uint8Array | string {
  const bytes = bytesOf(token);
  if (bytes === undefined || bytes.length < VECTOR_AT + 1 + MAC_BYTES) return DAMAGED;
  if (bytes[0] !== TOKEN_VERSION)
    return `kvd: the context is invalid, or from another version of kvd (${bytes[0]}); KVD.GET the key again at this node`;
  const body = bytes.subarray(0, bytes.length - MAC_BYTES);
  if (!isSameSecret(macOf(services, body), bytes.subarray(body.length))) return DAMAGED;
  const isOfKey = keyHash(services, key).equals(body.subarray(3, VECTOR_AT));
  if (!isOfKey || body.readUInt16BE(1) !== services.database) return OF_ANOTHER_KEY;
  const seen = body.subarray(VECTOR_AT);
  return unknownMemberIn(services, decodeSeen(seen).vector) ?? seen;
}

const DAMAGED =
  'kvd: the context is invalid, or from another cluster; pass it exactly as KVD.GET, KVD.PUT or KVD.DEL returned it';
const OF_ANOTHER_KEY = 'kvd: the context belongs to another key; use the one that KVD.GET returns for this key';

/**
 * Refuses a vector that names a member that was never in the ring: those writes were never made. Members that have left
 * are accepted, because their values still exist.
 */
function unknownMemberIn(services: DatabaseServices, vector: VersionVector): string | undefined {
  const { lastNumber } = services.ring();
  for (let i = 0; i < vector.size; i++) {
    const number = memberNumberOf(vector.actorAt(i));
    if (number > lastNumber) {
      return `kvd: the context names a write of member ${number}, which has never been in the ring; KVD.GET the key again`;
    }
  }
  return undefined;
}

/** Accepts only the canonical text of a token: one with a changed bit or trailing characters is another token. */
function bytesOf(token: Buffer): Buffer | undefined {
  if (token.length > TOKEN_BYTES_MAX) return undefined;
  const text = token.toString('latin1');
  const bytes = Buffer.from(text, 'base64url');
  return bytes.toString('base64url') === text ? bytes : undefined;
}

function keyHash(services: DatabaseServices, key: Uint8Array): Buffer {
  const seed = (KEY_HASH_SEED ^ services.generation()) >>> 0;
  return Buffer.from(leafBytes(murmur3(key, key.length, seed))).subarray(0, KEY_HASH_BYTES);
}

function macOf(services: DatabaseServices, body: Uint8Array): Buffer {
  return services.runtime.mac(entryOf(services).contextKey(), body).subarray(0, MAC_BYTES);
}
