import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { hybridTimeOf } from '../../src/clocks/hybrid-clock.ts';
import { reduceRecord } from '../../src/keyspaces/conflict-rule.ts';
import { applyOperation } from '../../src/records/operation.ts';
import { decodeRecord, encodeRecord } from '../../src/records/record-codec.ts';
import { mergeRecords, siblings } from '../../src/records/record.ts';
import { RUNS_MAX } from '../../src/records/request-runs.ts';
import { decode, encode } from '../../src/wire/fields.ts';
import { operation as operationField } from '../../src/wire/operation-codec.ts';

const START_MS = 1_800_000_000_000;

function coordinators() {
  let steps = 0;
  const clock = { nowMs: START_MS };
  const run = (actor, base, operation) => {
    const dot = { actor: String(actor).padStart(10, 'a'), counter: ++steps };
    const stamp = () => ({ dot, hybridTime: hybridTimeOf(clock.nowMs) + steps });
    return applyOperation(base, operation, { stamp, nowMs: clock.nowMs, valueBytesMax: 1000 });
  };
  return { run, clock };
}

const put = (value, seen, id = value) => ({
  type: 'put',
  value: Buffer.from(value),
  supersedes: seen?.context.encode() ?? 'nothing',
  ...(id !== null && { requestId: `${id.padEnd(8)}${value.padEnd(4).slice(-4)}` }),
});
const shown = (record) => siblings(record).map(({ bytes }) => String(Buffer.from(bytes)));

test('replicas that run requests again, and merge in any order, show each request at most once and agree', async () => {
  const step = fc.record({ kind: fc.nat(3), at: fc.nat(2), from: fc.nat(2), earlier: fc.nat() });
  const property = fc.property(fc.array(step, { minLength: 1, maxLength: 40, size: 'max' }), (steps) => {
    const { run } = coordinators();
    const [replicas, requests, replaced] = [[], [], new Set()];
    for (const [i, { kind, at, from, earlier }] of steps.entries()) {
      if (kind === 0 && replicas[from]) replicas[at] = mergeRecords(replicas[at] ?? replicas[from], replicas[from]);
      else if (kind === 1 && requests.length > 0)
        replicas[at] = run(at, replicas[at], requests[earlier % requests.length]).record;
      else {
        for (const value of replicas[from] ? shown(replicas[from]) : []) replaced.add(value);
        requests.push(put(`v${i}`, replicas[from]));
        replicas[at] = run(at, replicas[at], requests.at(-1)).record;
      }
    }
    const held = replicas.filter(Boolean);
    const [merged, reversed] = [held, held.toReversed()].map((all) => all.reduce((a, b) => mergeRecords(a, b)));
    expect(encodeRecord(reversed)).toEqual(encodeRecord(merged));
    expect(encodeRecord(decodeRecord(encodeRecord(merged)))).toEqual(encodeRecord(merged));
    for (const each of held) expect(mergeRecords(merged, each)).toBe(merged);
    const expected = requests.map(({ value }) => String(value)).filter((value) => !replaced.has(value));
    expect(shown(merged).sort()).toEqual(expected.sort());
  });
  await fc.assert(property, { seed: 1, numRuns: 400 });
});

test('an id that was used for another command is refused', () => {
  const { run } = coordinators();
  const { record } = run(0, undefined, put('tea', undefined, 'id'));
  expect(run(0, record, put('milk', record, 'id')).rejected).toMatch(/used for another command/);
});

test('a request that a busy key may have forgotten is refused, until the window is over', () => {
  const { run, clock } = coordinators();
  const first = put('first', undefined);
  let { record } = run(0, undefined, first);
  for (let i = 1; i < RUNS_MAX; i++) ({ record } = run(0, record, put(`v${i}`, record)));
  expect(run(0, record, first).record).toBe(record);
  ({ record } = run(0, record, put('last', record)));
  expect(record.runs).toHaveLength(RUNS_MAX);
  expect(run(0, record, first).rejected).toMatch(/^NOID/);
  expect(shown(run(0, record, put('next', record)).record)).toEqual(['next']);
  clock.nowMs += 121_000;
  expect(shown(run(0, record, put('blind', undefined)).record)).toEqual(['last', 'blind']);
});

test('a write after an hour leaves a record without runs', () => {
  const { run, clock } = coordinators();
  const old = run(0, undefined, put('old', undefined)).record;
  clock.nowMs += 3_601_000;
  const { record } = run(0, old, put('new', old, null));
  expect(record.runs).toBeUndefined();
  expect(mergeRecords(record, old)).toBe(record);
});

test('under lww, a request that has run twice still wins against an earlier write', () => {
  const { run } = coordinators();
  const [earlier, ...runs] = ['early', 'twice', 'twice'].map((value, at) => run(at, undefined, put(value)).record);
  const merge = (left, right) => reduceRecord(mergeRecords(left, right), 'lww');
  expect(shown(merge(merge(...runs), earlier))).toEqual(['twice']);
});

test('a message carries the id of a put or delete', () => {
  for (const operation of [put('tea'), { type: 'delete', supersedes: 'held', requestId: 'twelve bytes' }])
    expect(decode(operationField, encode(operationField, operation))).toEqual(operation);
});
