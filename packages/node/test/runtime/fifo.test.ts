import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Fifo } from '../../src/runtime/fifo.ts';

test('a queue behaves like an array while it wraps, grows and shrinks', async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: -150, max: 150 })), (steps) => {
      const fifo = new Fifo<number>();
      const model: number[] = [];
      let next = 0;
      for (const step of steps) {
        for (let i = 0; i < step; i++) fifo.push(model[model.push(next++) - 1] as number);
        expect(Array.from({ length: -step }, () => fifo.shift())).toEqual(
          Array.from({ length: -step }, () => model.shift()),
        );
        expect([fifo.length, fifo.first, fifo.toArray()]).toEqual([model.length, model[0], model]);
      }
    }),
    { seed: 1 },
  );
});
