/** The drawing of a change of the members: requests, how long they took, and the copies that had yet to move. */
import { drawPanels, type Panel } from '../panels.ts';
import type { Mark } from '../svg.ts';
import type { Moment } from './observer.ts';

const PANELS: readonly Panel<Moment>[] = [
  { title: 'requests answered, per second', color: '#2e86c1', of: ({ answered }) => answered },
  { title: 'p99, milliseconds', color: '#ca6f1e', of: ({ p99Ms }) => p99Ms, isLogarithmic: true },
  { title: 'copies of slots that have yet to move', color: '#1e8449', of: ({ left }) => left },
];

export function draw(moments: readonly Moment[], marks: readonly Mark[], title: string): string {
  return drawPanels(PANELS, moments, marks, title);
}
