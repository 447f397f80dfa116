/** The node's identity, stored in the engine's node-local area (docs/internals/formats.md "Node-local area"). */
import { Buffer } from 'node:buffer';
import type { WriteBatch } from '@kvd/lsm';
import { FAMILY, localKey } from '@kvd/replication';
import { badState } from '../errors.ts';

export const IDENTITY_KEY = localKey(FAMILY.nodeState, Buffer.from('identity'));
const FORMAT = 1;
const CLUSTER_ID_BYTES = 16;

export interface Identity {
  readonly nodeId: string;
  /** 16 bytes. */
  readonly clusterId: Buffer;
  /** Raised by `kvctl cluster force` only. */
  readonly generation: number;
}

export function saveIdentity(identity: Identity, batch: WriteBatch): void {
  const head = Buffer.alloc(1 + CLUSTER_ID_BYTES + 4);
  head[0] = FORMAT;
  head.set(identity.clusterId, 1);
  head.writeUInt32BE(identity.generation, 1 + CLUSTER_ID_BYTES);
  batch.put(IDENTITY_KEY, Buffer.concat([head, Buffer.from(identity.nodeId, 'latin1')]));
}

export function decodeIdentity(bytes: Buffer): Identity {
  if (bytes.length < 1 + CLUSTER_ID_BYTES + 4 + 1 || bytes[0] !== FORMAT)
    throw badState('the identity cannot be read by this version');
  return {
    clusterId: Buffer.from(bytes.subarray(1, 1 + CLUSTER_ID_BYTES)),
    generation: bytes.readUInt32BE(1 + CLUSTER_ID_BYTES),
    nodeId: bytes.toString('latin1', 21),
  };
}
