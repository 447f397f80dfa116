import { beginChange, nextStep, parseInitialMembers, Ring, stageMembers } from '@kvd/ring';
import { beforeEach, expect, test } from 'vitest';
import { beginsToLeave, leaveNotice } from '../../../src/clients/leave-notice.ts';
import { announcePort } from '../../../src/commands/cluster/cluster-ports.ts';
import { Broker } from '../../../src/messaging/broker.ts';
import { Subscriptions } from '../../../src/messaging/subscriptions.ts';
import { Session } from '../../../src/sessions/session.ts';
import { execute } from '../../execute.ts';
import { MemoryServices } from '../../fakes/memory-services.ts';

let services: MemoryServices;
let broker: Broker;

function useRing(ring: Ring): void {
  services.changeRing(
    () => ring,
    () => {},
  );
}

function hear(from: string, port: number): void {
  const interests = [{ topic: Buffer.from('d'), value: port }];
  broker.receive(from, { kind: 'notify', stream: 1, isFirst: true, interests, notices: [] });
}

/** This node is n1. Node n2 has no direct ports. */
beforeEach(() => {
  services = new MemoryServices();
  broker = new Broker({ self: 'n1', timers: services.time, flushSoon: () => {}, send: () => true });
  Object.assign(services, { subscriptions: new Subscriptions(broker) });
  useRing(Ring.initial(parseInitialMembers('n1=one:7379x2,n2=two:7379x2'), { replicas: 1 }));
  announcePort(broker, 7400);
  hear('n1.2', 7401);
});

function addressesIn(subcommand: string, pattern: RegExp): readonly string[] {
  let text = '';
  execute(services, new Session(), [Buffer.from('CLUSTER'), Buffer.from(subcommand)], (reply) => {
    text = JSON.stringify(reply);
  });
  return [...new Set([...text.matchAll(pattern)].map(({ groups }) => `${groups?.host}:${groups?.port}`))].sort();
}

const IN_SLOTS = /"(?<host>one|two)",(?<port>\d+)/g;

test.each([
  ['SLOTS', IN_SLOTS],
  ['SHARDS', /"port",(?<port>\d+)\],\["ip","(?<host>\w+)"/g],
  ['NODES', /(?<host>one|two):(?<port>\d+)@/g],
])('CLUSTER %s names the direct ports of the members that have one', (subcommand, pattern) => {
  expect(addressesIn(subcommand, pattern)).toEqual(['one:7400', 'one:7401', 'two:7379']);
});

test('a core keeps its port while another core of its node has one', () => {
  hear('n2.2', 9001);
  broker.forget('n1.2');
  expect(addressesIn('SLOTS', IN_SLOTS)).toEqual(['one:7400', 'one:7401', 'two:9000', 'two:9001']);
  broker.forget('n2.2');
  expect(addressesIn('SLOTS', IN_SLOTS)).toEqual(['one:7400', 'one:7401', 'two:7379']);
});

test.each([
  [['n1'], ['one:7400'], ['one:7401', 'two:7379']],
  [['n1', 'n1.2'], ['one:7379', 'one:7400', 'one:7401'], ['two:7379']],
])('when %j leave, clients are sent from %j to %j', (leavers, from, to) => {
  const progress = { hasRing: () => true, isFilled: () => true, isEmptied: () => true };
  const others = services.ring().members.filter(({ id }) => !leavers.includes(id));
  const moves: string[][] = [];
  let after: Ring | undefined = beginChange(stageMembers(services.ring(), others));
  for (; after !== undefined; after = nextStep(after, progress, 16_384).next) {
    const before = services.ring();
    useRing(after);
    if (beginsToLeave(services, before, after)) moves.push(...leaveNotice(services).items[2]);
  }
  expect([...new Set(moves.map(([source]) => source))].sort()).toEqual(from);
  expect([...new Set(moves.map(([, target]) => target))].sort()).toEqual(to);
});
