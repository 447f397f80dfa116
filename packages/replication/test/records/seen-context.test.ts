import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { type Actor, makeActor } from '../../src/clocks/dot.ts';
import { hybridTimeOf } from '../../src/clocks/hybrid-clock.ts';
import type { DottedRecord } from '../../src/records/record-types.ts';
import type { WriteOperation } from '../../src/wire/messages.ts';
import { applyOperation } from '../../src/records/operation.ts';
import { applyDeadline, deadlineMsOf, mergeRecords } from '../../src/records/record.ts';
import { decodeRecord, encodeRecord } from '../../src/records/record-codec.ts';
import { decodeSeen, encodeSeen, meetSeen, seenByWriter } from '../../src/records/seen-context.ts';
import { VersionVector } from '../../src/clocks/version-vector.ts';

const [a, b] = [1, 2].map((memberNumber) => makeActor({ memberNumber, tenureHigh: 1, tenureLow: 1 }));
if (a === undefined || b === undefined) throw new Error('two actors');
const vector = VersionVector.EMPTY.with({ actor: a, counter: 5 }).with({ actor: b, counter: 9 });
const additions = new Map([
  [a, { counter: 5, sum: 3n }],
  [b, { counter: 7, sum: -1n }],
]);

const requests = { latest: 77, byActor: new Map([[a, [{ amount: 0n, ids: Buffer.alloc(8, 1) }]]]) };
const none = { latest: 0, byActor: new Map() };

it('what was seen comes back from its bytes; of a key that is no counter they are the vector', () => {
  for (const seen of [requests, none]) {
    expect(decodeSeen(encodeSeen({ vector, additions, requests: seen }))).toEqual({
      vector,
      additions,
      requests: seen,
    });
  }
  expect(encodeSeen({ vector, additions: new Map(), requests: none })).toEqual(vector.encode());
  const cut = encodeSeen({ vector, additions, requests }).subarray(0, -1);
  expect(() => decodeSeen(cut)).toThrow(expect.objectContaining({ code: 'REPLICATION_BAD_CONTEXT' }));
});

it('of what was seen no more is left than a vector has', () => {
  const limit = VersionVector.EMPTY.with({ actor: a, counter: 4 }).with({ actor: b, counter: 8 });
  const met = meetSeen({ vector, additions, requests }, limit);
  expect(met.vector).toEqual(limit);
  expect([...met.additions.keys()]).toEqual([b]);
  expect(met.requests.byActor.size).toBe(0);
});

/** One key at three coordinators that hear of each other now and then; each writer gives the context of its own last write. */
class Writers {
  readonly records: (DottedRecord | undefined)[] = [undefined, undefined, undefined];
  readonly contexts = new Map<number, Uint8Array>();
  readonly last = new Map<number, string>();
  readonly #actors: readonly Actor[] = [1, 2, 3].map((n) =>
    makeActor({ memberNumber: n, tenureHigh: 1, tenureLow: 1 }),
  );
  #counter = 0;

  write(writer: number, at: number): void {
    const value = `${writer}:${++this.#counter}`;
    const supersedes = this.contexts.get(writer) ?? 'nothing';
    const operation: WriteOperation = { type: 'put', value: Buffer.from(value), supersedes };
    const before = this.records[at];
    const applied = applyOperation(before, operation, {
      stamp: () => ({ dot: this.nextDot(at), hybridTime: hybridTimeOf(this.#counter) }),
      nowMs: 0,
      requestId: { entry: 'n1', incarnation: 1, n: this.#counter },
      valueBytesMax: 100,
    });
    if ('rejected' in applied || applied.record === undefined) throw new Error('a put is always done');
    this.records[at] = decodeRecord(encodeRecord(applied.record));
    this.contexts.set(writer, encodeSeen(seenByWriter(operation, before, applied.record)));
    this.last.set(writer, value);
  }

  nextDot(at: number): { actor: Actor; counter: number } {
    return { actor: this.#actors[at] as Actor, counter: ++this.#counter };
  }

  merge(from: number, into: number): void {
    const [theirs, mine] = [this.records[from], this.records[into]];
    if (theirs !== undefined) this.records[into] = mine === undefined ? theirs : mergeRecords(mine, theirs);
  }

  settle(): void {
    for (let round = 0; round < 2; round++) {
      for (const into of [0, 1, 2]) for (const from of [0, 1, 2]) this.merge(from, into);
    }
  }

  shownAt(at: number): string[] {
    return (this.records[at]?.values ?? []).map(({ bytes }) => Buffer.from(bytes ?? []).toString());
  }
}

it('writers that always give their own last context have one value each, whoever coordinates', async () => {
  const place = fc.nat({ max: 2 });
  const step = fc.oneof(
    { weight: 3, arbitrary: fc.record({ writer: fc.nat({ max: 3 }), at: place }) },
    { weight: 1, arbitrary: fc.record({ from: place, into: place }) },
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      const writers = new Writers();
      for (const each of steps) {
        if ('writer' in each) writers.write(each.writer, each.at);
        else writers.merge(each.from, each.into);
        for (const at of [0, 1, 2]) {
          const owners = writers.shownAt(at).map((value) => value.split(':')[0]);
          expect(new Set(owners).size, 'a writer has two values').toBe(owners.length);
        }
      }
      writers.settle();
      for (const at of [0, 1, 2]) expect(writers.shownAt(at).sort()).toEqual([...writers.last.values()].sort());
      for (const at of [1, 2]) expect(writers.records[at]).toEqual(writers.records[0]);
    }),
    { numRuns: 2000 },
  );
});

it('a deadline that was given to the value beside is kept where that value comes later', () => {
  const writers = new Writers();
  writers.write(0, 0);
  writers.merge(0, 1);
  writers.records[0] = applyDeadline(writers.records[0] as DottedRecord, { atMs: 5000, dot: writers.nextDot(0) });
  writers.write(1, 0);
  writers.write(1, 1);
  writers.settle();
  const beside = writers.records[1]?.values.find(({ bytes }) => bytes?.[0] === 0x30);
  expect(beside && deadlineMsOf(beside)).toBe(5000);
});
