import { describe, expect, it } from 'vitest';
import {
  compactionDebtBytes,
  levelTargetBytes,
  pickCompaction,
  pickFitting,
} from '../../../src/compaction/picking/picker.ts';
import { Quarantine } from '../../../src/compaction/quarantine.ts';
import { Rewrites } from '../../../src/compaction/picking/rewrites.ts';
import { type TableWork, WorkPicker } from '../../../src/compaction/picking/work-picker.ts';
import { KIND_PUT, makeInternalKey } from '../../../src/encoding/internal-key.ts';
import { FragmentList } from '../../../src/range-delete/fragment-list.ts';
import { SnapshotList } from '../../../src/reads/snapshot.ts';
import { encodeNumber, PROPERTY_RANGE_DELETES } from '../../../src/sstable/properties.ts';
import { EMPTY_STATE } from '../../../src/version/engine-state.ts';
import { type TableMeta, Version } from '../../../src/version/version.ts';

const OPTIONS = { level0CompactionTables: 2, level1SizeBytes: 1000, levelSizeRatio: 10, tableSizeBytes: 1e9 };
const NO_POINTERS = Array.from({ length: 7 }, () => undefined);

function table(number: number, from: string, to: string, sizeBytes = 400): TableMeta {
  return {
    number,
    sizeBytes,
    salt: [0, 0],
    smallest: makeInternalKey(Buffer.from(from), number, KIND_PUT),
    largest: makeInternalKey(Buffer.from(to), number, KIND_PUT),
    smallestSequence: number,
    largestSequence: number,
    globalSequence: 0,
    entries: 1,
    checksum: 0,
    properties: new Map(),
  };
}

function versionOf(levels: Record<number, TableMeta[]>): Version {
  const added = Object.entries(levels).flatMap(([level, tables]) =>
    tables.map((one) => ({ level: Number(level), table: one })),
  );
  return Version.empty.apply(added, []);
}

const numbers = (tables: readonly TableMeta[]) => tables.map(({ number }) => number);

describe('the compaction picker', () => {
  it('leaves levels within their bounds alone', () => {
    const version = versionOf({ 0: [table(9, 'a', 'z')], 1: [table(1, 'a', 'c'), table(2, 'd', 'f')] });
    expect(pickCompaction(version, NO_POINTERS, OPTIONS)).toBeUndefined();
    expect(levelTargetBytes(3, OPTIONS)).toBe(100_000);
    expect(compactionDebtBytes(version, OPTIONS)).toBe(0);
  });

  it('takes all of level 0, newest first, with what overlaps below', () => {
    const version = versionOf({
      0: [table(8, 'c', 'e'), table(9, 'd', 'k')],
      1: [table(1, 'a', 'b'), table(2, 'd', 'f'), table(3, 'x', 'z', 100)],
    });
    const plan = pickCompaction(version, NO_POINTERS, OPTIONS);
    expect(plan?.runs.map(numbers)).toEqual([[9], [8], [2]]);
    expect(plan).toMatchObject({ level: 0, outputLevel: 1, bottommost: true, isMove: false });
  });

  it('is not bottommost when any deeper level overlaps what goes in, the lower inputs included', () => {
    const levels = { 0: [table(8, 'c', 'd'), table(9, 'c', 'd')], 1: [table(2, 'd', 'k')] };
    expect(pickCompaction(versionOf(levels), NO_POINTERS, OPTIONS)?.bottommost).toBe(true);
    const deeper = { ...levels, 4: [table(1, 'j', 'j')] };
    expect(pickCompaction(versionOf(deeper), NO_POINTERS, OPTIONS)?.bottommost).toBe(false);
  });

  it('goes round a level, from where it left off', () => {
    const version = versionOf({
      1: [table(1, 'a', 'c'), table(2, 'd', 'f'), table(3, 'g', 'i')],
      2: [table(4, 'a', 'z')],
    });
    const pointer = (key: Buffer | undefined) => NO_POINTERS.map((_, level) => (level === 1 ? key : undefined));
    expect(numbers(pickCompaction(version, NO_POINTERS, OPTIONS)?.upper ?? [])).toEqual([1]);
    expect(numbers(pickCompaction(version, pointer(table(1, 'a', 'c').largest), OPTIONS)?.upper ?? [])).toEqual([2]);
    expect(numbers(pickCompaction(version, pointer(table(3, 'g', 'i').largest), OPTIONS)?.upper ?? [])).toEqual([1]);
  });

  it('moves a table that nothing below overlaps', () => {
    const version = versionOf({ 1: [table(1, 'a', 'c', 2000)], 2: [table(4, 'd', 'z')] });
    expect(pickCompaction(version, NO_POINTERS, OPTIONS)).toMatchObject({ isMove: true, level: 1, outputLevel: 2 });
  });

  it('starts with the level that is furthest over its bound', () => {
    const version = versionOf({ 0: [table(8, 'a', 'b'), table(9, 'a', 'b')], 1: [table(1, 'a', 'c', 5000)] });
    expect(pickCompaction(version, NO_POINTERS, OPTIONS)?.level).toBe(1);
  });

  it('lets the ratio between levels rise with the data, from 4 to levelSizeRatio', () => {
    const isDue = (level2Bytes: number, level6Bytes: number): boolean => {
      const version = versionOf({ 2: [table(2, 'a', 'z', level2Bytes)], 6: [table(1, 'a', 'z', level6Bytes)] });
      return pickCompaction(version, NO_POINTERS, OPTIONS) !== undefined;
    };
    expect([isDue(3900, 1), isDue(4100, 1)]).toEqual([false, true]);
    expect([isDue(5900, 210_000), isDue(6100, 210_000)]).toEqual([false, true]);
    expect([isDue(9900, 1e9), isDue(10_100, 1e9)]).toEqual([false, true]);
  });

  it('takes neighbours that share a lower table, while the level is over its target and the job is small', () => {
    const version = versionOf({
      1: [table(5, 'a', 'c'), table(6, 'd', 'f'), table(7, 'g', 'i'), table(8, 'x', 'z')],
      2: [table(1, 'a', 'h', 10), table(2, 'm', 'n', 10), table(3, 'x', 'z', 10)],
    });
    const runs = (more: Partial<typeof OPTIONS>) =>
      pickCompaction(version, NO_POINTERS, { ...OPTIONS, ...more })?.runs.map(numbers);
    expect(runs({})).toEqual([[5, 6], [1]]);
    expect(runs({ level1SizeBytes: 100 })).toEqual([[5, 6, 7], [1]]);
    expect(runs({ tableSizeBytes: 20 })).toEqual([[5], [1]]);
  });

  it('merges across empty levels into ingested tables, unless those need a level in between', () => {
    const pick = (ingestedBytes: number) => {
      const version = versionOf({ 1: [table(2, 'a', 'z', 2000)], 6: [table(1, 'a', 'z', ingestedBytes)] });
      return pickCompaction(version, NO_POINTERS, OPTIONS);
    };
    expect(pick(3000)).toMatchObject({ outputLevel: 6, isMove: false, bottommost: true });
    expect(pick(30_000)).toMatchObject({ outputLevel: 2, isMove: true, bottommost: false });
  });

  it('takes only the oldest of very many tables in level 0', () => {
    const tables = Array.from({ length: 1000 }, (_, i) => table(i + 1, `k${i}`, `k${i}`));
    const plan = pickCompaction(versionOf({ 0: tables }), NO_POINTERS, OPTIONS);
    expect(numbers(plan?.upper ?? [])).toEqual(numbers(tables.slice(0, 128)).reverse());
  });

  it('takes only what there is room for: the oldest tables of level 0, or one of level 1 (the same plan failed for ever)', () => {
    const version = versionOf({
      0: [table(7, 'a', 'z'), table(8, 'a', 'z'), table(9, 'a', 'z')],
      1: [table(1, 'a', 'c'), table(2, 'd', 'z')],
    });
    const pick = (bytesMax: number) => {
      const plan = pickFitting({ version, pointers: NO_POINTERS }, OPTIONS, new Quarantine(), bytesMax);
      return plan?.runs.map(numbers);
    };
    expect(pick(2000)).toEqual([[9], [8], [7], [1, 2]]);
    expect(pick(1999)).toEqual([[8], [7], [1, 2]]);
    expect(pick(1200)).toEqual([[7], [1, 2]]);
    expect(pick(1199), 'which takes no room').toEqual([[1]]);
  });
});

describe('with range deletes in hundreds of tables, a pick', () => {
  const key = (i: number) => `k${String(i).padStart(4, '0')}`;
  const withRangeDeletes = (of: TableMeta) => ({
    ...of,
    properties: new Map([[PROPERTY_RANGE_DELETES, encodeNumber(1)]]),
  });
  /** Each of 300 tables has a range delete from its first key up to `key(10 * i + 5)`, above 3000 tables of one key. */
  const upper = Array.from({ length: 300 }, (_, i) =>
    withRangeDeletes(table(5000 + i, key(10 * i), key(10 * i + 9), 1)),
  );
  const lower = Array.from({ length: 3000 }, (_, i) => table(6000 + i, key(i), key(i), 1));
  const unhidden = lower.map((one) => ({ ...one, largestSequence: 6000 }));

  function bench() {
    const counts = { opens: 0, most: 0 };
    const open = ({ smallest, largestSequence }: TableMeta) => {
      counts.opens++;
      const start = smallest.subarray(0, 5);
      const end = Buffer.from(key(Number(start.subarray(1)) + 5));
      return { rangeDeletes: new FragmentList([{ start, end, sequences: [largestSequence] }]) } as never;
    };
    const picker = new WorkPicker({
      space: { freeBytes: Infinity, isLow: false, isScarce: false },
      ...{ snapshots: new SnapshotList(), options: { ...OPTIONS, level1SizeBytes: 1e9 }, open },
      ...{ quarantine: new Quarantine(), rewrites: new Rewrites(), bytesMax: () => Number.POSITIVE_INFINITY },
      collector: { pick: () => undefined },
      ingestions: { isRunning: false },
    });
    const pick = (version: Version): TableWork | undefined => {
      for (;;) {
        counts.opens = 0;
        const work = picker.pick({ ...EMPTY_STATE, version });
        counts.most = Math.max(counts.most, counts.opens);
        if (work?.type !== 'look') return work;
      }
    };
    return { counts, pick };
  }

  it('opens few of them, and none a second time (each was opened before every compaction)', () => {
    const { counts, pick } = bench();
    const version = versionOf({ 3: upper, 4: unhidden });
    expect(pick(version)).toMatchObject({ type: 'compact' });
    expect(counts.most).toBeLessThan(10);
    const [first, last] = [upper[0] as TableMeta, unhidden[0] as TableMeta];
    const removed = [
      { level: 3, number: first.number },
      { level: 4, number: last.number },
    ];
    const next = version.apply([{ level: 4, table: { ...last, number: 9999 } }], removed);
    expect(pick(next)).toMatchObject({ type: 'compact' });
    expect(counts.opens).toBe(0);
  });

  it('finds every table that is hidden, also one that comes later', () => {
    const { pick } = bench();
    const old = lower.map((one) => ({ ...one, largestSequence: 1 }));
    const version = versionOf({ 3: upper, 4: old });
    const hidden = old.filter((_, i) => i % 10 < 5).map(({ number }) => ({ level: 4, number }));
    expect(pick(version)).toEqual({ type: 'excise', tables: hidden });
    const left = version.apply([], hidden);
    expect(pick(left)).toMatchObject({ type: 'compact' });
    const late = { ...(old[22] as TableMeta), number: 9999 };
    expect(pick(left.apply([{ level: 4, table: late }], []))).toEqual({
      type: 'excise',
      tables: [{ level: 4, number: 9999 }],
    });
  });
});
