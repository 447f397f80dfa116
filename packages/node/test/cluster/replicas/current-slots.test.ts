import { describe, expect, it } from 'vitest';
import { CurrentSlots } from '../../../src/cluster/replicas/current-slots.ts';
import { ringOf } from '../../always-writable/replica/local-node.ts';

const ALL = [0, 16383] as const;
const OTHERS = ['n2', 'n3'];

const link = (currentSlots: CurrentSlots, id: string) => {
  currentSlots.linked(id, 'to');
  currentSlots.linked(id, 'from');
};

/** Of three owners; n1 has reached the others at 0 and compared all slots with them at 10. */
function current(members = 3, replicas = 3): CurrentSlots {
  const currentSlots = new CurrentSlots(ringOf(members, replicas), 'n1');
  for (let i = 2; i <= members; i++) {
    link(currentSlots, `n${i}`);
    currentSlots.reported(`n${i}`, [], 0);
    currentSlots.agreed(`n${i}`, ...ALL, 10);
  }
  return currentSlots;
}

describe('a slot is current', () => {
  it('once all others are linked in both directions, have said that they keep no hints, and were compared with since', () => {
    const currentSlots = new CurrentSlots(ringOf(3, 3), 'n1');
    const steps: (() => unknown)[] = [
      ...OTHERS.map((id) => () => currentSlots.linked(id, 'to')),
      ...OTHERS.map((id) => () => currentSlots.linked(id, 'from')),
      ...OTHERS.map((id) => () => currentSlots.reported(id, [], 5)),
      ...OTHERS.map((id) => () => currentSlots.agreed(id, ...ALL, 6)),
    ];
    for (const step of steps) {
      expect(currentSlots.isCurrent(7)).toBe(false);
      step();
    }
    expect(currentSlots.isCurrent(7)).toBe(true);
    expect(currentSlots.suspects(7)).toEqual([]);
  });

  it('by itself when nobody else is in the ring', () => {
    expect(new CurrentSlots(ringOf(1, 1), 'n1').isCurrent(7)).toBe(true);
  });

  it('not by an exchange that had begun before the last of the others had reported', () => {
    const currentSlots = current();
    currentSlots.lost('n2', 'to', 20);
    currentSlots.linked('n2', 'to');
    expect(currentSlots.reported('n2', [], 30)).toBe(true);
    for (const id of OTHERS) currentSlots.agreed(id, ...ALL, 30);
    expect(currentSlots.isCurrent(7)).toBe(false);
    currentSlots.agreed('n2', ...ALL, 31);
    expect(currentSlots.suspects(7)).toEqual(['n3']);
    currentSlots.agreed('n3', ...ALL, 31);
    expect(currentSlots.isCurrent(7)).toBe(true);
  });
});

describe('a slot is not current any more', () => {
  it.each(['to', 'from'] as const)('when a link %s an owner is lost, however short', (direction) => {
    const currentSlots = current();
    currentSlots.lost('n3', direction, 20);
    expect(currentSlots.isCurrent(7)).toBe(false);
    currentSlots.linked('n3', direction);
    expect(currentSlots.isCurrent(7)).toBe(false);
    expect(currentSlots.toAsk()).toEqual(['n3']);
    expect(currentSlots.suspects(7)).toEqual(['n2', 'n3']);
  });

  it('while a member keeps hints for this node, and is again once it says that it has brought them', () => {
    const currentSlots = current();
    expect(currentSlots.reported('n2', ['n1'], 20)).toBe(false);
    expect([currentSlots.isCurrent(7), currentSlots.suspects(7)]).toEqual([false, ['n2']]);
    expect(currentSlots.reported('n2', [], 30)).toBe(false);
    expect(currentSlots.isCurrent(7)).toBe(true);
  });

  it('when a member has brought another owner what it kept for it, until that one was compared with', () => {
    const currentSlots = current();
    currentSlots.reported('n2', ['n3'], 20);
    expect(currentSlots.reported('n2', [], 30)).toBe(true);
    expect(currentSlots.isCurrent(7)).toBe(false);
    for (const id of OTHERS) currentSlots.agreed(id, ...ALL, 40);
    expect(currentSlots.isCurrent(7)).toBe(true);
  });

  it('when a write for it was not taken here', () => {
    const currentSlots = current();
    currentSlots.missed(7, 20);
    expect([6, 7, 8].map((slot) => currentSlots.isCurrent(slot))).toEqual([true, false, true]);
    for (const id of OTHERS) currentSlots.agreed(id, ...ALL, 19);
    expect(currentSlots.isCurrent(7)).toBe(false);
    for (const id of OTHERS) currentSlots.agreed(id, ...ALL, 21);
    expect(currentSlots.isCurrent(7)).toBe(true);
  });

  it('but not when an exchange ends that began before one that has ended', () => {
    const currentSlots = current();
    currentSlots.lost('n2', 'to', 20);
    currentSlots.linked('n2', 'to');
    currentSlots.reported('n2', [], 20);
    for (const id of OTHERS) currentSlots.agreed(id, ...ALL, 30);
    for (const id of OTHERS) currentSlots.agreed(id, ...ALL, 10);
    expect(currentSlots.isCurrent(7)).toBe(true);
  });

  it('when this node stood still, until it was compared with all others', () => {
    const currentSlots = current();
    currentSlots.paused();
    expect([currentSlots.isCurrent(7), currentSlots.suspects(7)]).toEqual([false, OTHERS]);
    for (const id of OTHERS) expect(currentSlots.reported(id, [], 20)).toBe(true);
    expect([currentSlots.isCurrent(7), currentSlots.suspects(7)]).toEqual([false, OTHERS]);
    for (const id of OTHERS) currentSlots.agreed(id, ...ALL, 30);
    expect(currentSlots.isCurrent(7)).toBe(true);
  });
});

describe('who is away', () => {
  it('matters to slots that it may coordinate: its own, and those in which it is among as many fallbacks as there are owners', () => {
    const ring = ringOf(8, 2);
    const own = Array.from({ length: 16384 }, (_, slot) => slot).filter((slot) => ring.row(slot).includes('n1'));
    for (const id of ['n2', 'n5', 'n8']) {
      const currentSlots = current(8, 2);
      currentSlots.lost(id, 'to', 20);
      for (const slot of own.filter((_, i) => i % 50 === 0)) {
        const { owners, fallbacks } = ring.preferenceList(slot, 2);
        expect(currentSlots.isCurrent(slot)).toBe(![...owners, ...fallbacks.slice(0, 2)].includes(id));
      }
    }
  });

  it('is not asked, and says nothing that counts', () => {
    const currentSlots = current();
    currentSlots.lost('n2', 'to', 20);
    expect([currentSlots.toAsk(), currentSlots.suspects(7)]).toEqual([[], ['n3']]);
    expect(currentSlots.reported('n2', [], 21)).toBe(false);
    expect(currentSlots.isCurrent(7)).toBe(false);
  });

  it('and was never in the ring changes nothing', () => {
    const currentSlots = current();
    currentSlots.lost('x', 'to', 20);
    currentSlots.linked('x', 'to');
    expect([currentSlots.reported('x', ['n1'], 21), currentSlots.isCurrent(7)]).toEqual([false, true]);
  });
});
