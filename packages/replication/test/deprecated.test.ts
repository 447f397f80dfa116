/** Names that programs for the first release use. */
import { expect, test } from 'vitest';
import {
  applyWrite,
  encodeRecord,
  isRepeatable,
  makeActor,
  ReadCoordinator,
  type ReadRequest,
  TenureTable,
  VersionVector,
  WriteCoordinator,
  type WriteRequest,
} from '../src/index.ts';
import { ADDRESS, FakeReach, fetchReply, HEADER, QUORUM } from './coordinator/fixtures.ts';

const actor = (tenureLow: number) => makeActor({ memberNumber: 1, tenureHigh: 0, tenureLow });
const value = Buffer.from('v');
const write = (counter: number) => ({ dot: { actor: actor(1), counter }, hybridTime: counter, value });

test('isRepeatable is true for writes that a second run does not change', () => {
  expect(isRepeatable({ type: 'put', value, supersedes: 'held' })).toBe(true);
  expect(isRepeatable({ type: 'put', value, supersedes: 'held', condition: 'absent' })).toBe(false);
  expect(isRepeatable({ type: 'add', delta: 1n })).toBe(true);
  expect(isRepeatable({ type: 'append', value })).toBe(false);
});

test('TenureTable.load restores the current and the former tenures', () => {
  const table = new TenureTable({ memberNumber: 1, era: 0 });
  table.load(7, actor(3), [actor(1), actor(2)]);
  const observe = (low: number) =>
    table.observe(7, {
      incoming: VersionVector.EMPTY.with({ actor: actor(low), counter: 1 }),
      held: undefined,
      issuedUpTo: 1,
    });
  expect([observe(1), observe(2), table.current(7), observe(4)]).toEqual([
    undefined,
    undefined,
    actor(3),
    'peer-knows-more',
  ]);
});

test('the additions of a write mean what seen.additions means', () => {
  const additions = new Map([[actor(2), { counter: 1, sum: 5n }]]);
  const plain = { ...write(1), supersedes: VersionVector.EMPTY };
  const record = applyWrite(undefined, { ...plain, additions });
  expect(record).toEqual(applyWrite(undefined, { ...plain, seen: { additions } }));
  expect(record).not.toEqual(applyWrite(undefined, plain));
});

test('a request without done gets its outcome through finish, with the number of siblings', () => {
  const finished: unknown[] = [];
  const ignore = (): void => {};
  const finish = (...args: unknown[]): void => void finished.push(args);
  const out = { send: ignore, wakeAt: ignore, coordinate: ignore, keepHint: ignore, finish };
  const dependencies = { self: 'A', reach: new FakeReach(), out };
  const consistency = { ...QUORUM, n: 1, r: 1, w: 1 };
  const request = { stream: 1, header: HEADER, address: ADDRESS, consistency, row: ['A'], fallbacks: [] };
  const first = applyWrite(undefined, { ...write(1), supersedes: 'nothing' });
  const record = encodeRecord(applyWrite(first, { ...write(2), supersedes: 'nothing' }));

  const reads = new ReadCoordinator(dependencies);
  reads.start({ ...request, isOwner: true, repair: false } as unknown as ReadRequest, 0);
  reads.receive('A', fetchReply(1, record), 0);
  const writes = new WriteCoordinator(dependencies);
  const operation = { type: 'put', value, supersedes: 'nothing' };
  writes.start({ ...request, operation, preRead: false } as unknown as WriteRequest, 0);
  writes.merged(1, record, value, 0);
  writes.stored(1, undefined, 0);
  expect(finished).toMatchObject([
    [1, { status: 'ok', record }],
    [1, { status: 'ok', siblings: 2 }],
  ]);
});
