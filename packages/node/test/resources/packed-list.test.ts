import { fields } from '@kvd/replication/internal';
import { expect, test } from 'vitest';
import { COMMAND, PackedList } from '../../src/resources/packed-list.ts';

test.each([0, 1, 255, 256, 257, 512, 1000])('a packed list of %i items is a plain list on the wire', (length) => {
  const commands = Array.from({ length }, (_, i) => [Buffer.from('GET'), Buffer.from(`key${i}`)]);
  const [field, list] = [PackedList.field(COMMAND), new PackedList(COMMAND, commands)];
  const plain = fields.encode(fields.list(COMMAND), commands);
  const read = fields.decode(field, plain);
  for (const each of [list, read]) {
    expect([each.length, [...each]]).toEqual([length, commands]);
    expect(commands.map((_, i) => each.at(length - 1 - i))).toEqual(commands.toReversed());
    expect(fields.encode(field, each)).toEqual(plain);
  }
  expect(list.packedBytes > 0).toBe(length >= 256);
});
