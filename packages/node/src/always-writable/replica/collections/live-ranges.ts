/** Keeps a list's bounds and a stream's gaps correct when an element changes. Scans use them to skip tombstones. */
import { Buffer } from 'node:buffer';
import { after } from '@kvd/redis';
import { textOf } from './order-cache.ts';
import type { Gap, Summary } from './summary.ts';

/** Keeps the list's bounds around its live elements, and moves them past an element that was popped. */
export function moveEnds(known: Summary, name: Uint8Array, isLive: boolean): void {
  const { from, until, upcoming } = known;
  const text = upcoming && textOf(name);
  if (!isLive && upcoming?.names.at(-1) === text) upcoming?.names.pop();
  if (isLive && text && (upcoming.isRight ? text >= upcoming.innermost : text <= upcoming.innermost))
    known.upcoming = undefined;
  // The element may have existed before but been hidden, so the ends were found without it.
  if (isLive && from !== undefined && Buffer.compare(name, from) < 0) known.from = Buffer.from(name);
  if (isLive && until !== undefined && Buffer.compare(name, until) >= 0) known.until = after(name);
  if (!isLive && from?.equals(name)) known.from = after(name);
  if (!isLive && until !== undefined && after(name).equals(until)) known.until = Buffer.from(name);
}

/** Takes the name of a live element out of the stream's gaps. */
export function splitGap(known: Summary, name: Uint8Array): void {
  const text = textOf(name);
  const holds = ({ from, until }: Gap): boolean => from <= text && text < until;
  const halves = ({ from, until, records }: Gap): Gap[] => [
    { from, until: text, records: records / 2 },
    { from: `${text}\0`, until, records: records / 2 },
  ];
  known.writes = (known.writes ?? 0) + 1;
  if (!known.gaps?.some(holds)) return;
  const isWorthIt = ({ from, until, records }: Gap): boolean => from < until && records >= 1;
  known.gaps = known.gaps.flatMap((gap) => (holds(gap) ? halves(gap).filter(isWorthIt) : [gap]));
}
