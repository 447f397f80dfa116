/** `RequestOptions.subkeys`: each replica shows a key's record together with the named elements. */
import { type Actor, applyWrite, type Consistency, encodeRecord, type ReadOutcome } from '@kvd/replication';
import { beforeEach, expect, test } from 'vitest';
import { DriverCluster, type DriverNode } from '../../driver-cluster.ts';
import { addressOf } from '../replica/local-node.ts';

const subkeyOf = (field: string): Buffer => Buffer.from(`\x01${field}`);
let cluster: DriverCluster;
let reader: DriverNode;
let other: DriverNode;

beforeEach(async () => {
  cluster = await DriverCluster.start(3);
  cluster.agree();
  [other, reader] = cluster.rowOf('{t}').map((id) => cluster.node(id)) as [DriverNode, DriverNode];
});

/** Stores a version of a header, or of a field, on one node alone. */
function store({ local }: DriverNode, key: string, field: string | undefined, counter: number): Buffer {
  const dot = { actor: 'zzzzzzzzzz' as Actor, counter };
  const collection = field === undefined ? 'mark' : 'part';
  const write = { dot, hybridTime: counter, value: Buffer.from([1]), supersedes: 'held', collection } as const;
  const record = encodeRecord(applyWrite(undefined, write));
  const address = Buffer.concat([addressOf(key), ...(field === undefined ? [] : [subkeyOf(field)])]);
  local.replica.merges.merge([{ address, record }], () => {});
  cluster.settle();
  return record;
}

/** Reads the keys in one batch, each with its fields. */
function read(wanted: Readonly<Record<string, readonly string[] | undefined>>): readonly ReadOutcome[] {
  const outcomes: ReadOutcome[] = [];
  const consistency = reader.entry.consistency({}) as Consistency;
  reader.together(() => {
    for (const [key, fields] of Object.entries(wanted)) {
      const options = fields && { subkeys: fields.map(subkeyOf) };
      reader.entry.read(Buffer.from(key), consistency, (outcome) => outcomes.push(outcome), options);
    }
  });
  cluster.settle();
  return outcomes;
}

test('each read of a batch gets its own header and elements, merged from the replicas', () => {
  store(reader, '{t}a', undefined, 1);
  store(reader, '{t}a', 'f', 2);
  const [header, newer] = [store(other, '{t}a', undefined, 3), store(other, '{t}a', 'f', 4)];
  const onlyHere = store(reader, '{t}a', 'g', 5);
  const [plain, last] = [store(other, '{t}b', undefined, 6), store(other, '{t}c', 'f', 7)];
  expect(read({ '{t}a': ['f', 'none', 'g'], '{t}b': undefined, '{t}c': ['f'] })).toEqual([
    { status: 'ok', answered: 2, degraded: false, record: header, elements: [newer, undefined, onlyHere] },
    { status: 'ok', answered: 2, degraded: false, record: plain },
    { status: 'ok', answered: 2, degraded: false, record: undefined, elements: [last] },
  ]);
  expect(cluster.said.filter(({ message }) => message.kind === 'fetch')).toHaveLength(1);
});

test('a header that is read with elements is not repaired: its replica would seem to have all elements', () => {
  store(other, '{t}a', undefined, 1);
  store(other, '{t}a', 'f', 2);
  const plain = store(other, '{t}b', undefined, 3);
  read({ '{t}a': ['f'], '{t}b': undefined });
  expect(['{t}a', '{t}b'].map((key) => reader.local.replica.read(addressOf(key)))).toEqual([undefined, plain]);
});
