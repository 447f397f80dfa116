import { parseInitialMembers, Ring } from '@kvd/ring';
import { beforeEach, expect, test } from 'vitest';
import type { RespValue } from '../../../../redis/src/resp/value.ts';
import { clusterIdOf } from '../../../src/commands/cluster/cluster-id.ts';
import { clusterView } from '../../../src/commands/cluster/cluster-view.ts';
import { slotsOwnedBy } from '../../../src/database/collaborators.ts';
import { Session } from '../../../src/sessions/session.ts';
import { execute } from '../../execute.ts';
import { MemoryServices } from '../../fakes/memory-services.ts';

let services: MemoryServices;
const session = new Session();

beforeEach(() => {
  services = new MemoryServices();
});

function run(words: string): RespValue {
  let reply: RespValue | undefined;
  execute(
    services,
    session,
    words.split(' ').map((word) => Buffer.from(word)),
    (value) => {
      reply = value;
    },
  );
  return reply as RespValue;
}

function text(words: string): string {
  const reply = run(words);
  return typeof reply === 'object' && reply !== null && 'text' in reply ? reply.text : String(reply);
}

type SlotsReply = [number, number, ...[string, number, string, RespValue][]][];

test('CLUSTER SLOTS covers all slots, in order, and names of each the node that coordinates it', () => {
  let next = 0;
  for (const [from, to, ...nodes] of run('CLUSTER SLOTS') as unknown as SlotsReply) {
    expect(from).toBe(next);
    next = to + 1;
    const [first = ''] = services.ring().row(from);
    const id = expect.stringMatching(/^[0-9a-f]{40}$/);
    const port = services.ring().member(first)?.port;
    expect(nodes).toEqual([['127.0.0.1', port, id, { kind: 'map', entries: [] }]]);
  }
  expect(next).toBe(16_384);
});

test('a node that cannot be reached is never given as a master while another owner can be', () => {
  services.unreachable.add('n2');
  for (const [, , ...nodes] of run('CLUSTER SLOTS') as unknown as SlotsReply) expect(nodes[0]?.[1]).not.toBe(7380);
  const lines = text('CLUSTER NODES').trimEnd().split('\n');
  expect(lines).toHaveLength(3);
  expect(lines[0]).toMatch(/^[0-9a-f]{40} 127\.0\.0\.1:7379@17379 myself,master - 0 0 1 connected \d+-\d+ /);
  expect(lines[1]).toMatch(/^[0-9a-f]{40} 127\.0\.0\.1:7380@17380 master,fail\? - 0 0 1 disconnected$/);
});

test('JOIN and REPLACE once more take the address that a node has now (the old one was kept, and the node refused)', () => {
  const applicant = { id: 'n9', host: '127.0.0.1', port: 7390, peerPort: 17_390, weight: 1, directory: 1 };
  const staged = () => services.ring().change?.members.filter(({ id }) => id === 'n9');
  for (const words of ['JOIN n9', 'REPLACE n1 n9']) {
    services.applicants.note(applicant);
    run(`KVD.CLUSTER ${words}`);
    const [before] = staged() ?? [];
    services.applicants.note({ ...applicant, host: '10.0.0.9', directory: 2 });
    run(`KVD.CLUSTER ${words}`);
    expect(staged()).toEqual([{ ...before, host: '10.0.0.9', directory: 2 }]);
  }
});

test('KVD.CLUSTER PLAN says how many slots would have two copies in one zone', () => {
  const sharing = (): unknown => JSON.parse(text('KVD.CLUSTER PLAN')).slotsSharingZone;
  for (const words of ['n1 a', 'n2 b', 'n3 c']) run(`KVD.CLUSTER ZONE ${words}`);
  expect(sharing()).toBe(0);
  for (const member of ['n2', 'n3']) run(`KVD.CLUSTER ZONE ${member} a`);
  expect(sharing()).toBe(16_384);
});

test('KVD.CLUSTER PLAN counts the keys of all databases', () => {
  // One key for each slot that this node owns.
  services.inDatabase(5).keysHeld = () => ({
    keys: slotsOwnedBy(services.ring(), services.config.id),
    expiring: 0,
    progress: 1,
  });
  run('KVD.CLUSTER LEAVE n3');
  const { copies, keys } = JSON.parse(text('KVD.CLUSTER PLAN'));
  expect([copies > 0, keys]).toEqual([true, copies]);
});

test('CLUSTER SHARDS has each slot once, and one master in each shard', () => {
  const shards = run('CLUSTER SHARDS') as unknown as { entries: [string, RespValue][] }[];
  let slots = 0;
  for (const { entries } of shards) {
    const [[, ranges], [, nodes]] = entries as [[string, number[]], [string, { entries: [string, RespValue][] }[]]];
    for (let i = 0; i < ranges.length; i += 2) slots += (ranges[i + 1] as number) - (ranges[i] as number) + 1;
    const roles = nodes.map((node) => new Map(node.entries).get('role'));
    expect(roles).toEqual(['master', 'replica']);
  }
  expect(slots).toBe(16_384);
});

test('CLUSTER INFO tells of failed slots, and is ok while enough nodes answer', () => {
  expect(text('CLUSTER INFO')).toContain(
    'cluster_state:ok\r\ncluster_slots_assigned:16384\r\ncluster_slots_ok:16384\r\n',
  );
  services.unreachable.add('n2');
  expect(text('CLUSTER INFO')).toContain('cluster_state:ok\r\n');
  expect(text('CLUSTER INFO')).not.toContain('cluster_slots_pfail:0\r\n');
  services.unreachable.add('n3');
  expect(text('CLUSTER INFO')).toContain('cluster_state:fail\r\n');
  expect(text('CLUSTER INFO')).not.toContain('cluster_slots_fail:0\r\n');
});

test('CLUSTER INFO counts a machine of two cores once (alone it was said to be enough)', () => {
  const members = parseInitialMembers('n1=10.0.0.1:7379x2,n2=10.0.0.2:7379x2,n3=10.0.0.3:7379x2');
  services.changeRing(
    () => Ring.initial(members, { replicas: 3 }),
    () => {},
  );
  for (const id of ['n2', 'n2.2']) services.unreachable.add(id);
  expect(text('CLUSTER INFO')).toContain('cluster_state:ok\r\n');
  for (const id of ['n3', 'n3.2']) services.unreachable.add(id);
  expect(text('CLUSTER INFO')).toContain('cluster_state:fail\r\n');
});

test('ids are those of the names, 40 digits, distinct', () => {
  expect(text('CLUSTER MYID')).toBe(clusterIdOf('n1'));
  expect(new Set(Array.from({ length: 1000 }, (_, i) => clusterIdOf(`n${i}`))).size).toBe(1000);
  expect(clusterView(services).nodes.map(({ clusterId }) => clusterId)).toEqual(['n1', 'n2', 'n3'].map(clusterIdOf));
});

test('slots are those of Redis, and changing the cluster is refused with what to use', () => {
  expect(run('CLUSTER KEYSLOT abc')).toBe(7638);
  expect(run('CLUSTER KEYSLOT x{abc}y')).toBe(7638);
  expect(text('CLUSTER MEET 127.0.0.1 7000')).toMatch(/^ERR kvd: CLUSTER MEET is not available: .* kvctl members/);
  expect(text('cluster nosuch')).toBe("ERR unknown subcommand 'nosuch'. Try CLUSTER HELP.");
  expect(text('cluster keyslot')).toBe("ERR wrong number of arguments for 'cluster|keyslot' command");
});

test('every node is a shard of its own, without replicas, as CLUSTER NODES says', () => {
  expect(text('CLUSTER MYSHARDID')).toMatch(/^[0-9a-f]{40}$/);
  expect(text('CLUSTER MYSHARDID')).not.toBe(text('CLUSTER MYID'));
  for (const name of ['REPLICAS', 'SLAVES']) expect(run(`CLUSTER ${name} ${clusterIdOf('n2')}`)).toEqual([]);
  expect(run(`CLUSTER COUNT-FAILURE-REPORTS ${clusterIdOf('n2')}`)).toBe(0);
  expect(text('CLUSTER REPLICAS nobody')).toBe('ERR Unknown node nobody');
});

test('a change that fails without a majority names force as the way out', () => {
  services.changeRing = (_, done) => done(new Error('2 of 3 members must agree'));
  services.unreachable.add('n2');
  expect(text('KVD.CLUSTER LEAVE n2')).not.toContain('force');
  services.unreachable.add('n3');
  expect(text('KVD.CLUSTER LEAVE n2')).toMatch(/must agree; .* kvctl cluster force/);
});
