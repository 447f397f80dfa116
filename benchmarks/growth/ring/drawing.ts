/** Two plots: how evenly each method spreads the replicas, and how many of them it moves. */
import { type Chart, COLORS, toSvg } from '../../shared/plot.ts';
import { KEYS_PER_NODE, LEAST_MOVED, type MethodResult, MOVE_NODES, NODE_COUNTS, REPLICAS } from './measure.ts';

export function drawBalance(results: readonly MethodResult[]): Promise<string> {
  const values = results.flatMap(({ method, balance }) =>
    balance.map((value, i) => ({ method, nodes: NODE_COUNTS[i], value })),
  );
  const chart: Chart = {
    data: { values },
    width: 500,
    height: 240,
    mark: 'line',
    encoding: {
      x: { field: 'nodes', type: 'ordinal', axis: { labelAngle: 0 }, scale: { padding: 0 } },
      y: {
        field: 'value',
        type: 'quantitative',
        title: 'mean load of a node ÷ highest load',
        scale: { zero: false },
        axis: { format: '.0%' },
      },
      color: { field: 'method', sort: null, title: null },
    },
  };
  const keys = KEYS_PER_NODE.toLocaleString('en-US');
  return toSvg(
    chart,
    `Efficiency, as in figure 8 of the Dynamo paper. ${REPLICAS} replicas of each key, ${keys} keys for each node. Token rings: mean of several.`,
  );
}

export function drawMoves(results: readonly MethodResult[]): Promise<string> {
  const values = results.flatMap(({ method, moved }) => [
    { method, change: `a node joins ${MOVE_NODES}`, share: moved.join, least: LEAST_MOVED.join },
    { method, change: `one of ${MOVE_NODES} nodes leaves`, share: moved.leave, least: LEAST_MOVED.leave },
  ]);
  const x = { field: 'share', type: 'quantitative', axis: null } as const;
  const y = {
    field: 'method',
    sort: null,
    title: null,
    axis: { ticks: false, domain: false, labelPadding: 8 },
  } as const;
  const chart: Chart = {
    data: { values },
    facet: { column: { field: 'change', title: null, header: { labelAnchor: 'start' } } },
    spec: {
      width: 240,
      height: { step: 26 },
      layer: [
        {
          mark: { type: 'bar', opacity: 0.6 },
          encoding: { x, y, color: { field: 'method', sort: null, legend: null } },
        },
        { mark: { type: 'text', align: 'left', x: 6 }, encoding: { y, text: { field: 'share', format: '.1%' } } },
        {
          mark: { type: 'rule', color: COLORS.note, strokeDash: [4, 3] },
          encoding: { x: { ...x, field: 'least', aggregate: 'min' } },
        },
      ],
    },
  };
  return toSvg(
    chart,
    `Share of all replicas that move to another node. The dashed line is the least that keeps the loads equal. ${REPLICAS} replicas of each key. Token rings: mean of many.`,
  );
}
