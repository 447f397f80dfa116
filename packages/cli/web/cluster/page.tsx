/** The cluster's health, ring, members, moves and databases. */
import { useRef } from 'preact/hooks';
import { type Reply, useQuery } from '../api.ts';
import { colour, count, milliseconds, size } from '../format.ts';
import { Badge, Card, Empty, Loaded, Swatch, Table } from '../parts.tsx';
import { RingCard } from '../ring.tsx';
import { keysLink } from '../route.ts';
import { Charts } from './charts.tsx';

const REFRESH_MS = 2000;

type Cluster = Reply<'cluster'>;

export function ClusterPage() {
  return (
    <Loaded query={useQuery('cluster', {}, REFRESH_MS)}>
      {(cluster) => (
        <>
          <div class="halves">
            <Health {...cluster} />
            <RingCard revision={`${cluster.epoch} ${cluster.members.map(({ reachable }) => reachable)}`} />
          </div>
          <Charts cluster={cluster} />
          <Members {...cluster} />
          <div class="halves">
            <Databases />
            <Moves {...cluster} />
          </div>
        </>
      )}
    </Loaded>
  );
}

function Health({ members, problems, warnings }: Cluster) {
  const up = members.filter(({ state, reachable }) => state === 'alive' && reachable).length;
  const verdict =
    problems.length === 0 ? <Badge tone="good">All is well</Badge> : <Badge tone="bad">Needs attention</Badge>;
  return (
    <Card title="Health" aside={<span role="status">{verdict}</span>}>
      <p class="figure">
        {up} of {members.length} members up
      </p>
      {problems.map(({ problem, advice }) => (
        <div class="notice bad">
          <strong>{problem}</strong>
          <p>What to do: {advice}</p>
        </div>
      ))}
      {warnings.map((warning) => (
        <p class="notice warn">{warning}</p>
      ))}
      {problems.length + warnings.length === 0 && <Empty>There is nothing to do.</Empty>}
    </Card>
  );
}

function Members({ members }: Cluster) {
  return (
    <Card title="Members">
      <Table
        columns={[
          'Member',
          'State',
          'Address',
          'Place',
          'Reads/s',
          'Writes/s',
          'Errors/s',
          'p99',
          'Keys',
          'Disk',
          'Repairs/s',
          'Hints',
        ]}
        rows={members.map((member, i) => [
          <Swatch colour={colour(i)}>{member.id}</Swatch>,
          <State {...member} />,
          `${member.host}:${member.port}`,
          [member.datacenter, member.zone].filter(Boolean).join(' / ') || '–',
          count(member.reads),
          count(member.writes),
          count(member.errors),
          milliseconds(member.p99Ms),
          count(member.keys),
          size(member.diskBytes),
          count(member.repairs),
          member.hints
            .map(([target, slots]) => `${count(slots)} ${slots === 1 ? 'slot' : 'slots'} for ${target}`)
            .join(', ') || '–',
        ])}
      />
    </Card>
  );
}

function State({ state, reachable, health }: Cluster['members'][number]) {
  if (state !== 'alive' || !reachable) return <Badge tone="bad">{state === 'alive' ? 'unreachable' : state}</Badge>;
  return health === 'OK' ? <Badge tone="good">alive</Badge> : <Badge tone="warn">{health.toLowerCase()}</Badge>;
}

function Moves({ change, notes, members }: Cluster) {
  // The cluster reports only what is left, so the bar starts from the most that this page has seen.
  const most = useRef(0);
  most.current = change?.left === undefined ? 0 : Math.max(most.current, change.left);
  const rebuilds = members.flatMap(({ id, filling }) => (filling === undefined ? [] : { id, ...filling }));
  return (
    <Card title="Moves" aside={change && <Badge tone="warn">{change.state}</Badge>}>
      {change === undefined && rebuilds.length === 0 && <Empty>No data is moving.</Empty>}
      {change && <p>Members afterwards: {change.members.map(({ id }) => id).join(', ')}</p>}
      {change?.state === 'staged' && (
        <p>
          Review the change with <code>kvctl cluster plan</code>, and start it with <code>kvctl cluster commit</code>.
        </p>
      )}
      {notes.map((note) => (
        <p class="sentence">{note}</p>
      ))}
      {change?.left !== undefined && (
        <label>
          Progress since this page was opened
          <progress max={most.current} value={most.current - change.left} />
        </label>
      )}
      {rebuilds.map(({ id, percent }) => (
        <label>
          Rebuilding {id}: {percent} %<progress max={100} value={percent} />
        </label>
      ))}
    </Card>
  );
}

function Databases() {
  return (
    <Card title="Databases">
      <Loaded query={useQuery('databases', {}, REFRESH_MS)}>
        {(all) => {
          const listed = all.filter(({ database, layout }) => database === 0 || layout !== 'spread');
          return (
            <>
              <Table
                columns={['Database', 'Layout', 'Leader', 'Term', 'Lag', 'Replicas']}
                rows={listed.map(({ database, layout, leader, term, lag, owners }) => [
                  <a href={keysLink({ database: `${database}` })}>db{database}</a>,
                  layout,
                  leader ?? (layout === 'consistent' ? <Badge tone="bad">none</Badge> : '–'),
                  term ?? '–',
                  lag ?? '–',
                  owners.join(', ') || 'by slot',
                ])}
              />
              {listed.length < all.length && (
                <p class="muted">The other databases are spread over the ring, and need no leader.</p>
              )}
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}
