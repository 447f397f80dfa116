import { decodeRecord, winner } from '@kvd/replication';
import { expect, it } from 'vitest';
import { DriverCluster } from '../../../driver-cluster.ts';

const [OLD, NEW] = ['o', 'n'].map((letter) => letter.repeat(5000));

async function scene() {
  const cluster = await DriverCluster.start(3);
  cluster.agree();
  const row = cluster.rowOf('a');
  cluster.node(row[0]).write('a', OLD);
  cluster.settle();
  /** Returns the value, and for each other replica whether it has sent its record. */
  const readAt = (id) => {
    cluster.said.length = 0;
    const outcomes = cluster.node(id).read('a', { r: 3 });
    cluster.settle();
    const replies = cluster.said.filter(({ message }) => message.kind === 'fetch-reply');
    const sent = replies.map(({ message }) => message.records[0].length > 0);
    return [String(winner(decodeRecord(outcomes[0].record)).bytes), sent.sort()];
  };
  return { cluster, row, readAt };
}

it('replicas confirm a large value without sending it', async () => {
  const { row, readAt } = await scene();
  expect(readAt(row[0])).toEqual([OLD, [false, false]]);
});

it.each([
  ['the entry node', 2, [true, true]],
  ['another replica', 0, [false, true]],
])('a read returns the latest value if %s is behind, and repairs it', async (_, entry, sent) => {
  const { cluster, row, readAt } = await scene();
  cluster.isLate = ({ to }) => to === row[2];
  cluster.node(row[0]).write('a', NEW);
  cluster.settle();
  cluster.isLate = () => false;
  expect(readAt(row[entry])).toEqual([NEW, sent]);
  expect(readAt(row[entry])).toEqual([NEW, [false, false]]);
});

it.each([
  ['the same record', OLD, false],
  ['a later record', `${NEW}n`, true],
])('a pre-read fetches a large value only if it differs: %s', async (_, latest, isSent) => {
  const { cluster, row } = await scene();
  cluster.isLate = ({ to }) => to === row[2];
  if (latest !== OLD) cluster.node(row[0]).write('a', latest);
  cluster.settle();
  cluster.isLate = () => false;
  cluster.said.length = 0;
  const { entry } = cluster.node(row[2]);
  const lengths = [];
  const append = { type: 'append', value: Buffer.from('!') };
  entry.write(
    Buffer.from('a'),
    append,
    entry.consistency({ w: 1 }),
    ({ result }) => lengths.push(Number(result.value)),
    { at: row[2] },
  );
  cluster.advance(100);
  expect(lengths).toEqual([latest.length + 1]);
  const replies = cluster.said.filter(({ message }) => message.kind === 'fetch-reply');
  expect(new Set(replies.map(({ message }) => message.records[0].length > 0))).toEqual(new Set([isSent]));
});
