import { describe, expect, it } from 'vitest';
import { planRoute, planWrite } from '../../../../src/always-writable/quorum/routing/planner.ts';
import { DEFAULT_CONSISTENCY } from '../../../../src/settings/config.ts';
import { DriverCluster } from '../../../driver-cluster.ts';

const SET = { type: 'put', value: Buffer.from('v'), supersedes: 'held' };
const SIBLING = { ...SET, supersedes: 'nothing' };
const READ = { type: 'commands', commands: [], isReadOnly: true };

it.each([
  ['a SET at a current first owner', SET, {}, 'write'],
  ['a SET at any other owner', SET, { freshness: 'possibly-stale' }, 'read-first'],
  ['a write that replaces nothing', SIBLING, { freshness: 'possibly-stale' }, 'write'],
  ['a strict SET', SET, { mode: 'strict' }, 'read-first'],
  ['a SET that may have run elsewhere', SET, { repeated: true }, 'read-quorum-first'],
  ['a write to a collection that is behind', { ...READ, isReadOnly: false }, { isBehind: true }, 'read-first'],
  ['a collection read', READ, {}, 'read-quorum-first'],
  ['a collection read with R=1', READ, { r: 1 }, 'write'],
  ['a collection read with R=1 on a rebuilding copy', READ, { r: 1, freshness: 'rebuilding' }, 'read-quorum-first'],
  ['a collection read that needs fallbacks', READ, { readableOwners: 1 }, 'read-first'],
])('plans %s', (_, operation, facts, plan) => {
  const { freshness = 'current', readableOwners = 3, repeated = false, isBehind = false, ...asked } = facts;
  const write = { operation, consistency: { ...DEFAULT_CONSISTENCY, ...asked }, sending: { since: 1, repeated } };
  expect(planWrite({ freshness, readableOwners, reachableFallbacks: 1 }, write, isBehind)).toBe(plan);
});

describe('a route', async () => {
  const { ring } = (await DriverCluster.start(4)).node('n1').local;
  const { owners, fallbacks } = ring.preferenceList(0, 3);
  const nodes = [...owners, ...fallbacks];

  // Nodes are given by their index in the preference list.
  it.each([
    ['all are well', [], [], 0, 0],
    ['the first owner is away', [0], [], 1, 1],
    ['the first owner is rebuilding', [], [0], 1, 1],
    ['only a rebuilding owner is left', [1, 2], [0], 0, 0],
    ['the first owner is slow', [], [], 1, 1, [0]],
    ['all owners are slow', [], [], 0, 0, [0, 1, 2]],
    ['only a slow and a rebuilding owner are left', [2], [0], 1, 1, [1]],
    ['no owner is left', [0, 1, 2], [], undefined, 3],
  ])('names the coordinator when %s', (_, away, filling, ofStrict, ofSloppy, slow = []) => {
    const reachable = (node) => !away.includes(nodes.indexOf(node));
    const isRebuilding = (node) => filling.includes(nodes.indexOf(node));
    const route = planRoute({
      deciders: [],
      self: nodes[3],
      ring,
      slot: 0,
      n: 3,
      freshness: 'possibly-stale',
      suspects: [],
      reachable,
      isRebuilding,
      isSlow: (node) => slow.includes(nodes.indexOf(node)),
    });
    expect([route.owners.coordinator, route.ownersOrFallbacks.coordinator]).toEqual([nodes[ofStrict], nodes[ofSloppy]]);
  });
});
