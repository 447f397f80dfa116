/** `kvctl conflicts [PATTERN]`: the keys whose siblings nobody has resolved, printed as they come. */
import { shown } from '../../byte-text.ts';
import type { Flags } from '../../command-line.ts';
import { jsonBytesAs } from '../../output.ts';
import { type CommandContext, type KvctlBuilder, numberFlag, print } from '../context.ts';
import { scanPages } from './scan.ts';

const KEYS_PER_PAGE = '250';
const MIXED_ADVICE = 'SET, DEL or RESTORE with REPLACE resolves it';
const [VALUES, GET] = ['VALUES', 'GET RETURNS'];

interface Conflict {
  readonly key: Buffer;
  /** Null for siblings of several types, which KVD.GET refuses. */
  readonly values: number | null;
  /** A later delete or expiry hides the values from GET. */
  readonly hidden: boolean;
}

export function addConflicts({ add, run }: KvctlBuilder): void {
  const conflicts = add('conflicts [pattern]', 'list the keys that have unresolved siblings', [
    'kvctl conflicts',
    "kvctl conflicts 'cart:*' --limit 10",
    'kvctl -n 2 conflicts --json',
  ]).option('--limit <number>', 'stop after this many keys');
  conflicts.action((pattern: string | undefined) =>
    run(conflicts, (context, flags) => runConflicts(context, pattern, flags)),
  );
}

async function runConflicts(context: CommandContext, pattern: string | undefined, flags: Flags): Promise<void> {
  const limit = flags['limit'] === undefined ? Infinity : numberFlag(flags, 'limit', 1, Number.MAX_SAFE_INTEGER);
  const options = [...(pattern === undefined ? [] : ['MATCH', pattern]), 'COUNT', KEYS_PER_PAGE, 'TYPE', 'siblings'];
  let [count, hasMixed] = [0, false];
  for await (const keys of scanPages(context, options)) {
    // One key at a time, because the siblings of each may be large.
    for (const key of keys) {
      const conflict = await conflictOf(context, key);
      if (conflict !== undefined) printConflict(context, conflict, count++ === 0);
      hasMixed ||= conflict?.values === null;
      if (count === limit) return;
    }
  }
  if (context.json) return;
  const where = `in database ${context.target.database ?? 0}${pattern === undefined ? '' : ' that matches the pattern'}`;
  context.terminal.err(
    count === 0
      ? `no key ${where} has a conflict`
      : 'to resolve a key: "kvctl get KEY --siblings", then "kvctl put KEY VALUE --context TOKEN"',
  );
  if (hasMixed) context.terminal.err(`"types" marks a key whose siblings have several types; ${MIXED_ADVICE}`);
}

/** Undefined if the key has been deleted since the scan found it. */
async function conflictOf({ connection }: CommandContext, key: Buffer): Promise<Conflict | undefined> {
  const reading = connection.command('KVD.GET', key).catch((error: Error) => {
    if (!error.message.includes('WRONGTYPE')) throw error;
  });
  const [read, exists] = await Promise.all([reading, connection.command('EXISTS', key)]);
  if (read === undefined) return { key, values: null, hidden: exists === 0 };
  const [, { length }] = read as [Buffer, Buffer[]];
  return length === 0 ? undefined : { key, values: length, hidden: exists === 0 };
}

/** The key is the last column, so the table needs no widths from later rows. */
function printConflict(context: CommandContext, { key, values, hidden }: Conflict, isFirst: boolean): void {
  const row = `${String(values ?? 'types').padEnd(VALUES.length)}  ${(hidden ? 'nothing' : 'the latest').padEnd(GET.length)}  ${shown(key)}`;
  print(context, { ...jsonBytesAs('key', key), values, hidden }, isFirst ? [`${VALUES}  ${GET}  KEY`, row] : [row]);
}
