/**
 * One line of the keyspace table: what was set, or unset, for a prefix, when and by whom. Of two lines for one prefix the
 * greater in `compareEntries` counts; the order is total, so that all members choose alike.
 */
import { Buffer } from 'node:buffer';
import { asBuffer } from '../wire/encoding.ts';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import { bytes, encode, type Field, nodeId, number, optional, structure, time } from '../wire/fields.ts';
import type { NodeId } from '../wire/messages.ts';
import { type KeyspaceSettings, settingsField } from './settings.ts';

/** Longest prefix, bytes. */
export const PREFIX_BYTES_MAX = 256;

export interface KeyspaceEntry {
  /** Bytes that keys begin with; empty: the default keyspace, all keys that no other prefix takes. */
  readonly prefix: Uint8Array;
  /** One more than that of the entry which the change was made over. */
  readonly version: number;
  readonly hybridTime: HybridTime;
  /** The node at which the change was made. */
  readonly actor: NodeId;
  /** `undefined`: it was unset; the line stays, so that the change reaches everybody. */
  readonly settings: KeyspaceSettings | undefined;
}

const prefix: Field<Uint8Array> = {
  ...bytes,
  read(reader) {
    const read = Buffer.from(reader.sized());
    return read.length <= PREFIX_BYTES_MAX ? read : reader.fail(`a prefix of ${read.length} bytes`);
  },
};

export const entryField = structure<KeyspaceEntry>({
  prefix,
  version: number,
  hybridTime: time,
  actor: nodeId,
  settings: optional(settingsField),
});

/** Orders by version, hybrid time and actor, then by bytes (no two real changes are equal in the first three). */
export function compareEntries(left: KeyspaceEntry, right: KeyspaceEntry): number {
  if (left === right) return 0;
  if (left.version !== right.version) return left.version - right.version;
  if (left.hybridTime !== right.hybridTime) return left.hybridTime - right.hybridTime;
  if (left.actor !== right.actor) return left.actor < right.actor ? -1 : 1;
  return encode(entryField, left).compare(encode(entryField, right));
}

export function comparePrefixes(left: KeyspaceEntry, right: KeyspaceEntry): number {
  return asBuffer(left.prefix).compare(right.prefix);
}
