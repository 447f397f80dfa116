/** The search, beside the key that is open. */
import { useState } from 'preact/hooks';
import { useQuery } from '../api.ts';
import { Card, Empty, Loaded, submitted, usePages } from '../parts.tsx';
import { keysLink } from '../route.ts';
import { KeyView } from './key.tsx';

const DATABASES = Array.from({ length: 16 }, (_, database) => `${database}`);

export function KeysPage({ parameters }: { parameters: URLSearchParams }) {
  const [database, pattern, key] = [
    parameters.get('database') ?? '0',
    parameters.get('pattern') ?? '',
    parameters.get('key'),
  ];
  const [searches, setSearches] = useState(0);
  const search = submitted(({ open, ...fields }) => {
    location.hash = keysLink(open === undefined ? fields : { ...fields, key: fields['pattern'] ?? '' });
    setSearches(searches + 1);
  });
  return (
    <div class="browser">
      <Card title="Search">
        <form class="fields" onSubmit={search}>
          <label class="wide">
            Pattern or key
            <input name="pattern" class="data" defaultValue={pattern} placeholder="user:*" spellcheck={false} />
          </label>
          <label>
            Database
            <select name="database" value={database} onChange={(event) => event.currentTarget.form?.requestSubmit()}>
              {DATABASES.map((each) => (
                <option value={each}>{each}</option>
              ))}
            </select>
          </label>
          <button type="submit" class="primary">
            Search
          </button>
          <button type="submit" name="open">
            Open key
          </button>
        </form>
        <Matches key={`${searches} ${database} ${pattern}`} {...{ database, pattern }} open={key} />
      </Card>
      {key === null ? (
        <Empty>Choose a key to see its value, replicas and siblings.</Empty>
      ) : (
        <KeyView key={`${database} ${key}`} address={{ database, key }} />
      )}
    </div>
  );
}

function Matches({ database, pattern, open }: { database: string; pattern: string; open: string | null }) {
  const { cursor, pager } = usePages();
  const query = useQuery('search', { database, pattern: pattern || '*', cursor });
  return (
    <>
      <Loaded query={query}>
        {({ keys, next }) =>
          keys.length === 0 ? (
            <Empty>
              {next !== undefined
                ? 'No match so far. Next continues the search.'
                : `No ${cursor === '0' ? '' : 'more '}keys match.`}
            </Empty>
          ) : (
            <ul class="matches">
              {keys.map((key) => (
                <li>
                  <a class="data" href={keysLink({ database, pattern, key })} aria-current={key === open}>
                    {key || <em>empty name</em>}
                  </a>
                </li>
              ))}
            </ul>
          )
        }
      </Loaded>
      {pager(query.data?.next)}
    </>
  );
}
