/** What the MANIFEST keeps, as a value: the sum of its edits. */
import { strict as assert } from 'node:assert';
import type { BlobMeta } from '../blob/blob-format.ts';
import { corruptFile } from '../errors.ts';
import { parseFileName } from '../file-system/file-names.ts';
import type { LogState, VersionEdit } from './version-edit.ts';
import { LEVELS, type TableMeta, Version } from './version.ts';

export interface EngineState {
  readonly version: Version;
  /** No file has had this number or a larger one. */
  readonly nextFileNumber: number;
  /** The largest sequence number of any entry in a table. */
  readonly lastSequence: number;
  /** Logs whose entries are not all in tables, ascending. */
  readonly logs: readonly LogState[];
  readonly mergeOperatorName: string;
  /** Incompatible feature bits. They are in the header of the MANIFEST, so no edit changes them. */
  readonly features: number;
  /** Per level, the internal key behind which the next compaction begins. */
  readonly pointers: readonly (Buffer | undefined)[];
}

export const EMPTY_STATE: EngineState = {
  version: Version.empty,
  nextFileNumber: 1,
  lastSequence: 0,
  logs: [],
  mergeOperatorName: '',
  features: 0,
  pointers: Array.from({ length: LEVELS }, () => undefined),
};

export function applyEdit(state: EngineState, edit: VersionEdit): EngineState {
  const pointers = state.pointers.slice();
  for (const { level, key } of edit.pointers ?? []) pointers[level] = key;
  const changesTables = (edit.added?.length ?? 0) + (edit.removed?.length ?? 0) > 0;
  const version = changesTables ? state.version.apply(edit.added ?? [], edit.removed ?? []) : state.version;
  return {
    version: version.withBlobs(edit.blobsAdded, edit.blobsRemoved),
    nextFileNumber: Math.max(state.nextFileNumber, edit.nextFileNumber ?? 0),
    lastSequence: Math.max(state.lastSequence, edit.lastSequence ?? 0),
    logs: edit.logs ?? state.logs,
    mergeOperatorName: edit.mergeOperatorName ?? state.mergeOperatorName,
    features: state.features,
    pointers,
  };
}

/** What a MANIFEST holds: the sum of its edits. One version is made of all of them, because each costs time for every table. */
export function stateOf(edits: readonly VersionEdit[], features = 0): EngineState {
  const levels = Array.from({ length: LEVELS }, () => new Map<number, TableMeta>());
  const tablesOf = (level: number) => levels[level] as Map<number, TableMeta>;
  const blobs = new Map<number, BlobMeta>();
  let state: EngineState = { ...EMPTY_STATE, features };
  for (const edit of edits) {
    for (const { level, number } of edit.removed ?? [])
      assert.ok(tablesOf(level).delete(number), `table ${number} is not in level ${level}`);
    for (const { level, table } of edit.added ?? []) {
      assert.ok(!tablesOf(level).has(table.number), `table ${table.number} is in level ${level} already`);
      tablesOf(level).set(table.number, table);
    }
    for (const number of edit.blobsRemoved ?? []) assert.ok(blobs.delete(number), `blob file ${number} is not listed`);
    for (const file of edit.blobsAdded ?? []) blobs.set(file.number, file);
    state = applyEdit(state, { ...edit, added: [], removed: [], blobsAdded: [], blobsRemoved: [] });
  }
  const added = levels.flatMap((tables, level) => [...tables.values()].map((table) => ({ level, table })));
  return applyEdit(state, { added, blobsAdded: [...blobs.values()] });
}

/** The edit that makes `state` out of nothing: the first one of a MANIFEST. */
export function snapshotEdit(state: EngineState): VersionEdit {
  return {
    mergeOperatorName: state.mergeOperatorName,
    nextFileNumber: state.nextFileNumber,
    lastSequence: state.lastSequence,
    logs: state.logs,
    added: state.version.levels.flatMap((tables, level) => tables.map((table) => ({ level, table }))),
    blobsAdded: state.version.blobs,
    pointers: state.pointers.flatMap((key, level) => (key === undefined ? [] : [{ level, key }])),
  };
}

/** Throws LSM_CORRUPTION if a marker among the directory's names shows that the MANIFEST has lost an ingestion. */
export function assertHasIngestions(state: EngineState, manifest: string, names: readonly string[]): void {
  for (const name of names) {
    const file = parseFileName(name);
    if (file.type !== 'marker' || file.number < state.nextFileNumber) continue;
    throw corruptFile(manifest, 'manifest', `has lost its end: it is older than ${name}`);
  }
}
