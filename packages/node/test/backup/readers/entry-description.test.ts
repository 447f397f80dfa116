import { applyWrite, encodeAddress, encodeRecord, FAMILY, hintKey, localKey, storageKey } from '@kvd/replication';
import { expect, it } from 'vitest';
import { describeEntry } from '../../../src/backup/readers/entry-description.ts';

const address = encodeAddress({
  slot: 12_739,
  keyspace: 3,
  generation: 2,
  key: Buffer.from('a\0b'),
  subkey: Buffer.from('f'),
});
const actor = Buffer.from('0001a1a2a3a4a5a6a7a8', 'hex').toString('latin1') as never;
const record = applyWrite(undefined, {
  dot: { actor, counter: 7 },
  hybridTime: 3_000_000 * 2048 + 5,
  value: Buffer.from('hello'),
  supersedes: 'held',
  deadlineMs: 5000,
});
const shown = {
  dot: '1:a1a2a3a4a5a6a7a8@7',
  writtenMs: 3_000_000,
  tombstone: false,
  delta: false,
  expiresMs: 5000,
  lengthBytes: 5,
  bytes: Buffer.from('hello'),
};

it('a record is told with its place, key and values', () => {
  expect(describeEntry(storageKey(address, FAMILY.records), encodeRecord(record))).toEqual({
    family: 'records',
    slot: 12_739,
    database: 3,
    generation: 2,
    key: Buffer.from('a\0b'),
    subkey: Buffer.from('f'),
    target: undefined,
    values: [shown],
  });
});

it('a hint is told with whom it waits for, with or without a record of its own', () => {
  const key = hintKey(address, 'n2');
  const id = Buffer.alloc(8, 1);
  expect(describeEntry(key, Buffer.concat([id, encodeRecord(record)]))).toMatchObject({
    family: 'hints',
    target: 'n2',
    key: Buffer.from('a\0b'),
    values: [shown],
  });
  expect(describeEntry(key, id)?.values).toBeUndefined();
});

it("the node's own entries have no slot and no database", () => {
  expect(describeEntry(localKey(FAMILY.nodeState, Buffer.from('identity')), Buffer.alloc(1))).toMatchObject({
    family: 'nodeState',
    slot: undefined,
    database: undefined,
    key: Buffer.from('identity'),
  });
});

it('keys that no node makes are told from damaged ones', () => {
  expect(describeEntry(Buffer.from('key'), Buffer.alloc(0))).toBeUndefined();
  expect(describeEntry(Buffer.from('a longer key'), Buffer.alloc(0))?.family).toBe('unknown');
  const code = (run: () => unknown) => {
    try {
      run();
    } catch (error) {
      return (error as { code: string }).code;
    }
    return undefined;
  };
  expect(code(() => describeEntry(storageKey(address, FAMILY.records), Buffer.from('no record')))).toBe(
    'REPLICATION_BAD_RECORD',
  );
});
