/** Hot keys, the heaviest clients and the slow log. */
import { useQuery } from './api.ts';
import { count, dateTime, milliseconds } from './format.ts';
import { Card, Loaded, Table } from './parts.tsx';
import { keysLink } from './route.ts';

const REFRESH_MS = 5000;

export function ActivityPage() {
  const hot = useQuery('hot', {}, REFRESH_MS);
  const slow = useQuery('slow', {}, REFRESH_MS);
  const notices = (lines: readonly string[]) => lines.map((line) => <p class="notice warn">{line}</p>);
  return (
    <>
      <Card title="Hot keys">
        <Loaded query={hot}>
          {({ keys, missing }) => (
            <>
              {notices(missing)}
              <Table
                columns={['Key', 'Database', 'Requests/s', 'Relative to the hottest']}
                empty="No keys were requested recently."
                rows={keys.map(({ key, database, perSecond }) => [
                  <a class="data" href={keysLink({ database: `${database}`, key })}>
                    {key}
                  </a>,
                  database,
                  count(perSecond),
                  <progress aria-label={key} value={perSecond} max={keys[0]?.perSecond} />,
                ])}
              />
            </>
          )}
        </Loaded>
      </Card>
      {hot.data && (
        <Card title="Heaviest clients">
          <Table
            columns={['Address', 'Name', 'User', 'Member', 'Database', 'Last command', 'Cost/s']}
            empty="No client has sent much recently."
            rows={hot.data.clients.map(({ address, name, user, member, database, command, costPerSecond }) => [
              address,
              <span class="data">{name || '–'}</span>,
              user,
              member,
              database,
              command,
              count(costPerSecond),
            ])}
          />
        </Card>
      )}
      <Card title="Slow log">
        <Loaded query={slow}>
          {({ entries, hasOlder, missing }) => (
            <>
              {notices(missing)}
              {hasOlder && (
                <p class="muted">
                  These are the newest {entries.length} entries. <code>SLOWLOG GET -1</code> lists all entries of a
                  member.
                </p>
              )}
              <Table
                columns={['Time', 'Member', 'Duration', 'Command', 'Client']}
                empty="No command has exceeded slowlog-log-slower-than."
                rows={entries.map(({ timeMs, member, us, command, client }) => [
                  dateTime(timeMs),
                  member,
                  milliseconds(us / 1000),
                  <span class="data">{command}</span>,
                  client,
                ])}
              />
            </>
          )}
        </Loaded>
      </Card>
    </>
  );
}
