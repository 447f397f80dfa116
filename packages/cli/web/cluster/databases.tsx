/** The layout of each database, and how it does as a cache. */
import type { Query, Reply } from '../api.ts';
import { count, duration, size } from '../format.ts';
import { Badge, Card, Loaded, Table } from '../parts.tsx';
import { keysLink } from '../route.ts';

type Database = Reply<'databases'>[number];

export function Databases({ query }: { query: Query<Reply<'databases'>> }) {
  return (
    <Card title="Databases">
      <Loaded query={query}>
        {(all) => {
          const listed = all.filter(
            ({ database, layout, keys, maxBytes }) => database === 0 || layout !== 'spread' || keys > 0 || maxBytes > 0,
          );
          return (
            <>
              <Table
                columns={[
                  'Database',
                  'Layout',
                  'Role',
                  'Keys',
                  'Size',
                  'Limit',
                  'Policy',
                  'Hits',
                  'Evictions',
                  'Leader',
                  'Term',
                  'Voter lag',
                  'Replicas',
                ]}
                rows={listed.map((each) => [
                  <a href={keysLink({ database: `${each.database}` })}>db{each.database}</a>,
                  each.shards > 1 ? `${each.layout}, ${each.shards} shards` : each.layout,
                  roleOf(each),
                  count(each.keys),
                  size(each.bytes),
                  each.maxBytes > 0 ? size(each.maxBytes) : 'none',
                  each.maxBytes > 0 ? each.policy : '–',
                  hitsOf(each),
                  count(each.evictions),
                  leaderOf(each),
                  each.shards > 1 ? '–' : (each.term ?? '–'),
                  each.lag ?? '–',
                  each.shards > 1 ? 'by shard' : each.owners.join(', ') || 'by slot',
                ])}
              />
              {listed.length < all.length && (
                <p class="muted">The other databases are spread over the ring, and have no limit.</p>
              )}
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}

function roleOf({ role = '–', isStandby, standbyLagMs }: Database) {
  if (!isStandby) return role;
  return `${role}, ${standbyLagMs === undefined ? 'lag unknown' : `${duration(standbyLagMs)} behind`}`;
}

function leaderOf({ layout, leader, shards, unavailable }: Database) {
  if (shards > 1)
    return <Badge tone={unavailable > 0 ? 'bad' : 'good'}>{`${shards - unavailable} of ${shards}`}</Badge>;
  return leader ?? (layout === 'consistent' ? <Badge tone="bad">none</Badge> : '–');
}

function hitsOf({ hits, misses = 0 }: Database): string {
  if (hits === undefined || hits + misses === 0) return count(hits);
  return `${count(hits)} (${((100 * hits) / (hits + misses)).toFixed(1)} %)`;
}
