/** Goal: values that may have been deleted since do not leave a restored node, and leaving them out loses nothing. */
import { applyWrite, type DottedRecord, hybridTimeOf, makeActor, mergeRecords } from '@kvd/replication';
import * as fc from 'fast-check';
import { beforeEach, describe, expect, it } from 'vitest';
import { HintStore } from '../../../../src/always-writable/replica/hint-store.ts';
import { withoutOldValues } from '../../../../src/always-writable/replica/records/old-values.ts';
import { addressOf, LocalNode, textOf } from '../local-node.ts';

it('a record without its old values deletes nothing at a replica that has them all', async () => {
  const write = fc.record({ member: fc.nat(3), isSibling: fc.boolean() });
  const property = fc.property(fc.array(write, { minLength: 1, maxLength: 8 }), fc.nat(9), (writes, time) => {
    let record: DottedRecord | undefined;
    for (const [i, { member, isSibling }] of writes.entries()) {
      const dot = { actor: makeActor({ memberNumber: member, tenureHigh: 1, tenureLow: 1 }), counter: i + 1 };
      const supersedes = isSibling ? 'nothing' : 'held';
      record = applyWrite(record, { dot, hybridTime: i + 1, value: Buffer.from('v'), supersedes });
    }
    const whole = record as DottedRecord;
    const left = withoutOldValues(whole, time);
    if (left !== undefined) expect(mergeRecords(whole, left)).toBe(whole);
    const recent = whole.values.filter(({ hybridTime }) => hybridTime >= time);
    expect(left?.values ?? []).toEqual(expect.arrayContaining(recent));
    expect(left === undefined).toBe(recent.length === 0);
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});

describe('a restored replica', () => {
  const address = addressOf('k');
  const slot = address.readUInt16BE(0);
  const spans = [{ slot, after: Buffer.alloc(0), until: Buffer.alloc(0) }];
  const add = (delta: bigint) => ({ operation: { type: 'add', delta } as const });
  let node: LocalNode;
  let deleted: Buffer;
  /** An increment that another owner has made after the delete was forgotten. */
  let fresh: Buffer;

  beforeEach(async () => {
    node = await LocalNode.start({ members: 3 });
    const other = await LocalNode.start({ members: 3, self: 'n2' });
    const old = node.coordinate('k', '', add(100n));
    node.settle();
    node.stable = hybridTimeOf((node.wallMs += 60_000) - 1);
    other.wallMs = node.wallMs;
    const recent = other.coordinate('k', '', add(1n));
    other.settle();
    [deleted, fresh] = [old.state as Buffer, recent.state as Buffer];
  });

  it('builds no write on an old value, but takes a plain SET', () => {
    const set = { type: 'put', value: Buffer.from('v'), supersedes: 'held', answer: 'presence' } as const;
    const writes = [node.coordinate('k', '', add(1n)), node.coordinate('k', '', { operation: set })];
    node.settle();
    expect(writes.map(({ events }) => events[0])).toEqual(['failed filling', 'merged']);
  });

  it('sends only the newer value of a record, and drops the old one when an owner in sync lacks it', () => {
    node.replicate('k', fresh, { purpose: 'handoff' });
    node.settle();
    expect([node.read('k'), textOf(node.store.read(address))]).toEqual(['101', '1']);
    node.store.merge([{ address, record: fresh }], () => {}, spans);
    node.settle();
    expect(node.replica.read(address)).toEqual(fresh);
    expect(node.sums.leaf(slot)).toEqual(node.scannedLeaf(slot));
  });

  it('does not take the old value again from another restored replica', () => {
    node.store.merge([], () => {}, spans);
    node.settle();
    node.copies.agreed('n2', slot, slot);
    node.store.merge([{ address, record: deleted }], () => {});
    node.settle();
    expect(node.read('k')).toBeUndefined();
  });

  it('neither reads nor delivers the old hints of an earlier start', async () => {
    const fallback = await LocalNode.start({ members: 3, replicas: 1 });
    const key = ['a', 'b', 'c', 'd', 'e'].find((each) => !fallback.placement.holds(addressOf(each).readUInt16BE(0)));
    const at = addressOf(key as string);
    const [owner] = fallback.ring.row(at.readUInt16BE(0)) as [string];
    fallback.replicate(key as string, deleted, { hintFor: owner });
    fallback.settle();
    const seen = (firstId: number): number[] => {
      const { engine, databases, keyspaces: generations } = fallback;
      const hints = new HintStore({ engine, databases, generations, firstId, old: () => node.stable });
      hints.load();
      return [hints.records(at).length, hints.take(owner, { count: 9, bytes: 999 }, () => undefined).hints.length];
    };
    expect([seen(0), seen(2 ** 40)]).toEqual([
      [1, 1],
      [0, 0],
    ]);
  });
});
