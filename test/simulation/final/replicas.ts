/** Of all copies: equal everywhere, with hashes that fit, and nothing left over. */
import {
  addHashes,
  decodeRecord,
  encodeRecord,
  FAMILY,
  formatDot,
  type Hash128,
  hashesEqual,
  hashOfCluster,
  LEAF_BYTES,
  leafOfBytes,
  localKey,
  recordHash,
  slotOfAddress,
  stripExpired,
  ZERO_HASH,
} from '@kvd/replication';
import type { Machine } from '../world/cluster.ts';
import { examined } from '../observers/examined.ts';
import { InvariantViolation } from '../invariant.ts';
import { placeOf } from '../models/key-names.ts';
import { hints } from '../observers/store-tap.ts';
import type { FinalState } from './state.ts';

/** I13: no hint is left. */
export function noHintsLeft({ machines }: FinalState): void {
  for (const { machine } of machines) {
    const left = hints(machine.engine as NonNullable<Machine['engine']>);
    examined('I13 hint stores');
    const first = left[0];
    if (first !== undefined)
      throw new InvariantViolation('I13 hints', `${machine.id} still has ${left.length}`, first.key);
  }
}

/** I11: every owner of a record has the same bytes, and nobody else has any. */
export function replicasAreEqual({ machines, ring, replicas }: FinalState): void {
  const holders = new Map<string, { address: Buffer; bytes: Map<string, Buffer> }>();
  for (const { machine, records: all } of machines) {
    for (const { key, address, bytes } of all) {
      const known = holders.get(key) ?? { address, bytes: new Map<string, Buffer>() };
      known.bytes.set(machine.id, bytes);
      holders.set(key, known);
    }
  }
  for (const [key, { address, bytes }] of holders) {
    const owners = ring.row(slotOfAddress(address)).slice(0, replicas);
    examined('I15 records');
    const stranger = [...bytes.keys()].find((id) => !owners.includes(id));
    if (stranger !== undefined)
      throw new InvariantViolation('I15 ownership', `${stranger} has a record it does not own`, key);
    const first = bytes.get(owners[0] as string);
    examined('I11 replicas', owners.length);
    if (owners.every((id) => isSameRecord(first, bytes.get(id)))) continue;
    const told = owners.map((id) => `${id}: ${describe(bytes.get(id))}`).join('; ');
    throw new InvariantViolation('I11 convergence', `owners differ: ${told}`, key);
  }
}

/** I11: the leaf of every slot is the sum of the hashes of its records. */
export function leavesAreSums({ machines }: FinalState): void {
  for (const { machine, records: all } of machines) {
    const seed = hashOfCluster(Buffer.from(machine.node?.services.stats().clusterId ?? '', 'hex'));
    const places = new Map<string, { database: number; generation: number; slot: number; sum: Hash128 }>();
    for (const { address, bytes } of all) {
      const name = address.toString('latin1', 0, 8);
      const place = places.get(name) ?? { ...placeOf(address), slot: slotOfAddress(address), sum: ZERO_HASH };
      places.set(name, { ...place, sum: addHashes(place.sum, recordHash(seed, address, bytes)) });
    }
    for (const { database, generation, slot, sum } of places.values()) {
      examined('I11 leaves');
      if (hashesEqual(storedLeaf(machine, database, generation, slot), sum)) continue;
      throw new InvariantViolation(
        'I11 leaves',
        `${machine.id}: the leaf of slot ${slot} is not the sum of its records`,
      );
    }
  }
}

/** Reads a leaf as docs/internals/formats.md describes it: the slot's own entry plus its part of a page. */
function storedLeaf({ engine }: Machine, database: number, generation: number, slot: number): Hash128 {
  const leafIn = (entry: number, at: number): Hash128 => {
    const name = Buffer.concat([Buffer.from('sums/')], 13);
    name.writeUInt16BE(database, 5);
    name.writeUInt32BE(generation, 7);
    name.writeUInt16BE(entry, 11);
    const stored = engine?.getSync(localKey(FAMILY.nodeState, name));
    return stored === undefined ? ZERO_HASH : leafOfBytes(stored.subarray(at, at + LEAF_BYTES));
  };
  return addHashes(leafIn(slot, 0), leafIn(0x8000 + (slot >> 4), (slot & 15) * 24));
}

/** Bytes of expired values are stripped by each node in its own time; dots, deadlines, checksums and hashes stay. */
function isSameRecord(left: Buffer | undefined, right: Buffer | undefined): boolean {
  if (left === undefined || right === undefined) return false;
  return left.equals(right) || withoutMortal(left).equals(withoutMortal(right));
}

function withoutMortal(bytes: Buffer): Buffer {
  return Buffer.from(encodeRecord(stripExpired(decodeRecord(bytes), Number.MAX_SAFE_INTEGER)));
}

function describe(bytes: Buffer | undefined): string {
  if (bytes === undefined) return 'nothing';
  const { context, values } = decodeRecord(bytes);
  const told = values.map(({ dot, bytes: value, tombstone }) => {
    return `${formatDot(dot)} ${tombstone ? 'tombstone' : Buffer.from(value ?? []).toString('latin1', 0, 16)}`;
  });
  return `${context} [${told.join(', ')}]`;
}
