/** Goal: copies are filled as fast as they may be, and no faster. */
import { expect, it } from 'vitest';
import { Alarm } from '../../src/alarm.ts';
import { type AntiEntropyContext, type AntiEntropyDependencies, newCounters } from '../../src/anti-entropy/context.ts';
import { newRebuildState, SlotRebuild } from '../../src/anti-entropy/rebuild.ts';
import { resolveAntiEntropyOptions } from '../../src/anti-entropy/options.ts';
import type { Message } from '../../src/wire/messages.ts';

const addressOf = (slot: number, length: number): Buffer => {
  const address = Buffer.alloc(length);
  address.writeUInt16BE(slot);
  return address;
};

/** Three slots to be fetched from b, each in a page of 500 bytes. `deps`: what the node tells beside the usual. */
function threeSlots(deps: Partial<AntiEntropyDependencies>) {
  const asked: number[] = [];
  const out = {
    send: (_to: string, message: Message) => void (message.kind === 'exchange-keys' && asked.push(message.stream)),
    wakeAt: () => {},
  };
  let stream = 0;
  const context = {
    deps: {
      out,
      nextStream: () => ++stream,
      ringEpoch: () => 1,
      store: { merge: (_items: unknown, done: () => void) => done() },
      ...deps,
    },
    options: resolveAntiEntropyOptions(),
    counters: newCounters(),
    alarm: new Alarm(out),
    rebuild: newRebuildState(deps),
    now: 0,
  } as unknown as AntiEntropyContext;
  const merged: number[] = [];
  const ended: unknown[] = [];
  const fill = new SlotRebuild(context, {
    ...{ peer: 'b', ringEpoch: 1, group: 3, slots: [1, 2, 3], share: 1 },
    problem: () => undefined,
    merged: (slot) => void merged.push(slot),
    ended: (problem) => void ended.push(problem),
  });
  /** As the round does it. */
  const tick = (): void => {
    if (context.now >= fill.atMs) fill.tick();
  };
  const answer = (slot: number, isAll = true): void => {
    const items = [{ address: addressOf(slot, 400), record: Buffer.alloc(100) }];
    fill.receive({
      ...{ kind: 'exchange-keys-reply', stream, status: 'ok', wanted: [], items },
      ...{ covered: isAll ? Buffer.alloc(0) : addressOf(slot, 400), slotsDone: Number(isAll) },
    });
  };
  return { context, asked, merged, ended, fill, tick, answer };
}

it('a limit of bytes a second holds back the next page, and no longer than it must', () => {
  const { context, asked, merged, ended, fill, tick, answer } = threeSlots({ rebuildBytesPerSecond: () => 1000 });
  fill.next();
  answer(1);
  expect([asked, merged, fill.atMs]).toEqual([[1], [1], 500]);
  context.now = 499;
  tick();
  expect(asked).toEqual([1]);
  context.now = 500;
  tick();
  expect(asked).toEqual([1, 2]);
  answer(2);
  context.now = 1000;
  tick();
  answer(3);
  context.now = 1500;
  tick();
  expect([asked, merged, ended]).toEqual([[1, 2, 3], [1, 2, 3], [undefined]]);
});

it('a peer that takes long to answer is given time before the next page', () => {
  const { context, asked, fill, tick, answer } = threeSlots({ distanceMs: () => 10 });
  fill.next();
  context.now = 25;
  answer(1);
  expect(asked).toEqual([1, 2]);
  // 40 ms more than a page and its way take.
  context.now = 90;
  answer(2);
  expect([asked, fill.atMs]).toEqual([[1, 2], 130]);
  context.now = 130;
  tick();
  answer(3);
  expect(asked).toEqual([1, 2, 3]);
});

it('a slot of which only the first page could not be merged counts as failed (the whole comparison passed for complete)', () => {
  let isFull = true;
  const store = {
    merge: (_items: unknown, done: (error?: Error) => void) => done(isFull ? new Error('no space') : undefined),
  } as unknown as AntiEntropyDependencies['store'];
  const { context, merged, ended, fill, answer } = threeSlots({ store });
  fill.next();
  answer(1, false);
  isFull = false;
  for (const slot of [1, 2, 3]) answer(slot);
  expect([merged, ended, context.counters.slotsFailed]).toEqual([[2, 3], [undefined], 1]);
});
