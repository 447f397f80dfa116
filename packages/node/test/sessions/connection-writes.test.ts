import type { Consistency, WriteOutcome } from '@kvd/replication';
import { expect, it } from 'vitest';
import { ConnectionWrites } from '../../src/sessions/connection-writes.ts';

const OK: WriteOutcome = {
  status: 'ok',
  context: Buffer.from('c'),
  acknowledged: 2,
  hinted: 0,
  result: { applied: true, value: undefined },
};

it('the last write does not keep the whole request in memory for its key', () => {
  const writes = new ConnectionWrites();
  const request = Buffer.alloc(8 * 1024 * 1024, 'k');
  writes.note({ database: 0, generation: () => 0 }, request.subarray(10, 13), {} as Consistency, OK);
  expect(Buffer.from(writes.last?.key as Uint8Array).toString()).toBe('kkk');
  expect(writes.last?.key.buffer.byteLength).toBeLessThan(request.length);
});
