/** The cluster's health, ring, members, moves and databases. */
import { useContext, useRef } from 'preact/hooks';
import { type Reply, useQuery } from '../api.ts';
import { colour, count, duration, milliseconds, size } from '../format.ts';
import { IsSilent } from '../liveness.tsx';
import { Badge, Card, Empty, Loaded, Swatch, Table } from '../parts.tsx';
import { RingCard } from '../ring.tsx';
import { keysLink } from '../route.ts';
import { Charts } from './charts.tsx';
import { Databases } from './databases.tsx';
import { ShardsCard } from './shards.tsx';

const REFRESH_MS = 2000;

type Cluster = Reply<'cluster'>;

export function ClusterPage() {
  const databases = useQuery('databases', {}, REFRESH_MS);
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
          <TimeShares {...cluster} />
          <Databases query={databases} />
          {databases.data?.map(
            ({ database, shards }) =>
              shards > 1 && <ShardsCard key={database} database={database} refreshMs={REFRESH_MS} />,
          )}
          <div class="halves">
            <Resources {...cluster} />
            <Moves {...cluster} />
          </div>
        </>
      )}
    </Loaded>
  );
}

function Health({ members, problems, warnings, conflicts }: Cluster) {
  if (useContext(IsSilent))
    return (
      <Card title="Health" aside={<Badge tone="warn">Unknown</Badge>}>
        <Empty>This node does not answer, so the health of the cluster is unknown.</Empty>
      </Card>
    );
  const up = members.filter(({ state, reachable }) => state === 'alive' && reachable).length;
  const verdict =
    problems.length > 0 ? (
      <Badge tone="bad">Needs attention</Badge>
    ) : conflicts.total > 0 ? (
      <Badge tone="warn">Unresolved conflicts</Badge>
    ) : (
      <Badge tone="good">All is well</Badge>
    );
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
      {Object.entries(conflicts.byDatabase).map(([database, keys]) => (
        <p>
          <a href={keysLink({ database, conflicts: 'yes' })}>
            Resolve {count(keys)} {keys === 1 ? 'conflict' : 'conflicts'} in database {database}
          </a>
        </p>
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
          <Swatch colour={colour(i)}>
            {member.consoleUrl === undefined || member.isSelf ? (
              member.id
            ) : (
              <a href={member.consoleUrl} title="Open its console">
                {member.id}
              </a>
            )}
          </Swatch>,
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

function TimeShares({ members }: Cluster) {
  const names = members.find(({ groups }) => groups)?.groups?.map(({ group }) => group) ?? [];
  return (
    <Card title="Share of the time, and mean wait">
      <Table
        columns={['Member', ...names]}
        rows={members.map(({ id, groups }, i) => [
          <Swatch colour={colour(i)}>{id}</Swatch>,
          ...(groups?.map(({ percent, waitMs }) => `${count(percent)} %, ${milliseconds(waitMs)}`) ??
            names.map(() => '–')),
        ])}
      />
    </Card>
  );
}

function Resources({ members, timeMs }: Cluster) {
  const age = (backupMs: number) => (backupMs === 0 ? 'never' : `${duration(timeMs - backupMs)} ago`);
  return (
    <Card title="Resources">
      <Table
        columns={['Member', 'Free disk', 'Memory', 'Version', 'Last backup']}
        rows={members.map(({ id, diskFreeBytes, memoryBytes, maxMemoryBytes, version, lastBackupMs }, i) => [
          <Swatch colour={colour(i)}>{id}</Swatch>,
          size(diskFreeBytes),
          memoryBytes === undefined ? '–' : `${size(memoryBytes)} of ${size(maxMemoryBytes)}`,
          version ?? '–',
          lastBackupMs === undefined ? '–' : age(lastBackupMs),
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
