/** The search, beside the key that is open. */
import { useLayoutEffect, useState } from 'preact/hooks';
import { Card, Empty, submitted } from '../parts.tsx';
import { keysLink } from '../route.ts';
import { KeyView } from './key.tsx';
import { Matches } from './matches.tsx';

const DATABASES = Array.from({ length: 16 }, (_, database) => `${database}`);

export function KeysPage({ parameters }: { parameters: URLSearchParams }) {
  const [database, pattern, key] = [
    parameters.get('database') ?? '0',
    parameters.get('pattern') ?? '',
    parameters.get('key'),
  ];
  const conflicts = parameters.get('conflicts') ?? '';
  const [searches, setSearches] = useState(0);
  const [revision, setRevision] = useState(0);
  // A link in the tree changes the pattern too.
  const [typed, setTyped] = useState(pattern);
  useLayoutEffect(() => setTyped(pattern), [pattern]);
  const search = submitted(({ open, ...fields }) => {
    location.hash = keysLink(open === undefined ? fields : { ...fields, key: fields['pattern'] ?? '' });
    setSearches(searches + 1);
  });
  return (
    <div class="browser">
      <Card title="Search">
        <form class="fields" onSubmit={search}>
          <label class="wide">
            Key, prefix or pattern
            <input
              name="pattern"
              class="data"
              value={typed}
              onInput={(event) => setTyped(event.currentTarget.value)}
              placeholder="user:*"
              spellcheck={false}
            />
          </label>
          <label>
            Database
            <select name="database" value={database} onChange={(event) => event.currentTarget.form?.requestSubmit()}>
              {DATABASES.map((each) => (
                <option value={each}>{each}</option>
              ))}
            </select>
          </label>
          <label>
            Show
            <select name="conflicts" value={conflicts} onChange={(event) => event.currentTarget.form?.requestSubmit()}>
              <option value="">All keys</option>
              <option value="yes">Conflicts</option>
            </select>
          </label>
          <button type="submit" class="primary">
            Search
          </button>
          <button type="submit" name="open">
            Open key
          </button>
        </form>
        {/* A resolved key leaves the list of conflicts, so that search starts over after a change. */}
        <Matches
          key={`${searches} ${database} ${conflicts && `conflicts ${revision}`} ${pattern}`}
          {...{ database, pattern, conflicts, revision }}
          openKey={key}
        />
      </Card>
      {key === null ? (
        <Empty>Choose a key to see its value, replicas and siblings.</Empty>
      ) : (
        <KeyView key={`${database} ${key}`} address={{ database, key }} reloaded={() => setRevision(revision + 1)} />
      )}
    </div>
  );
}
