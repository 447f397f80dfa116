import { describe, expect, test } from 'vitest';
import {
  abortChange,
  beginChange,
  changeProgress,
  loseMember,
  nameDatacenter,
  nextStep,
  noteNews,
  pauseChange,
  resumeChange,
  stageMembers,
  unstage,
} from '../src/change.ts';
import type { MoveProgress } from '../src/datacenter-change.ts';
import { parseInitialMembers } from '../src/initial-members.ts';
import type { Member } from '../src/member.ts';
import { Ring } from '../src/ring.ts';
import { SLOT_COUNT } from '../src/slot.ts';
import { someMembers } from './members.ts';

const in2 = (eu: number, us: number): Member[] =>
  someMembers(eu + us, (i) => ({ datacenter: i < eu ? 'eu' : 'us', zone: `z${i % 3}` }));
const DONE: MoveProgress = { hasRing: () => true, isFilled: () => true, isEmptied: () => true };

function eachSlot(check: (slot: number) => void): void {
  for (let slot = 0; slot < SLOT_COUNT; slot += 61) check(slot);
}

/** As the members would, one after the other. */
function finish(ring: Ring): Ring {
  for (let now = ring; ;) {
    const { next } = nextStep(now, DONE, 2048);
    if (next === undefined) return now;
    now = next;
  }
}

describe('a ring of two data centres', () => {
  const members = in2(4, 3);
  const ring = Ring.initial(members, { replicas: 3, datacenters: { us: 2 } });
  const datacenterOf = (id: string): string | undefined => ring.member(id)?.datacenter;

  test('keeps copies of every slot in each, with a first owner in each', () => {
    expect(ring.copies).toBe(5);
    eachSlot((slot) => {
      expect(ring.row(slot).map(datacenterOf)).toEqual(['eu', 'eu', 'eu', 'us', 'us']);
      expect(ring.row(slot)).toEqual([...ring.near('n1').row(slot), ...ring.near('n7').row(slot)]);
    });
    expect(ring.near('n1').members.map(({ id }) => id)).toEqual(['n1', 'n2', 'n3', 'n4']);
    expect(ring.near('n1').copies).toBe(3);
    expect(ring.near('n7').copies).toBe(2);
  });

  test('is the same value when it comes back from its bytes', () => {
    const decoded = Ring.decode(ring.encode());
    expect(decoded).toEqual(ring);
    expect(decoded.hash).toBe(ring.hash);
    expect(decoded.near('n7').members[0]?.datacenter).toBe('us');
    const damaged = Buffer.from(ring.encode());
    damaged[40]! ^= 1;
    expect(() => Ring.decode(damaged)).toThrow('checksum');
  });

  test('without names of data centres, a ring is what it always was', () => {
    const plain = Ring.initial(someMembers(3));
    expect(plain.datacenters.size).toBe(0);
    expect(plain.near('n1')).toBe(plain);
  });

  test('refuses what makes no sense', () => {
    const some = someMembers(3, (i) => (i === 0 ? {} : { datacenter: 'eu' }));
    expect(() => Ring.initial(some)).toThrow('no data centre for n1');
    expect(() => Ring.initial(members, { datacenters: { asia: 2 } })).toThrow('replicas in asia: no member is there');
    expect(() => Ring.initial(someMembers(3), { datacenters: { eu: 2 } })).toThrow(
      'replicas in eu: no member is there',
    );
    expect(() => Ring.initial(members, { datacenters: { us: 0 } })).toThrow('replicas in us: 0 is not in 1 to 16');
    const twice = in2(2, 2).map((member) => ({ ...member, id: member.id === 'n3' ? 'n1' : member.id }));
    expect(() => Ring.initial(twice)).toThrow('two members have the id n1');
  });
});

describe('the members of one data centre change', () => {
  const ring = Ring.initial(in2(3, 3), { replicas: 3 });
  const [newcomer] = someMembers(1, () => ({
    id: 'n9',
    number: 9,
    datacenter: 'eu',
    zone: 'z0',
    port: 9,
    peerPort: 10,
  }));
  const grown = [...ring.members, newcomer as Member];

  test('while nothing moves in the other, whose members nobody waits for', () => {
    const begun = beginChange(stageMembers(ring, grown));
    expect(begun.change?.state).toBe('moving');
    expect(begun.near('n4').change).toBeUndefined();
    const isCutOff = (id: string): boolean => begun.member(id)?.datacenter === 'us';
    const progress = { ...DONE, hasRing: (id: string) => !isCutOff(id) };
    let now = begun;
    for (let next: Ring | undefined = now; next !== undefined; next = nextStep(now, progress, 2048).next) {
      now = next;
      expect(now.near('n4').runs()).toEqual(ring.near('n4').runs());
      expect(Ring.decode(now.encode())).toEqual(now);
    }
    expect(now.change).toBeUndefined();
    expect(changeProgress(now)).toEqual({ left: 0, moving: 0 });
    const held = now.runs().filter(({ row }) => row.includes('n9'));
    expect(held.reduce((sum, { from, to }) => sum + to - from + 1, 0)).toBe(SLOT_COUNT / 2);
    expect(now.lastNumber).toBe(9);
  });

  test('and goes back, pauses and is given up like any other change', () => {
    const staged = stageMembers(ring, grown);
    expect(unstage(staged).change).toBeUndefined();
    const moving = nextStep(beginChange(staged), DONE, 1024).next as Ring;
    const { left } = changeProgress(moving);
    expect(left).toBeGreaterThan(0);
    const paused = pauseChange(moving);
    expect(paused.change?.state).toBe('paused');
    expect(resumeChange(paused).change?.state).toBe('moving');
    const back = finish(abortChange(resumeChange(paused)));
    expect(back.members).toEqual(ring.members);
    eachSlot((slot) => expect(new Set(back.row(slot))).toEqual(new Set(ring.row(slot))));
  });

  test('a lost member is replaced by those of its own data centre', () => {
    const four = Ring.initial(in2(4, 3), { replicas: 3 });
    const after = finish(loseMember(four, 'n2'));
    expect(after.members.map(({ id }) => id)).toEqual(['n1', 'n3', 'n4', 'n5', 'n6', 'n7']);
    eachSlot((slot) => expect(new Set(after.near('n1').row(slot))).toEqual(new Set(['n1', 'n3', 'n4'])));
    expect(after.near('n5').runs()).toEqual(four.near('n5').runs());
  });

  test('a member that has moved is noted, and none gets the address of one elsewhere', () => {
    const moved = noteNews(ring, new Map([['n4', { host: 'h', port: 1, peerPort: 2 }]]));
    expect(moved.member('n4')).toMatchObject({ host: 'h', port: 1, peerPort: 2, datacenter: 'us' });
    const { host, peerPort } = ring.member('n1') as Member;
    expect(() => noteNews(ring, new Map([['n4', { host, peerPort }]]))).toThrow('two members have the peer address');
  });
});

describe('a data centre is added or removed as a whole', () => {
  const all = someMembers(9, (i) => ({ datacenter: ['asia', 'eu', 'us'][Math.floor(i / 3)] as string }));
  const only = (...names: readonly string[]): Member[] =>
    all.filter(({ datacenter }) => names.includes(datacenter as string));

  /** Each ring from the first one on. */
  function follow(first: Ring, progress = DONE): Ring[] {
    const rings = [first];
    for (let next = nextStep(first, progress, 2048).next; next !== undefined;) {
      rings.push(next);
      expect(Ring.decode(next.encode())).toEqual(next);
      next = nextStep(next, progress, 2048).next;
    }
    return rings;
  }

  const standingsOf = (rings: readonly Ring[], name: string): (string | undefined)[] =>
    rings.map((ring) => ring.standings.get(name) ?? (ring.datacenters.has(name) ? 'there' : undefined));

  /** All sets of data centres that are a quorum of each list. */
  function quorumsIn(ring: Ring, kind: 'read' | 'write', copies: Readonly<Record<string, number>>): string[][] {
    const names = [...ring.datacenters.keys()];
    const sum = (some: readonly string[]): number => some.reduce((total, name) => total + (copies[name] as number), 0);
    const subsets = Array.from({ length: 2 ** names.length }, (_, bits) => names.filter((_, i) => bits & (1 << i)));
    return subsets.filter((some) =>
      ring.quorums[kind].every((list) => sum(list.filter((name) => some.includes(name))) > sum(list) / 2),
    );
  }

  test('it comes with its first members, and is filled before it counts', () => {
    const ring = Ring.initial(only('eu'));
    const staged = stageMembers(ring, only('eu', 'us'));
    expect(staged.members).toEqual(ring.members);
    expect(staged.change).toMatchObject({ state: 'staged', before: only('eu'), members: only('eu', 'us') });
    expect(Ring.decode(staged.encode())).toEqual(staged);
    expect(unstage(staged).planned.size).toBe(0);
    const begun = beginChange(staged);
    expect(begun.members).toEqual(only('eu', 'us'));
    expect(changeProgress(begun)).toEqual({ left: 3 * SLOT_COUNT, moving: 3 * SLOT_COUNT });
    expect(nextStep(begun, DONE, 0).next).toBeUndefined();
    const rings = follow(begun);
    expect(standingsOf(rings, 'us')).toEqual(['coming', 'filling', 'joining', 'there']);
    const last = rings.at(-1) as Ring;
    expect(last.change).toBeUndefined();
    expect(last.near('n4').runs()).toEqual(ring.near('n4').runs());
    eachSlot((slot) => expect(last.row(slot)).toHaveLength(6));
    const unfilled = follow(begun, { ...DONE, isFilled: (id) => id !== 'n8' });
    expect(standingsOf(unfilled, 'us').at(-1)).toBe('filling');
    expect(nextStep(unfilled.at(-1) as Ring, { ...DONE, isFilled: (id) => id !== 'n8' }, 9).waitsFor).toEqual(['n8']);
  });

  test('it goes with its last members, once the others have what it has', () => {
    const ring = Ring.initial(only('eu', 'us'));
    const begun = beginChange(stageMembers(ring, only('eu')));
    const rings = follow(begun);
    expect(standingsOf(rings, 'us')).toEqual(['leaving', 'left', undefined, undefined]);
    const leaving = rings[2] as Ring;
    expect(leaving.members.map(({ id, datacenter }) => [id, datacenter])).toEqual(
      ['n4', 'n5', 'n6', 'n7', 'n8', 'n9'].map((id) => [id, 'eu']),
    );
    expect(leaving.near('n9').runs()).toEqual(ring.near('n4').runs());
    const last = rings.at(-1) as Ring;
    expect(last.members).toEqual(only('eu'));
    expect(last.lastNumber).toBe(9);
    expect(last.change).toBeUndefined();
    const notEmptied = { ...DONE, isEmptied: (id: string) => id !== 'n7' };
    expect(standingsOf(follow(begun, notEmptied), 'us').at(-1)).toBe('leaving');
  });

  test('nobody waits for one whose members are all lost', () => {
    let ring = Ring.initial(all);
    for (const { id } of only('us')) ring = loseMember(ring, id);
    const isThere = (id: string): boolean => ring.member(id)?.datacenter !== 'us';
    const progress = { hasRing: isThere, isFilled: isThere, isEmptied: isThere };
    const rings = follow(beginChange(stageMembers(ring, only('asia', 'eu'))), progress);
    expect(rings.at(-1)?.members).toEqual(only('asia', 'eu'));
  });

  test('one with more members than copies is lost member by member (the last one was refused, and no member could change any more)', () => {
    const ring = Ring.initial(in2(5, 4), { replicas: 3 });
    const isThere = (id: string): boolean => ring.member(id)?.datacenter === 'eu';
    const progress = { hasRing: isThere, isFilled: isThere, isEmptied: isThere };
    const eu = ring.members.filter(({ id }) => isThere(id));
    const us = ring.members.filter(({ id }) => !isThere(id));
    const loseAll = (from: Ring): Ring =>
      us.reduce((now, { id }) => {
        const lost = loseMember(now, id);
        return nextStep(lost, progress, 2048).next ?? lost;
      }, from);
    const heavier = us.map((member) => ({ ...member, weight: 2 }));
    for (const from of [ring, stageMembers(ring, [...eu, ...heavier])]) {
      const lost = loseAll(from);
      expect(Ring.decode(lost.encode())).toEqual(lost);
      expect(lost.change).toBeUndefined();
      expect(follow(beginChange(stageMembers(lost, eu)), progress).at(-1)?.members).toEqual(eu);
    }
    // They may leave first: then nothing begins among them.
    expect(follow(loseAll(beginChange(stageMembers(ring, eu))), progress).at(-1)?.members).toEqual(eu);
  });

  test('it turns back at any moment', () => {
    for (const [from, to] of [
      [only('eu'), only('eu', 'us')],
      [only('eu', 'us'), only('eu')],
    ] as const) {
      const steps = follow(beginChange(stageMembers(Ring.initial(from), to))).filter(({ change }) => change);
      for (const step of steps) {
        const back = follow(abortChange(step)).at(-1) as Ring;
        expect(back.change).toBeUndefined();
        // Once its members have left their slots, it is gone.
        const isGone = step.datacenters.size === 1;
        expect(back.members).toEqual(isGone ? only('eu') : from);
      }
    }
  });

  test.each([
    [{ asia: 3, eu: 3, us: 3 }],
    [{ asia: 1, eu: 1, us: 5 }],
    [{ asia: 2, eu: 3, us: 1 }],
    [{ asia: 1, eu: 4, us: 4 }],
  ])('with copies %o each write meets each read, whichever of two rings each goes by', (copies) => {
    const changes = ['asia', 'eu', 'us'].flatMap((name) => {
      const others = all.filter(({ datacenter }) => datacenter !== name);
      return [
        [all, others],
        [others, all],
        [only('eu'), name === 'eu' ? only('eu', 'us') : only('eu', name)],
      ] as const;
    });
    for (const [from, to] of changes) {
      const first = Ring.initial(from);
      const begun = beginChange(stageMembers(first, to));
      const forth = [first, ...follow(begun)];
      const steps = forth.slice(1).filter(({ change }) => change);
      for (const rings of [forth, ...steps.map((step) => [step, ...follow(abortChange(step))])]) {
        rings.forEach((ring, i) => {
          for (const other of [ring, rings[i + 1] ?? ring]) {
            for (const [reader, writer] of [[ring, other] as const, [other, ring] as const]) {
              for (const read of quorumsIn(reader, 'read', copies))
                for (const write of quorumsIn(writer, 'write', copies))
                  expect(
                    read.some((name) => write.includes(name)),
                    `${read} and ${write}`,
                  ).toBe(true);
            }
          }
        });
      }
    }
  });

  test('one at a time', () => {
    const ring = Ring.initial(only('eu'));
    expect(() => stageMembers(ring, all)).toThrow('asia would come, us would come: change one data centre at a time');
    expect(() => stageMembers(ring, only('us'))).toThrow('us would come, eu would go');
    const two = Ring.initial(only('eu', 'us'));
    const few = two.members.filter(({ id }) => !['n8', 'n9'].includes(id));
    expect(() => stageMembers(two, few)).toThrow(
      '1 member cannot keep 3 copies of each key in us: have another one join first, or have all members of us leave at once',
    );
    expect(() => pauseChange(beginChange(stageMembers(ring, only('eu', 'us'))))).toThrow(
      'is added or removed as a whole',
    );
  });

  test('it has members that named none before', () => {
    const plain = Ring.initial(someMembers(3));
    const named = nameDatacenter(plain, 'eu');
    expect(named.near('n1').runs()).toEqual(plain.runs());
    expect(named.members.map(({ datacenter }) => datacenter)).toEqual(['eu', 'eu', 'eu']);
    expect(Ring.decode(named.encode())).toEqual(named);
    expect(() => nameDatacenter(named, 'us')).toThrow('the members are in eu already');
    expect(() => nameDatacenter(stageMembers(plain, someMembers(4)), 'eu')).toThrow('staged or under way');
  });
});

test('initial members name their data centre and zone', () => {
  const text = 'a=h:1+eu:a,b=h:2x2+eu:b,c=h:9+us:a';
  expect(parseInitialMembers(text).map(({ id, datacenter, zone }) => [id, datacenter, zone])).toEqual([
    ['a', 'eu', 'a'],
    ['b', 'eu', 'b'],
    ['b.2', 'eu', 'b'],
    ['c', 'us', 'a'],
  ]);
  expect(parseInitialMembers('a=h:1+eu:,b=h:2+us:').map(({ datacenter, zone }) => [datacenter, zone])).toEqual([
    ['eu', undefined],
    ['us', undefined],
  ]);
  expect(() => parseInitialMembers('a=h:1+eu:a,b=h:2+b')).toThrow(
    'no data centre for b, while others have one: add +datacenter:zone to every member, or to none',
  );
  expect(() => parseInitialMembers('a=h:1+:a')).toThrow("data centre '' is not 1 to 31 characters");
});
