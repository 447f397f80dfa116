/** The backups that earlier releases stored restore with all their data. */
import { cpSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { runAlone } from '../../packages/cli/test/kvctl/run-kvctl.ts';
import { contentsOf } from '../releases/directories/contents.ts';
import { rootDirectory } from '../tidy/sources.ts';
import { connectTo, contentsOf as contentsAt, scratchDirectory } from './support/migration.ts';
import { startSingleNode } from './support/single-node.ts';

/** After the first backup and the archived changes, and before the second backup. */
const MOMENT = '2027-01-08T15:42:17.500Z';

// releases/directories/make-fixture.ts made these backups.
test('a backup of data format 8 verifies and restores, and so does a moment of its archive', async () => {
  const location = join(scratchDirectory(), 'backups');
  cpSync(join(rootDirectory, 'test/releases/fixtures/format-8/backups'), location, { recursive: true });
  const node = await startSingleNode();
  onTestFinished(() => node.stop());
  const kvctl = (...args) => runAlone({}, '-p', `${node.port}`, ...args);
  const channel = await connectTo(node.port);
  onTestFinished(() => channel.close());
  const read = async (database, command) =>
    String((await channel.sendAll([['SELECT', `${database}`], command.split(' ')]))[1]);

  expect(await kvctl('backup', 'verify', location)).toMatchObject({ exitCode: 0 });
  // One node cannot take the keyspace with two replicas. Everything else is restored.
  const { output } = await kvctl('restore', location);
  expect(output.filter((line) => line.startsWith('not restored'))).toEqual([expect.stringContaining("'two:'")]);
  expect(output).toContainEqual(expect.stringContaining(' 0 failed'));
  const keys = contentsOf(8).keys.filter((key) => !key.startsWith('hinted:'));
  expect((await read(0, 'KEYS *')).split(',')).toEqual(expect.arrayContaining(keys));
  expect([await read(5, 'ZRANK zset item-400'), await read(11, 'LLEN jobs')]).toEqual(['400', '3']);

  expect(await kvctl('restore', location, '-n', '9', '--into', '12', '--at', MOMENT)).toMatchObject({ exitCode: 0 });
  expect([await read(12, 'MGET logged logged-deleted'), await read(12, 'LRANGE logged-list 0 -1')]).toEqual([
    '2,',
    'a,b,c',
  ]);
});

/** The backups of formats 4 and 5 are of a single node that had taken these writes in databases 0 and 1. */
const WRITES = `SET s ${'v'.repeat(9000)}|SET e v PXAT 4102444800000|INCR n|HSET h a 1 b 2|HDEL h a|SADD m a|ZADD z 1 a|RPUSH l a b|XADD x 1-1 a b`;

test.each([
  [4, 'single-slot'],
  [5, 'consistent'],
])('a backup of data format %i restores, with its %s database', async (format, layout) => {
  const location = join(scratchDirectory(), 'backups');
  cpSync(join(rootDirectory, `test/releases/fixtures/format-${format}/backups`), location, { recursive: true });
  const node = await startSingleNode();
  onTestFinished(() => node.stop());
  const kvctl = (...args) => runAlone({}, '-p', `${node.port}`, ...args);
  expect(await kvctl('restore', location)).toMatchObject({ exitCode: 0, errors: [] });
  expect((await kvctl('database', 'list')).output.join('\n')).toContain(layout);

  const channel = await connectTo(node.port);
  onTestFinished(() => channel.close());
  await channel.sendAll(`SELECT 2|${WRITES}`.split('|').map((command) => command.split(' ')));
  const valuesIn = async (database) => {
    const entries = Object.entries(await contentsAt(node.port, [database]));
    return Object.fromEntries(entries.map(([name, value]) => [name.split(':')[1], value]));
  };
  const expected = await valuesIn(2);
  expect(Object.keys(expected)).toHaveLength(8);
  expect([await valuesIn(0), await valuesIn(1)]).toEqual([expected, expected]);
});
