import { expect, test } from 'vitest';
import { LOGIN_MS, Logins, LOGINS_PER_USER_MAX } from '../../src/console/logins.ts';

const ADA = { user: 'ada', password: 'a' };

test('a login expires', () => {
  let nowMs = 0;
  const logins = new Logins(() => nowMs, Infinity);
  const token = logins.add(ADA);
  expect(logins.find(token)).toEqual(ADA);
  nowMs = LOGIN_MS;
  expect(() => logins.find(token)).toThrow('log in again');
});

test("too many logins end the user's own oldest one", () => {
  const logins = new Logins(() => 0, Infinity);
  const other = logins.add(ADA);
  const [oldest] = Array.from({ length: LOGINS_PER_USER_MAX + 1 }, () => logins.add({ user: 'bob', password: 'b' }));
  expect(() => logins.find(oldest)).toThrow('log in again');
  expect(logins.find(other)).toEqual(ADA);
});

test("a user's input extends a login, and the page's polling does not", () => {
  let nowMs = 0;
  const logins = new Logins(() => nowMs, 1000);
  const token = logins.add(ADA);
  nowMs = 900;
  logins.find(token, 0);
  nowMs = 1800;
  expect(logins.find(token, 900)).toEqual(ADA);
  nowMs = 1900;
  expect(() => logins.find(token, 0)).toThrow('log in again');
});
