import { expect, test } from 'vitest';
import { forceMembers, loseMember, noteNews, stageMembers } from '../src/change.ts';
import { keepHome, moveHome, settleHome } from '../src/home.ts';
import { Ring } from '../src/ring.ts';
import { someMembers } from './members.ts';

const members = someMembers(6, (i) => ({ datacenter: ['us', 'eu', 'asia'][i % 3] }));
const first = Ring.initial(members, { replicas: 1, virtualNodesPerNode: 1 });
const idsIn = (datacenter: string): string[] =>
  members.flatMap((each) => (each.datacenter === datacenter ? each.id : []));

/** As the members get it. */
const next = (ring: Ring, make: (ring: Ring) => Ring): Ring => Ring.decode(keepHome(ring, make(ring)).encode());
const formatOf = (ring: Ring): number => ring.encode().readUInt16LE(4);

test('the home is the data centre of the lowest member number, and only another one needs format 4', () => {
  const later = next(first, (ring) => noteNews(ring, new Map()));
  expect([first.home, formatOf(first), formatOf(later)]).toEqual([{ name: 'us' }, 3, 3]);
  const without = next(first, (ring) => forceMembers(ring, (id) => id !== members[0].id));
  expect([without.home, formatOf(without)]).toEqual([{ name: 'us' }, 4]);
});

test('the ring names the former home until the move ends, and takes no membership change meanwhile', () => {
  const moving = next(
    next(first, (ring) => moveHome(ring, 'eu')),
    (ring) => noteNews(ring, new Map()),
  );
  expect([moving.home, moving.epoch]).toEqual([{ name: 'eu', former: 'us' }, 3]);
  expect(() => stageMembers(moving, members)).toThrow('the home is moving from us to eu');
  expect(() => moveHome(moving, 'asia')).toThrow('the home is moving from us to eu');
  expect(next(moving, settleHome).home).toEqual({ name: 'eu' });
});

test('the home does not move while a change is staged, to itself, or without data centres', () => {
  expect(() => moveHome(stageMembers(first, members.slice(1)), 'eu')).toThrow('a membership change is staged');
  expect(() => moveHome(first, 'us')).toThrow('us is the home already');
  expect(() => moveHome(Ring.initial(someMembers(1)), 'eu')).toThrow('name no data centre');
});

test('a lost home falls back to the former one, or else to any that remains', () => {
  const lose = (from: Ring, name: string): Ring =>
    idsIn(name).reduce((ring, id) => next(ring, (each) => loseMember(each, id)), from);
  expect(
    lose(
      next(first, (ring) => moveHome(ring, 'eu')),
      'eu',
    ).home,
  ).toEqual({ name: 'us' });
  expect(lose(first, 'us').home).toEqual({ name: 'asia' });
  expect(next(first, (ring) => forceMembers(ring, (id) => idsIn('eu').includes(id))).home).toEqual({ name: 'eu' });
});
