/**
 * Ingests a table as the oldest data of an engine, like RocksDB's `ingest_behind`. It needs no flush and stops no write.
 *
 *   write and sync the file ─► between two compactions: choose a level ─► MANIFEST ─► `installed` ─► marker file
 *
 * - The entries keep sequence 0, and go below every table that overlaps them. So any stored entry of a key, a delete
 *   too, masks the ingested one.
 * - No key gets two entries at sequence 0.
 * - Open snapshots see the table too. That is why this is not a public call.
 */
import { Buffer } from 'node:buffer';
import { levelTargetBytes } from '../compaction/picking/picker.ts';
import type { TableWork } from '../compaction/picking/work-picker.ts';
import { userKeyOf } from '../encoding/internal-key.ts';
import { type Engine, partsOf } from '../engine.ts';
import type { EngineParts } from '../engine-parts.ts';
import { markerFileName, tableFileName } from '../file-system/file-names.ts';
import { createUnfinished, nameFinished } from '../file-system/unfinished-files.ts';
import { removeOutput } from '../recovery/clean-up.ts';
import { typed } from '../file-system/io-error.ts';
import { SYNC_PIECE_BYTES } from '../file-system/piecewise-sync.ts';
import { called, nextTurn } from '../promises.ts';
import { LEVELS, type TableMeta, type Version } from '../version/version.ts';
import type { KeyRange } from '../reads/key-range.ts';
import { type Mask, masksIn } from './masks.ts';
import type { TableImage } from './table-image.ts';
import { ingestedMeta } from '../writes/ingestion.ts';

const WRITE_BYTES_PER_TURN = SYNC_PIECE_BYTES / 2;
/** The caller handles all masks in one turn. */
const MASKS_MAX = 1024;
/** Level 1 is rewritten by each compaction of level 0. */
const LEVEL_MIN = 2;

export interface Ingestion {
  readonly image: TableImage;
  /** Where masks are sought: ascending ranges with all keys of the table that the engine may have too. */
  readonly ranges: readonly KeyRange[];
  /** The last chance to decline. It may be called more than once. */
  readonly accepts?: (masks: readonly Mask[]) => boolean;
  /**
   * Runs in the turn in which the table becomes visible, and must not throw. `masks` reads the present ones, and
   * returns undefined if a range delete has come since `accepts`.
   */
  readonly installed?: (masks: () => readonly Mask[] | undefined) => void;
}

/** The name of each engine's latest marker file. */
const markers = new WeakMap<EngineParts, string>();

/** The size at which the engine ends its own tables. */
export function tableSizeBytesOf(engine: Engine): number {
  return partsOf(engine).options.tableSizeBytes;
}

/**
 * Returns false, and changes nothing, if the caller declines, no level is free, or the ranges have many entries, a range
 * delete or ingested entries. After a rejection, the next open may find the table although `installed` has not run.
 */
export async function ingestBehind(engine: Engine, ingestion: Ingestion): Promise<boolean> {
  const parts = partsOf(engine);
  const { versions, health, directory } = parts;
  const refusal = health.refusal ?? parts.space.refusal({ byteLength: ingestion.image.file.length });
  if (refusal !== undefined) throw refusal;
  const { file, salt, checksum, properties } = ingestion.image;
  const stored = { number: versions.newFileNumber(), sizeBytes: file.length, salt, checksum };
  const table = ingestedMeta(stored, { ...properties, deletes: 0 });
  if (levelFor(parts, versions.current, table, ingestion) === undefined) return false;
  let marker: number | undefined;
  try {
    await writeFile(parts, tableFileName(table.number), ingestion.image.file);
    await install(parts, table, ingestion, (number) => void (marker = number));
    if (marker !== undefined) await replaceMarker(parts, markerFileName(marker));
    return marker !== undefined;
  } catch (error) {
    throw typed(error, 'ingest into', directory);
  } finally {
    // After a failure or a close, the next open decides by the MANIFEST.
    if (marker === undefined && health.refusal === undefined)
      removeOutput(
        { fileSystem: parts.dependencies.fileSystem, directory, remover: parts.remover },
        tableFileName(table.number),
      );
  }
}

/** The first level below all overlapping tables that the table does not bring near a compaction. */
function levelFor(parts: EngineParts, version: Version, table: TableMeta, ingestion: Ingestion): number | undefined {
  const [first, last] = [userKeyOf(table.smallest), userKeyOf(table.largest)];
  const deepest = version.levels.findLastIndex((_, level) => version.overlapping(level, first, last).length > 0);
  if (deepest === LEVELS - 1) return undefined;
  const masks = masksIn(parts, ingestion.ranges, { masksMax: MASKS_MAX });
  if (masks === undefined || ingestion.accepts?.(masks) === false) return undefined;
  let level = Math.max(LEVEL_MIN, deepest + 1);
  const isFull = (): boolean =>
    version.levelSizeBytes(level) + table.sizeBytes > levelTargetBytes(level, parts.options) / 2;
  while (level < LEVELS - 1 && isFull()) level++;
  return level;
}

async function writeFile(parts: EngineParts, name: string, bytes: Buffer): Promise<void> {
  const { fileSystem, timers } = parts.dependencies;
  if (parts.health.refusal !== undefined) throw parts.health.refusal;
  const file = createUnfinished(fileSystem, parts.directory, name);
  try {
    for (let at = 0; at < bytes.length; at += WRITE_BYTES_PER_TURN) {
      await (at > 0 && at % SYNC_PIECE_BYTES === 0 ? called((done) => file.sync(done)) : nextTurn(timers));
      file.write(bytes.subarray(at, at + WRITE_BYTES_PER_TURN), at);
    }
    if (bytes.length > 0) await called((done) => file.sync(done));
  } finally {
    file.close();
  }
  nameFinished(fileSystem, parts.directory, name);
  await called((done) => fileSystem.syncDirectoryAsync(parts.directory, done));
}

/** `onInstalled` gets a file number that only a MANIFEST with this edit has issued. */
async function install(
  parts: EngineParts,
  table: TableMeta,
  ingestion: Ingestion,
  onInstalled: (marker: number) => void,
): Promise<void> {
  let isInstalled = false;
  let failure: unknown;
  const editFor = (level: number, marker: number): TableWork => ({
    type: 'edit',
    edit: { added: [{ level, table }] },
    installed: () => {
      isInstalled = true;
      onInstalled(marker);
      // Open cursors do not see the table, so the runs of deleted keys that they find must not count.
      parts.tree.advance(1);
      parts.reads.deadSpans.clear();
      ingestion.installed?.(() => masksIn(parts, ingestion.ranges, { without: { level, number: table.number } }));
      parts.events.emit({ type: 'ingestion', tables: 1, level });
    },
  });
  const pick = (version: Version): TableWork | undefined => {
    try {
      const level = isInstalled ? undefined : levelFor(parts, version, table, ingestion);
      return level === undefined ? undefined : editFor(level, parts.versions.newFileNumber());
    } catch (error) {
      failure = error;
      return undefined;
    }
  };
  await called((done) => parts.background.ask({ pick, done, isIngestion: true }));
  if (failure !== undefined) throw failure;
}

/** No log knows of an ingested table. The marker reveals a MANIFEST that has lost the edit. */
async function replaceMarker(parts: EngineParts, name: string): Promise<void> {
  const previous = markers.get(parts);
  markers.set(parts, name);
  await writeFile(parts, name, Buffer.alloc(0));
  if (previous !== undefined && parts.health.refusal === undefined) parts.remover.remove(previous);
}
