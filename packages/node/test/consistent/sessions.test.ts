import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Sessions, Task } from '../../src/consistent/leader/sessions.ts';

/** A leader's sessions on a map. `successor` loads what the next leader would. */
function scene() {
  const stored = new Map();
  const cursor = ({ gte, lt }) => {
    const keys = [...stored.keys()].filter((key) => key >= `${gte}` && key < `${lt}`).sort();
    return {
      next() {
        const key = keys.shift();
        return key !== undefined && Object.assign(this, { key: Buffer.from(key, 'latin1'), value: stored.get(key) });
      },
      [Symbol.dispose]() {},
    };
  };
  const successor = () =>
    new Sessions({ engine: { cursor, getSync: (key) => stored.get(`${key}`) }, prefix: '' }, () => {});
  const sessions = successor();
  const stamp = { nowMs: 1000, epoch: 5 };
  let lastId = 0;
  const newTask = () => Object.assign(new Task(sessions.of('n1', 7), ++lastId, 'write'), { hasEffects: true });
  /** Each task gets one more result, like a pipeline that has paused. Returns the changes of the batch. */
  const seal = (tasks, replyBytes = 5) => {
    for (const task of tasks)
      task.results = [...task.results, { status: 'aborted', replies: [Buffer.alloc(replyBytes)] }];
    stamp.nowMs++;
    const changes = sessions.changesFor(tasks, { ...stamp });
    for (const [key, value] of changes)
      if (value === undefined) stored.delete(key);
      else stored.set(key, value);
    return changes;
  };
  return { stored, stamp, sessions, successor, newTask, seal };
}

test('the next leader has the latest receipt of every open request, and the stamp of the last batch', async () => {
  const step = fc.record({ running: fc.subarray([0, 1, 2]), closing: fc.subarray([0, 1, 2]) });
  await fc.assert(
    fc.property(fc.array(step, { minLength: 20 }), (steps) => {
      const { stamp, sessions, successor, newTask, seal } = scene();
      const tasks = [0, 1, 2].map(newTask);
      for (const { running, closing } of steps) {
        seal(running.map((i) => tasks[i]));
        expect(successor().stamp).toEqual(stamp);
        const loaded = successor().of('n1', 7).tasks;
        expect(tasks.map(({ id }) => loaded.get(id)?.results.length ?? 0)).toEqual(
          tasks.map(({ results }) => results.length),
        );
        for (const i of closing) sessions.close(tasks.splice(i, 1, newTask())[0]);
      }
    }),
    { numRuns: 50 },
  );
});

test.each([
  { batches: 50, replyBytes: 5, deletions: 0, left: 50 },
  { batches: 200, replyBytes: 5, deletions: 72, left: 128 },
  { batches: 50, replyBytes: 1000, deletions: 50, left: 1 },
])(
  'of $batches obsolete receipts with $replyBytes bytes, $deletions are deleted',
  ({ batches, replyBytes, ...expected }) => {
    const { stored, sessions, newTask, seal } = scene();
    const tasks = Array.from({ length: batches }, newTask);
    for (const task of tasks) seal([task], replyBytes);
    for (const task of tasks) sessions.close(task);
    expect({ deletions: seal([newTask()]).length - 1, left: stored.size - 1 }).toEqual(expected);
  },
);

test('only the first batch stores its stamp in a record of its own', () => {
  const { stamp, successor, newTask, seal } = scene();
  const records = [2, 1, 1];
  expect(records.map(() => seal([newTask()]).length)).toEqual(records);
  expect(successor().stamp).toEqual(stamp);
});
