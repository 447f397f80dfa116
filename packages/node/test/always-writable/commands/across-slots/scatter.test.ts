import { expect, test } from 'vitest';
import { scatter, type Settled } from '../../../../src/always-writable/commands/across-slots/scatter.ts';
import { failure, type RespValue } from '../../../../../redis/src/resp/value.ts';
import { MemoryServices } from '../../../fakes/memory-services.ts';

const CROWDED = failure('TRYAGAIN kvd: no memory');

/** Reads 300 keys, of which only `room` fit into memory at once. */
function read(room: number): { readonly outcome: RespValue | undefined; readonly reads: number } {
  const { scheduler, time } = new MemoryServices();
  let outcome: RespValue | undefined;
  let [reads, running] = [0, 0];
  const one = (index: number, settled: Settled<number>): void => {
    const fits = ++running <= room;
    reads++;
    time.set(1, () => {
      running--;
      settled(fits ? index : undefined, fits ? undefined : CROWDED);
    });
  };
  const done = (results: readonly (number | undefined)[], failed: RespValue | undefined): void => {
    outcome = failed ?? results.map((result) => result ?? null);
  };
  scatter(scheduler, 300, one, done, { mayRepeat: true });
  time.advance(1000);
  return { outcome, reads };
}

test('reads that crowd each other out are repeated alone (a large MGET always got TRYAGAIN)', () => {
  expect(read(30).outcome).toEqual(Array.from({ length: 300 }, (_, index) => index));
});

test('a read that also fails alone ends the command', () => {
  expect(read(0)).toEqual({ outcome: CROWDED, reads: 129 });
});
