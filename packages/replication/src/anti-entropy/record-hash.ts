/**
 * The hash by which replicas compare what they hold, and the sums of it that make a leaf.
 *
 * MurmurHash3 x86 128 (Austin Appleby, public domain), seeded by the cluster, of the record's address and header, which
 * has the checksums of the values but not their bytes. A leaf is, per u32 lane, the sum modulo 2^32 of the hashes of a
 * slot's records: a sum can be kept by adding new - old, in any order, and unlike XOR two equal changes do not cancel.
 */
import { Buffer } from 'node:buffer';
import type { DottedRecord } from '../records/record-types.ts';
import { asBuffer } from '../wire/encoding.ts';
import type { Hash128 } from '../wire/messages.ts';
import { murmur3, murmur3Into, hashInput } from '../wire/murmur3.ts';
import type { PlainRecord } from '../records/plain-record.ts';
import { decodeOutline, recordHeaderBytes, headerLengthIn } from '../records/record-codec.ts';

export { murmur3 } from '../wire/murmur3.ts';

export const LEAF_BYTES = 16;
export const ZERO_HASH: Hash128 = [0, 0, 0, 0];

/** The seed of a cluster: every node of it hashes alike, and two clusters differ. */
export function hashOfCluster(clusterId: Uint8Array): number {
  return murmur3(clusterId, clusterId.length, 0)[0];
}

/** docs/internals/formats.md "Records": record hash. Throws REPLICATION_BAD_RECORD when the header is malformed. */
export function recordHash(seed: number, address: Uint8Array, recordBytes: Uint8Array): Hash128 {
  return hashOfHeader(seed, address, recordBytes, recordHeaderBytes(recordBytes).length);
}

export interface HashedRecord {
  readonly address: Uint8Array;
  readonly hash: Hash128;
  readonly record: DottedRecord;
}

/**
 * Returns the record's hash and the record, for the cost of one. `record`: exactly what the bytes decode to, if known.
 * Otherwise the engine must have verified the bytes.
 */
export function hashedRecord(
  seed: number,
  address: Uint8Array,
  recordBytes: Uint8Array,
  record: DottedRecord = decodeOutline(recordBytes),
): HashedRecord {
  return { address, hash: hashOfHeader(seed, address, recordBytes, headerLengthIn(record, recordBytes)), record };
}

export function plainHash(seed: number, address: Uint8Array, record: PlainRecord): Hash128 {
  return hashOfHeader(seed, address, record.bytes, record.headerBytes);
}

const lanes = new Uint32Array(4);

/** Adds the record's hash to the first four lanes of `sums`, or subtracts it if `sign` is -1. Allocates nothing. */
export function addPlainHash(
  sums: Int32Array,
  sign: 1 | -1,
  seed: number,
  address: Uint8Array,
  record: PlainRecord,
): void {
  hashIntoLanes(seed, address, record.bytes, record.headerBytes);
  for (let lane = 0; lane < 4; lane++) sums[lane] = (sums[lane] as number) + Math.imul(sign, lanes[lane] as number);
}

function hashOfHeader(seed: number, address: Uint8Array, record: Uint8Array, headerBytes: number): Hash128 {
  hashIntoLanes(seed, address, record, headerBytes);
  return [lanes[0] as number, lanes[1] as number, lanes[2] as number, lanes[3] as number];
}

function hashIntoLanes(seed: number, address: Uint8Array, record: Uint8Array, headerBytes: number): void {
  const headerAt = 4 + address.length;
  const target = hashInput(headerAt + headerBytes);
  // The length of the address comes first, little-endian, so that no two pairs give the same bytes.
  for (let at = 0; at < 4; at++) target[at] = address.length >>> (8 * at);
  target.set(address, 4);
  for (let at = 0; at < headerBytes; at++) target[headerAt + at] = record[at] as number;
  murmur3Into(lanes, target, headerAt + headerBytes, seed);
}

export function addHashes(left: Hash128, right: Hash128): Hash128 {
  return [
    (left[0] + right[0]) >>> 0,
    (left[1] + right[1]) >>> 0,
    (left[2] + right[2]) >>> 0,
    (left[3] + right[3]) >>> 0,
  ];
}

export function subtractHashes(left: Hash128, right: Hash128): Hash128 {
  return [
    (left[0] - right[0]) >>> 0,
    (left[1] - right[1]) >>> 0,
    (left[2] - right[2]) >>> 0,
    (left[3] - right[3]) >>> 0,
  ];
}

export function hashesEqual(left: Hash128, right: Hash128): boolean {
  return left[0] === right[0] && left[1] === right[1] && left[2] === right[2] && left[3] === right[3];
}

/** Four u32 little-endian: a leaf as stored, and the operand of the engine's `uint32-add` merge operator. */
export function leafBytes(hash: Hash128): Buffer {
  const bytes = Buffer.allocUnsafe(LEAF_BYTES);
  for (let lane = 0; lane < 4; lane++) bytes.writeUInt32LE(hash[lane] as number, lane * 4);
  return bytes;
}

/** Throws RangeError when there are not sixteen bytes. */
export function leafOfBytes(bytes: Uint8Array): Hash128 {
  if (bytes.length !== LEAF_BYTES) throw new RangeError(`leaf of ${bytes.length} bytes`);
  const source = asBuffer(bytes);
  return [source.readUInt32LE(0), source.readUInt32LE(4), source.readUInt32LE(8), source.readUInt32LE(12)];
}

/** What a leaf changes by when the record's hash goes from `before` to `after`; undefined = no record. */
export function leafChange(before: Hash128 | undefined, after: Hash128 | undefined): Hash128 {
  return subtractHashes(after ?? ZERO_HASH, before ?? ZERO_HASH);
}
