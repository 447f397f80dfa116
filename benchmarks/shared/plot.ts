/** Renders Vega-Lite charts as SVG, in one style. The page is white, so that it is readable on a dark background too. */
import type { Config, TopLevelSpec } from 'vega-lite';

export type Chart = TopLevelSpec;

export const COLORS = { kvd: '#2e86c1', peer: '#aab2b8', error: '#c0392b', note: '#666' } as const;

/** Matches one line of a caption. */
const CAPTION_LINE = /\S.{0,89}(?=\s|$)/g;
const STYLE: Config = {
  background: 'white',
  padding: 12,
  font: 'sans-serif',
  view: { stroke: null },
  axis: { labelFontSize: 12, labelLimit: 300, titleFontSize: 12, titleFontWeight: 'normal', gridColor: '#e5e5e5' },
  legend: { labelFontSize: 12, labelLimit: 300 },
  header: { labelFontSize: 12, labelFontWeight: 'bold' },
  title: { fontSize: 12, anchor: 'start' },
  text: { fontSize: 12 },
};

/** The caption stands below the chart. */
export async function toSvg(chart: Chart, caption: string): Promise<string> {
  // The libraries are loaded late, so that they take no memory in the load generator during a measurement.
  const [{ compile }, { parse, View }] = await Promise.all([import('vega-lite'), import('vega')]);
  const text = caption.match(CAPTION_LINE) ?? [];
  const title = { text, orient: 'bottom', offset: 14, fontSize: 11, fontWeight: 'normal', color: COLORS.note } as const;
  const { spec } = compile({ ...chart, title }, { config: STYLE });
  return `${await new View(parse(spec), { renderer: 'none' }).toSVG()}\n`;
}
