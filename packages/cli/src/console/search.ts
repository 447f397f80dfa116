/** Finds key names, one short step at a time. The first step has the cursor '0', and the last one has no `next`. */
import { shown } from '../byte-text.ts';
import { isForbidden } from '../kvctl/connection.ts';
import { textOf } from '../kvctl/replies.ts';
import type { Call } from './call.ts';

/** A step ends at the first of these limits. */
const STEP = { ms: 400, keys: 2000, bytes: 512 * 1024 } as const;
const SCAN_COUNT = { first: 50, max: 1000 } as const;
/** SCAN refuses a longer pattern. */
const PATTERN_BYTES_MAX = 1024;
/** The cursor after an exact match, when the scan has not begun. */
const AFTER_EXACT = 'scan';

export interface Matches {
  readonly keys: readonly string[];
  /** The key whose name is the text of the search. */
  readonly exact?: string | undefined;
  readonly next?: string | undefined;
}

/**
 * The text is looked up as a name, which needs no scan. It is also a pattern, or a prefix if it has no wildcard. With
 * `conflicts`, only keys that have a conflict match.
 */
export async function search(call: Call): Promise<Matches> {
  const [text, cursor] = [call.input.bytes('pattern'), call.input.text('cursor', '0')];
  const onlyConflicts = call.input.text('conflicts', '') !== '';
  const isPattern = /[*?[]/.test(text.toString('latin1'));
  const pattern = isPattern ? text : Buffer.from(`${text.toString('latin1').replaceAll('\\', '\\\\')}*`, 'latin1');
  if (onlyConflicts) return scan(call, ['MATCH', pattern, 'TYPE', 'siblings'], cursor);
  if (cursor === '0' && text.length > 0 && (await exists(call, text))) {
    const exact = shown(text);
    return { keys: [exact], exact, next: pattern.length > PATTERN_BYTES_MAX ? undefined : AFTER_EXACT };
  }
  return scan(call, ['MATCH', pattern], cursor === AFTER_EXACT ? '0' : cursor);
}

async function exists({ connection }: Call, key: Buffer): Promise<boolean> {
  try {
    return textOf(await connection.command('TYPE', key)) !== 'none';
  } catch (error) {
    // A user may scan for a pattern without the right to a key of that name.
    if (isForbidden(error)) return false;
    throw error;
  }
}

async function scan({ connection }: Call, options: readonly (string | Buffer)[], from: string): Promise<Matches> {
  const endMs = performance.now() + STEP.ms;
  const keys = new Set<string>();
  let [cursor, bytes] = [from, 0];
  let count: number = SCAN_COUNT.first;
  do {
    const [next, found] = (await connection.command('SCAN', cursor, ...options, 'COUNT', `${count}`)) as [
      Buffer,
      Buffer[],
    ];
    for (const key of found) {
      keys.add(shown(key));
      bytes += key.length;
    }
    cursor = String(next);
    count = Math.min(2 * count, SCAN_COUNT.max);
  } while (cursor !== '0' && keys.size < STEP.keys && bytes < STEP.bytes && performance.now() < endMs);
  return { keys: [...keys].sort(), next: cursor === '0' ? undefined : cursor };
}
