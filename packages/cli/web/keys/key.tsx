/** One key: its value, and where its copies are. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { type Reply, useQuery } from '../api.ts';
import { Badge, Card, Loaded, Loading, Table, usePages } from '../parts.tsx';
import { RingCard } from '../ring.tsx';
import type { KeyAddress } from '../route.ts';
import { Trace } from './trace.tsx';
import { Value } from './value.tsx';

export function KeyView({ address, reloaded }: { address: KeyAddress; reloaded: () => void }) {
  const [{ revision, message }, setLoad] = useState({ revision: 0, message: '' });
  const reload = (message: string): void => {
    setLoad({ revision: revision + 1, message });
    reloaded();
  };
  // The page of a collection stays open after an edit.
  const pages = usePages();
  const heading = useRef<HTMLHeadingElement>(null);
  useEffect(() => heading.current?.focus(), [message && revision]);
  const replicas = useQuery('replicas', { ...address, revision });
  // Reading the value repairs stale copies, so the replicas are asked first.
  const isWaiting = (replicas.data ?? replicas.error) === undefined;
  return (
    <div class="stack">
      <div class="bar">
        <h2 class="data figure" tabIndex={-1} ref={heading}>
          {address.key}
        </h2>
        <button type="button" onClick={() => reload('')}>
          Refresh
        </button>
      </div>
      {message !== '' && (
        <p class="notice good" role="status">
          {message}
        </p>
      )}
      {isWaiting ? (
        <Loading />
      ) : (
        <>
          <Value {...{ address, pages }} changed={reload} />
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

function Replicas({ group, copies = [] }: Reply<'replicas'>) {
  if (group !== undefined) {
    return (
      <>
        <p class="muted">
          This database is consistent: {group.shard === undefined ? 'its voters' : `the voters of shard ${group.shard}`}{' '}
          apply one log, so keys have no version vectors or siblings.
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
          result ? <span class="data name">{result.vector}</span> : <Badge tone="bad">no answer</Badge>,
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
