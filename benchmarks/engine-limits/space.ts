/**
 * Room given back: of a million entries 90 % are deleted, one by one in one engine and by range deletes in another, and the
 * engine comes to rest by itself. Against a fresh engine that was given the rest alone.
 */
import { Engine, type WriteBatch } from '@kvd/lsm';
import { withDirectory } from '../shared/places.ts';
import { Draw, directorySize, inBatches, keyOf, mebibytes } from './entries.ts';
import type { ShowResult } from './show.ts';

const ENTRIES = 1_000_000;
/** Every tenth stays. */
const STEP = 10;

export function showSpace(): Promise<ShowResult> {
  return withDirectory(async (directory) => {
    const fresh = await settledSize(`${directory}/fresh`, async (engine) => {
      await fill(engine, STEP);
    });
    const singles = await settledSize(`${directory}/singles`, async (engine) => {
      await fill(engine, 1);
      await engine.settled();
      await inBatches(engine, ENTRIES, (batch, i) => void (i % STEP === 0 || batch.delete(keyOf(i))));
    });
    const ranges = await settledSize(`${directory}/ranges`, async (engine) => {
      await fill(engine, 1);
      await engine.settled();
      const drop = (batch: WriteBatch, i: number) =>
        void batch.deleteRange(keyOf(i * STEP + 1), keyOf(i * STEP + STEP));
      await inBatches(engine, ENTRIES / STEP, drop);
    });
    const ratio = (size: number) => Math.round((size / fresh) * 100) / 100;
    return {
      name: 'space',
      what: `${ENTRIES} entries of 100 bytes, 90 % deleted, by deletes and by ${ENTRIES / STEP} range deletes; then settled`,
      wanted: 'all files at most 1.3 of those of a fresh store of the rest',
      isMet: Math.max(ratio(singles), ratio(ranges)) <= 1.3,
      figures: {
        freshMiB: mebibytes(fresh),
        deletesMiB: mebibytes(singles),
        deletesRatio: ratio(singles),
        rangeDeletesMiB: mebibytes(ranges),
        rangeDeletesRatio: ratio(ranges),
      },
    };
  });
}

/** Of all files once there is nothing left to do, the log flushed. */
async function settledSize(path: string, write: (engine: Engine) => Promise<void>): Promise<number> {
  const engine = await Engine.open(path, { durability: 'os' });
  try {
    await write(engine);
    await engine.flush();
    await engine.settled();
    return directorySize(path);
  } finally {
    await engine.close();
  }
}

function fill(engine: Engine, step: number): Promise<void> {
  const draw = new Draw();
  const value = draw.bytes(100, 0.5);
  return inBatches(engine, ENTRIES / step, (batch, i) => {
    value.writeUInt32LE(Math.imul(i, 0x9e3779b1) >>> 0, 0);
    batch.put(keyOf(i * step), value);
  });
}
