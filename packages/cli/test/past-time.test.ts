import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { parsePastTime } from '../src/past-time.ts';

/** 00:30 on the 29th in Berlin, the night after the clocks were put forward. */
const NOW_MS = Date.parse('2027-03-28T22:30:00Z');

beforeEach(() => void vi.stubEnv('TZ', 'Europe/Berlin'));
afterEach(() => void vi.unstubAllEnvs());

it.each([
  ['10m', '2027-03-28T22:20Z'],
  ['30 days ago', '2027-02-26T22:30Z'],
  ['0:10', '2027-03-28T22:10Z'],
  ['14:05', '2027-03-28T12:05Z'],
  ['2 PM', '2027-03-28T12:00Z'],
  ['12:10am', '2027-03-28T22:10Z'],
  ['23:00 UTC', '2027-03-27T23:00Z'],
  ['Yesterday 01:00', '2027-03-28T00:00Z'],
  ['2027-03-01', '2027-02-28T23:00Z'],
  ['2027-03-01 14:05:09 -05:30', '2027-03-01T19:35:09Z'],
  ['2027-03-01T14:05:09.250Z', '2027-03-01T14:05:09.250Z'],
  ['1800000000', '2027-01-15T08:00Z'],
])('%s is %s', (text, expected) => {
  expect(parsePastTime(text, NOW_MS)).toBe(Date.parse(expected));
});

it.each(['', '14', '2027', 'utc', '24:00', '13pm', '2027-02-30', '2027-13-01', '03/01/2027', '1M ago'])(
  "'%s' is no time",
  (text) => {
    expect(parsePastTime(text, NOW_MS)).toBeUndefined();
  },
);

it('a local time that a change of the clocks repeats or skips is refused, and its offset settles it', () => {
  const nowMs = Date.parse('2026-10-25T05:00Z');
  expect(() => parsePastTime('02:30', nowMs)).toThrow(
    /occurs twice in Europe\/Berlin.*2026-10-25T02:30:00\+02:00 or 2026-10-25T02:30:00\+01:00/,
  );
  expect(parsePastTime('2026-10-25T02:30:00+01:00', nowMs)).toBe(Date.parse('2026-10-25T01:30Z'));
  expect(() => parsePastTime('yesterday 2:30', NOW_MS)).toThrow('does not exist in Europe/Berlin');
});

it.each([
  ['UTC+3', '2027-03-01T17:05Z'],
  ['', '2027-03-01T14:05Z'],
])("TZ='%s', which names no region, is a fixed offset", (zone, expected) => {
  vi.stubEnv('TZ', zone);
  expect(parsePastTime('2027-03-01 14:05', NOW_MS)).toBe(Date.parse(expected));
});
