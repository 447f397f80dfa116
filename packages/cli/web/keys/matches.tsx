/** Runs a search step by step, and shows what it has found so far. */
import { useEffect, useState } from 'preact/hooks';
import { call, type Reply } from '../api.ts';
import { count } from '../format.ts';
import { Failure } from '../parts.tsx';
import { Tree, type TreeView } from './tree.tsx';

/** A scan is work for the whole cluster, so it pauses at these limits until the user asks for more. */
const RUN = { keys: 5000, ms: 30_000 } as const;

export function Matches(view: Omit<TreeView, 'isComplete'>) {
  const { keys, exact, next, error, isRunning, setRunning } = useSearch(view);
  const isComplete = next === undefined;
  const total = keys.length + (exact === undefined ? 0 : 1);
  const found = `${count(total)} ${total === 1 ? 'key' : 'keys'}`;
  const summary = isComplete ? found : `${isRunning ? 'Searching… ' : ''}${found} so far`;
  return (
    <>
      <div class="bar">
        <span class="muted" role="status">
          {isComplete && total === 0 ? (view.conflicts ? 'No conflicts match.' : 'No keys match.') : summary}
        </span>
        {!isComplete && (
          <button type="button" class="small" onClick={() => setRunning(!isRunning)}>
            {isRunning ? 'Pause' : 'Find more'}
          </button>
        )}
      </div>
      <Failure error={error} />
      <div class="matches">
        {exact !== undefined && <Tree keys={[exact]} view={{ ...view, isComplete }} />}
        <Tree keys={keys} view={{ ...view, isComplete }} />
      </div>
    </>
  );
}

/** The exact match is kept apart from `keys`, so that no folder hides it. */
function useSearch({ database, pattern, conflicts }: Pick<TreeView, 'database' | 'pattern' | 'conflicts'>) {
  const [found, setFound] = useState<Reply<'search'> & { error?: Error }>({ keys: [], next: '0' });
  const [isRunning, setRunning] = useState(true);
  useEffect(() => {
    if (!isRunning) return;
    let isCurrent = true;
    const run = async (): Promise<void> => {
      const endMs = performance.now() + RUN.ms;
      const keys = new Set(found.keys);
      let { exact, next } = found;
      while (next !== undefined && keys.size < found.keys.length + RUN.keys && performance.now() < endMs) {
        const step = await call('search', { database, pattern, conflicts, cursor: next });
        if (!isCurrent) return;
        exact ??= step.exact;
        next = step.next;
        for (const key of step.keys) if (key !== exact) keys.add(key);
        setFound({ keys: [...keys], exact, next });
        if (step.exact !== undefined) return;
      }
    };
    void run()
      .catch((error: Error) => isCurrent && setFound((earlier) => ({ ...earlier, error })))
      .then(() => isCurrent && setRunning(false));
    return () => {
      isCurrent = false;
    };
  }, [isRunning]);
  return { ...found, isRunning, setRunning };
}
