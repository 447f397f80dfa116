/**
 * A joint write replaces keys of several slots, and all its values must rank alike among their siblings. Usually they
 * get its time as their hybrid time. A value gets a later hybrid time if the write has taken long, or has reached the
 * key twice. Such a value carries the time of its joint write as an extension, and ranks by that.
 */
import type { Buffer } from 'node:buffer';
import type { HybridTime } from '../clocks/hybrid-clock.ts';
import { bagOf } from '../crdt/counter-absorption.ts';
import { ByteReader, ByteWriter } from '../wire/encoding.ts';
import type { DottedValue } from './record-types.ts';

/** In the bag of extensions; on disk and on the wire: docs/internals/formats.md "Records". */
const JOINT_TIME_TAG = 7;

/** Returns the time as a bag of extensions. */
export function encodeJointTime(time: HybridTime): Buffer {
  const body = new ByteWriter(8);
  body.varint(time);
  const bag = new ByteWriter(10);
  bag.varint(JOINT_TIME_TAG);
  bag.sized(body.finish());
  return bag.finish();
}

/** Whether the bag has no other extension. Tags ascend, and this one is the highest. */
export function isOnlyJointTime(extensions: Uint8Array): boolean {
  return extensions[0] === JOINT_TIME_TAG;
}

/** Returns the time by which the value ranks among its siblings. It is never later than the value's hybrid time. */
export function rankingTimeOf({ hybridTime, extensions }: DottedValue): HybridTime {
  if (extensions === undefined) return hybridTime;
  for (const [tag, bytes] of bagOf(extensions))
    if (tag === JOINT_TIME_TAG) return new ByteReader(bytes, 'REPLICATION_BAD_RECORD').varint();
  return hybridTime;
}
