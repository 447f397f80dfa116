/** Goal: members that are left can always go on without the lost ones: they agree on it, or else it can be forced. */
import { expect, test } from 'vitest';
import { DriverCluster } from '../../driver-cluster.ts';

test.each([
  { voters: [], what: 'a first member never came, so none of the others may vote' },
  { voters: ['n1'], what: 'one of them has a new disk' },
  { voters: ['n1', 'n2'], what: 'they may vote, as they have learnt since they told each other' },
])('two of three, where $what (each command named the other one)', async ({ voters }) => {
  const cluster = await DriverCluster.start(3);
  cluster.tickAll();
  cluster.cut('n3');
  for (const id of voters) cluster.node(id).local.votes.vouched();
  cluster.advance(16_000);
  for (const id of ['n1', 'n2']) {
    const told: unknown[] = [];
    cluster.node(id).cluster.ringAdmin.force(false, (each) => told.push(each));
    cluster.advance(500);
    const agreement = { message: expect.stringContaining('they can agree on a change: kvctl cluster lost') };
    expect(told).toMatchObject([voters.length === 2 ? agreement : { staying: ['n1', 'n2'], lost: ['n3'] }]);
  }
});
