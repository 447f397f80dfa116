/** Many keys or fields expire at once, and expiry has not processed them yet. Every count must already leave them out. */
import { expect, it } from 'vitest';
import { commandsAtCoordinator } from '../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { OpenReads } from '../../../src/database/executor/open-reads.ts';
import { ClusterClient } from '../../cluster-client.ts';
import { DriverCluster } from '../../driver-cluster.ts';

const MANY = 3000;
const names = (prefix, count = MANY) => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

async function node() {
  const cluster = await DriverCluster.start(1);
  const { local, executorServices } = cluster.node('n1');
  local.commands = commandsAtCoordinator(
    executorServices,
    new OpenReads({ timers: cluster.time, clock: cluster.time }),
  );
  const client = new ClusterClient(cluster, 'n1');
  const say = (line, ...more) => client.say(...line.split(' '), ...more).replace(/^\{.*"data":\[(.*)\].*$/, decode);
  const setFields = (key, fields, ms) => {
    say(`HSET ${key}`, ...fields.flatMap((field) => [field, 'v']));
    if (ms !== undefined) say(`HPEXPIRE ${key} ${ms} FIELDS ${fields.length}`, ...fields);
  };
  /** Lets expiry work for some steps. */
  const process = (steps) => {
    const { counters } = local.expiry;
    const until = counters.records + 32 * steps;
    const expire = local.expiry.removal.expire.bind(local.expiry.removal);
    local.expiry.removal.expire = (...args) => {
      if (counters.records >= until) local.expiry.stop();
      return expire(...args);
    };
    local.expiry.start();
    cluster.advance(600);
  };
  return { local, say, setFields, process, pass: (ms) => (local.wallMs += ms) };
}

/** The text of an encoded reply. */
const decode = (_, bytes) => String.fromCharCode(...bytes.split(',')).replace(/^:|\r\n$/g, '');

it('HLEN leaves out expired fields, before and while expiry processes them', async () => {
  const { say, setFields, pass, process, local } = await node();
  setFields('h', names('early'), 1000);
  setFields('h', names('late', 100), 5000);
  setFields('h', ['kept']);
  setFields('{h}other', names('early', 50), 1000);
  expect(say('HLEN h')).toBe(`${MANY + 101}`);
  pass(2000);
  expect(say('HLEN h')).toBe('101');
  expect([say('HSET h early7 v'), say('HDEL h early8 late0'), say('HLEN h')]).toEqual(['1', '1', '101']);
  process(20);
  expect(local.expiry.counters.records).toBeGreaterThan(100);
  expect(local.expiry.counters.records).toBeLessThan(MANY);
  expect(say('HLEN h')).toBe('101');
  pass(4000);
  expect(say('HLEN h')).toBe('2');
});

it('HRANDFIELD draws distinct fields while most of a hash has expired', async () => {
  const { say, setFields, pass } = await node();
  setFields('h', names('a'), 1000);
  setFields('h', names('b', 600));
  say('HRANDFIELD h 8');
  pass(2000);
  for (let i = 0; i < 20; i++) expect(new Set(say('HRANDFIELD h 8').match(/b\d+/g)).size).toBe(8);
});

it.each([
  ['EXISTS h', '0'],
  ['HLEN h', '0'],
  ['DBSIZE', '0'],
  ['KEYS *', ''],
  ['DEL h', '0'],
  ['SET h v NX', 'OK'],
  ['LPUSH h v', '1'],
])('a large hash whose fields have all expired is gone for %s', async (line, reply) => {
  const { say, setFields, pass } = await node();
  setFields('h', names('f', 1500), 1000);
  pass(2000);
  expect(say(line)).toBe(reply);
});

it('DBSIZE leaves out expired keys, before and while expiry processes them', async () => {
  const { say, pass, process } = await node();
  for (const key of names('k', 2000)) say(`SET ${key} v PX 1000`);
  say('SET kept v');
  pass(2000);
  expect(say('DBSIZE')).toBe('1');
  say('SET k1 v');
  process(10);
  expect(say('DBSIZE')).toBe('2');
});
