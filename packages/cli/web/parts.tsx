/** The building blocks of all pages. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { Query } from './api.ts';

interface Parent {
  readonly children: ComponentChildren;
}

export function Card({ title, aside, children }: Parent & { title: string; aside?: ComponentChildren }) {
  return (
    <section class="card" aria-label={title}>
      <div class="bar">
        <h2>{title}</h2>
        {aside}
      </div>
      {children}
    </section>
  );
}

export function Empty({ children }: Parent) {
  return <p class="empty">{children}</p>;
}

export function Loading() {
  return (
    <p class="empty loading" role="status">
      Loading…
    </p>
  );
}

export function Failure({ error, retry }: { error: Error | undefined; retry?: () => void }) {
  if (error === undefined) return null;
  return (
    <div class="notice bad bar" role="alert">
      <p class="sentence">{error.message}</p>
      {retry && (
        <button type="button" onClick={retry}>
          Try again
        </button>
      )}
    </div>
  );
}

export function Loaded<Data>({ query, children }: { query: Query<Data>; children: (data: Data) => ComponentChildren }) {
  if (query.error !== undefined) return <Failure error={query.error} retry={query.reload} />;
  return query.data === undefined ? <Loading /> : children(query.data);
}

export function Badge({ tone = 'plain', children }: Parent & { tone?: 'good' | 'warn' | 'bad' | 'plain' }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

export function Swatch({ colour, children }: Parent & { colour: string }) {
  return (
    <span class="swatch" style={{ '--colour': colour }}>
      {children}
    </span>
  );
}

export function Table({
  columns,
  rows,
  empty,
}: {
  columns: readonly string[];
  rows: readonly (readonly ComponentChildren[])[];
  empty?: string;
}) {
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  return (
    <div class="scroll">
      <table>
        <thead>
          <tr>
            {columns.map((column) => (
              <th scope="col">{column}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr>
              {row.map((cell) => (
                <td>{cell}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

/** Cursors only lead forward, so those of earlier pages are kept. The buttons keep the focus at the first and last page. */
export function usePages() {
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const back = (): void => setCursors(cursors.slice(0, -1));
  const pager = (next: string | undefined) =>
    (cursors.length > 0 || next !== undefined) && (
      <div class="bar">
        <button type="button" aria-disabled={cursors.length === 0} onClick={back}>
          Previous
        </button>
        <span class="muted">Page {cursors.length + 1}</span>
        <button
          type="button"
          aria-disabled={next === undefined}
          onClick={() => next !== undefined && setCursors([...cursors, next])}
        >
          Next
        </button>
      </div>
    );
  return { cursor: cursors.at(-1) ?? '0', pager, back };
}

/** A submit handler that passes on the form's fields, with that of the pressed button. */
export function submitted(use: (fields: Record<string, string>) => void) {
  return (event: SubmitEvent): void => {
    event.preventDefault();
    const fields = new FormData(event.currentTarget as HTMLFormElement, event.submitter);
    use(Object.fromEntries([...fields].map(([name, value]) => [name, String(value)])));
  };
}
