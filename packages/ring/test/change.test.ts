import { describe, expect, it } from 'vitest';
import {
  abortChange,
  beginChange,
  changeProgress,
  forceMembers,
  loseMember,
  nextStep,
  noteNews,
  pauseChange,
  resumeChange,
  stageMembers,
  throttleChange,
  unstage,
} from '../src/change.ts';
import type { MoveProgress } from '../src/datacenter-change.ts';
import type { Member } from '../src/member.ts';
import { Ring } from '../src/ring.ts';
import { SLOT_COUNT } from '../src/slot.ts';
import { someMembers } from './members.ts';

const DONE: MoveProgress = { hasRing: () => true, isFilled: () => true, isEmptied: () => true };
const SLOTS_AT_ONCE = 2048;

/** Each ring in turn, until the change is over. */
function follow(first: Ring, progress = DONE, slotsAtOnce = SLOTS_AT_ONCE): Ring[] {
  const rings = [first];
  for (let ring: Ring | undefined = first; ring?.change !== undefined;) {
    ring = nextStep(ring, progress, slotsAtOnce).next;
    if (ring === undefined || rings.length > 500) throw new Error('the change does not end');
    rings.push(ring);
  }
  return rings;
}

const grow = (ring: Ring, members: readonly Member[]): Ring => beginChange(stageMembers(ring, members));
const last = (rings: readonly Ring[]): Ring => rings.at(-1) as Ring;
const idsOf = (ring: Ring): string[] => ring.members.map(({ id }) => id);

/** How many copies of slots are at nodes that did not have them. */
function newCopies(before: Ring, now: Ring): number {
  let count = 0;
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    count += now.holders(slot).filter((id) => !before.holders(slot).includes(id)).length;
  }
  return count;
}

it('a member may have another disk and another address, also while members change', () => {
  const ring = grow(Ring.initial(someMembers(3)), someMembers(4));
  const [{ id, peerPort }, second] = ring.members as [Member, Member, ...Member[]];
  const news = { host: 'elsewhere', port: 7000, directory: 12 };
  const next = noteNews(ring, new Map([[id, news]]));
  for (const members of [next.members, next.change?.members, next.change?.before])
    expect(members?.find((member) => member.id === id)).toMatchObject({ ...news, peerPort });
  expect([next.epoch, next.runs()]).toEqual([ring.epoch + 1, ring.runs()]);
  const taken = new Map([[id, { host: second.host, peerPort: second.peerPort }]]);
  expect(() => noteNews(ring, taken)).toThrow(/two members have the peer address/);
});

describe('A change of the members', () => {
  it('does not give a zone to some members alone', () => {
    const members = someMembers(4);
    const inZones = (count: number) => members.map((member, i) => (i < count ? { ...member, zone: `z${i}` } : member));
    expect(() => grow(Ring.initial(members), inZones(3))).toThrow(`${members[3]?.id} would have no zone`);
    expect(() => grow(Ring.initial(members), inZones(4))).not.toThrow();
    expect(() => grow(Ring.initial(inZones(2)), inZones(3))).not.toThrow();
  });

  it('grows a cluster of one to three, to five, and back to three', () => {
    const members = someMembers(5);
    let ring = Ring.initial(members.slice(0, 1));
    for (const count of [3, 5, 3]) {
      const rings = follow(grow(ring, members.slice(0, count)));
      ring = last(rings);
      expect(idsOf(ring)).toEqual(idsOf(Ring.initial(members.slice(0, count))));
      expect(ring.runs().every(({ row, move }) => row.length === Math.min(3, count) && move === undefined)).toBe(true);
      expect(rings.length).toBeLessThan(60);
      rings.forEach((each, i) => {
        expect(each.epoch).toBe((rings[0] as Ring).epoch + i);
        expect(Ring.decode(each.encode()).hash).toBe(each.hash);
      });
    }
  });

  it('fills each copy before anybody reads it, and moves it once', () => {
    const members = someMembers(7);
    const first = Ring.initial(members.slice(0, 4));
    const rings = follow(grow(first, members.slice(2)));
    let moved = 0;
    rings.slice(1).forEach((ring, i) => {
      const before = rings[i] as Ring;
      const filling = ring
        .runs()
        .filter(({ row, move }) => move?.phase === 'filling' && move.row.some((id) => !row.includes(id)));
      expect(filling.reduce((sum, { from, to }) => sum + to - from + 1, 0)).toBeLessThanOrEqual(SLOTS_AT_ONCE);
      // Owners change only where a run of either ring begins.
      for (const slot of new Set([...before.runs(), ...ring.runs()].map(({ from }) => from))) {
        expect(ring.row(slot).every((id) => before.holders(slot).includes(id))).toBe(true);
        // A reader of the ring before asks nobody who has dropped the slot.
        expect(before.row(slot).every((id) => ring.holders(slot).includes(id))).toBe(true);
      }
      moved += newCopies(before, ring);
    });
    expect(moved).toBe(newCopies(first, last(rings)));
  });

  it('waits for the copy, for every holder, and for a leaver that still keeps something', () => {
    const members = someMembers(4);
    const first = nextStep(grow(Ring.initial(members.slice(0, 3)), members.slice(1)), DONE, SLOTS_AT_ONCE).next as Ring;
    const unfilled = nextStep(first, { ...DONE, isFilled: () => false }, SLOTS_AT_ONCE);
    expect(unfilled).toEqual({ next: undefined, waitsFor: ['n4'] });
    const unheard = nextStep(first, { ...DONE, hasRing: (id) => id !== 'n2' }, SLOTS_AT_ONCE);
    expect(unheard.waitsFor).toEqual(['n2']);
    const second = nextStep(first, DONE, SLOTS_AT_ONCE).next as Ring;
    expect(nextStep(second, { ...DONE, hasRing: (id) => id !== 'n1' }, 0).waitsFor).toEqual(['n1']);
    const moved = (): Ring => {
      let ring = first;
      for (;;) {
        const { next } = nextStep(ring, { ...DONE, isEmptied: () => false }, SLOTS_AT_ONCE);
        if (next === undefined) return ring;
        ring = next;
      }
    };
    expect(nextStep(moved(), { ...DONE, isEmptied: () => false }, SLOTS_AT_ONCE).waitsFor).toEqual(['n1']);
    expect(nextStep(moved(), DONE, SLOTS_AT_ONCE).next?.members.length).toBe(3);
  });

  it('pauses without leaving anything half done, and goes on', () => {
    const members = someMembers(5);
    const begun = nextStep(grow(Ring.initial(members.slice(0, 3)), members), DONE, SLOTS_AT_ONCE).next as Ring;
    let paused = pauseChange(begun);
    for (let next: Ring | undefined = paused; next !== undefined; next = nextStep(paused, DONE, SLOTS_AT_ONCE).next) {
      paused = next;
    }
    expect(paused.runs().every(({ move }) => move === undefined)).toBe(true);
    expect(changeProgress(paused).left).toBeGreaterThan(0);
    expect(idsOf(last(follow(resumeChange(paused))))).toHaveLength(5);
  });

  it('goes back to the members before when it is aborted', () => {
    const members = someMembers(5);
    const first = Ring.initial(members.slice(0, 3));
    let ring = grow(first, members);
    for (let i = 0; i < 4; i++) ring = nextStep(ring, DONE, SLOTS_AT_ONCE).next as Ring;
    const back = last(follow(abortChange(ring)));
    expect(idsOf(back)).toEqual(idsOf(first));
    expect(back.lastNumber).toBe(5);
  });

  it('goes on without a member that is lost, and fills its slots from the others', () => {
    const members = someMembers(5);
    let ring = grow(Ring.initial(members.slice(0, 4)), members);
    for (let i = 0; i < 3; i++) ring = nextStep(ring, DONE, SLOTS_AT_ONCE).next as Ring;
    const isThere = (id: string): boolean => id !== 'n2';
    const progress: MoveProgress = { hasRing: isThere, isFilled: isThere, isEmptied: isThere };
    expect(idsOf(last(follow(loseMember(ring, 'n2'), progress)))).toEqual(['n1', 'n3', 'n4', 'n5']);
  });

  it('keeps who was to leave where a loss leaves too few for all copies (two members were left, and one more loss stopped all writes)', () => {
    const members = someMembers(6);
    const [n1, n2, n3, n4] = members as [Member, Member, Member, Member];
    const halfway = (ring: Ring): Ring => nextStep(nextStep(ring, DONE, 2048).next as Ring, DONE, 2048).next as Ring;
    const endOf = (ring: Ring, gone: string): Ring => {
      const isThere = (id: string): boolean => id !== gone;
      return last(follow(ring, { hasRing: isThere, isFilled: isThere, isEmptied: isThere }));
    };
    const expectThree = (ring: Ring, ids: readonly string[]): void => {
      expect(idsOf(ring)).toEqual(ids);
      expect(ring.runs().every(({ row }) => row.length === 3)).toBe(true);
    };
    const replacing = grow(Ring.initial([n1, n2, n3]), [n1, n3, n4]);
    for (const ring of [replacing, halfway(replacing)])
      expectThree(endOf(loseMember(ring, 'n4'), 'n4'), ['n1', 'n2', 'n3']);
    // Of two that leave one is needed.
    const shrinking = grow(Ring.initial(members.slice(0, 5)), [n1, n2, n3]);
    expectThree(endOf(loseMember(halfway(shrinking), 'n3'), 'n3'), ['n1', 'n2', 'n4']);
    // Where enough remain, all leave who were to.
    const larger = grow(Ring.initial(members.slice(0, 5)), members.slice(1));
    expectThree(endOf(loseMember(halfway(larger), 'n6'), 'n6'), ['n2', 'n3', 'n4', 'n5']);
  });

  it('keeps the newcomer when it is aborted after the loss of whom it replaces', () => {
    const [n1, n2, n3, n4] = someMembers(4) as [Member, Member, Member, Member];
    const lost = loseMember(Ring.initial([n1, n2, n3]), n2.id);
    expect(idsOf(last(follow(abortChange(grow(lost, [n1, n3, n4])))))).toEqual(['n1', 'n3', 'n4']);
  });

  it('keeps its limit when more is staged (it was lifted)', () => {
    const members = someMembers(5);
    const limited = throttleChange(stageMembers(Ring.initial(members.slice(0, 3)), members.slice(0, 4)), 20);
    expect(grow(limited, members).change?.mibPerSecond).toBe(20);
  });

  it('is refused while another is under way, and where copies would have no place', () => {
    const members = someMembers(5);
    const ring = Ring.initial(members.slice(0, 3));
    const refused = expect.objectContaining({ code: 'RING_CHANGE' });
    expect(() => stageMembers(grow(ring, members), members.slice(1))).toThrow(refused);
    expect(() => stageMembers(ring, members.slice(0, 2))).toThrow(refused);
    expect(() => beginChange(ring)).toThrow(refused);
    expect(() => pauseChange(stageMembers(ring, members))).toThrow(refused);
    expect(unstage(stageMembers(ring, members)).change).toBe(undefined);
  });
});

it('a ring can be forced while a member joins, and after one was lost (nobody could change the members any more)', () => {
  const members = someMembers(5);
  for (const changing of [grow(Ring.initial(members.slice(0, 4)), members), loseMember(Ring.initial(members), 'n5')]) {
    let ring = changing;
    for (let i = 0; i < 2; i++) ring = nextStep(ring, DONE, SLOTS_AT_ONCE).next as Ring;
    expect(ring.runs().some(({ move }) => move !== undefined)).toBe(true);
    expect(idsOf(forceMembers(ring, (id) => ['n1', 'n2'].includes(id)))).toEqual(['n1', 'n2']);
  }
});
