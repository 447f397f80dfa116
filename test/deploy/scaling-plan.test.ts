import { expect, test } from 'vitest';
import { nextChange } from '../../deploy/helm/kvd/scripts/plan.mjs';

const nodes = (...ordinals: (number | string)[]) => ordinals.map((each) => ({ id: `kvd-${each}`, weight: 1 }));
const plan = (pods: number, view: object, cores = 1) =>
  nextChange({ members: nodes(0, 1, 2), applicants: [], unsettled: [], ...view }, { setName: 'kvd', pods, cores });

test('fewer pods join at a time than there are members', () => {
  const change = plan(7, { applicants: nodes(6, 5, 4, 3) });
  expect(change).toEqual({ action: 'join', ids: ['kvd-3', 'kvd-4'], actor: 'kvd-3' });
});

test('a pod joins only when all its cores have applied', () => {
  const view = { members: nodes(0, '0.2', 1, '1.2', 2, '2.2'), applicants: nodes(3, 4, '4.2') };
  expect(plan(5, view, 2)).toEqual({ action: 'join', ids: ['kvd-4', 'kvd-4.2'], actor: 'kvd-4' });
});

test('an applicant that was scaled away is not admitted', () => {
  expect(plan(3, { applicants: nodes(3) })).toBeTypeOf('string');
});

test('all surplus pods leave together, and a node outside the StatefulSet stays', () => {
  const change = plan(3, { members: nodes(0, 1, 2, 3, 10, 'extern-7') });
  expect(change).toEqual({ action: 'leave', ids: ['kvd-10', 'kvd-3'], actor: 'kvd-10' });
});

test('nothing begins during another change, or while a member is down', () => {
  const members = nodes(0, 1, 2, 3);
  expect(plan(3, { members, change: { state: 'moving', members } })).toContain('under way');
  expect(plan(3, { members, unsettled: ['kvd-1'] })).toContain('waiting for kvd-1');
});

test("an interrupted pod's staged change is continued, and an operator's is not committed", () => {
  const staged = (members: object[]) => plan(5, { applicants: nodes(3, 4), change: { state: 'staged', members } });
  expect(staged(nodes(0, 1, 2, 3))).toMatchObject({ action: 'join' });
  expect(staged([...nodes(0, 1), { id: 'kvd-2', weight: 2 }])).toContain('somebody has staged');
});
