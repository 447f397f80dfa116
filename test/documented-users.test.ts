/** What each user in the manual may not do. A page that gets new rules fails here until they are listed. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Channel } from '../packages/cli/src/kvctl/transfer/channel.ts';
import { connectTo } from './integration/support/migration.ts';
import { startSingleNode } from './integration/support/single-node.ts';

const ROOT = join(import.meta.dirname, '..');
const PAGES = ['README.md', 'docs/**/*.md', 'deploy/*.md', 'packages/*/README.md', 'packages/cli/src/**/*.ts'];
const LINES = globSync(PAGES, { cwd: ROOT }).flatMap((page) => readFileSync(join(ROOT, page), 'utf8').split('\n'));
/** These lines explain rules, and define no user. */
const EXPLANATIONS = ['`+@category`', '`+@all -get`', 'Do not give an editor', 'const ALL_COMMANDS'];
const CONSOLE = '| page | rules';
const SOURCE = { may: 'keys sort_ro info role psync replconf', needs: 'dump' };

/**
 * `lines` identify its rules. `may` has all that it may run of the dangerous commands, and of those that write. With
 * `writesKeys`, the writes that name their keys come on top.
 */
const USERS = [
  { lines: ['acl setuser shop'], may: '', writesKeys: true, isConfined: true, needs: 'set' },
  { lines: ['| application | `~'], may: 'info kvd.stats', writesKeys: true, isConfined: true, needs: 'set fcall' },
  { lines: ['acl setuser app'], may: 'info kvd.stats role function', writesKeys: true, needs: 'set' },
  { lines: ['| `kvctl status`, `top`'], may: 'info kvd.stats', isConfined: true, needs: 'info' },
  { lines: ['| `kvctl backup` | `+'], may: 'kvd.backup', isConfined: true, needs: 'kvd.backup|begin' },
  { lines: ['acl setuser backup'], may: 'kvd.backup', isConfined: true, needs: 'kvd.backup|begin' },
  { lines: ['`~* +@read'], ...SOURCE },
  { lines: ['the user needs "~*'], ...SOURCE },
  { lines: [CONSOLE, '| Cluster | `+'], may: 'info kvd.stats', isConfined: true, needs: 'info kvd.database|shards' },
  { lines: [CONSOLE, '| Activity | `+'], may: 'kvd.hot slowlog|get', isConfined: true, needs: 'kvd.hot' },
  { lines: [CONSOLE, '| Keys | `~'], may: 'kvd.put', isConfined: true, needs: 'scan get' },
  {
    lines: [CONSOLE, '| Keys | `~', '| Changing a key |'],
    may: '',
    writesKeys: true,
    isConfined: true,
    needs: readFileSync(join(ROOT, 'packages/cli/src/console/edits.ts'), 'utf8')
      .match(/(?<=(?:\[|command\()')(?!FIELDS)[A-Z.]+/g)
      .join(' ')
      .toLowerCase()
      .replace('json.debug', 'json.debug|memory'),
  },
];

let node: Awaited<ReturnType<typeof startSingleNode>>;
let admin: Channel;

beforeAll(async () => {
  node = await startSingleNode();
  admin = await connectTo(node.port);
});
afterAll(async () => {
  admin.close();
  await node.stop();
});

test('every rule in the manual belongs to a tested user', () => {
  const known = [...USERS.flatMap(({ lines }) => lines), ...EXPLANATIONS];
  expect(LINES.filter((line) => /\+@[a-z]/.test(line) && !known.some((text) => line.includes(text)))).toEqual([]);
});

test.each(USERS)(
  'the user of $lines may do no more than its job',
  async ({ lines, may, writesKeys, isConfined, needs }) => {
    const rules = lines.flatMap((text) =>
      LINES.find((line) => line.includes(text))
        .replaceAll('\\|', '|')
        .match(/(?<=[ `'"])(?!-p )[-+~&][^ `'"]+/g),
    );
    await admin.send(['ACL', 'SETUSER', 'user', 'reset', ...rules]);
    const dryRun = async (...command) => String(await admin.send(['ACL', 'DRYRUN', 'user', ...command]));
    const [allowed, excess] = [[], []];
    const commands = (await admin.send(['COMMAND'])).flatMap((spec) => (spec[9].length > 0 ? spec[9] : [spec]));
    for (const [bytes, arity, flags, firstKey, , , categories] of commands) {
      const name = String(bytes);
      const args = Array.from({ length: Math.abs(arity) }, (_, i) => name.split('|')[i] ?? '1');
      const [verdict, hasKeys] = [await dryRun(...args), firstKey > 0 || String(flags).includes('movablekeys')];
      if (verdict.includes('permissions to run')) continue;
      allowed.push(name);
      const isRisky = /@admin|@dangerous/.test(categories) || (/@write/.test(categories) && !(writesKeys && hasKeys));
      if (isRisky && !may.split(' ').some((each) => each === name || each === args[0])) excess.push(name);
      if (isConfined && firstKey > 0 && verdict === 'OK') excess.push(`${name} with another user's key`);
    }
    expect(excess).toEqual([]);
    expect(allowed).toEqual(expect.arrayContaining(needs.split(' ')));
    for (const wrapper of [['KVD.WITH', 'W', '1'], ['KVD.LOCAL'], ['KVD.EXPLAIN']])
      expect(await dryRun(...wrapper, 'FLUSHALL')).not.toBe('OK');
    if (isConfined) expect(await dryRun('PUBLISH', 'other', 'message')).not.toBe('OK');
  },
);
