/** Concurrent values side by side, and the form that replaces them by one. */
import { useState } from 'preact/hooks';
import { useAction, useQuery } from '../api.ts';
import { dateTime } from '../format.ts';
import { Badge, Card, Failure, submitted } from '../parts.tsx';
import type { KeyAddress } from '../route.ts';

/** A deadline of 0 stands for none. */
const expiryOf = (deadlineMs: number): string => (deadlineMs === 0 ? 'No expiry' : `Expires ${dateTime(deadlineMs)}`);

export function Siblings({ address, resolved }: { address: KeyAddress; resolved: () => void }) {
  const { data, error, reload } = useQuery('siblings', address);
  const resolve = useAction('resolve', resolved);
  const [choice, choose] = useState<'keep' | 'merge' | 'delete'>('keep');
  if (data === undefined || (data.values.length < 2 && !data.isHidden)) return <Failure error={error} retry={reload} />;
  const deadlines = [...new Set(data.values.flatMap(({ write }) => (write ? (write.expiresMs ?? 0) : [])))];
  return (
    <Card
      title="Siblings"
      aside={
        <Badge tone="warn">
          {data.isHidden ? 'behind a later delete or expiry' : `${data.values.length} concurrent values`}
        </Badge>
      }
    >
      <form
        class="stack"
        onSubmit={submitted((fields) => resolve.run({ ...address, ...fields, context: data.context }))}
      >
        <div class="siblings">
          {data.values.map(({ text, digest, write }) => (
            <label>
              <span>
                <input type="radio" name="keep" value={digest} required onChange={() => choose('keep')} /> Keep this
                value
              </span>
              <span class="data">{text}</span>
              {write && <span class="muted">{expiryOf(write.expiresMs ?? 0)}</span>}
              {write && (
                <span class="muted">
                  {write.node ?? 'A former member'}, {dateTime(write.timeMs)}, dot {write.dot}
                </span>
              )}
            </label>
          ))}
        </div>
        <label>
          <span>
            <input type="radio" name="keep" value="" onChange={() => choose('merge')} /> Write a merged value
          </span>
        </label>
        <label>
          <span>
            <input type="radio" name="keep" value="nothing" onChange={() => choose('delete')} /> Delete the key
          </span>
        </label>
        {choice === 'merge' && <textarea name="value" class="data" aria-label="Merged value" rows={4} required />}
        {deadlines.length === 1 && <input type="hidden" name="expiresMs" value={deadlines[0]} />}
        {deadlines.length > 1 && choice !== 'delete' && (
          <label>
            Expiry of the result
            <select name="expiresMs" required>
              <option value="">Choose one, because the siblings differ</option>
              {deadlines.map((deadlineMs) => (
                <option value={deadlineMs}>{expiryOf(deadlineMs)}</option>
              ))}
            </select>
          </label>
        )}
        <Failure error={resolve.error} />
        <div class="bar">
          <span class="muted">Your choice replaces all values shown here.</span>
          <button type="submit" class="primary" aria-disabled={resolve.isBusy}>
            Resolve
          </button>
        </div>
      </form>
    </Card>
  );
}
