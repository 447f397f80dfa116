import { encodeMessage } from '@kvd/replication';
import { fields } from '@kvd/replication/internal';
import { expect, test } from 'vitest';
import { encodeConsistent } from '../../src/peers/consistent-message.ts';
import { FrameDecoder } from '../../src/peers/frames/frame-decoder.ts';
import { MessageAssembly } from '../../src/peers/frames/message-assembly.ts';
import { OutgoingQueue } from '../../src/peers/frames/outgoing-queue.ts';

test.each([0, 127, 128, 20_000])(
  'a payload of %i bytes that is written in place gives the bytes of the codec',
  (size) => {
    const payload = Buffer.alloc(size, 'payload');
    const inPlace = encodeConsistent({ sizeHint: 10, write: (writer) => writer.raw(payload) }, 2 ** 40);
    expect(inPlace).toEqual(encodeMessage({ kind: 'consistent', stream: 0, payload }, 2 ** 40));
  },
);

test.each([3, 3000])('%i strings of a long payload arrive whole, and are not copied before they are sent', (count) => {
  const strings = Array.from({ length: count }, (_, i) => Buffer.alloc(i % 7 === 1 ? 5000 : i % 100, `${i},`));
  const field = fields.list(fields.bytes);
  const queue = new OutgoingQueue({ bytesMax: Infinity });
  queue.push(1, encodeConsistent({ sizeHint: 2 ** 22, write: (writer) => field.write(writer, strings) }, 7), Infinity);
  strings[1].fill('changed');
  const received = [];
  const decoder = new FrameDecoder(new MessageAssembly({ message: (_, bytes) => received.push(bytes), control() {} }));
  for (let bytes = queue.next(0); bytes !== undefined; bytes = queue.next(0)) decoder.push(bytes);
  const expected = encodeMessage({ kind: 'consistent', stream: 0, payload: fields.encode(field, strings) }, 7);
  expect(received.map((bytes) => bytes.equals(expected))).toEqual([true]);
});
