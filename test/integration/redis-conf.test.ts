/** The redis.conf of each installed server starts a node. */
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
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
