/**
 * Compares a reply of an always-writable database with that of a single store. Where a command leaves the store a
 * choice, such as SPOP, the single store checks that kvd's choice was allowed, and then makes the same one.
 */
import { isError, type Reply, textOf } from '../workloads/kind.ts';
import type { Command } from './commands.ts';
import { DEADLINE_STEP_MS } from './own-keys-draw.ts';

/** Runs one command on the single store. A blocking command does not wait. */
export type RunCommand = (command: Command) => Promise<Reply>;
type View = (reply: Reply) => unknown;

const sorted = (items: readonly unknown[]): string[] => items.map((item) => JSON.stringify(item)).sort();
const plain: View = (reply) => {
  if (Array.isArray(reply)) return reply.map(plain);
  // Two servers may word an error differently.
  if (isError(reply)) return reply.text.split(' ')[0];
  return reply === null || typeof reply === 'number' ? reply : `"${reply.text ?? textOf(reply)}`;
};
const members: View = (reply) => sorted(reply.map(plain));
const pairs: View = (reply) => sorted(reply.flatMap((name, i) => (i % 2 ? [] : [plain([name, reply[i + 1]])])));
const exists: View = () => 'a value';
const rounded: View = (reply) =>
  Array.isArray(reply) ? reply.map(rounded) : reply && Number(textOf(reply)).toFixed(9);
/** Hides the values of the named fields. */
const without =
  (...names: readonly string[]): View =>
  (reply) =>
    reply.flatMap((item, i) => (i % 2 || names.includes(textOf(item)) ? [] : [plain([item, reply[i + 1]])]));
const each =
  (view: View): View =>
  (reply) =>
    reply.map(view);

/** What counts in a reply that is neither nil nor an error. */
const VIEWS: Record<string, View> = Object.fromEntries(
  (
    [
      ['KEYS SMEMBERS SUNION SINTER SDIFF HKEYS HVALS', members],
      ['GEORADIUS_RO GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO GEOSEARCH', members],
      ['HGETALL', pairs],
      ['SSCAN', ([cursor, items]) => [plain(cursor), members(items)]],
      ['HSCAN ZSCAN', ([cursor, items]) => [plain(cursor), pairs(items)]],
      ['DUMP OBJECT MEMORY', exists],
      ['GEOPOS', rounded],
      ['XPENDING', each(([id, consumer, , deliveries]) => plain([id, consumer, deliveries]))],
      ['XINFO-CONSUMERS', each(without('idle', 'inactive'))],
      // After a failover, these counters are estimates.
      ['XINFO-GROUPS', each(without('entries-read', 'lag'))],
      ['XINFO-STREAM', (reply) => without()(reply).filter(([name]) => STREAM_FIELDS.includes(name.slice(1)))],
    ] as [string, View][]
  ).flatMap(([names, view]) => names.split(' ').map((name) => [name, view])),
);
const STREAM_FIELDS = ['length', 'last-generated-id', 'max-deleted-entry-id', 'groups', 'first-entry', 'last-entry'];
/** These commands choose among the elements that the other one lists. */
const CHOICES = {
  SPOP: ['SMEMBERS'],
  SRANDMEMBER: ['SMEMBERS'],
  HRANDFIELD: ['HKEYS'],
  ZRANDMEMBER: ['ZRANGE', '0', '-1'],
};

/** Runs the command on the single store. Returns what that store expects, if it is not kvd's reply. */
export async function expectedInstead(command: Command, reply: Reply, run: RunCommand): Promise<string | undefined> {
  const name = command[0] === 'XINFO' ? `XINFO-${command[1]}` : String(command[0]);
  if (name in CHOICES && !isError(reply)) return await checkChoice(command, reply, run);
  // Only an LFU policy allows OBJECT FREQ, and only another one OBJECT IDLETIME.
  if (name === 'OBJECT' && isError(reply)) return undefined;
  const isNewId = name === 'XADD' && command[2] === '*' && !isError(reply);
  const expected = await run(isNewId ? command.with(2, textOf(reply)) : command);
  if (/^H?P?(TTL|EXPIRETIME)$/.test(name) && areClose(reply, expected, /^H?P/.test(name) ? 1 : 1000)) return undefined;
  const [have, want] = [reply, expected].map((one) =>
    JSON.stringify((one === null || isError(one) ? plain : (VIEWS[name] ?? plain))(one)),
  );
  return have === want ? undefined : textOf(expected);
}

/** The two stores have run a command at different times. */
function areClose(have: Reply, want: Reply, unitMs: number): boolean {
  if (Array.isArray(have) && Array.isArray(want))
    return have.length === want.length && have.every((item, i) => areClose(item, want[i], unitMs));
  return have === want || (have > 0 && want > 0 && Math.abs(have - want) * unitMs < DEADLINE_STEP_MS / 10);
}

async function checkChoice([name, key, count]: Command, reply: Reply, run: RunCommand): Promise<string | undefined> {
  const [list, ...rest] = CHOICES[name];
  const listed = await run([list, key, ...rest]);
  if (isError(listed)) return textOf(listed);
  const [all, chosen] = [listed.map(textOf), [reply ?? []].flat().map(textOf)];
  const mayRepeat = Number(count) < 0;
  const wanted = mayRepeat && all.length > 0 ? -Number(count) : Math.min(all.length, Math.abs(Number(count ?? 1)));
  const length = mayRepeat ? chosen.length : new Set(chosen).size;
  if (chosen.length !== wanted || length !== wanted || chosen.some((item) => !all.includes(item)))
    return `${wanted} of ${all}`;
  if (name === 'SPOP' && chosen.length > 0) await run(['SREM', key, ...chosen]);
  return undefined;
}
