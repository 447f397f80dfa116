/** The drawing of a run: panels below each other, over one time, and what was done to the cluster. */
import { drawHeading, drawMarks, drawPage, type Mark, round, roundUp } from './svg.ts';

export interface Panel<Moment> {
  readonly title: string;
  readonly color: string;
  readonly of: (moment: Moment) => number;
  /** The axis then has a line at each power of ten, from 1. */
  readonly isLogarithmic?: boolean;
}

const [WIDTH, LEFT, RIGHT, TOP] = [760, 60, 20, 44];
const [PANEL_HEIGHT, GAP] = [90, 34];

export function drawPanels<Moment extends { readonly atS: number }>(
  panels: readonly Panel<Moment>[],
  moments: readonly Moment[],
  marks: readonly Mark[],
  title: string,
): string {
  const floor = TOP + panels.length * (PANEL_HEIGHT + GAP) - GAP;
  const lastS = moments.at(-1)?.atS ?? 1;
  const x = (atS: number): number => round(LEFT + (atS / lastS) * (WIDTH - LEFT - RIGHT));
  const stepS = roundUp(lastS / 10);
  const axis = Array.from({ length: Math.floor(lastS / stepS) + 1 }, (_, i) => i * stepS).map(
    (atS) => `<text x="${x(atS)}" y="${floor + 18}" text-anchor="middle">${atS} s</text>`,
  );
  const notes = drawMarks(marks, x, TOP - 24, floor);
  const drawn = panels.map((panel, i) => drawPanel(panel, TOP + i * (PANEL_HEIGHT + GAP), moments, x));
  return drawPage({ width: WIDTH, height: floor + 48, left: LEFT, title }, [...notes, ...drawn, ...axis]);
}

function drawPanel<Moment extends { readonly atS: number }>(
  { title, color, of, isLogarithmic = false }: Panel<Moment>,
  top: number,
  moments: readonly Moment[],
  x: (atS: number) => number,
): string {
  const floor = top + PANEL_HEIGHT;
  const most = roundUp(Math.max(1, ...moments.map(of)));
  const decades = Math.max(1, Math.ceil(Math.log10(most)));
  const heightOf = (value: number): number => (isLogarithmic ? Math.log10(Math.max(1, value)) / decades : value / most);
  const y = (value: number): number => round(floor - heightOf(value) * PANEL_HEIGHT);
  const ticks = isLogarithmic ? Array.from({ length: decades + 1 }, (_, i) => 10 ** i) : [0, most / 2, most];
  const grid = ticks.map((value) => {
    const at = y(value);
    const label = value.toLocaleString('en-US');
    return `<path d="M${LEFT} ${at}H${WIDTH - RIGHT}" stroke="#ddd"/><text x="${LEFT - 6}" y="${at + 4}" text-anchor="end">${label}</text>`;
  });
  const line = moments.map((moment) => `${x(moment.atS)},${y(of(moment))}`).join(' ');
  return [
    ...grid,
    drawHeading(LEFT, top - 6, color, title),
    `<polyline points="${line}" fill="none" stroke="${color}" stroke-width="2"/>`,
  ].join('\n');
}
