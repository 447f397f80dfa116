/** A moment in the past, as people type it. Without a zone, it is in the machine's time zone. */
import { parseDuration } from './duration.ts';

/** What is allowed, for messages. */
export const PAST_TIME_FORM =
  "a time such as 14:05, 'yesterday 23:00', '2027-03-01 14:05', 2027-03-01T13:05:00Z or '10m ago'";

const DAY = /(?:(?<date>\d{4}-\d\d-\d\d)|(?<word>today|yesterday))?/;
const CLOCK = /(?:(?<hour>\d\d?)(?::(?<minute>\d\d)(?::(?<second>\d\d(?:\.\d+)?))?|(?= ?[ap]m)) ?(?<half>[ap]m)?)?/;
const ZONE = /(?<zone>z|utc|gmt|(?<sign>[+-])(?<zoneHours>[01]\d):?(?<zoneMinutes>[0-5]\d)?)?/;
const TIME = new RegExp(`^${DAY.source}[t ]?${CLOCK.source} ?${ZONE.source}$`);

type Fields = Readonly<Record<string, string | undefined>>;

/** Milliseconds since 1970; undefined if the text is no time. A time of day alone means the last time that it was. */
export function parsePastTime(text: string, nowMs: number): number | undefined {
  const written = text.trim().toLowerCase().replace(/\s+/g, ' ');
  if (written === 'now') return nowMs;
  if (/^(?:\d{10}|\d{13})$/.test(written)) return Number(written.padEnd(13, '0'));
  const duration = written.replace(/ ago$/, '');
  // A plain number could be an hour, a year or seconds.
  const agoMs = /[a-z]$/.test(duration) ? parseDuration(duration, nowMs) : undefined;
  if (agoMs !== undefined) return nowMs - agoMs;
  const fields = TIME.exec(written)?.groups;
  if (fields === undefined || !isValid(fields)) return undefined;
  const { date, word } = fields;
  const atMs = timeOf(fields, nowMs, word === 'yesterday' ? 1 : 0);
  return (date ?? word) === undefined && atMs > nowMs ? timeOf(fields, nowMs, 1) : atMs;
}

/** In UTC, to the second. */
export function formatTime(timeMs: number): string {
  return `${new Date(timeMs).toISOString().slice(0, 19)}Z`;
}

function isValid({ date, word, hour, minute = '0', second = '0', half }: Fields): boolean {
  if (date !== undefined && new Date(date).toJSON()?.slice(0, 10) !== date) return false;
  if (hour === undefined) return (date ?? word) !== undefined;
  return Number(hour) <= (half === undefined ? 23 : 12) && Number(minute) < 60 && Number(second) < 60;
}

function timeOf(fields: Fields, nowMs: number, daysBack: number): number {
  const { date, hour = '0', minute = '0', second = '0', half, zone, sign, zoneHours = '0', zoneMinutes = '0' } = fields;
  const given = (sign === '-' ? -1 : 1) * (60 * Number(zoneHours) + Number(zoneMinutes));
  const offsetMs = 60_000 * (zone === undefined ? -new Date(nowMs).getTimezoneOffset() : given);
  const day = new Date(date ?? nowMs + offsetMs);
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (half === 'pm' ? 12 : 0);
  const parts = [day.getUTCFullYear(), day.getUTCMonth(), day.getUTCDate() - daysBack, hours, Number(minute)] as const;
  return (
    (zone === undefined ? new Date(...parts).getTime() : Date.UTC(...parts) - offsetMs) +
    Math.round(1000 * Number(second))
  );
}
