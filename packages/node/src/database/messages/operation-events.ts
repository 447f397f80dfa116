/** The keyspace events of operations on one record: the writes to strings, deletes, and changes of a key's TTL. */
import { FOREVER_MS, type SequenceResult, type SingleOperation } from '@kvd/replication';
import type { KeyEvent } from '../../messaging/keyspace-events.ts';

const STRING_EVENTS = {
  put: 'set',
  add: 'incrby',
  'add-float': 'incrbyfloat',
  append: 'append',
  'set-range': 'setrange',
};

interface Context {
  readonly key: Uint8Array;
  /** Whether the key existed before the first operation. */
  readonly existed: boolean;
  readonly nowMs: number;
}

export function operationEvents(
  operations: readonly SingleOperation[],
  results: readonly SequenceResult[],
  { key, existed, nowMs }: Context,
): readonly KeyEvent[] {
  const events: KeyEvent[] = [];
  const add = (flag: string, name: string): void => void events.push({ flag, name, key });
  let exists = existed;
  for (const [i, operation] of operations.entries()) {
    const result = results[i];
    if (result === undefined || 'rejected' in result || !result.applied) continue;
    if (operation.type === 'set-range' && operation.value.length === 0) continue;
    if (operation.type === 'delete' || (operation.type === 'expire' && operation.atMs <= nowMs)) {
      add('g', 'del');
      exists = false;
    } else if (operation.type === 'expire') add('g', operation.atMs >= FOREVER_MS ? 'persist' : 'expire');
    else {
      if (!exists) add('n', 'new');
      exists = true;
      add('$', STRING_EVENTS[operation.type]);
      if (operation.type !== 'put' || typeof operation.deadline !== 'number') continue;
      add('g', 'expire');
      // A value whose deadline has passed is never stored, so expiry will not find it.
      exists = operation.deadline > nowMs;
      if (!exists) add('x', 'expired');
    }
  }
  return events;
}
