/** The ring of each data centre. Slots run clockwise from the top, and each band is one replica, the first outermost. */
import { useEffect, useState } from 'preact/hooks';
import { type Reply, useQuery } from './api.ts';
import { colour, count } from './format.ts';
import { Card, Loaded, Swatch } from './parts.tsx';

const SLOTS = 16_384;
const RADIUS = { outer: 96, inner: 54 };
const GROUPINGS = [
  ['id', 'Node'],
  ['zone', 'Zone'],
  ['datacenter', 'Data centre'],
] as const;

type Rings = Reply<'rings'>;
type Grouping = (typeof GROUPINGS)[number][0];

/** Loads the rings again when `revision` changes. `slot` is marked. */
export function RingCard({ revision, slot }: { revision?: string; slot?: number }) {
  const query = useQuery('rings');
  const [grouping, setGrouping] = useState<Grouping>('id');
  useEffect(() => query.reload, [revision]);
  const choices = GROUPINGS.map(([id, title]) => (
    <button type="button" aria-pressed={id === grouping} onClick={() => setGrouping(id)}>
      {title}
    </button>
  ));
  return (
    <Card title="Ring" aside={<div class="choices">{choices}</div>}>
      <Loaded query={query}>
        {({ rings, members }) => rings.map((ring) => <Ring {...{ ring, members, grouping, slot }} />)}
      </Loaded>
    </Card>
  );
}

function Ring({
  ring,
  members,
  grouping,
  slot,
}: {
  ring: Rings['rings'][number];
  members: Rings['members'];
  grouping: Grouping;
  slot: number | undefined;
}) {
  const { runs, datacenter } = ring;
  const width = (RADIUS.outer - RADIUS.inner) / Math.max(1, ...runs.map(({ row }) => row.length));
  const groups = [...Map.groupBy(members, (member) => member[grouping] ?? 'not set')]
    .map(([name, own], i) => {
      const ids = new Set(own.map(({ id }) => id));
      const arcs = runs.flatMap(({ from, to, row }) =>
        row.flatMap((id, band) => (ids.has(id) ? { from, end: to + 1, band } : [])),
      );
      return {
        name,
        stroke: colour(i),
        isDown: own.every(({ reachable }) => !reachable),
        copies: arcs.reduce((sum, { from, end }) => sum + end - from, 0),
        path: arcs.map((each) => arc(each, RADIUS.outer - (each.band + 0.5) * width)).join(''),
      };
    })
    .filter(({ copies }) => copies > 0);
  return (
    <div class="ring">
      <svg viewBox="-104 -104 208 208" role="img" aria-label={`Ring of ${datacenter ?? 'the cluster'}`}>
        {groups.map(({ name, stroke, isDown, path }) => (
          <path d={path} stroke={stroke} stroke-width={width * 0.84} opacity={isDown ? 0.25 : 1}>
            <title>{name}</title>
          </path>
        ))}
        {slot !== undefined && (
          <path class="marker" d={`M${point(slot, RADIUS.inner - 6)}L${point(slot, RADIUS.outer + 6)}`} />
        )}
        <text class="figure" y="2">
          {slot ?? datacenter ?? count(SLOTS)}
        </text>
        <text y="19">
          {slot === undefined ? (datacenter ? 'data centre' : 'slots') : `slot${datacenter ? ` in ${datacenter}` : ''}`}
        </text>
      </svg>
      <ul>
        {groups.map(({ name, stroke, isDown, copies }) => (
          <li>
            <Swatch colour={stroke}>{name}</Swatch>{' '}
            <span class="muted">
              {count(copies)} copies{isDown && ', down'}
            </span>
          </li>
        ))}
        <li class="muted">Outer band: first owner that is up</li>
      </ul>
    </div>
  );
}

/** Drawn in two halves, because one SVG arc cannot be a full circle. */
function arc({ from, end }: { from: number; end: number }, radius: number): string {
  const to = (slot: number) => `A${radius} ${radius} 0 0 1 ${point(slot, radius)}`;
  return `M${point(from, radius)}${to((from + end) / 2)}${to(end)}`;
}

function point(slot: number, radius: number): string {
  const angle = (2 * Math.PI * slot) / SLOTS;
  return `${(radius * Math.sin(angle)).toFixed(3)} ${(-radius * Math.cos(angle)).toFixed(3)}`;
}
