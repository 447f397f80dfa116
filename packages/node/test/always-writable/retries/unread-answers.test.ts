import { expect, it } from 'vitest';
import { UnreadAnswers } from '../../../src/always-writable/retries/unread-answers.ts';

const additionIn = (slot) => ({ slot, operation: { type: 'add', delta: 1n } });
const [ADD, ELSEWHERE] = [additionIn(7), additionIn(8)];

function run(unread, write = ADD) {
  unread.begins(write);
  unread.ends(write);
}

it('counts the writes since the first answer whose asker was not heard again', () => {
  const unread = new UnreadAnswers();
  run(unread);
  expect(unread.idsToRemember(ADD, 0)).toBe(0);
  unread.answered('n1', ADD, 5000);
  for (let i = 0; i < 70; i++) run(unread);
  run(unread, ELSEWHERE);
  expect([unread.idsToRemember(ADD, 5000), unread.idsToRemember(ELSEWHERE, 5000)]).toEqual([71, 0]);
  // A later one to the same node, and one to another, change nothing.
  unread.answered('n1', ADD, 9000);
  unread.answered('n2', ADD, 9000);
  expect(unread.idsToRemember(ADD, 5000)).toBe(71);
  unread.heard('n1');
  expect(unread.idsToRemember(ADD, 5000)).toBe(1);
});

it('forgets an answer whose asker has given up', () => {
  const unread = new UnreadAnswers();
  run(unread);
  unread.answered('n1', ADD, 5000);
  expect([unread.idsToRemember(ADD, 5000), unread.idsToRemember(ADD, 5001)]).toEqual([1, 0]);
});
