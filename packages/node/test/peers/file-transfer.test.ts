import { expect, test } from 'vitest';
import { FileTransfer } from '../../src/peers/file-transfer.ts';
import { ManualTime } from '../fakes/manual-time.ts';

/** Reads a piece of two steps. The test decides when the disk and the scheduler go on. */
function read({ backlog: given, last = () => 'piece' } = {}) {
  const time = new ManualTime();
  const [loads, steps, outcomes, backlogs] = [[], [], [], []];
  const background = { run: (step) => steps.push(step), noteBacklog: (backlog) => backlogs.push(backlog) };
  const results = [() => undefined, last];
  const cancel = new FileTransfer({ clock: time, background }).read(
    { backlog: given, whenLoaded: (done) => loads.push(done), step: () => results.shift()() },
    (piece) => outcomes.push(piece),
    (error) => outcomes.push(error),
  );
  const advance = () => {
    loads.shift()?.();
    steps.shift()?.();
  };
  return { backlogs, loads, steps, outcomes, cancel, advance };
}

test('each step waits for the disk, and then for the scheduler', () => {
  const { loads, steps, outcomes, advance } = read();
  expect([loads.length, steps.length]).toEqual([1, 0]);
  advance();
  expect([loads.length, steps.length, outcomes]).toEqual([1, 0, []]);
  advance();
  expect([loads.length, steps.length, outcomes]).toEqual([0, 0, ['piece']]);
});

test.each([
  [undefined, 'planned'],
  ['blocking', 'blocking'],
])('a source with the backlog %s reports %s', (given, backlog) => {
  const { backlogs, advance } = read({ backlog: given });
  advance();
  expect(backlogs).toEqual([backlog]);
});

test('a step that throws ends the read', () => {
  const error = new Error('unreadable');
  const last = () => {
    throw error;
  };
  const { loads, outcomes, advance } = read({ last });
  advance();
  advance();
  expect([loads, outcomes]).toEqual([[], [error]]);
});

test('a cancelled read takes no further step', () => {
  const { outcomes, cancel, advance } = read();
  advance();
  cancel();
  advance();
  expect(outcomes).toEqual([]);
});
