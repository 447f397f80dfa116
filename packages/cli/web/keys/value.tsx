/** A key's value, with the buttons that change it. */
import { useLayoutEffect, useState } from 'preact/hooks';
import type { Row } from '../../src/console/values.ts';
import { type Reply, useQuery } from '../api.ts';
import { hasOneValue, count, duration, keySize } from '../format.ts';
import { Badge, Card, Empty, Loaded, Table, type usePages } from '../parts.tsx';
import type { KeyAddress } from '../route.ts';
import { type Change, ChangeDialog } from './changes.tsx';
import { Siblings } from './siblings.tsx';

interface Props {
  readonly address: KeyAddress;
  readonly pages: ReturnType<typeof usePages>;
  changed(message: string): void;
}

export function Value({ address, pages: { cursor, pager, back }, changed }: Props) {
  const query = useQuery('value', { ...address, cursor });
  useLayoutEffect(() => {
    if (query.data?.isPastEnd) back();
  }, [query.data]);
  const [isFormatted, setFormatted] = useState(true);
  const [change, ask] = useState<Change | undefined>(undefined);
  const facts = query.data?.type === 'none' ? undefined : query.data;
  const isOneValue = hasOneValue(facts?.type);
  const hasJson = facts?.rows.some(({ json }) => json !== undefined);
  const buttons = facts && (
    <div class="actions">
      {hasJson && (
        <button type="button" aria-pressed={isFormatted} onClick={() => setFormatted(!isFormatted)}>
          Format JSON
        </button>
      )}
      {facts.isStandby ? (
        <Badge tone="warn">standby, read-only</Badge>
      ) : (
        <>
          {isOneValue && (
            <button type="button" onClick={() => ask({ action: 'edit' })}>
              Edit
            </button>
          )}
          <button type="button" onClick={() => ask({ action: 'expire' })}>
            Expire
          </button>
          <button type="button" onClick={() => ask({ action: 'deleteKey' })}>
            Delete
          </button>
        </>
      )}
    </div>
  );
  return (
    <>
      <Card title="Value" aside={buttons}>
        {facts && (
          <p class="muted">
            <Badge>{facts.type}</Badge> {keySize(facts)},{' '}
            {facts.ttlMs < 0 ? 'no expiry' : `expires in ${duration(facts.ttlMs)}`}
          </p>
        )}
        <Loaded query={query}>
          {(page) =>
            page.type === 'none' ? (
              <Empty>This key does not exist in database {address.database}.</Empty>
            ) : (
              <Contents {...{ page, isFormatted, ask }} />
            )
          }
        </Loaded>
        {!(isOneValue && hasJson && isFormatted) && pager(facts?.next)}
      </Card>
      {(facts?.type === 'string' || query.data?.type === 'none') && (
        <Siblings address={address} resolved={() => changed('The siblings were resolved.')} />
      )}
      {facts?.type === 'stream' && <Groups address={address} />}
      {change && facts && <ChangeDialog {...{ ...change, address, facts, changed }} closed={() => ask(undefined)} />}
    </>
  );
}

function Contents({
  page,
  isFormatted,
  ask,
}: {
  page: Reply<'value'>;
  isFormatted: boolean;
  ask(change: Change): void;
}) {
  const { type, columns, rows, isStandby } = page;
  const textsOf = ({ cells, json }: Row) => (isFormatted && json !== undefined ? cells.with(-1, json) : cells);
  if (hasOneValue(type)) return <pre class="data">{rows.flatMap(textsOf)[0] || <em>empty string</em>}</pre>;
  const hasDeadlines = rows.some(({ ttlMs = -1 }) => ttlMs >= 0);
  const deadline = ({ ttlMs = -1 }: Row) => (ttlMs < 0 ? '–' : duration(ttlMs));
  const button = (label: string, action: Change['action'], row: Row) => (
    <button type="button" class="small" aria-label={`${label} ${row.element}`} onClick={() => ask({ action, row })}>
      {label}
    </button>
  );
  return (
    <Table
      columns={[...columns, ...(hasDeadlines ? ['Expires in'] : []), '']}
      empty="This page has no elements."
      rows={rows.map((row) => [
        ...textsOf(row).map((text, i) => <span class={i < columns.length - 1 ? 'data name' : 'data'}>{text}</span>),
        ...(hasDeadlines ? [deadline(row)] : []),
        row.element !== undefined && !isStandby && (
          <div class="actions">
            {type !== 'stream' && button('Edit', 'edit', row)}
            {button('Delete', 'deleteElement', row)}
          </div>
        ),
      ])}
    />
  );
}

function Groups({ address }: { address: KeyAddress }) {
  const query = useQuery('groups', address);
  const { listed = [], total = 0 } = query.data ?? {};
  return (
    <Card title="Consumer groups" aside={listed.length < total && `The first ${listed.length} of ${count(total)}`}>
      <Loaded query={query}>
        {() => (
          <Table
            columns={['Group', 'Consumers', 'Pending', 'Lag', 'Last delivered']}
            empty="This stream has no consumer groups."
            rows={listed.map(({ name, consumers, pending, lag, lastDeliveredId }) => [
              <span class="data name">{name}</span>,
              count(consumers),
              count(pending),
              count(lag),
              <span class="data">{lastDeliveredId}</span>,
            ])}
          />
        )}
      </Loaded>
    </Card>
  );
}
