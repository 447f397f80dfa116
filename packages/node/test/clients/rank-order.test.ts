import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { RankOrder } from '../../src/clients/rank-order.ts';
import { SlotQueues } from '../../src/clients/slot-queues.ts';

const RANKS = { set: 0, expire: -1, lpush: 2, del: 3 };
const write = fc.record({
  name: fc.constantFrom(...Object.keys(RANKS)),
  slot: fc.nat({ max: 2 }),
  endsAtOnce: fc.boolean(),
  /** Which running write is answered before this one is taken, if any. */
  answer: fc.option(fc.nat()),
});

test('each write starts once, also if others are answered while it enters', async () => {
  const property = fc.property(fc.array(write, { minLength: 2, maxLength: 12 }), (writes) => {
    const running = [];
    const answer = (command) => {
      command.value = null;
      ranks.leave(command.rank);
      queues.leave(command);
    };
    const queues = new SlotQueues((command) => {
      command.starts++;
      command.stage = 'running';
      if (command.starts > 1) return;
      if (command.endsAtOnce) answer(command);
      else running.push(command);
    });
    const ranks = new RankOrder(queues);
    const commands = writes.map(({ name, slot, endsAtOnce, answer: index }) => {
      if (index !== null) queues.startHeld();
      if (index !== null && running.length > 0) answer(running.splice(index % running.length, 1)[0]);
      const command = {
        ...{ slot, endsAtOnce, rank: RANKS[name], resolved: { name }, keys: [Buffer.of(slot)] },
        ...{ starts: 0, stage: 'waiting', waitsFor: 0, awaited: 0 },
      };
      command.entry = { command, queue: slot };
      ranks.enter(command, command.rank);
      queues.enter(command);
      return command;
    });
    queues.startHeld();
    while (running.length > 0) answer(running.shift());
    expect(commands.map(({ starts }) => starts)).toEqual(writes.map(() => 1));
  });
  await fc.assert(property, { seed: 1, numRuns: 3000 });
});
