/** The placement of a database's shards: a row for each member, and a column for each shard. */
import { type Reply, useQuery } from '../api.ts';
import { count } from '../format.ts';
import { Card, Loaded, Swatch } from '../parts.tsx';

const NAMED_MAX = 3;
const COLOURS = {
  leader: 'var(--accent)',
  follower: 'color-mix(in srgb, var(--accent) 35%, var(--card))',
  copying: '#d99a1c',
  unavailable: '#d6453d',
} as const;

type Shard = Reply<'shards'>['shards'][number];

export function ShardsCard({ database, refreshMs }: { database: number; refreshMs: number }) {
  const legend = Object.entries(COLOURS).map(([role, colour]) => <Swatch colour={colour}>{role}</Swatch>);
  return (
    <Card title={`Shards of db${database}`} aside={<div class="bar">{legend}</div>}>
      <Loaded query={useQuery('shards', { database: `${database}` }, refreshMs)}>
        {({ members, shards }) => (
          <>
            <div class="shards">
              {members.map((member) => (
                <Row {...{ member, shards }} />
              ))}
            </div>
            <Problems shards={shards} />
          </>
        )}
      </Loaded>
    </Card>
  );
}

function Row({ member, shards }: { member: string; shards: readonly Shard[] }) {
  const held = shards.flatMap((shard, number) => {
    const role = roleOf(shard, member);
    return role === undefined ? [] : { number, role, keys: shard.keys };
  });
  return (
    <>
      <span>{member}</span>
      <svg viewBox={`0 0 ${shards.length} 1`} preserveAspectRatio="none" role="img" aria-label={`Shards on ${member}`}>
        {held.map(({ number, role, keys }) => (
          <rect x={number + 0.05} width="0.9" height="1" style={{ fill: COLOURS[role] }}>
            <title>{`Shard ${number}: ${role}, ${count(keys)} keys`}</title>
          </rect>
        ))}
      </svg>
      <span class="muted">
        leads {held.filter(({ role }) => role === 'leader').length} of {held.length}
      </span>
    </>
  );
}

function Problems({ shards }: { shards: readonly Shard[] }) {
  const problems = shards.flatMap(({ problem }) => problem ?? []);
  return (
    <>
      {problems.slice(0, NAMED_MAX).map((problem) => (
        <p class="notice bad sentence">{problem}</p>
      ))}
      {problems.length > NAMED_MAX && <p class="muted">In all, {problems.length} shards are unavailable.</p>}
    </>
  );
}

function roleOf({ leader, replicas }: Shard, member: string): keyof typeof COLOURS | undefined {
  const replica = replicas.find(({ node }) => node === member);
  if (replica === undefined) return undefined;
  if (leader === null || !replica.isResponsive) return 'unavailable';
  if (leader === member) return 'leader';
  return replica.isVoter ? 'follower' : 'copying';
}
