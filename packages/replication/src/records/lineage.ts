/**
 * APPEND, PFADD and the like replace a value and keep its deadline. The new value names the first value of its lineage, so
 * that a concurrent EXPIRE or PERSIST of an earlier one holds for it too.
 *
 *   "a" ─┬─► EXPIRE ─► "a", deadline ──────┬─► "ab", deadline
 *        └─► APPEND ─► "ab", lineage of "a" ┘
 *
 * The values of a lineage share the deadlines that EXPIRE and PERSIST have set. Each also has the deadline that it was
 * written with, under its own dot. That one counts if no shared one is left.
 *
 * A write that keeps the deadline may find no value, because it runs at a fallback or because both sides of a partition
 * create the key. Its lineage is then *open*: it takes the deadline of a sibling (shared-deadline.ts).
 *
 * If a third write ends the lineage at the same time, the order of the merges decides whether the changed value gets the
 * deadline. The replicas still converge, because equal contexts leave only the deadlines that both sides hold.
 */
import type { Buffer } from 'node:buffer';
import { compareDots, type Dot } from '../clocks/dot.ts';
import { bagOf } from '../crdt/counter-absorption.ts';
import { ByteWriter } from '../wire/encoding.ts';
import type { Deadline, DottedValue } from './record-types.ts';

/** In the bag of extensions; on disk and on the wire: docs/internals/formats.md "Records". */
const LINEAGE_TAG = 6;
/** The byte after the dot of an open lineage. No counter's varint ends with it. */
const OPEN = 0;

/** What a value takes over from the one that it changes. */
export interface Inheritance {
  /** A bag of extensions. */
  readonly bag: Buffer;
  readonly deadlines: readonly Deadline[];
}

export function inheritanceOf(before: DottedValue): Inheritance {
  return { bag: bagWith(lineageOf(before)), deadlines: sharedDeadlines(before) };
}

/** Returns the inheritance of a write with this dot that keeps the deadline, but has found no value. */
export function openLineage(dot: Dot): Inheritance {
  return { bag: bagWith(Uint8Array.of(...encodeDot(dot), OPEN)), deadlines: [] };
}

/** Whether the value is of an open lineage, and no EXPIRE or PERSIST has reached it. */
export function lacksDeadline(value: DottedValue): boolean {
  return value.extensions !== undefined && value.deadlines.length === 0 && namedLineage(value)?.at(-1) === OPEN;
}

function bagWith(lineage: Uint8Array): Buffer {
  const bag = new ByteWriter(24);
  bag.varint(LINEAGE_TAG);
  bag.sized(lineage);
  return bag.finish();
}

/** Undefined for the first value of a lineage, unless that lineage is open. */
export function namedLineage({ extensions }: DottedValue): Uint8Array | undefined {
  for (const [tag, bytes] of extensions === undefined ? [] : bagOf(extensions)) if (tag === LINEAGE_TAG) return bytes;
  return undefined;
}

/** Whether the bag has no other extension, apart from a joint time. Tags ascend, and only that one is higher. */
export function isOnlyLineage(extensions: Uint8Array): boolean {
  return extensions[0] === LINEAGE_TAG;
}

/** The encoded dot of the lineage's first value. */
export function lineageOf(value: DottedValue): Uint8Array {
  return namedLineage(value) ?? encodeDot(value.dot);
}

export function sharedDeadlines({ dot, deadlines }: Pick<DottedValue, 'dot' | 'deadlines'>): readonly Deadline[] {
  return deadlines.filter((deadline) => compareDots(deadline.dot, dot) !== 0);
}

function encodeDot({ actor, counter }: Dot): Buffer {
  const writer = new ByteWriter(20);
  writer.latin1(actor);
  writer.varint(counter);
  return writer.finish();
}
