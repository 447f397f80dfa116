/** Two nodes coordinate writes of one key at the same time, although all nodes are connected. No lease keeps them apart. */
import { hybridTimeOf, type WriteOperation } from '@kvd/replication';
import { expect, it } from 'vitest';
import { commandsAtCoordinator } from '../../../src/always-writable/replica/commands/coordinated-commands.ts';
import { addressOf, DriverCluster, type DriverNode } from '../../driver-cluster.ts';
import { bareServices } from '../../fakes/bare-services.ts';

const SET = { type: 'put', value: Buffer.from('v'), supersedes: 'held', answer: 'presence' } as const;
const DEL = { type: 'delete', supersedes: 'held', answer: 'presence' } as const;
const GETDEL = { type: 'delete', supersedes: 'held' } as const;

/** Runs the write at that node, whichever owner is first. */
function runAt(node: DriverNode, operation: WriteOperation): string[] {
  const statuses: string[] = [];
  const consistency = node.entry.consistency({}) as never;
  node.entry.write(Buffer.from('a'), operation, consistency, ({ status }) => statuses.push(status), {
    at: node.local.self,
  });
  node.driver.run(() => node.machines.router.flush());
  return statuses;
}

async function clusterWithKey(members: number): Promise<[DriverCluster, DriverNode, DriverNode]> {
  const cluster = await DriverCluster.startWithoutLeases(members);
  cluster.isExact = false;
  cluster.agree();
  const [first, second] = cluster.rowOf('a').map((id) => cluster.node(id)) as [DriverNode, DriverNode];
  first.run('a', SET);
  cluster.settle();
  return [cluster, first, second];
}

it.each([
  { members: 3, operation: GETDEL, second: 'indeterminate' },
  { members: 5, operation: GETDEL, second: 'indeterminate' },
  { members: 3, operation: DEL, second: 'ok' },
])('of two deletes that found the key, the later is uncertain only if it returns the value (%#)', async (each) => {
  const { members, operation } = each;
  const [cluster, first, second] = await clusterWithKey(members);
  const owners = cluster.rowOf('a').slice(0, 3);
  const isFromFirst = ({ from, to, message }: (typeof cluster.said)[number]) =>
    from === first.local.self && owners.includes(to) && message.kind === 'replicate';
  // The first owner's write reaches only fallbacks for a second. It has the later timestamp, as after a pause.
  cluster.said.length = 0;
  cluster.isLate = (sent) => isFromFirst(sent) || sent.to === first.local.self;
  const quick = runAt(second, operation);
  cluster.advance(900);
  cluster.isLate = isFromFirst;
  first.local.dots.hybrid.observe(hybridTimeOf(first.local.wallMs + 5000), first.local.wallMs);
  const slow = runAt(first, operation);
  cluster.advance(1000);
  expect([quick, slow]).toEqual([['ok'], []]);
  cluster.isLate = () => false;
  cluster.wire.push(...cluster.said.filter(isFromFirst));
  cluster.settle();
  expect(slow).toEqual([each.second]);
});

it('a coordinator that was paused does not count fallbacks for a conditional write until it could reconnect', async () => {
  const [cluster, first] = await clusterWithKey(5);
  for (const owner of cluster.rowOf('a').slice(1, 3)) cluster.cutLink(first.local.self, owner);
  first.machines.writes.stoodStill(cluster.time.monotonicMs());
  const [conditional, plain] = [runAt(first, GETDEL), runAt(first, SET)];
  cluster.advance(1100);
  const later = runAt(first, GETDEL);
  cluster.advance(1000);
  expect([conditional, plain, later]).toEqual([['indeterminate'], ['ok'], ['ok']]);
  expect(first.local.replica.read(addressOf('a'))).toBeDefined();
});

it.each([
  { pauseMs: 4000, ageMs: 0, isRun: false },
  { pauseMs: 1500, ageMs: 1500, isRun: false },
  { pauseMs: 1500, ageMs: 0, isRun: true },
])('a coordinator that pauses within a forwarded write drops it if it is stale by then: %o', async (given) => {
  const [cluster, first, second] = await clusterWithKey(3);
  cluster.tickAll();
  const before = first.local.replica.read(addressOf('a'));
  const { dots } = first.local;
  const issue = dots.issue.bind(dots);
  dots.issue = (...args) => {
    cluster.time.standStill(given.pauseMs);
    return issue(...args);
  };
  cluster.ageMs = given.ageMs;
  second.run('a', SET);
  cluster.deliver();
  cluster.time.advance(0);
  expect(first.local.replica.read(addressOf('a'))?.equals(before as Buffer)).toBe(!given.isRun);
});

it('a push whose coordinator is slow to answer is popped once (a second run brought the element back)', async () => {
  const cluster = await DriverCluster.startWithoutLeases(3);
  cluster.agree();
  cluster.tickAll();
  const [first, second, third] = cluster.rowOf('a') as [string, string, string];
  for (const { local } of cluster.nodes.values()) local.commands = commandsAtCoordinator(bareServices);
  const run = (node: string, line: string) => {
    const commands = [line.split(' ').map((word) => Buffer.from(word))];
    const operation = { type: 'commands', commands, protocol: 2, isReadOnly: false, watched: [] };
    return cluster.node(node).run('a', operation);
  };
  const held = [];
  const holdOnly = (isHeld) => {
    cluster.isLate = (sent) => isHeld(sent) && held.push(sent) > 0;
    cluster.wire.push(...held.splice(0).filter((sent) => !cluster.isLate(sent)));
    cluster.settle();
  };
  const isSecondRun = ({ from, message }) => from === second && message.kind === 'replicate';
  // The first owner runs both commands, but nobody hears of it until the entry node has found it slow.
  holdOnly((sent) => sent.from === first || isSecondRun(sent));
  const pushed = run(second, 'LPUSH a job');
  cluster.settle();
  const pops = [run(first, 'LPOP a')];
  cluster.advance(1500);
  holdOnly((sent) => (sent.from === first && sent.to === second) || isSecondRun(sent));
  cluster.advance(1000);
  holdOnly(() => false);
  cluster.advance(5000);
  pops.push(run(third, 'LPOP a'));
  cluster.advance(1000);
  expect(pushed).toMatchObject([{ status: 'ok' }]);
  expect(pops.map(([outcome]) => Buffer.from(outcome.result?.value ?? '').includes('job'))).toEqual([true, false]);
});
