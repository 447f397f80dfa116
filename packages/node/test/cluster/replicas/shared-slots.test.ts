import { parseInitialMembers, Ring } from '@kvd/ring';
import { describe, expect, test } from 'vitest';
import { sharedSlots, slotsToCompare } from '../../../src/cluster/replicas/shared-slots.ts';

const names = ['a', 'b', 'c', 'd', 'e'];
const ring = Ring.initial(parseInitialMembers(names.map((id, i) => `${id}=10.0.0.${i}:7379`).join(',')), {
  replicas: 3,
});

describe('the slots that a node shares with others', () => {
  test('are those that both own', () => {
    const shared = sharedSlots(ring, 'b');
    expect(shared.map(({ peer }) => peer)).toEqual(['a', 'c', 'd', 'e']);
    for (const { peer, runs } of shared) {
      const listed = new Set(
        [...runs].flatMap(([from, to]) => Array.from({ length: to - from + 1 }, (_, i) => from + i)),
      );
      for (let slot = 0; slot < 16_384; slot++) {
        const owners = ring.row(slot);
        if (listed.has(slot) !== (owners.includes('b') && owners.includes(peer))) throw new Error(`${peer} ${slot}`);
      }
    }
  });

  test('come as few runs: neighbours are joined', () => {
    for (const { runs } of sharedSlots(ring, 'b')) {
      const list = [...runs];
      list.forEach(([from], i) => {
        if (i > 0) expect(from).toBeGreaterThan((list[i - 1]?.[1] ?? 0) + 1);
      });
    }
  });
});

test('left copies are compared first (each new ring ended the round before it came to them, and they fell ever further behind)', () => {
  const slot = Array.from({ length: 16_384 }, (_, i) => i).find((each) => !ring.row(each).includes('b')) as number;
  const copies = {
    leaving: 1,
    *leftRuns() {
      yield [slot, slot] as const;
    },
  };
  const toCompare = slotsToCompare({ ring, near: ring, self: 'b' }, copies)();
  for (const owner of ring.row(slot)) {
    expect(toCompare.filter(({ peer }) => peer === owner).map(({ group }) => group)).toEqual([0, 3]);
  }
});
