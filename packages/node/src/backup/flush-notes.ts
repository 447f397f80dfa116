/**
 * What a node notes about each FLUSHDB that it can undo, and which of these notes it gives up first.
 *
 *   node-local area   `flushed/`, id → the note as JSON (docs/reference/formats.md)
 */
import { Buffer } from 'node:buffer';
import type { Engine, WriteBatch } from '@kvd/lsm';
import { FAMILY, localKey, prefixEnd } from '@kvd/replication';
import { sha256 } from '../runtime/node-mac.ts';

const NOTES = localKey(FAMILY.nodeState, Buffer.from('flushed/'));
/** For each database. */
const CHECKPOINTS_MAX = 4;
const EMPTY_NOTES_MAX = 64;

export interface FlushNote {
  /** The same on all members. */
  readonly id: string;
  readonly database: number;
  /** The database's generation before the flush. */
  readonly generation: number;
  /** Only in a consistent database: the generation of its pages before the flush. */
  readonly pagedGeneration?: number;
  /** When this node carried the flush out. */
  readonly timeMs: number;
  /** An estimate for the whole database. */
  readonly keys: number;
  /** This node held nothing, so it needs no checkpoint. The note tells a restore that nothing is missing from here. */
  readonly isEmpty: boolean;
  /** False if this node may have lacked writes that it had acknowledged. */
  readonly isFit: boolean;
  /** The members that may hold other writes, each with the address of its node. The cores of a node share one. */
  readonly members: readonly (readonly [id: string, node: string])[];
  /** The number of the checkpoint's folder, once the checkpoint is complete. */
  readonly folder?: number;
}

/** The numbers must identify the flush within the cluster. */
export function flushIdOf(...numbers: readonly number[]): string {
  return sha256().update(Buffer.from(numbers.join())).digest('hex').slice(0, 10);
}

export function awaitsCheckpoint({ isEmpty, folder }: FlushNote): boolean {
  return !isEmpty && folder === undefined;
}

export function putNote(batch: WriteBatch, note: FlushNote): WriteBatch {
  return batch.put(keyOf(note), JSON.stringify(note));
}

export function deleteNote(batch: WriteBatch, note: FlushNote): WriteBatch {
  return batch.delete(keyOf(note));
}

/** Oldest first. Throws as the engine does. */
export function loadNotes(engine: Engine): readonly FlushNote[] {
  using cursor = engine.cursor({ gte: NOTES, lt: prefixEnd(NOTES) });
  const notes: FlushNote[] = [];
  while (cursor.next()) notes.push(JSON.parse(cursor.value.toString()) as FlushNote);
  return notes.sort((a, b) => a.timeMs - b.timeMs);
}

/** The notes of one database, given oldest first, that exceed the limits on their number. */
export function surplusOf(notes: readonly FlushNote[]): readonly FlushNote[] {
  const surplus = notes.filter(({ isEmpty }) => isEmpty).slice(0, -EMPTY_NOTES_MAX);
  const kept = notes.filter(({ isEmpty }) => !isEmpty);
  while (kept.length > CHECKPOINTS_MAX) {
    // The latest flush is the likeliest to be undone.
    const candidates = kept.at(-1)?.keys === 0 ? kept : kept.slice(0, -1);
    surplus.push(...kept.splice(kept.indexOf(leastValuable(candidates)), 1));
  }
  return surplus;
}

/** The notes that have to go to free one checkpoint. There must be one. */
export function ofLeastValuableFolder(notes: readonly FlushNote[]): readonly FlushNote[] {
  const byFolder = Map.groupBy(notes, ({ folder }) => folder);
  byFolder.delete(undefined);
  const keysOf = (shared: readonly FlushNote[]): number => shared.reduce((sum, { keys }) => sum + keys, 0);
  return leastValuable(Array.from(byFolder.values(), (shared) => ({ shared, keys: keysOf(shared) }))).shared;
}

/**
 * The oldest of the smallest flushes, so that repeating a flush does not push out the one that removed the data. Sizes
 * within a factor of two count as equal, because the members' estimates differ and they should choose alike.
 */
function leastValuable<Sized extends { readonly keys: number }>(notes: readonly Sized[]): Sized {
  const fewest = Math.min(...notes.map(({ keys }) => keys));
  return notes.find(({ keys }) => keys <= 2 * fewest) as Sized;
}

function keyOf({ id }: FlushNote): Buffer {
  return Buffer.concat([NOTES, Buffer.from(id)]);
}
