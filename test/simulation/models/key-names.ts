/**
 * Keys as the history names them: the key itself in database 0, `3/key` in database 3. The first letter of the key says what is done
 * with it (workloads/names.ts). Drawn keys have no slash.
 */
import { databaseOfAddress, decodeAddress, encodeAddress, generationOfAddress } from '@kvd/replication';
import { slotOf } from '@kvd/ring';
import { onlySlotOf } from '../../../packages/node/src/cluster/databases/database-layout.ts';

export function keyName(database: number, key: Uint8Array): string {
  const text = Buffer.from(key.buffer, key.byteOffset, key.byteLength).toString('latin1');
  return database === 0 ? text : `${database}/${text}`;
}

/** Of a part of a collection: the key, and behind `#` its type and name, in hex. */
export function nameOfAddress(address: Uint8Array): string {
  const { key, subkey } = decodeAddress(address);
  const name = keyName(databaseOfAddress(address), key);
  return subkey.length === 0 ? name : `${name}#${Buffer.from(subkey).toString('hex')}`;
}

export interface NamedKey {
  readonly database: number;
  readonly key: string;
}

export function keyOfName(name: string): NamedKey {
  const slash = name.indexOf('/');
  return slash < 0
    ? { database: 0, key: name }
    : { database: Number(name.slice(0, slash)), key: name.slice(slash + 1) };
}

export function addressOfName(name: string, generation: number): Buffer {
  const { database, key } = keyOfName(name);
  const bytes = Buffer.from(key, 'latin1');
  return encodeAddress({
    slot: onlySlotOf(database, generation) ?? slotOf(bytes),
    keyspace: database,
    generation,
    key: bytes,
    subkey: Buffer.alloc(0),
  });
}

/** Whether it is one of those keys: `n` for counters, and so on. */
export function isOfKind(name: string, letter: string): boolean {
  return name.startsWith(letter, name.indexOf('/') + 1) && !name.includes(':kvd:request:');
}

/** The history does not check the values of collections, of the nodes' own keys, and of keys whose replies are compared with Redis. */
export function isLookedAtApart(name: string): boolean {
  return isOfKind(name, 'o') || isCollection(name) || isOfKind(name, 'kvd:') || name.includes(':kvd:request:');
}

/** The key, or a part of it. */
export function isCollection(name: string): boolean {
  return isOfKind(name, 'u');
}

/** Where an address is, but for its slot. */
export function placeOf(address: Uint8Array): { readonly database: number; readonly generation: number } {
  return { database: databaseOfAddress(address), generation: generationOfAddress(address) };
}
