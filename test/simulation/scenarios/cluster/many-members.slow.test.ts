/** A new ring reaches all members of a large cluster at once. With 100 members, which takes minutes to simulate, as with 30. */
import { afterEach, expect, it } from 'vitest';
import { Scenario } from '../scenario.ts';

let scenario: Scenario;
afterEach(() => scenario.end());

const MEMBERS = 30;
const KNOWN_WITHIN_MS = 5000;

it(`${MEMBERS} members go by a new ring within seconds`, async () => {
  scenario = new Scenario(1, { nodes: MEMBERS, spares: 0, n: 3, r: 2, w: 2, mode: 'sloppy' });
  await scenario.boot();
  await scenario.wait(3000);
  const first = scenario.machine(0);
  const nowMs = (): number => first.node?.services.nowMs() ?? 0;
  for (const words of [['WEIGHT', first.id, '2'], ['COMMIT']]) {
    const beganMs = nowMs();
    await scenario.send(first, 'KVD.CLUSTER', ...words);
    const epoch = first.node?.services.ring().epoch ?? 0;
    await scenario.until(() => scenario.cluster.up.every(({ node }) => (node?.services.ring().epoch ?? 0) >= epoch));
    expect(nowMs() - beganMs).toBeLessThan(KNOWN_WITHIN_MS);
  }
});
