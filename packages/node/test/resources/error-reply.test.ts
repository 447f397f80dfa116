import { failure } from '@kvd/redis';
import { expect, test } from 'vitest';
import { ErrorReply, errorIn, isOverLimit, overLimit } from '../../src/resources/error-reply.ts';

test.each([
  'WRONGTYPE Operation against a key holding the wrong kind of value',
  'ERR kvd: too much; use less; nothing was done',
  'TRYAGAIN kvd: busy; nothing was done; try again later',
  'NOSCRIPT',
])('%j crosses the network unchanged', (text) => {
  expect(ErrorReply.parse(text).text).toBe(text);
});

test('a limit is known at the entry node whatever its wording', () => {
  expect(isOverLimit(ErrorReply.parse(overLimit('any; words').text))).toBe(true);
  expect(isOverLimit(ErrorReply.parse('TRYAGAIN kvd: busy; nothing was done'))).toBe(false);
});

test("a script's own error is no limit, even with the same words", () => {
  expect(isOverLimit({ kind: 'encoded', bytes: Buffer.from(`-${overLimit('x').text}\r\n`) })).toBe(false);
});

test('the error of a later step says what was done, and no longer that nothing was', () => {
  const error = errorIn(failure('TRYAGAIN kvd: busy; nothing was done'));
  expect(error.after('3 were removed', 'UNCERTAIN').text).toBe('UNCERTAIN kvd: busy; 3 were removed');
});
