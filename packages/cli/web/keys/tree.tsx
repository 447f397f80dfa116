/** The keys that a search has found, as a tree by prefix. Type, size and time to live are loaded for the listed keys only. */
import { useEffect, useMemo, useState } from 'preact/hooks';
import { call, type Reply } from '../api.ts';
import { count, duration, keySize } from '../format.ts';
import { Badge } from '../parts.tsx';
import { keysLink } from '../route.ts';
import { type Branch, branchesOf, patternOf } from './branches.ts';

/** As many keys as one `describe` request takes. */
const PAGE_ROWS = 50;

type Facts = Reply<'describe'>[number];

export interface TreeView {
  readonly database: string;
  readonly pattern: string;
  /** Empty, or `yes` if only keys with a conflict are listed. */
  readonly conflicts: string;
  readonly openKey: string | null;
  /** Rises when the user changes a key. */
  readonly revision: number;
  /** False while the search may find more keys. */
  readonly isComplete: boolean;
}

export function Tree({ keys, prefix = '', view }: { keys: readonly string[]; prefix?: string; view: TreeView }) {
  const branches = useMemo(() => branchesOf(keys, prefix), [keys, prefix]);
  const [limit, setLimit] = useState(PAGE_ROWS);
  const listed = branches.slice(0, limit);
  const facts = useFacts(
    listed.flatMap((branch) => (branch.keys ? [] : branch.path)),
    view,
  );
  return (
    <ul>
      {listed.map((branch) => (
        <li key={branch.path}>
          {branch.keys ? (
            <Folder {...{ branch, prefix, view }} isOnly={branches.length === 1} />
          ) : (
            <Leaf name={branch.path} facts={facts.get(branch.path)} {...{ prefix, view }} />
          )}
        </li>
      ))}
      {branches.length > limit && (
        <li>
          <button type="button" class="row muted" onClick={() => setLimit(limit + PAGE_ROWS)}>
            Show more ({count(branches.length - limit)} left)
          </button>
        </li>
      )}
    </ul>
  );
}

function Folder({ branch, prefix, view, isOnly }: { branch: Branch; prefix: string; view: TreeView; isOnly: boolean }) {
  const { path, keys = [] } = branch;
  const [isOpen, setOpen] = useState(isOnly || view.openKey?.startsWith(path) === true);
  const pattern = patternOf(path);
  return (
    <>
      <button type="button" class="row" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        <span class="data">{path.slice(prefix.length)}</span>
        <span class="muted">
          {count(keys.length)}
          {view.isComplete ? '' : '+'} keys
        </span>
      </button>
      {isOpen && (
        <div class="folder">
          {!view.isComplete && pattern !== view.pattern && (
            <a class="row narrow" href={keysLink({ database: view.database, pattern, conflicts: view.conflicts })}>
              Search only this prefix
            </a>
          )}
          <Tree {...{ keys, view }} prefix={path} />
        </div>
      )}
    </>
  );
}

function Leaf({
  name,
  prefix,
  facts,
  view,
}: {
  name: string;
  prefix: string;
  facts: Facts | undefined;
  view: TreeView;
}) {
  const { database, pattern, conflicts, openKey } = view;
  return (
    <a
      class="row"
      href={keysLink({ database, pattern, conflicts, key: name })}
      title={name}
      aria-current={name === openKey}
    >
      <span class="data">{name.slice(prefix.length) || name || <em>empty name</em>}</span>
      {facts !== undefined && <LeafFacts facts={facts} />}
    </a>
  );
}

function LeafFacts({ facts }: { facts: Facts }) {
  if (typeof facts === 'string')
    return (
      <span class="muted" title={facts}>
        {facts.startsWith('NOPERM') ? 'no access' : 'not loaded'}
      </span>
    );
  if (facts.type === 'none') return <span class="muted">deleted</span>;
  return (
    <>
      <Badge>{facts.type}</Badge>
      <span class="muted fact">{keySize(facts)}</span>
      <span class="muted fact">{facts.ttlMs < 0 ? 'no expiry' : duration(facts.ttlMs)}</span>
    </>
  );
}

/** All folders take turns. A browser opens only six connections to a node, and the pulse needs one of them. */
let lastRequest: Promise<void> = Promise.resolve();

function useFacts(names: readonly string[], { database, revision }: TreeView): ReadonlyMap<string, Facts> {
  const [known, setKnown] = useState<ReadonlyMap<string, Facts>>(new Map());
  const loaded = useMemo(() => new Set<string>(), [revision]);
  useEffect(() => {
    let isCurrent = true;
    lastRequest = lastRequest.then(async () => {
      const missing = names.filter((name) => !loaded.has(name));
      while (isCurrent && missing.length > 0) {
        const keys = missing.splice(0, PAGE_ROWS);
        const facts = await call('describe', { database, keys }).catch(({ message }: Error) => keys.map(() => message));
        for (const key of keys) loaded.add(key);
        setKnown((earlier) => new Map([...earlier, ...keys.map((key, i) => [key, facts[i] as Facts] as const)]));
      }
    });
    return () => {
      isCurrent = false;
    };
  }, [JSON.stringify(names), loaded]);
  return known;
}
