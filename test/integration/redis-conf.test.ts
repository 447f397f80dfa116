/** The redis.conf of each installed server starts a node, also after CONFIG REWRITE. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Channel } from '../../packages/cli/src/kvctl/transfer/channel.ts';
import { freeBasePort } from './support/free-ports.ts';
import { connectTo, SERVER_PROGRAMS, scratchDirectory } from './support/migration.ts';
import { fromSources, Program } from './support/program.ts';

const FILES = [
  '/etc/redis/redis.conf',
  ...SERVER_PROGRAMS.map(({ program }) => join(program, '../../etc/redis.conf')),
].flatMap((path) => {
  try {
    return [[path, readFileSync(path, 'utf8')]];
  } catch {
    return [];
  }
});

test.each([['a short file', 'maxmemory 0\nsave 60 1\ntls-auth-clients-user off'], ...FILES])(
  '%s starts a node, whose timeout closes idle clients',
  async (_, text) => {
    const [directory, port] = [scratchDirectory(), await freeBasePort(1)];
    const path = join(directory, 'redis.conf');
    writeFileSync(path, `${text}\ndir ${directory}\nport ${port}\ntimeout 3\nslowlog-log-slower-than -1\n`);
    const node = new Program([...fromSources.kvd, 'start', '--supervised', '--config', path]);
    onTestFinished(() => node.child.kill() && node.ended);
    await Promise.all([node.line('of the settings of Redis'), node.line('node-1 ready')]);
    const channel = await connectTo(port);
    expect(
      String(
        await channel.sendAll([
          ['SET', 'k', 'v'],
          ['CONFIG', 'GET', 'slowlog-log-slower-than'],
        ]),
      ),
    ).toBe('OK,slowlog-log-slower-than,-1');
    channel.close();
    await once(connect(port, '127.0.0.1').resume(), 'end');
  },
);

test.each(SERVER_PROGRAMS.filter(({ isInstalled }) => isInstalled))(
  'the file that $program has rewritten starts a node, and so does a file with all its defaults',
  async ({ program }) => {
    const [directory, port] = [scratchDirectory(), await freeBasePort(1)];
    const path = join(directory, 'redis.conf');
    const target = { host: '127.0.0.1', port, timeoutMs: 20_000, password: 'open sesame' };
    writeFileSync(path, `bind 127.0.0.1\nport ${port}\nrequirepass "${target.password}"\n`);
    const server = spawn(program, [path], { cwd: directory, stdio: 'ignore' });
    onTestFinished(() => void server.kill('SIGKILL'));
    const redis = await vi.waitFor(() => Channel.open(target), 20_000);
    const all = ((await redis.send(['CONFIG', 'GET', '*'])) as Buffer[]).map(String);
    await redis.send(['CONFIG', 'REWRITE']);
    redis.close();
    server.kill('SIGKILL');
    await once(server, 'exit');
    const defaults = all.map((word, i) => (i % 2 === 0 ? `${word} ` : `"${word}"\n`)).join('');
    for (const text of [readFileSync(path, 'utf8'), defaults]) {
      writeFileSync(path, text);
      const node = new Program([...fromSources.kvd, 'start', '--supervised', '--config', path]);
      onTestFinished(() => node.child.kill() && node.ended);
      await node.line('node-1 ready');
      await expect(connectTo(port)).rejects.toThrow(/password/);
      (await Channel.open(target)).close();
      node.child.kill();
      await node.ended;
    }
  },
);
