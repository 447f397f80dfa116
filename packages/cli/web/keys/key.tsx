/** One key: its value, and where its copies are. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { type Reply, useQuery } from '../api.ts';
import { count, size } from '../format.ts';
import { Badge, Card, Empty, Loaded, Loading, Table, usePages } from '../parts.tsx';
import { RingCard } from '../ring.tsx';
import type { KeyAddress } from '../route.ts';
import { Siblings } from './siblings.tsx';
import { Trace } from './trace.tsx';

export function KeyView({ address }: { address: KeyAddress }) {
  const [{ revision, isResolved }, setLoad] = useState({ revision: 0, isResolved: false });
  const reload = (isResolved: boolean) => setLoad({ revision: revision + 1, isResolved });
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current?.focus(), [isResolved]);
  const replicas = useQuery('replicas', { ...address, revision });
  // Reading the value repairs stale copies, so the replicas are asked first.
  const isWaiting = (replicas.data ?? replicas.error) === undefined;
  return (
    <div class="stack">
      <div class="bar">
        <h2 class="data figure" tabIndex={-1} ref={heading}>
          {address.key}
        </h2>
        <button type="button" onClick={() => reload(false)}>
          Refresh
        </button>
      </div>
      {isResolved && (
        <p class="notice good" role="status">
          The siblings were resolved.
        </p>
      )}
      {isWaiting ? (
        <Loading />
      ) : (
        <>
          <Value address={address} resolved={() => reload(true)} />
          <div class="halves">
            <Card title="Replicas">
              <Loaded query={replicas}>{(data) => <Replicas {...data} />}</Loaded>
            </Card>
            {replicas.data?.slot !== undefined && <RingCard slot={replicas.data.slot} />}
          </div>
          <Trace address={address} />
        </>
      )}
    </div>
  );
}

function Value({ address, resolved }: { address: KeyAddress; resolved: () => void }) {
  const { cursor, pager } = usePages();
  const query = useQuery('value', { ...address, cursor });
  const { data } = query;
  const facts = data && data.type !== 'none' && (
    <span class="muted">
      <Badge>{data.type}</Badge> {data.type === 'string' ? size(data.size) : `length ${count(data.size)}`},{' '}
      {data.ttlMs < 0 ? 'no expiry' : `expires in ${count(data.ttlMs / 1000)} s`}
    </span>
  );
  return (
    <>
      <Card title="Value" aside={facts}>
        <Loaded query={query}>
          {({ type, columns, rows }) => {
            if (type === 'none') return <Empty>This key does not exist in database {address.database}.</Empty>;
            if (type === 'string') return <pre class="data">{rows[0]?.[0] || <em>empty string</em>}</pre>;
            return (
              <Table
                columns={columns}
                rows={rows.map((row) => row.map((cell) => <span class="data">{cell}</span>))}
                empty="This page has no elements."
              />
            );
          }}
        </Loaded>
        {pager(data?.next)}
      </Card>
      {data?.type === 'string' && <Siblings {...{ address, resolved }} />}
    </>
  );
}

function Replicas({ group, copies = [] }: Reply<'replicas'>) {
  if (group !== undefined) {
    return (
      <>
        <p class="muted">
          This database is consistent: its voters apply one log, so keys have no version vectors or siblings.
        </p>
        <Table
          columns={['Voter', `Role in term ${group.term}`]}
          empty="The voters are not known yet."
          rows={group.voters.map((id) => [id, id === group.leader ? 'leader' : 'follower'])}
        />
      </>
    );
  }
  const vectors = new Set(copies.flatMap(({ result }) => result?.vector ?? []));
  return (
    <>
      {vectors.size > 1 && (
        <p class="notice warn">
          The copies differed when they were read. Refresh to see whether they have been repaired.
        </p>
      )}
      <Table
        columns={['Owner', 'Version vector', 'Copy']}
        rows={copies.map(({ member, result, error }) => [
          member,
          result ? <span class="data">{result.vector}</span> : <Badge tone="bad">no answer</Badge>,
          result?.values.length ? (
            result.values.map((text) => <pre class="data copy">{text}</pre>)
          ) : (
            <p class="muted">{result?.note ?? error}</p>
          ),
        ])}
      />
    </>
  );
}
