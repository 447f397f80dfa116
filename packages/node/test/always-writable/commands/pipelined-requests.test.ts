import type { WriteOperation, WriteOutcome } from '@kvd/replication';
import { beforeEach, expect, test } from 'vitest';
import { LocalEntry, series } from '../../commands/local-entry.ts';

const NO_OWNER: WriteOutcome = { status: 'failed', reason: 'unreachable', detail: 'no owner' };
const LOST: WriteOutcome = { status: 'indeterminate', reason: 'quorum', detail: 'lost' };
let entry: LocalEntry;
/** The write requests so far: the commands or operations of each. */
let requests: string[];
let outcomeOf: (operation: WriteOperation) => WriteOutcome | undefined;

beforeEach(async () => {
  entry = await LocalEntry.start({ changesMax: 4000 });
  requests = [];
  outcomeOf = () => undefined;
  entry.intercept = (operation) => {
    requests.push(describe(operation));
    return outcomeOf(operation);
  };
});

function describe(operation: WriteOperation): string {
  if (operation.type === 'sequence') return operation.operations.map(describe).join(' ');
  if (operation.type !== 'commands') return operation.type;
  return operation.commands.flatMap(([name]) => (String(name) === 'pipelined' ? [] : String(name))).join(' ');
}

const withoutOwner = ({ type }: WriteOperation): WriteOutcome | undefined =>
  type === 'commands' ? NO_OWNER : undefined;

test('reads and writes of strings and collections in one slot are one transaction', () => {
  const replies = entry.pipeline('HSET {t}h n 0', 'HLEN {t}h', 'SET {t}s 1', 'INCR {t}h', 'GET {t}s', 'TTL {t}h');
  expect(replies).toEqual([1, 1, 'OK', expect.stringMatching(/^WRONGTYPE/), '1', -1]);
  expect(requests).toEqual(['HSET HLEN SET INCR GET TTL']);
});

test('operations on one key stay operations, and additions share no sequence with values', () => {
  entry.consistency = { mode: 'strict' };
  expect(entry.pipeline('INCR k', 'EXPIRE k 9', 'INCR k', 'SET k 5', 'APPEND k 0')).toEqual([1, 1, 2, 'OK', 2]);
  expect(requests).toEqual(['add expire add', 'put append']);
});

test('reads of one key share one read, and make no write request', () => {
  entry.say('SET k value');
  expect(entry.pipeline('GET k', 'STRLEN k', 'TTL k', 'EXISTS k')).toEqual(['value', 5, -1, 1]);
  expect([requests, entry.readRequests]).toEqual([['put'], 1]);
});

test('reads of a key whose collection has lost its last element find no key', () => {
  entry.pipeline('HSET k f v', 'HPEXPIRE k 50 FIELDS 1 f');
  entry.node.wallMs += 100;
  expect(entry.pipeline('GET k', 'TYPE k')).toEqual([null, 'none']);
  expect([entry.say('GET k'), entry.say('TTL k'), entry.say('EXISTS k k')]).toEqual([null, -2, 0]);
});

test('without an owner, commands on strings go one by one, in order', () => {
  outcomeOf = withoutOwner;
  const replies = entry.pipeline('SET {t}a 1', 'HSET {t}h f v', 'INCR {t}b', 'INCR {t}b', 'GET {t}a', 'GET {t}b');
  expect(replies).toEqual(['OK', 'CLUSTERDOWN kvd: no owner', 1, 2, '1', '2']);
  expect(requests.slice(1)).toEqual(['put', 'HSET', 'add add']);
});

test('writes that may have run are not sent again, and only the reads after the last of them run again', () => {
  entry.say('SET {t}a 0');
  outcomeOf = () => LOST;
  const [uncertain, unread] = [expect.stringMatching(/^UNCERTAIN/), expect.stringMatching(/^TRYAGAIN.*later write/)];
  const replies = entry.pipeline('GET {t}b', 'INCR {t}b', 'GET {t}c', 'INCR {t}c', 'GET {t}a');
  expect(replies).toEqual([unread, uncertain, unread, uncertain, '0']);
  expect(requests).toEqual(['put', 'GET INCR GET INCR GET']);
});

test('all reads among writes that certainly failed run again', () => {
  entry.say('SET {t}a 0');
  outcomeOf = () => ({ status: 'failed', reason: 'overload', detail: 'full' });
  const refused = expect.stringMatching(/^TRYAGAIN kvd: full/);
  expect(entry.pipeline('INCR {t}b', 'GET {t}a', 'INCR {t}c')).toEqual([refused, '0', refused]);
});

test('commands that are too much together run separately', () => {
  entry.say(`RPUSH {t}l ${series(1500)}`);
  const replies = entry.pipeline('LPOP {t}l 600', 'SET {t}a 1', 'LPOP {t}l 600', 'LLEN {t}l');
  expect(replies.map((reply) => (Array.isArray(reply) ? reply[0] : reply))).toEqual(['0', 'OK', '600', 300]);
});

test('a read that asks more replicas than a write reaches is not answered by a write', () => {
  entry.consistency = { r: 3, w: 1 };
  expect(entry.pipeline('SET {t}a 1', 'SET {t}b 2', 'GET {t}a')).toEqual(['OK', 'OK', '1']);
  expect([requests, entry.readRequests]).toEqual([['SET SET'], 1]);
});

test('transactions that wait in one queue share a request, and each gets its own replies', () => {
  const transaction = (key: string): string[] => ['MULTI', `INCR {t}${key}`, 'INCR {t}all', 'EXEC'];
  const replies = entry.pipeline(...transaction('a'), ...transaction('b'), ...transaction('c'));
  expect(replies.filter(Array.isArray)).toEqual([
    [1, 1],
    [1, 2],
    [1, 3],
  ]);
  expect(requests.length).toBeLessThan(3);
});

test.each([
  ['MSET {t}a 1 {t}b 2 other 3', 'OK', ['joint-write MSET', 'put']],
  ['MGET {t}a other {t}b {t}a', ['1', '3', '2', '1'], ['read-records']],
  ['EXISTS {t}a {t}none {t}a other', 3, ['read-outlines']],
  ['DEL {t}a {t}b {t}a {t}none', 2, ['seen-live DEL']],
  ['SINTER {t}x {t}y', [], ['SINTER']],
  ['PFCOUNT {t}x {t}y', 0, ['PFCOUNT']],
])('%s makes one request for the keys of a slot', (command, reply, expected) => {
  entry.say('MSET {t}a 1 {t}b 2 other 3');
  requests = [];
  expect([entry.say(command), requests]).toEqual([reply, expected]);
});

test('without an owner, MSET, MGET, EXISTS and DEL go key by key, unless they are strict', () => {
  outcomeOf = withoutOwner;
  const commands = ['MSET {t}a 0 {t}b 2 {t}a 1', 'MGET {t}a {t}b', 'EXISTS {t}a {t}b', 'DEL {t}a {t}b {t}c'];
  expect(commands.map((command) => entry.say(command))).toEqual(['OK', ['1', '2'], 2, 2]);
  entry.consistency = { mode: 'strict' };
  entry.session.overrides = { mode: 'strict' };
  for (const command of commands) expect(entry.say(command)).toMatch(/^CLUSTERDOWN/);
});

test('an MSET that may have run is not sent again key by key', () => {
  outcomeOf = () => LOST;
  expect(entry.say('MSET {t}a 1 {t}b 2')).toMatch(/^UNCERTAIN/);
  expect(requests).toEqual(['MSET']);
});

test('more keys of a slot than fit one transaction keep their positions, and the last value of a key wins', () => {
  expect(entry.say(`MSET ${series(2500, (i) => `{t}${i} ${i}`)} {t}0 last`)).toBe('OK');
  const keys = series(2500, (i) => `{t}${i}`);
  expect(entry.say(`MGET ${keys}`)).toEqual(['last', ...series(2500).split(' ').slice(1)]);
  expect(entry.say(`DEL ${keys} {t}0`)).toBe(2500);
});
