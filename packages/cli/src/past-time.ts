/** A moment in the past, as people type it. Without a zone, it is in the machine's time zone. */
import { parseDuration } from './duration.ts';
import { CliError } from './errors.ts';

/** What is allowed, for messages. */
export const PAST_TIME_FORM =
  "a time such as 14:05, 'yesterday 23:00', '2027-03-01 14:05', 2027-03-01T13:05:00Z or '10m ago'";

const DAY = /(?:(?<date>\d{4}-\d\d-\d\d)|(?<word>today|yesterday))?/;
const CLOCK = /(?:(?<hour>\d\d?)(?::(?<minute>\d\d)(?::(?<second>\d\d(?:\.\d+)?))?|(?= ?[ap]m)) ?(?<half>[ap]m)?)?/;
const ZONE = /(?<zone>z|utc|gmt|(?<sign>[+-])(?<zoneHours>[01]\d):?(?<zoneMinutes>[0-5]\d)?)?/;
const TIME = new RegExp(`^${DAY.source}[t ]?${CLOCK.source} ?${ZONE.source}$`);

type Fields = Readonly<Record<string, string | undefined>>;

/**
 * Milliseconds since 1970; undefined if the text is no time. A time of day alone means the last time that it was. Throws
 * CLI_BAD_USAGE for a local time that a change of the clocks has repeated or skipped.
 */
export function parsePastTime(text: string, nowMs: number): number | undefined {
  const spaced = text.trim().replace(/\s+/g, ' ');
  const written = spaced.toLowerCase();
  if (written === 'now') return nowMs;
  if (/^(?:\d{10}|\d{13})$/.test(written)) return Number(written.padEnd(13, '0'));
  const duration = spaced.replace(/ ago$/i, '');
  // A plain number could be an hour, a year or seconds.
  const agoMs = /[a-z]$/i.test(duration) ? parseDuration(duration, nowMs) : undefined;
  if (agoMs !== undefined) return nowMs - agoMs;
  const fields = TIME.exec(written)?.groups;
  if (fields === undefined || !isValid(fields)) return undefined;
  const { date, word } = fields;
  const zone = zoneOf(fields);
  const today = Temporal.Instant.fromEpochMilliseconds(nowMs).toZonedDateTimeISO(zone).toPlainDate();
  const yesterday = today.subtract({ days: 1 });
  const day = date === undefined ? (word === 'yesterday' ? yesterday : today) : Temporal.PlainDate.from(date);
  // A day without a time means its beginning, which need not be midnight.
  if (fields['hour'] === undefined) return day.toZonedDateTime(zone).epochMilliseconds;
  const time = timeOfDay(fields);
  const isAhead = day.toPlainDateTime(time).toZonedDateTime(zone).epochMilliseconds > nowMs;
  return instantOf(((date ?? word) === undefined && isAhead ? yesterday : day).toPlainDateTime(time), zone);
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

function zoneOf({ zone, sign = '+', zoneHours = '00', zoneMinutes = '00' }: Fields): string {
  return zone === undefined ? localZone() : `${sign}${zoneHours}:${zoneMinutes}`;
}

/** Temporal does not know a TZ such as `UTC+3`, whose offset Date does. */
function localZone(): string {
  const [zone, minutes] = [Temporal.Now.timeZoneId(), -new Date().getTimezoneOffset()];
  if (zone !== 'Etc/Unknown' && Temporal.Now.zonedDateTimeISO(zone).offsetNanoseconds === 60e9 * minutes) return zone;
  const offset = new Temporal.PlainTime().add({ minutes: Math.abs(minutes) }).toString({ smallestUnit: 'minute' });
  return `${minutes < 0 ? '-' : '+'}${offset}`;
}

function timeOfDay({ hour, minute = '0', second = '0', half }: Fields): Temporal.PlainTime {
  const hours = half === undefined ? Number(hour) : (Number(hour) % 12) + (half === 'pm' ? 12 : 0);
  const milliseconds = Math.min(59_999, Math.round(1000 * Number(second)));
  return new Temporal.PlainTime(hours, Number(minute)).add({ milliseconds });
}

function instantOf(local: Temporal.PlainDateTime, zone: string): number {
  const first = local.toZonedDateTime(zone, { disambiguation: 'earlier' });
  const second = local.toZonedDateTime(zone, { disambiguation: 'later' });
  if (first.equals(second)) return first.epochMilliseconds;
  const problem = first.toPlainDateTime().equals(local)
    ? `occurs twice in ${zone}, because the clocks go back`
    : `does not exist in ${zone}, because the clocks go forward`;
  const choices = [first, second].map((each) => each.toString({ timeZoneName: 'never' }));
  throw new CliError('CLI_BAD_USAGE', `${local} ${problem}; write ${choices.join(' or ')}`);
}
