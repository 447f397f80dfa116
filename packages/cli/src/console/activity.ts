/** The hot keys, the heaviest clients and the slow log of all members. */
import type { Buffer } from 'node:buffer';
import { hotOf, totalHot } from '../kvctl/commands/hot.ts';
import { membersOf } from '../kvctl/member-connections.ts';
import { heaviest, heavyClientsOf } from '../kvctl/time-shares.ts';
import { shown } from '../byte-text.ts';
import { askMembers, type Call, type MemberAnswer } from './call.ts';

const HOT_KEYS_MAX = 20;
const SLOW_ENTRIES_MAX = 50;

type SlowEntry = readonly [id: number, seconds: number, us: number, args: readonly Buffer[], client: Buffer];

export async function hot(call: Call) {
  const answers = await askMembers(call, await membersOf(call.connection), (connection) =>
    Promise.all([hotOf(connection), heavyClientsOf(connection)]),
  );
  const clients = heaviest(answers.map(({ member, result }) => ({ member, result: result?.[1] ?? [] })));
  const keys = totalHot(answers.flatMap(({ result }) => result?.[0] ?? [])).keys.slice(0, HOT_KEYS_MAX);
  return { keys: keys.map((each) => ({ ...each, key: shown(each.key) })), clients, missing: missing(answers) };
}

export async function slow(call: Call) {
  const answers = await askMembers(call, await membersOf(call.connection), (connection) =>
    connection.command('SLOWLOG', 'GET', `${SLOW_ENTRIES_MAX + 1}`),
  );
  const entries = answers.flatMap(({ member, result = [] }) =>
    (result as readonly SlowEntry[]).map(([, seconds, us, args, client]) => ({
      member,
      timeMs: seconds * 1000,
      us,
      command: args.map((each) => shown(each)).join(' '),
      client: String(client),
    })),
  );
  return {
    entries: entries.sort((a, b) => b.timeMs - a.timeMs).slice(0, SLOW_ENTRIES_MAX),
    hasOlder: entries.length > SLOW_ENTRIES_MAX,
    missing: missing(answers),
  };
}

function missing(answers: readonly MemberAnswer<unknown>[]): readonly string[] {
  return answers.flatMap(({ member, error }) => (error === undefined ? [] : `${member} is not included: ${error}`));
}
