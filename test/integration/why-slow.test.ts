/** `kvctl top` says where a node's time has gone, and names the client that has asked for it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startNode } from '@kvd/node';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from './support/free-ports.ts';
import { connectTo, range } from './support/migration.ts';
import { fromSources, Program } from './support/program.ts';
import { KINDS } from './support/single-node.ts';

const WORK = {
  'long pipelines': range(500).map((i) => ['SET', `k${i}`, 'v']),
  'long scripts': [['EVAL', 'for i = 1, 3e6 do end', '1', 'k']],
  'short commands on a large set': [['SORT', 'large', 'ALPHA', 'LIMIT', '0', '1']],
};
const CASES = Object.entries(WORK).flatMap(([name, commands]) =>
  KINDS.slice(0, 2).map(([kind, settings]) => [name, kind, commands, settings]),
);

test.each(CASES)('a client with %s in a %s database', async (_name, _kind, commands, settings) => {
  const [port, dataDirectory] = [await freeBasePort(1), mkdtempSync(join(tmpdir(), 'kvd-top-'))];
  const node = await startNode({ id: 'n1', port, dataDirectory, initialMembers: `n1=127.0.0.1:${port}`, ...settings });
  const stop = () => node.stop().then(() => rmSync(dataDirectory, { recursive: true }));
  const [heavy, light] = [await connectTo(port), await connectTo(port)];
  onTestFinished(() => Promise.all([heavy.close(), light.close(), stop()]));
  await expect.poll(() => light.send(['SET', 'k', 'v'])).toBe('OK');
  await heavy.send(['CLIENT', 'SETNAME', 'importer']);
  await heavy.send(['SADD', 'large', ...range(3000).map(String)]);
  const top = new Program([...fromSources.kvctl, '-p', `${port}`, 'top', '--count', '1', '--json']);
  let output = '';
  top.child.stdout.on('data', (chunk) => (output += chunk));
  while (!top.child.stdout.closed) {
    await heavy.sendAll(commands);
    await light.send(['GET', 'k']);
  }
  const { members, clients } = JSON.parse(output);
  const percentOf = (name) => members[0].groups.find(({ group }) => group === name).percent;
  expect(percentOf('large-requests')).toBeGreaterThan(percentOf('small-requests'));
  expect(clients[0]).toMatchObject({
    name: 'importer',
    user: 'default',
    command: commands[0][0].toLowerCase(),
    member: members[0].member,
  });
});
