/**
 * What a node notes about each FLUSHDB that it can undo, and which of these notes it gives up first.
 *
 *   node-local area   `flushed/`, name → the note as JSON (docs/internals/formats.md)
 */
import { Buffer } from 'node:buffer';
import type { Engine, WriteBatch } from '@kvd/lsm';
import { FAMILY, localKey, prefixEnd } from '@kvd/replication';
import { sha256 } from '../runtime/node-mac.ts';

const NOTES = localKey(FAMILY.nodeState, Buffer.from('flushed/'));
/** For each database. */
const CHECKPOINTS_MAX = 4;
const EMPTY_FLUSHES_MAX = { unsharded: 64, sharded: 16 };

export interface FlushNote {
  /** The same on all members. */
  readonly id: string;
  readonly database: number;
  /** The database's generation before the flush. */
  readonly generation: number;
  /** Only in a consistent database: the generation of its pages before the flush. */
  readonly pagedGeneration?: number;
  /** With several shards, a flush has a note for each: its number, and the prefix of its keys in the checkpoint. */
  readonly shard?: number;
  readonly prefix?: string;
  /** When this node carried the flush out. */
  readonly timeMs: number;
  /** An estimate for the whole database, or for the shard. */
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

/** Unique on one member. */
export function nameOfNote({ id, shard }: FlushNote): string {
  return shard === undefined ? id : `${id}/${shard}`;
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
  const flushes = flushesOf(notes);
  const emptyMax = EMPTY_FLUSHES_MAX[notes.at(-1)?.shard === undefined ? 'unsharded' : 'sharded'];
  const surplus = flushes.filter(({ isEmpty }) => isEmpty).slice(0, -emptyMax);
  const kept = flushes.filter(({ isEmpty }) => !isEmpty);
  while (kept.length > CHECKPOINTS_MAX) {
    // The latest flush is the likeliest to be undone.
    const candidates = kept.at(-1)?.keys === 0 ? kept : kept.slice(0, -1);
    surplus.push(...kept.splice(kept.indexOf(leastValuable(candidates)), 1));
  }
  return surplus.flatMap(({ parts }) => parts);
}

/** The notes that have to go to free one checkpoint. There must be one. */
export function ofLeastValuableFolder(notes: readonly FlushNote[]): readonly FlushNote[] {
  const flushes = flushesOf(notes);
  const choices = Array.from(new Set(notes.flatMap(({ folder }) => folder ?? [])), (folder) => {
    const shared = flushes.flatMap(({ parts }) => (parts.some((note) => note.folder === folder) ? parts : []));
    return { shared, keys: keysOf(shared) };
  });
  return leastValuable(choices).shared;
}

interface Flush extends Pick<FlushNote, 'keys' | 'isEmpty'> {
  readonly parts: readonly FlushNote[];
}

/** The shards of one flush are counted and given up together. */
function flushesOf(notes: readonly FlushNote[]): readonly Flush[] {
  return Array.from(Map.groupBy(notes, ({ id }) => id).values(), (parts) => ({
    parts,
    keys: keysOf(parts),
    isEmpty: parts.every(({ isEmpty }) => isEmpty),
  }));
}

function keysOf(notes: readonly FlushNote[]): number {
  return notes.reduce((sum, { keys }) => sum + keys, 0);
}

/**
 * The oldest of the smallest flushes, so that repeating a flush does not push out the one that removed the data. Sizes
 * within a factor of two count as equal, because the members' estimates differ and they should choose alike.
 */
function leastValuable<Sized extends { readonly keys: number }>(notes: readonly Sized[]): Sized {
  const fewest = Math.min(...notes.map(({ keys }) => keys));
  return notes.find(({ keys }) => keys <= 2 * fewest) as Sized;
}

function keyOf(note: FlushNote): Buffer {
  return Buffer.concat([NOTES, Buffer.from(nameOfNote(note))]);
}
