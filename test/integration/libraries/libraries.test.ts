/**
 * Libraries for Redis as the first examples of their documentation use them, against three real nodes.
 * docs/internals/tested-libraries.md has a table of how each ends; `UPDATE_GOLDEN=1 npm test --
 * test/integration/libraries` writes it anew.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { DevCluster, PATIENT } from '../support/dev-cluster.ts';
import { python } from '../support/python.ts';
import { RedisServer, redisServerVersion } from '../support/redis-server.ts';
import { rootDirectory } from '../../tidy/sources.ts';
import { caches } from './caches.ts';
import { type Example, REDIS_PY_VERSION, withTable } from './example.ts';
import { patterns } from './patterns.ts';
import { olderCaches } from './older-versions/caches.ts';
import { Application, sessions } from './sessions.ts';
import { transactions } from './transactions.ts';

const examples = [...sessions, ...caches, ...olderCaches, ...patterns, ...transactions];
const isMissing = ({ library }: Example) => library === 'redis-py' && python === undefined;

test('docs/internals/tested-libraries.md has the table of these examples', () => {
  const path = join(rootDirectory, 'docs/internals/tested-libraries.md');
  const page = readFileSync(path, 'utf8');
  const made = withTable(page, examples);
  if (process.env['UPDATE_GOLDEN'] === '1') writeFileSync(path, made);
  else expect(page).toBe(made);
});

test.runIf(process.env['CI'])('the table names the redis-py that is there where all tools must be', () => {
  const { stdout } = spawnSync(python as string, ['-c', 'import redis; print(redis.__version__)'], {
    encoding: 'utf8',
  });
  expect(stdout.trim()).toBe(REDIS_PY_VERSION);
});

describe('on three nodes', () => {
  let cluster: DevCluster;
  const server = {
    get port() {
      return cluster.port;
    },
    get otherPort() {
      return cluster.port + 1;
    },
  };

  beforeAll(async () => {
    cluster = await DevCluster.start(3, PATIENT);
  });
  afterAll(() => cluster?.stop());

  for (const example of examples) {
    const { library, does, failsWith, run } = example;
    test.skipIf(isMissing(example))(`${library}: ${does}: ${failsWith ?? 'works'}`, async () => {
      if (failsWith === undefined) await run(server);
      // Newer versions of redis-py have an error of their own for it: ClusterCrossSlotError.
      else await expect(run(server)).rejects.toThrow(new RegExp(failsWith, 'i'));
    });
  }

  test('connect-redis: a session outlives the node that took it', async () => {
    const [one, other] = await Promise.all([Application.start(cluster.port + 2), Application.start(cluster.port)]);
    try {
      const cookie = await one.login();
      process.kill(cluster.pid(3), 'SIGKILL');
      await expect.poll(() => other.visit('/', cookie)).toBe('ada');
    } finally {
      one.close();
      other.close();
    }
  });
});

describe('on a node with `--transactions per-slot`', () => {
  let cluster: DevCluster;

  beforeAll(async () => {
    cluster = await DevCluster.start(1, ['--transactions', 'per-slot']);
  });
  afterAll(() => cluster?.stop());

  test.each(examples.filter((example) => example.worksPerSlot && !isMissing(example)))(
    '$library: $does: works',
    ({ run }) => run({ port: cluster.port, otherPort: cluster.port }),
  );
});

describe.skipIf(redisServerVersion() === undefined)('on one Redis', () => {
  let redis: RedisServer;

  beforeAll(async () => {
    redis = await RedisServer.start();
  });
  afterAll(() => redis?.stop());

  test.each(examples.filter((example) => example.failsWith !== undefined && !isMissing(example)))(
    '$library: $does: works',
    ({ run }) => run({ port: redis.port, otherPort: redis.port }),
  );
});
