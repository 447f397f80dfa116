import { expect, test } from 'vitest';
import type { TimerHandle } from '../../../../src/runtime/runtime.ts';
import { OpenReads } from '../../../../src/database/executor/open-reads.ts';

test('what nobody comes back for in five minutes is closed, and there is no timer without a read', () => {
  let nowMs = 0;
  let due: { readonly atMs: number; readonly callback: () => void } | undefined;
  const timers = {
    set: (delayMs: number, callback: () => void) => {
      due = { atMs: nowMs + delayMs, callback };
      return 1 as unknown as TimerHandle;
    },
    clear: () => void (due = undefined),
    defer: () => undefined,
  };
  const wait = (ms: number): void => {
    for (const endMs = nowMs + ms; due !== undefined && due.atMs <= endMs;) {
      const { atMs, callback } = due;
      [nowMs, due] = [atMs, undefined];
      callback();
    }
  };
  const reads = new OpenReads({ timers, clock: { monotonicMs: () => nowMs, wallMs: () => nowMs } });
  const closed: string[] = [];
  const open = (name: string) => ({ goOn: () => undefined, close: () => void closed.push(name) });
  const first = reads.put(open('first'));
  nowMs += 1000;
  const second = reads.put(open('second'));
  expect(reads.take(second)).toBeDefined();
  wait(600_000);
  expect([closed, reads.take(first), due]).toEqual([['first'], undefined, undefined]);
  reads.put(open('third'));
  reads.stop();
  expect([closed, due]).toEqual([['first', 'third'], undefined]);
});
