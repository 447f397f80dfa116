/** What `safe-to-stop`, `top` and `status` conclude from the members' answers. */
import { describe, expect, test } from 'vitest';
import { CliError } from '../../src/errors.ts';
import { reasonsToWait } from '../../src/kvctl/commands/cluster/safe-to-stop.ts';
import { topRow } from '../../src/kvctl/commands/top.ts';
import { certificateWarnings, findProblems, slowWarnings } from '../../src/kvctl/problems.ts';

const member = (id, more = {}) => ({
  id,
  host: id,
  port: 1,
  state: 'alive',
  health: 'OK',
  suspectedBy: [],
  isLost: false,
  reachable: true,
  ...more,
});
const viewOf = (self, changes = {}) => ['a', 'b', 'c'].map((id) => member(id, { isSelf: id === self, ...changes[id] }));

describe('stopping a', () => {
  const facts = {
    stopping: [member('a')],
    others: [member('b'), member('c')],
    views: new Map([
      ['b', viewOf('b')],
      ['c', viewOf('c')],
    ]),
    stats: new Map(),
    state: {},
    quorum: { r: 2, w: 2 },
  };
  const atB = (view) => ({ views: new Map([...facts.views, ['b', view]]) });
  const hints = (holder, target) => ({ stats: new Map([[holder, { hintsPending: { [target]: 1 } }]]) });
  const authorities = ['old', 'new'].map((id) => ({ id, expiresAtMs: 1 }));
  const certified = (changes) => ({
    stats: new Map(['a', 'b', 'c'].map((id) => [id, { certificates: { root: 'old', authorities, ...changes[id] } }])),
  });

  test.each([
    ['all is well', {}, []],
    ['a is down already', { ...atB(viewOf('b', { a: { reachable: false } })), ...hints('b', 'a') }, []],
    ['a change is only staged', { state: { change: { state: 'staged' } } }, []],
    ['b is down', atB(new CliError('CLI_CANNOT_CONNECT', 'refused')), ['b does not answer: refused']],
    ['b is rebuilding', atB(viewOf('b', { b: { health: 'FILLING' } })), ['the health of b is FILLING']],
    [
      'b is warming up',
      atB(viewOf('b', { b: { health: 'WARMING', warmUpSecondsLeft: 7 } })),
      ['b is warming up, about 7 s left'],
    ],
    ['b and c are cut off from each other', atB(viewOf('b', { c: { reachable: false } })), ['b cannot reach c']],
    ['a has hints for b', hints('a', 'b'), ['a has writes that it has not yet delivered to b']],
    [
      'a has unusable certificate files',
      certified({ a: { problem: 'why' } }),
      ['a would not start again with its certificate files: why'],
    ],
    ['b has unusable certificate files', certified({ b: { problem: 'why' } }), []],
    [
      'c has not got the new authority of a',
      certified({ a: { root: 'new' }, c: { authorities: authorities.slice(0, 1) } }),
      ['the authority of a is not trusted by c, so new connections between them fail'],
    ],
    ['slots are moving', { state: { change: { state: 'moving' } } }, ['a membership change is under way']],
    ['writes need all three', { quorum: { r: 1, w: 3 } }, ['requests need 3 nodes, and 2 would remain']],
    [
      'b and c are cores of one node',
      { others: [member('b'), member('c', { host: 'b' })] },
      ['requests need 2 nodes, and 1 would remain'],
    ],
    [
      'c is in another data centre',
      { others: [member('b'), member('c', { datacenter: 'us' })] },
      ['requests need 2 nodes, and 1 would remain'],
    ],
  ])('when %s', (_, changes, reasons) => {
    expect(reasonsToWait({ ...facts, ...changes })).toEqual(reasons);
  });
});

describe('top', () => {
  const stats = (uptimeMs, reads, writes, more = {}) => ({
    ...{
      uptimeMs,
      incarnation: 1,
      keys: 7,
      hintsPending: { b: 2, c: 3 },
      engine: { tableBytes: 9 },
      groups: [],
      counters: { read_repairs: reads[0] },
    },
    clients: {
      connected: 4,
      errorReplies: 0,
      bytesReceived: uptimeMs,
      latency: { boundsSeconds: [0.001, 0.01], reads, writes },
    },
    ...more,
  });
  const before = stats(1000, [0, 0, 500], [10, 0, 0]);

  test('rates and the 99th percentile are those of the interval, not of the lifetime', () => {
    const row = topRow('a', 'OK', before, stats(3000, [180, 0, 501], [10, 19, 0]));
    expect(row).toMatchObject({
      reads: 90.5,
      writes: 9.5,
      p99Ms: 10,
      bytesIn: 1000,
      repairs: 90,
      keys: 7,
      hintSlots: 5,
    });
    expect(topRow('a', 'OK', before, { ...before, uptimeMs: 2000 }).p99Ms).toBeUndefined();
  });

  test.each([
    [0.5, 80],
    [16, 40],
    [undefined, undefined],
  ])('with a limit of %s cores, the CPU load of 0.4 cores is %s', (cpuLimitCores, cpuPercent) => {
    const at = (uptimeMs: number) => ({
      ...before,
      uptimeMs,
      ...(cpuLimitCores && { cpuLimitCores, cpuUsedMs: 0.4 * uptimeMs }),
    });
    expect(topRow('a', 'OK', at(1000), at(3000))).toMatchObject({ cpuPercent, cpuLimitCores });
  });

  test('a member that has restarted or is silent has no rates', () => {
    expect(topRow('a', 'OK', before, stats(3000, [1, 0, 0], [0, 0, 0], { incarnation: 2 })).reads).toBeUndefined();
    expect(topRow('a', 'OK', before, undefined)).toEqual({ member: 'a', health: 'NO ANSWER' });
  });
});

test('a certificate is a warning for its last 30 days, and a problem after them', () => {
  const members = [31, 29, 0].map((days, i) => member(`n${i}`, { certificateExpiresAtMs: days * 86_400_000 }));
  const view = { members, cluster: {}, hints: [], nowMs: 1 };
  expect(certificateWarnings(view)).toEqual([expect.stringMatching(/^the certificate of n1 expires in 29 days/)]);
  expect(findProblems(view).map(({ problem }) => problem)).toEqual([
    expect.stringMatching(/^the certificate of n2 has expired/),
  ]);
});

test('every authority in the file is warned of, also one that has not signed the certificate', () => {
  const authorities = [31, 29, 0].map((days) => ({ subject: `CN=${days}`, expiresAtMs: days * 86_400_000 }));
  expect(certificateWarnings({ members: [member('a', { certificates: { authorities } })], nowMs: 1 })).toEqual([
    expect.stringMatching(/CN=29 .* expires in 29 days/),
    expect.stringMatching(/CN=0 .* has expired/),
  ]);
});

test('status names a member that warms up, and does not call it slow', () => {
  const members = viewOf('a', { b: { health: 'WARMING', warmUpSecondsLeft: 7, slowMs: 9000 } });
  const view = { members, cluster: {}, hints: [] };
  expect(findProblems(view).map(({ problem }) => problem)).toEqual([
    'b is warming up, about 7 s left; do not stop another node',
  ]);
  expect(slowWarnings(view)).toEqual([]);
});
