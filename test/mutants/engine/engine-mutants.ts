/**
 * Typical bugs of storage engines, as changes to the source of this one. Each must be found by a fault campaign. They are
 * applied to copies only (run-engine-mutant.ts). `find` must occur exactly once, so that none turns into a no-op unseen
 * when the source changes.
 */
import type { Edit } from '../edit.ts';

export interface EngineMutant {
  readonly name: string;
  /** The label of the bug (B1, B2 and so on), and what goes wrong. */
  readonly bug: string;
  readonly edits: readonly Edit[];
  /** The campaign that finds it, and from which seed on, for so many. */
  readonly campaign: 'crash' | 'faults' | 'corrupt' | 'metamorphic';
  readonly seeds: { readonly first: number; readonly count: number };
}

const SRC = 'packages/lsm/src';

export const ENGINE_MUTANTS: readonly EngineMutant[] = [
  {
    name: 'stale-records-replayed',
    bug: 'B1: a record that another log left on the disk, or this one elsewhere, is taken for one',
    edits: [
      {
        file: `${SRC}/wal/log-format.ts`,
        find: '  if (end > log.length || log.readUInt32LE(at + 8) !== logNumber) return false;\n  if (log.readUInt32LE(at + 16) !== at % 0x100000000) return false;\n',
        replace: '  if (end > log.length || logNumber < 0) return false;\n',
      },
      {
        file: `${SRC}/wal/log-format.ts`,
        find: ' === log.readUInt32LE(at) && readUInt64LE(log, at + 16) === at;',
        replace: ' === log.readUInt32LE(at);',
      },
    ],
    campaign: 'crash',
    seeds: { first: 1, count: 40 },
  },
  {
    name: 'recovery-hole',
    bug: 'B2: a log is replayed though the one before it has lost its end',
    edits: [
      {
        file: `${SRC}/wal/log-history.ts`,
        find: 'const end = firstOpen === -1 ? logs.length : firstOpen + 1;',
        replace: 'const end = firstOpen === -2 ? firstOpen : logs.length;',
      },
    ],
    campaign: 'crash',
    seeds: { first: 1, count: 40 },
  },
  {
    name: 'rot-taken-for-a-torn-tail',
    bug: 'B3: damage in what was acknowledged ends the log as a torn write would',
    edits: [
      {
        file: `${SRC}/wal/log-reader.ts`,
        find: '  if (log.validLength >= known) return;\n',
        replace: '  if (log.validLength >= known || known > 0) return;\n',
      },
    ],
    campaign: 'corrupt',
    // A small directory that was closed, with something in its log.
    seeds: { first: 13, count: 3 },
  },
  {
    name: 'current-without-directory-sync',
    bug: 'B4: CURRENT is renamed and its directory not synced, before the old MANIFEST goes',
    edits: [
      {
        file: `${SRC}/version/current-file.ts`,
        find: 'CURRENT_FILE}`);\n  fileSystem.syncDirectory(directory);\n',
        replace: 'CURRENT_FILE}`);\n',
      },
    ],
    campaign: 'crash',
    seeds: { first: 1, count: 40 },
  },
  {
    name: 'sync-error-ignored',
    bug: 'B5: a sync that failed is taken for one that succeeded, and the write is acknowledged',
    edits: [
      {
        file: `${SRC}/wal/log-queue.ts`,
        find: "    if (error !== undefined && error !== null) {\n      this.#fail(error, 'the sync of the log failed');\n      return;\n    }\n",
        replace: '',
      },
    ],
    campaign: 'faults',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'replay-not-persisted',
    bug: 'B6: what was replayed from the page cache is served, and its log removed, before it is on the disk',
    edits: [{ file: `${SRC}/sstable/table-writer.ts`, find: '    this.#file.syncNow();\n', replace: '' }],
    campaign: 'faults',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'tombstone-dropped-early',
    bug: 'B7: compaction drops a delete that still hides an older entry in a deeper level',
    edits: [
      {
        file: `${SRC}/compaction/key-fold.ts`,
        find: '    if (bottommost) this.dropped += this.#heldDeletes.length;\n    else this.#emitHeldDeletes();\n',
        replace: '    this.dropped += this.#heldDeletes.length;\n',
      },
    ],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'read-error-ends-compaction',
    bug: 'B8: compaction takes a read that fails for the end of its input, and its inputs go',
    edits: [
      {
        file: `${SRC}/compaction/compactor.ts`,
        find: '  for (input.seekToFirst(); input.valid(); input.next()) {\n',
        replace:
          '  const moved = (move: () => void): boolean => {\n    try {\n      move();\n      return input.valid();\n    } catch {\n      return false;\n    }\n  };\n' +
          '  for (let more = moved(() => input.seekToFirst()); more; more = moved(() => input.next())) {\n',
      },
      {
        file: `${SRC}/compaction/compactor.ts`,
        find: '  if (input.entries !== undefined && counts.entriesIn !== input.entries) {\n',
        replace: '  if (input.entries !== undefined && counts.entriesIn > input.entries) {\n',
      },
      {
        file: `${SRC}/compaction/job-check.ts`,
        find: '  if (check.entriesExpected !== undefined && result.entriesIn !== check.entriesExpected)\n',
        replace: '  if (check.entriesExpected !== undefined && result.entriesIn > check.entriesExpected)\n',
      },
    ],
    campaign: 'faults',
    seeds: { first: 1, count: 12 },
  },
  {
    name: 'file-goes-under-a-cursor',
    bug: 'B9: a table is removed while a cursor still reads it',
    edits: [
      {
        file: `${SRC}/reads/tree.ts`,
        find: '    this.versions.retain(version);\n',
        replace: '',
      },
      {
        file: `${SRC}/reads/tree.ts`,
        find: '    this.versions.release(view.version);\n',
        replace: '',
      },
    ],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'memtable-goes-before-its-table-comes',
    bug: 'B10: between the two, a read misses what was flushed',
    edits: [
      {
        file: `${SRC}/background.ts`,
        find: "      this.#install('flush', edit, () => {\n        this.counters.flushes++;\n",
        replace:
          "      tree.dropOldest();\n      this.#install('flush', edit, () => {\n        this.counters.flushes++;\n",
      },
      {
        file: `${SRC}/background.ts`,
        find: "        tree.dropOldest();\n        this.#emit({ type: 'flush'",
        replace: "        this.#emit({ type: 'flush'",
      },
    ],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'sequence-issued-again',
    bug: 'B11: after a crash, sequences of writes that were lost are given to others',
    edits: [
      {
        file: `${SRC}/recovery/replay.ts`,
        find: 'const gap = history.isEmpty || history.cleanShutdown ? 0 : SEQUENCE_GAP;',
        replace: 'const gap = history.isEmpty ? SEQUENCE_GAP - SEQUENCE_GAP : 0;',
      },
    ],
    campaign: 'crash',
    seeds: { first: 1, count: 20 },
  },
  {
    name: 'filter-asked-for-another-key',
    bug: 'B12: the filter is asked with another hash than it was made with, and says no',
    edits: [
      {
        file: `${SRC}/encoding/bloom-filter.ts`,
        find: '    let index = hash;\n',
        replace: '    let index = hash >>> 1;\n',
      },
    ],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 5 },
  },
  {
    name: 'newer-memtable-flushed-first',
    bug: 'B13: of two memtables that wait, the newer one is flushed, and the older one counts as flushed',
    edits: [
      {
        file: `${SRC}/background.ts`,
        find: 'const sealed = tree.sealed.at(-1);',
        replace: 'const sealed = tree.sealed[0];',
      },
    ],
    campaign: 'crash',
    seeds: { first: 1, count: 30 },
  },
  {
    name: 'no-retry-after-a-full-disk',
    bug: 'B14: a job that found no room is never done again, and who waits for it waits for ever',
    edits: [
      {
        file: `${SRC}/background.ts`,
        find: '    if (!this.#stopped) {\n      this.#forgetRetries(',
        replace: '    if (failures.strikes === 0) {\n      this.#forgetRetries(',
      },
    ],
    campaign: 'faults',
    seeds: { first: 1, count: 12 },
  },
  {
    name: 'range-kept-as-a-view',
    bug: "B15: the memtable keeps a range delete's keys as a view of the batch, which the caller uses again",
    edits: [
      {
        file: `${SRC}/memtable/memtable.ts`,
        find: 'this.#addRangeDelete(copyOf(source, key), copyOf(source, value), sequence, readers?.());',
        replace:
          'this.#addRangeDelete(Buffer.from(source.buffer, source.byteOffset + key.start, key.length), copyOf(source, value), sequence, readers?.());',
      },
    ],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 5 },
  },
  {
    name: 'row-outlives-range-delete',
    bug: 'B16: a range delete leaves its keys in the row cache',
    edits: [
      {
        file: `${SRC}/writes/write-path.ts`,
        find: 'if (kind === KIND_RANGE_DELETE) rows.clear();',
        replace: 'if (kind === KIND_RANGE_DELETE) rows.update(0, source, key, undefined);',
      },
    ],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'scan-loses-its-place',
    bug: 'B17: a memtable iterator keeps its position after new keys were sorted in',
    edits: [
      {
        file: `${SRC}/memtable/memtable-iterator.ts`,
        find: 'if (this.#positionCount === this.#sorted.count)',
        replace: 'if (this.#positionCount <= this.#sorted.count)',
      },
    ],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'equal-prefix-taken-for-equal-key',
    bug: 'B18: an index search does not compare keys whose prefixes are equal',
    edits: [
      {
        file: `${SRC}/sstable/key-prefixes.ts`,
        find: 'prefix === sought ? compareRestart(this.#block, middle, key) < 0 : prefix < sought',
        replace: 'prefix <= sought',
      },
    ],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'overlapping-copy',
    bug: 'B19: the decoder of uncached blocks copies a short pattern by words',
    edits: [{ file: `${SRC}/encoding/snappy-decoder.ts`, find: 'if (distance < 4)', replace: 'if (distance < 1)' }],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'answered-within-the-turn-unwritten',
    bug: 'B20: a write that is served within the same turn is acknowledged before it is in the log',
    edits: [
      {
        file: `${SRC}/wal/log-queue.ts`,
        find: 'this.#current.groupLength > 0) this.#endTurn();',
        replace: 'this.#current.groupLength > 0) this.#answerWritten();',
      },
    ],
    campaign: 'crash',
    seeds: { first: 1, count: 40 },
  },
  {
    name: 'directory-passes-the-key',
    bug: "B21: a search of a cached block's directory stops only after the sought key",
    edits: [
      {
        file: `${SRC}/sstable/key-directory.ts`,
        find: 'if (matched === soughtLength || (next < end',
        replace: 'if ((next < end',
      },
    ],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'blob-removed-under-snapshot',
    bug: 'B22: only the newest entry of a key keeps its blob value alive, so a file goes that a snapshot needs',
    edits: [
      {
        file: `${SRC}/sstable/table-writer.ts`,
        find: 'else if (kind === KIND_BLOB_REFERENCE) this',
        replace:
          'else if (kind === KIND_BLOB_REFERENCE && !this.#lastKey().subarray(0, -8).equals(key.subarray(0, -8))) this',
      },
      // The engine's own checks of a job would refuse such a table.
      {
        file: `${SRC}/compaction/checked-run.ts`,
        find: 'if (checked.tables.length === 0)',
        replace: 'if (checked.tables.length >= 0)',
      },
      {
        file: `${SRC}/compaction/job-check.ts`,
        find: "job.type === 'flush' && blobBytes !==",
        replace: "job.type === 'flush' && blobBytes <",
      },
    ],
    campaign: 'metamorphic',
    seeds: { first: 1, count: 10 },
  },
  {
    name: 'blob-not-synced',
    bug: 'B23: a table is installed before its blob file is synced',
    edits: [{ file: `${SRC}/blob/blob-writer.ts`, find: '    this.#use((file) => file.syncNow());\n', replace: '' }],
    campaign: 'crash',
    seeds: { first: 1, count: 40 },
  },
];
