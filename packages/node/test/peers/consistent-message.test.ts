import { encodeMessage } from '@kvd/replication';
import { expect, test } from 'vitest';
import { encodeConsistent } from '../../src/peers/consistent-message.ts';

test.each([0, 127, 128, 20_000])(
  'a payload of %i bytes that is written in place gives the bytes of the codec',
  (size) => {
    const payload = Buffer.alloc(size, 'payload');
    const inPlace = encodeConsistent({ sizeHint: 10, write: (writer) => writer.raw(payload) }, 2 ** 40);
    expect(inPlace).toEqual(encodeMessage({ kind: 'consistent', stream: 0, payload }, 2 ** 40));
  },
);
