/** Pages of a scan, against all that was written: of any length, they follow each other without a gap, and none reads what the last one had. */
import { slotOfAddress } from '@kvd/replication';
import { describe, expect, it } from 'vitest';
import {
  type RecordScanDependencies,
  type ScanRange,
  scanRecords,
} from '../../../../src/always-writable/replica/records/record-scan.ts';
import { addressOf, LocalNode } from '../local-node.ts';

/** Of one slot, and of others; one is the beginning of another. */
const KEYS = ['{a}', '{a}1', '{a}12', '{a}2', '{a}é', ...Array.from({ length: 12 }, (_, i) => `k${i}`)];
const ALL = { database: 0, generation: 0, fromSlot: 0, toSlot: 16_383, after: Buffer.alloc(0), limit: 1000 };

async function filled(): Promise<LocalNode> {
  const node = await LocalNode.start();
  for (const key of KEYS) node.coordinate(key, `value of ${key}`);
  node.settle();
  return node;
}

/** The addresses of each page. */
function pages(dependencies: RecordScanDependencies, range: ScanRange): string[][] {
  const found: string[][] = [];
  for (let after: Uint8Array = range.after; ;) {
    const { records, covered } = scanRecords(dependencies, { ...range, after }, 0);
    found.push(records.map(({ address }) => Buffer.from(address).toString('latin1')));
    if (covered.length === 0) return found;
    after = covered;
  }
}

describe('pages of a scan', () => {
  it('have every record once, in order, whatever their length and the slots', async () => {
    const { engine } = await filled();
    const wanted = KEYS.map(addressOf).sort(Buffer.compare);
    const [low, high] = [slotOfAddress(wanted[3] as Buffer), slotOfAddress(wanted[12] as Buffer)];
    for (const [fromSlot, toSlot] of [
      [0, 16_383],
      [low, high],
      [high, high],
    ] as const) {
      const within = wanted.filter((each) => slotOfAddress(each) >= fromSlot && slotOfAddress(each) <= toSlot);
      for (let limit = 1; limit <= KEYS.length + 1; limit++) {
        const found = pages({ engine, seed: 1 }, { ...ALL, fromSlot, toSlot, limit }).flat();
        expect(found).toEqual(within.map((each) => each.toString('latin1')));
      }
    }
  });

  it('begin behind the last record, which may have megabytes', async () => {
    const { engine } = await filled();
    const sought: Buffer[] = [];
    const watched = Object.create(engine, {
      cursor: {
        value: (...options: Parameters<typeof engine.cursor>) => {
          const cursor = engine.cursor(...options);
          const { seek } = cursor;
          cursor.seek = (key) => {
            sought.push(Buffer.from(key));
            return seek.call(cursor, key);
          };
          return cursor;
        },
      },
    }) as typeof engine;
    const last = addressOf('{a}12');
    scanRecords({ engine: watched, seed: 1 }, { ...ALL, after: last, limit: 1 }, 0);
    expect(slotOfAddress(sought[0] as Buffer)).toBe(slotOfAddress(last));
    expect(sought[0]?.includes('{a}12')).toBe(true);
  });
});
