/** @kvd/embedded in a user's tests: three clients under Vitest, Jest and `node --test`, with fake timers. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { User } from './user.ts';

/** They are installed into the user's project, so that the lockfile needs no Jest. Jest cannot require connect-redis 11. */
export const RUNNERS_AND_CLIENTS = [
  ...['vitest@5.1.2', 'jest@30.5.2', 'bullmq@6.9.14', 'ioredis@6.2.0'],
  ...['redis@6.4.0', 'connect-redis@9.0.0', 'express-session@1.19.0'],
];

const TESTS = `
let kvd;
let client;
beforeAll(async () => {
  useFakeTimers();
  kvd = await open();
  client = await createClient({ url: kvd.url }).connect();
});
beforeEach(() => kvd.reset());
afterAll(async () => {
  await client.close();
  await kvd.close();
});

test('BullMQ', async () => {
  const connection = new Redis(kvd.url, { maxRetriesPerRequest: null });
  const worker = new Worker('mail', async (job) => job.data.to, { connection });
  const completed = new Promise((resolve) => worker.once('completed', resolve));
  await new Queue('mail', { connection }).add('welcome', { to: 'ada' });
  assert.equal((await completed).returnvalue, 'ada');
  await worker.close();
  await connection.quit();
});

test('connect-redis', async () => {
  const store = new RedisStore({ client, ttl: 60 });
  await store.set('7', { cookie: {}, user: 'ada' });
  assert.equal((await store.get('7')).user, 'ada');
  await kvd.advance(60_000);
  assert.equal(await store.get('7'), null);
});

test('JSON', async () => {
  assert.equal(await client.dbSize(), 0);
  await client.json.set('cart', '$', { items: ['tea'] });
  await client.json.arrAppend('cart', '$.items', 'books');
  assert.equal((await client.json.get('cart')).items.join(), 'tea,books');
  assert.equal(Date.now(), 0, 'the timers are not fake');
});
`;
const LIBRARIES = { Redis: 'ioredis', 'Queue, Worker': 'bullmq', createClient: 'redis', RedisStore: 'connect-redis' };
const FAKED = "['Date', 'setTimeout', 'clearTimeout', 'setInterval', 'clearInterval']";

/** `folder` has the package and RUNNERS_AND_CLIENTS. `nodes` are the folders of the Node.js programs to try. */
export async function expectWorkingRunners(folder: string, name: string, nodes: readonly string[]): Promise<void> {
  const all = Object.entries({ ...LIBRARIES, open: name, 'strict as assert': 'node:assert' });
  const imports = all.map(([names, from]) => `import { ${names} } from '${from}';`).join('\n');
  const requires = all
    .map(([names, from]) => `const { ${names.replace(' as', ':')} } = require('${from}');`)
    .join('\n');
  const files = {
    'vitest.test.mjs': `${imports}
import { afterAll, beforeAll, beforeEach, test, vi } from 'vitest';
const useFakeTimers = () => vi.useFakeTimers({ now: 0, toFake: ${FAKED} });`,
    'jest.test.cjs': `${requires}
const useFakeTimers = () => jest.useFakeTimers({ now: 0, doNotFake: ['setImmediate', 'nextTick', 'queueMicrotask'] });`,
    'node.test.mjs': `${imports}
import { after as afterAll, before as beforeAll, beforeEach, mock, test } from 'node:test';
const useFakeTimers = () => mock.timers.enable({ now: 0, apis: ['Date', 'setTimeout', 'setInterval'] });`,
  };
  for (const [file, head] of Object.entries(files)) writeFileSync(join(folder, file), head + TESTS);
  for (const node of nodes) {
    const user = new User(folder, [node, join(folder, 'node_modules/.bin')]);
    const vitest = await user.run(
      'vitest',
      'run',
      '--no-color',
      '--testTimeout=60000',
      '--hookTimeout=60000',
      'vitest.test.mjs',
    );
    assert.match(vitest, /Tests +3 passed/);
    assert.doesNotMatch(vitest, /close timed out|Unhandled/);
    const jest = await user.run('jest', '--testTimeout=60000', '--transform={}', '--testRegex=jest.test.cjs');
    assert.match(jest, /Tests: +3 passed/);
    assert.doesNotMatch(jest, /did not exit/);
    assert.match(await user.run('node', '--test', 'node.test.mjs'), /pass 3/);
  }
}
