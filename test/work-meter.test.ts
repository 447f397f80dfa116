import { expect, test } from 'vitest';
import { CLIENTS, Clients, NODES, startCluster } from '../benchmarks/requests/work/cluster.ts';
import { regressions, type Work } from '../benchmarks/requests/work/report.ts';

const IO = { engineReads: 3, cursors: 0, messages: 0.5, syncs: 0.1, loggedBytes: 600 };
const SET: Work = { ...IO, kind: 'default', command: 'SET', calls: 1000, heapBytes: 5000 };

test.each<[string, Partial<Work>, string[]]>([
  ['counts that fell', { calls: 500, heapBytes: 2500 }, []],
  ['a rise of exactly 3%', { calls: 1030, heapBytes: 5150 }, []],
  ['more calls', { calls: 1031, heapBytes: 1 }, ['SET, default: 1031 calls, 3.1 % above the recorded 1000']],
  ['more heap bytes', { heapBytes: 5500 }, ['SET, default: 5500 heap bytes, 10.0 % above the recorded 5000']],
  ['another engine read', { engineReads: 4 }, ['SET, default: 4 engine reads, 33.3 % above the recorded 3']],
  ['the cursor of a periodic job', { cursors: 0.05 }, []],
  ['a command without a record', { command: 'GET' }, ['GET, default: nothing is recorded']],
  ['a kind without a record', { kind: 'consistent' }, ['SET, consistent: nothing is recorded']],
])('judges %s', (_, change, lines) => {
  expect(regressions([{ ...SET, ...change }], [SET])).toEqual(lines);
});

test.each<Partial<Work>>([{ kind: 'consistent' }, { command: 'SMEMBERS of 10' }])(
  'the heap bytes of %o have the same limit',
  (which) => {
    const recorded = { ...SET, ...which };
    expect(regressions([{ ...recorded, heapBytes: 5150 }], [recorded])).toEqual([]);
    expect(regressions([{ ...recorded, heapBytes: 5200 }], [recorded])).toHaveLength(1);
  },
);

test('a wrong reply fails the measurement', async () => {
  const clients = new Clients(await startCluster(NODES, {}));
  const rounds = ['SET a b\r\n', 'GET a\r\n'].map((line) =>
    Array(CLIENTS).fill({ request: Buffer.from(line), reply: /^\+OK/ }),
  );
  await clients.run(rounds);
  expect(() => clients.check(rounds)).toThrow('the reply is "$1\\r\\nb\\r\\n"');
});
