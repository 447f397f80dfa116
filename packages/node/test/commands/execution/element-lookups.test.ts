/** Reads of one element are answered at the entry node, and give what the coordinator would give. */
import {
  type Actor,
  applyWrite,
  encodeRecord,
  KEY_TYPES,
  collectionHeaderBytes,
  elementAddress,
  type ReadOutcome,
} from '@kvd/replication';
import { beforeEach, expect, test } from 'vitest';
import { addressOf } from '../../always-writable/replica/local-node.ts';
import { LocalEntry, type Reply } from '../local-entry.ts';

const HASH = KEY_TYPES.indexOf('hash');
let entry: LocalEntry;
let sentToCoordinator: number;

beforeEach(async () => {
  entry = await LocalEntry.start();
  entry.intercept = () => void sentToCoordinator++;
  for (const line of ['HSET h f value g 2', 'SADD s m', 'ZADD z 1.5 m', 'SET string 1']) entry.say(line);
});

function ask(line: string): readonly [Reply, 'entry' | 'coordinator'] {
  sentToCoordinator = 0;
  return [entry.say(line), sentToCoordinator === 0 ? 'entry' : 'coordinator'];
}

/** From now on, a replica still holds the field's present record, whatever happens to the key. */
function keepField(name: string): void {
  const kept = entry.node.replica.read(elementAddress(addressOf('h'), HASH, Buffer.from(name)));
  expect(kept).toBeDefined();
  entry.interceptRead = (outcome) => ({ ...outcome, elements: [kept] });
}

test.each([
  ['HGET h f', 'value'],
  ['HGET h other', null],
  ['HGET none f', null],
  ['HMGET h f', ['value']],
  ['HEXISTS h f', 1],
  ['HEXISTS h other', 0],
  ['HSTRLEN h f', 5],
  ['SISMEMBER s m', 1],
  ['SMISMEMBER s other', [0]],
  ['ZSCORE z other', null],
  ['ZMSCORE z other', [null]],
])('%s is answered at the entry node, as in a transaction', (line, reply) => {
  expect(ask(line)).toEqual([reply, 'entry']);
  expect(entry.pipeline('MULTI', line, 'EXEC').at(-1)).toEqual([reply]);
});

test('a field shows its increments, and ends when it is deleted or expires', () => {
  entry.pipeline('HINCRBY h g 5', 'HINCRBY h g 1', 'HPEXPIRE h 50 FIELDS 1 g', 'HDEL h f');
  expect([ask('HGET h g'), ask('HGET h f')]).toEqual([
    ['8', 'entry'],
    [null, 'entry'],
  ]);
  entry.node.wallMs += 100;
  expect(ask('HGET h g')).toEqual([null, 'entry']);
});

test.each(['DEL h', 'PEXPIRE h 50'])('after %s a surviving field is hidden, also in the next hash', (line) => {
  keepField('f');
  entry.say(line);
  entry.node.wallMs += 100;
  expect(ask('HGET h f')).toEqual([null, 'entry']);
  entry.say('HSET h new 1');
  expect(ask('HGET h f')).toEqual([null, 'entry']);
});

test('a field that has arrived before its header is hidden', () => {
  entry.interceptRead = (outcome) => ({ ...outcome, record: undefined });
  expect(ask('HGET h f')).toEqual([null, 'entry']);
});

test('the first run of a write that another coordinator has run again is hidden', () => {
  const [first, second] = ['aaaaaaaaaa', 'bbbbbbbbbb'] as [Actor, Actor];
  const write = { hybridTime: 7, supersedes: 'held' } as const;
  const rerun = { sentAt: 7, ranAt: 9, actor: second, request: 1, parts: new Set<number>() };
  const dot = { actor: second, counter: 2 };
  const header = applyWrite(undefined, {
    ...write,
    dot,
    value: collectionHeaderBytes(HASH, 1),
    collection: 'mark',
    rerun,
  });
  const replyFor = (actor: Actor): unknown => {
    const value = Buffer.from('v');
    const field = applyWrite(undefined, { ...write, dot: { actor, counter: 1 }, value, collection: 'part' });
    entry.interceptRead = (outcome) => ({ ...outcome, record: encodeRecord(header), elements: [encodeRecord(field)] });
    return ask('HGET h f');
  };
  expect([replyFor(first), replyFor(second)]).toEqual([
    [null, 'entry'],
    ['v', 'entry'],
  ]);
});

test('the coordinator reads several elements, and decides about keys of another type', () => {
  expect(ask('HMGET h f g')).toEqual([['value', '2'], 'coordinator']);
  for (const line of ['HGET string f', 'SISMEMBER h f'])
    expect(ask(line)).toEqual([expect.stringMatching(/^WRONGTYPE/), 'coordinator']);
  entry.pipeline('HSET brief f v', 'HPEXPIRE brief 50 FIELDS 1 f');
  entry.node.wallMs += 100;
  expect(ask('SISMEMBER brief f')).toEqual([0, 'coordinator']);
});

test('the coordinator answers after WATCH', () => {
  entry.say('WATCH s');
  expect(ask('SISMEMBER s m')).toEqual([1, 'coordinator']);
});

test.each([{ mode: 'strict' }, { n: 3, r: 1, w: 2 }] as const)('the coordinator answers with %j', (consistency) => {
  entry = new LocalEntry(entry.node);
  entry.intercept = () => void sentToCoordinator++;
  entry.consistency = consistency;
  expect(ask('HGET h f')).toEqual(['value', 'coordinator']);
});

test('the coordinator answers in a causal session', () => {
  entry.say('KVD.SESSION CAUSAL ON');
  expect(ask('HGET h f')).toEqual(['value', 'coordinator']);
});

test.each<ReadOutcome>([
  { status: 'ok', record: undefined, elements: [undefined], answered: 2, degraded: true },
  { status: 'failed', reason: 'unreachable', detail: 'no owner' },
])('the coordinator is asked when too few owners answer ($status)', (outcome) => {
  entry.interceptRead = () => outcome;
  expect(ask('HGET h f')).toEqual(['value', 'coordinator']);
});

test('a read that has timed out is not sent again', () => {
  entry.interceptRead = () => ({ status: 'failed', reason: 'quorum', detail: 'too slow' });
  expect(ask('HGET h f')).toEqual([expect.stringContaining('too slow'), 'entry']);
});
