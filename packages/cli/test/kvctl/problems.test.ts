import { expect, test } from 'vitest';
import { type ClusterView, findProblems, spaceProblems } from '../../src/kvctl/problems.ts';
import type { MemberStatus } from '../../src/kvctl/replies.ts';

const well: MemberStatus = {
  id: 'node-1',
  host: '127.0.0.1',
  port: 7379,
  state: 'alive',
  health: 'OK',
  suspectedBy: [],
  isLost: false,
  reachable: true,
};
const told = (view: ClusterView) => findProblems(view).map(({ problem }) => problem);
const problemsOf = (member: Partial<MemberStatus>) =>
  told({ members: [{ ...well, ...member }], cluster: { cluster_state: 'ok' }, hints: [] });

test('a cluster whose members are alive, well and reachable has no problem', () => {
  expect(problemsOf({})).toEqual([]);
  expect(problemsOf({ reachable: undefined })).toEqual([]);
});

test('a member that says that it is ill is a problem although it is alive', () => {
  expect(problemsOf({ health: 'FAILED' })).toEqual(['node-1 says: FAILED']);
});

test('a member without room on its disk is told of with what to do', () => {
  const members = [{ ...well, health: 'READ_ONLY' }];
  const [found] = findProblems({ members, cluster: {}, hints: [] });
  expect([found?.problem, found?.advice]).toEqual([
    'the disk of node-1 is full, or nearly',
    expect.stringMatching(/^free some space/),
  ]);
});

test.each([
  [160, null, 0],
  [110, null, 1],
  [210, 'ok', 1],
  [260, 'ok', 0],
])('%i MB beside a reserve of 100 MB, with the consistent replica %s, give %i problems', (freeMb, replica, count) => {
  const stats = { diskFreeBytes: freeMb * 1e6, engine: { spaceReserveBytes: 100e6 }, consistent: [{ replica }] };
  const expected = { problem: expect.stringContaining('the disk of node-1 is nearly full') };
  expect(spaceProblems(well, stats)).toMatchObject(Array(count).fill(expected));
});

test('a member that gossip calls alive and no connection reaches is a problem', () => {
  expect(problemsOf({ reachable: false })).toEqual([
    'node-1 cannot be reached from here, and has not been declared dead yet',
  ]);
});

test('a member whose clock is wrong is told of, with how far it is off and what to do', () => {
  expect(problemsOf({ clockAheadMs: 59_000 })).toEqual([]);
  expect(problemsOf({ clockAheadMs: 86_400_100 })).toEqual([
    'the clock of node-1 is 24 hours ahead of the cluster time',
  ]);
  expect(problemsOf({ clockAheadMs: -70_000 })).toEqual(['the clock of node-1 is 1 minute behind the cluster time']);
  expect(problemsOf({ clockAheadMs: 400 * 86_400_000 })[0]).toContain('400 days ahead');
  const [found] = findProblems({ members: [{ ...well, clockAheadMs: -70_000 }], cluster: {}, hints: [] });
  expect(found?.advice).toContain('chronyc makestep');
});

test('a member that is refused is told of with the reason, and not to be started again', () => {
  const refusal = 'node-2 is of cluster 01, node-1 is of another one';
  const member = { ...well, state: 'dead', reachable: false, refusal };
  const found = findProblems({ members: [member], cluster: {}, hints: [] });
  expect(found.map(({ problem }) => problem)).toEqual([`the handshake with node-1 was rejected: ${refusal}`]);
  expect(found[0]?.advice).toContain('--initial-members');
});

test('a member with another protocol version calls for an upgrade', () => {
  const refusal = 'node-1 speaks peer protocol 1 and node-2 speaks peer protocol 2';
  const found = findProblems({ members: [{ ...well, reachable: false, refusal }], cluster: {}, hints: [] });
  expect(found).toEqual([
    { problem: expect.stringContaining(refusal), advice: expect.stringContaining('the same kvd release') },
  ]);
});

test('a member whose health is not known, or whose copies are not whole, keeps other nodes from being stopped', () => {
  expect(problemsOf({ health: 'UNKNOWN' })).toEqual([
    'node-1 has not reported its health yet; do not stop another node',
  ]);
  const filling = { ...well, health: 'FILLING', filling: { percent: 34, secondsLeft: 40 } };
  expect(told({ members: [filling, { ...well, id: 'node-2' }], cluster: {}, hints: [] })).toEqual([
    'node-1 is being rebuilt, 34 %, about 40 s; do not stop another node',
  ]);
  expect(told({ members: [{ ...filling, damagedSlots: '12-14' }, well], cluster: {}, hints: [] })).toEqual([
    'node-1 is being rebuilt because data in slots 12-14 was corrupt, 34 %, about 40 s; do not stop another node',
  ]);
  expect(problemsOf({ health: 'COMPARING' })).toHaveLength(1);
});

test('a cluster that has just been made is not said to be filled: no member holds anything', () => {
  const member = { ...well, health: 'FILLING', filling: { percent: 0, secondsLeft: undefined } };
  const unheard = { ...well, id: 'node-2', health: 'UNKNOWN' };
  const [found] = told({ members: [member, unheard], cluster: {}, hints: [] });
  expect(found).toMatch(/^node-1 is comparing its data .* first start .*; do not stop another node$/);
});

test('a member that is away is one problem, though its health was never heard', () => {
  expect(problemsOf({ state: 'dead', health: 'UNKNOWN', reachable: false })).toEqual(['node-1 is dead']);
  expect(problemsOf({ health: 'UNKNOWN', reachable: false })).toHaveLength(1);
});

test('a lost member is to be replaced where nothing is under way (status said to wait), and is one problem until it is back', () => {
  const lost = { ...well, id: 'node-2', state: 'dead', health: 'UNKNOWN', reachable: false, isLost: true };
  const found = (member: MemberStatus, isChanging: boolean) =>
    findProblems({ members: [well, member], cluster: {}, hints: [], isChanging });
  expect(found(lost, true)).toEqual([expect.objectContaining({ advice: expect.stringMatching(/^wait/) })]);
  expect(found(lost, false)).toEqual([
    {
      problem: 'node-2 was declared lost, and no other node has taken its place',
      advice: 'start a new node with --join, then "kvctl cluster replace node-2 NODE" and "kvctl cluster commit"',
    },
  ]);
  const back = { ...well, health: 'FAILED', isLost: true };
  expect(found(back, false).map(({ problem }) => problem)).toContain('node-1 says: FAILED');
});

test('a member that is not alive is one problem, with those who do not hear it', () => {
  expect(problemsOf({ state: 'suspect', suspectedBy: ['node-2'], reachable: false })).toEqual([
    'node-1 is suspect (not heard by node-2)',
  ]);
});

test('a cluster state other than ok, and hints that wait, are problems', () => {
  expect(told({ members: [], cluster: { cluster_state: 'fail' }, hints: [['node-2', 1]] })).toEqual([
    "the cluster's state is fail",
    'writes for nodes that cannot take them wait here as hints: for node-2 (1 slot)',
  ]);
});

test('a key whose two other owners are away is not counted as two slots', () => {
  const hints = [['node-2', 1] as const, ['node-3', 1] as const];
  expect(told({ members: [], cluster: {}, hints })).toEqual([
    'writes for nodes that cannot take them wait here as hints: for node-2 (1 slot), node-3 (1 slot)',
  ]);
});

test('nobody is said to stand in for a node when too few are left, or when it is the only one', () => {
  const away = { ...well, id: 'node-2', state: 'dead', reachable: false };
  const adviceOf = (members: readonly MemberStatus[], state: string) =>
    findProblems({ members, cluster: { cluster_state: state }, hints: [] }).map(({ advice }) => advice);
  expect(adviceOf([well, away], 'ok').join()).toContain('others stand in for it');
  expect(adviceOf([well, away, { ...away, id: 'node-3' }], 'fail').join()).not.toContain('stand in');
  expect(adviceOf([{ ...well, health: 'READ_ONLY' }], 'ok').join()).not.toContain('stand in');
});

test('damaged data that nobody else has are told of with their slots, and with what saves the rest', () => {
  const member = { ...well, health: 'DAMAGED', damagedSlots: '12-14,9205' };
  const [found] = findProblems({ members: [member], cluster: {}, hints: [] });
  expect(found?.problem).toContain('some keys of slots 12-14,9205 cannot be read');
  expect(found?.advice).toContain('kvd db repair');
});

test('slots that no reachable node owns are a problem although the cluster answers', () => {
  const cluster = { cluster_state: 'ok', cluster_slots_fail: '512' };
  expect(told({ members: [], cluster, hints: [] })).toEqual(['no owner of 512 slots can be reached from here']);
});

test('every problem says what to do next', () => {
  const members = [
    { ...well, state: 'dead' },
    { ...well, health: 'UNKNOWN', reachable: false },
    { ...well, health: 'FAILED' },
  ];
  const found = findProblems({ members, cluster: { cluster_state: 'fail' }, hints: [['node-2', 2]] });
  expect(found).toHaveLength(5);
  for (const { advice } of found) expect(advice.length).toBeGreaterThan(20);
  expect(found[0]?.advice).toContain('start node-1 again at 127.0.0.1:7379');
});

test('a node whose cores are all away is one problem, and a core that alone is away is its own', () => {
  const ofCores = (...states: MemberStatus['state'][]) =>
    told({
      members: states.map((state, i) => ({ ...well, id: i === 0 ? 'a' : `a.${i + 1}`, state })),
      cluster: {},
      hints: [],
    });
  expect(ofCores('dead', 'suspect', 'dead')).toEqual(['a (all 3 cores) is dead']);
  expect(ofCores('alive', 'dead', 'alive')).toEqual(['a.2 is dead']);
});

test('empty members warn that the cluster may be an old one while another member has not answered', () => {
  const empty = { ...well, health: 'FILLING', filling: { percent: 0, secondsLeft: undefined } };
  const absent = { ...well, id: 'node-3', port: 7381, health: 'UNKNOWN', reachable: false };
  const warning = 'no member that answers has data; this may be an old cluster whose data is on node-3';
  expect(told({ members: [empty, absent], cluster: {}, hints: [] })).toContain(warning);
  expect(told({ members: [empty, absent, { ...well, port: 7380 }], cluster: {}, hints: [] })).not.toContain(warning);
});
