import { describe, expect, it } from 'vitest';
import { KnownIncarnations } from '../../src/cluster/known-incarnations.ts';
import { LocalNode } from '../always-writable/replica/local-node.ts';

describe('incarnations of others', () => {
  it('outlive a restart; only later ones count', async () => {
    const node = await LocalNode.start();
    const known = new KnownIncarnations(node.engine);
    known.note('n2', { incarnation: 7, life: 70 });
    known.note('n2', { incarnation: 6, life: 60 });
    known.note('n3', { incarnation: 1, life: 10 });
    expect([known.of('n2'), known.of('n3'), known.of('n4')]).toEqual([7, 1, 0]);
    await node.restart();
    const again = new KnownIncarnations(node.engine);
    expect([again.of('n2'), again.of('n3'), again.of('n4')]).toEqual([7, 1, 0]);
    expect(again.lifeOf('n2')).toEqual({ incarnation: 7, life: 70 });
  });
});
