/** A write takes effect once: what a second coordinator makes of one that a first may have run. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Actor } from '../../src/clocks/dot.ts';
import type { Applied } from '../../src/records/operation-context.ts';
import type { DottedRecord } from '../../src/records/record-types.ts';
import type { WriteOperation } from '../../src/wire/messages.ts';
import { applyOperation } from '../../src/records/operation.ts';
import { FOREVER_MS, mergeRecords, shownUntilMs, siblings, stripExpired, winner } from '../../src/records/record.ts';
import { VersionVector } from '../../src/clocks/version-vector.ts';
import { ACTORS } from '../arbitraries.ts';

const bytes = (text: string): Buffer => Buffer.from(text, 'latin1');
const SET = (value: string): WriteOperation => ({
  type: 'put',
  value: bytes(value),
  supersedes: 'held',
  answer: 'presence',
});
const shown = (record: DottedRecord | undefined, nowMs?: number): string | undefined => {
  const value = record && winner(record, nowMs);
  return value && Buffer.from(value.bytes).toString('latin1');
};

/** Coordinators of one key; hybrid time is a common count. */
class Coordinators {
  time = 1000;
  #dots = 0;

  run(node: number, base: DottedRecord | undefined, operation: WriteOperation, n: number, since?: number): Applied {
    return applyOperation(base, operation, {
      stamp: () => ({ dot: { actor: ACTORS[node] as Actor, counter: ++this.#dots }, hybridTime: ++this.time }),
      nowMs: 0,
      requestId: { entry: 'n1', incarnation: 1, n },
      sending: since === undefined ? { since: ++this.time, repeated: false } : { since, repeated: true },
      valueBytesMax: 100,
    });
  }

  made(...args: Parameters<Coordinators['run']>): DottedRecord {
    const applied = this.run(...args);
    if ('rejected' in applied) throw new Error(applied.rejected);
    return applied.record as DottedRecord;
  }
}

const isUnclear = (applied: Applied): boolean => 'rejected' in applied && applied.unclear === true;

describe('a write that another coordinator may have run', () => {
  it('does not bring a value back that was read and replaced', () => {
    const nodes = new Coordinators();
    const since = nodes.time + 1;
    const old = nodes.made(0, undefined, SET('old'), 1);
    const replaced = nodes.made(1, old, SET('new'), 2);
    expect(isUnclear(nodes.run(1, replaced, SET('old'), 1, since))).toBe(true);
  });

  it('is run where nobody can have seen it, with the time of its first sending', () => {
    const nodes = new Coordinators();
    const base = nodes.made(0, undefined, SET('before'), 1);
    const since = ++nodes.time;
    nodes.time += 50;
    const record = nodes.made(1, base, SET('a'), 2, since);
    expect([shown(record), record.values[0]?.hybridTime]).toEqual(['a', since]);
    // The first coordinator wakes up, having run it too: what was written since stays the winner.
    const later = nodes.made(1, record, SET('b'), 3);
    const late = nodes.made(0, base, SET('a'), 2, since);
    expect(shown(mergeRecords(later, late))).toBe('b');
  });

  it('is found where the record is what it made', () => {
    const nodes = new Coordinators();
    const since = nodes.time + 1;
    const record = nodes.made(0, undefined, SET('a'), 1);
    expect(nodes.run(1, record, SET('a'), 1, since)).toMatchObject({ record, result: { applied: true } });
  });

  it('is not run, and not answered, where its client is told what was there', () => {
    const told: WriteOperation[] = [
      { type: 'put', value: bytes('a'), supersedes: 'held' },
      { type: 'put', value: bytes('a'), supersedes: 'held', answer: 'presence', condition: 'absent' },
      { type: 'put', value: bytes('a'), supersedes: 'nothing' },
      { type: 'delete', supersedes: 'held' },
      { type: 'delete', supersedes: 'held', answer: 'presence' },
      { type: 'append', value: bytes('a') },
      { type: 'set-range', offset: 0, value: bytes('a') },
      { type: 'expire', atMs: FOREVER_MS },
    ];
    for (const operation of told) {
      const nodes = new Coordinators();
      const since = nodes.time + 1;
      const record = nodes.made(0, undefined, SET('a'), 9);
      expect(isUnclear(nodes.run(1, record, operation, 1, since)), JSON.stringify(operation)).toBe(true);
    }
  });

  it('that leaves a sibling is one value for readers and writers, though two coordinators have run it', () => {
    const nodes = new Coordinators();
    const base = nodes.made(2, undefined, SET('other'), 1);
    const put: WriteOperation = { type: 'put', value: bytes('a'), supersedes: 'nothing' };
    const first = nodes.made(0, base, put, 2);
    const since = nodes.time - 1;
    const second = nodes.made(1, base, put, 2, since);
    const both = mergeRecords(first, second);
    expect(both.values).toHaveLength(3);
    expect(siblings(both).map(({ bytes: held }) => Buffer.from(held).toString())).toEqual(['a', 'other']);
    const own = second.values.find(({ dot }) => dot.actor === ACTORS[1]);
    const context = VersionVector.of([[own?.dot.actor as Actor, own?.dot.counter as number]]).encode();
    const next = nodes.made(1, both, { type: 'put', value: bytes('b'), supersedes: context }, 3);
    expect(
      siblings(next)
        .map(({ bytes: held }) => Buffer.from(held).toString())
        .sort(),
    ).toEqual(['b', 'other']);
  });

  it('with KEEPTTL on two different bases is one value, for GET as for KVD.GET, with the longer deadline', () => {
    const nodes = new Coordinators();
    const expiring: WriteOperation = { type: 'put', value: bytes('before'), supersedes: 'held', deadline: 5000 };
    const kept: WriteOperation = { type: 'put', value: bytes('a'), supersedes: 'held', deadline: 'keep' };
    const known = nodes.made(2, undefined, expiring, 1);
    const since = nodes.time + 1;
    const ignorant = nodes.made(0, undefined, kept, 2, since);
    const knowing = nodes.made(1, known, kept, 2, since);
    for (const both of [mergeRecords(ignorant, knowing), mergeRecords(stripExpired(knowing, 9000), ignorant)]) {
      expect(shown(both, 9000)).toBe('a');
      expect(siblings(both, 9000)).toHaveLength(1);
      expect(shownUntilMs(both)).toBe(FOREVER_MS);
    }
  });

  it('that adds answers with its own sum or with none', () => {
    const nodes = new Coordinators();
    const since = nodes.time + 1;
    const add: WriteOperation = { type: 'add', delta: 1n };
    const one = nodes.made(0, undefined, add, 1);
    expect(nodes.run(1, one, add, 1, since)).toMatchObject({ record: one, result: { value: bytes('1') } });
    const two = nodes.made(0, one, add, 2);
    expect(isUnclear(nodes.run(1, two, add, 1, since))).toBe(true);
    // Its coordinator may have added it and told nobody yet: once the two meet, it counts once.
    const apart = nodes.made(1, undefined, add, 1, since);
    expect(shown(mergeRecords(apart, one))).toBe('1');
    // Of an addition that the counter has forgotten nobody can say whether it is in the sum.
    let many = one;
    for (let n = 2; n < 80; n++) many = nodes.made(0, many, add, n);
    expect(isUnclear(nodes.run(1, many, add, 1, since))).toBe(true);
  });

  it('never counts twice, nor undoes what followed, whoever runs it and in whatever order', async () => {
    const step = fc.record({ node: fc.nat(2), again: fc.boolean(), value: fc.constantFrom('a', 'b', 'c') });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 12 }), fc.nat(2), (steps, second) => {
        const nodes = new Coordinators();
        const since = nodes.time + 1;
        let record = nodes.made(0, undefined, SET('first'), 0);
        steps.forEach(({ node, value }, i) => {
          record = nodes.made(node, record, SET(value), i + 1);
        });
        const applied = nodes.run(second, record, SET('first'), 0, since);
        const after = 'rejected' in applied ? record : (applied.record ?? record);
        expect(shown(after)).toBe(shown(record));
      }),
    );
  });
});
