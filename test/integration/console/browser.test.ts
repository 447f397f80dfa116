/** One visit to the console in Chromium, against three real nodes. CONSOLE_SCREENSHOTS names a folder for pictures. */
import { join } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { type Connection, connect } from '../../../packages/cli/src/kvctl/connection.ts';
import { DevCluster, PATIENT } from '../support/dev-cluster.ts';
import { fromSources, Program } from '../support/program.ts';

const PASSWORD = 'console-test';
const MARKUP = '<img src=x onerror=alert(1)>';
const { CONSOLE_SCREENSHOTS, CHROMIUM = '/usr/bin/chromium' } = process.env;

let cluster: DevCluster;
let browser: Browser;
let page: Page;
let client: Connection;
const surprises: string[] = [];

const card = (name: string) => page.getByRole('region', { name, exact: true });
const see = (name: string, text: string | RegExp) => card(name).getByText(text).first().waitFor();
const press = (role: 'button' | 'link', name: string) => page.getByRole(role, { name, exact: true }).press('Enter');
const listed = (key: string) => card('Search').getByTitle(key, { exact: true });
const send = (line: string) => client.command(...line.split(' '));

async function logIn(user: string, password: string): Promise<void> {
  await page.getByLabel('User').fill(user);
  await page.getByLabel('Password').fill(password);
  await page.keyboard.press('Enter');
}

async function openKey(key: string): Promise<void> {
  await page.getByLabel('Key, prefix or pattern').fill(key);
  await press('button', 'Open key');
  await page.getByRole('heading', { name: key }).waitFor();
}

async function search(text: string): Promise<void> {
  await page.getByLabel('Key, prefix or pattern').fill(text);
  await press('button', 'Search');
}

async function screenshot(name: string): Promise<void> {
  if (CONSOLE_SCREENSHOTS === undefined) return;
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: join(CONSOLE_SCREENSHOTS, `${name}-${colorScheme}.png`), fullPage: true });
  }
}

beforeAll(async () => {
  await import('../../../packages/cli/web/build.ts');
  cluster = await DevCluster.start(3, [
    ...PATIENT,
    '--requirepass',
    PASSWORD,
    '--restart-delay',
    '600s',
    '--consistent-databases',
    '1',
  ]);
  client = await connect({ host: '127.0.0.1', port: cluster.port, password: PASSWORD, timeoutMs: 30_000 });
  const address = (await cluster.program.line('Web console: ')).replace('Web console: ', '');
  browser = await chromium.launch({ executablePath: CHROMIUM });
  page = await browser.newPage({ viewport: { width: 1400, height: 900 } });
  page.on('dialog', (dialog) => surprises.push(`dialog: ${dialog.message()}`));
  page.on('pageerror', (error) => surprises.push(error.message));
  page.on('console', (message) => message.text().includes('Content Security') && surprises.push(message.text()));
  page.on('request', (request) => request.url().startsWith(address) || surprises.push(request.url()));
  await page.goto(address);
});

afterAll(async () => {
  client?.close();
  await browser?.close();
  await cluster?.stop();
  expect(surprises).toEqual([]);
});

test('the cluster is shown only after a login', async () => {
  await logIn('', 'wrong');
  expect(await page.getByRole('alert').textContent()).toContain('password is wrong');
  expect(await page.content()).not.toContain('node-1');
  await screenshot('login');
  await logIn('', PASSWORD);
  await see('Health', 'All is well');
  await see('Ring', '16,384 copies');
  await see('Databases', /^node-\d$/);
});

test('two siblings are resolved with the keyboard', async () => {
  for (const value of ['apples, bread', 'apples, cheese']) await client.kvd.put('shop:cart', value, { w: 3 });
  await press('link', 'Keys');
  await listed('shop:cart').press('Enter');
  await see('Siblings', 'apples, cheese');
  expect(await card('Replicas').getByText('apples, bread').count()).toBe(3);
  await press('button', 'Run and trace');
  await see('Trace', 'read: ok');
  await page.getByRole('radio', { name: 'apples, bread' }).press('Space');
  await screenshot('key');
  await press('button', 'Resolve');
  await page.getByText('The siblings were resolved').waitFor();
  expect((await client.kvd.get('shop:cart')).values.map(String)).toEqual(['apples, bread']);
});

test('the health card leads to the conflicts, and writes behind a delete can be kept or dropped', async () => {
  for (const key of ['kept', 'dropped']) {
    const seen = String(await client.command('KVD.PUT', key, 'old'));
    await client.command('KVD.PUT', key, `${key} in secret`);
    await client.command('KVD.WITH', 'W', '3', 'KVD.DEL', key, 'CONTEXT', seen);
  }
  await press('link', 'Cluster');
  await see('Health', 'Unresolved conflicts');
  await screenshot('conflict-count');
  await press('link', 'Resolve 2 conflicts in database 0');
  await see('Search', '2 keys');
  for (const [key, choice] of [
    ['kept', 'kept in secret'],
    ['dropped', 'Delete the key'],
  ] as const) {
    await listed(key).press('Enter');
    await see('Siblings', `${key} in secret`);
    await page.getByRole('radio', { name: choice }).press('Space');
    await screenshot('conflict');
    await press('button', 'Resolve');
    await listed(key).waitFor({ state: 'detached' });
  }
  await see('Search', 'No conflicts match.');
  expect([String(await send('GET kept')), (await client.kvd.get('dropped')).values]).toEqual(['kept in secret', []]);
  await page.getByLabel('Show').selectOption('All keys');
  await listed('kept').waitFor();
});

test('markup in a key and its value stays text', async () => {
  await client.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
  await Promise.all(Array.from({ length: 60 }, () => send('GET older')));
  await client.command('SET', MARKUP, Buffer.from(`${MARKUP}\xff`, 'latin1'));
  await client.command('CONFIG', 'SET', 'slowlog-log-slower-than', '10000000');
  await Promise.all(Array.from({ length: 100 }, () => client.command('GET', MARKUP)));
  await press('link', 'Activity');
  await see('Slow log', MARKUP);
  await see('Slow log', 'the newest 50 entries');
  await screenshot('activity');
  await press('link', MARKUP);
  await see('Value', `${MARKUP}\\xff`);
  await see('Search', MARKUP);
  expect(await page.locator('main img').count()).toBe(0);
});

test('a list in a consistent database is shown in pages', async () => {
  await client.command('SELECT', '1');
  await client.command('RPUSH', 'jobs', ...Array.from({ length: 60 }, (_, i) => `job ${i}`));
  await client.command('SELECT', '0');
  await page.getByLabel('Database').selectOption('1');
  await listed('jobs').press('Enter');
  await see('Value', 'job 49');
  await press('button', 'Next');
  await see('Value', 'job 59');
  await see('Replicas', 'leader');
});

test('Edit refuses a list element that has moved', async () => {
  await page.getByLabel('Database').selectOption('0');
  await send('RPUSH queue a b c');
  await openKey('queue');
  await see('Value', '3 items');
  await send('LPOP queue');
  await press('button', 'Edit 1');
  await page.getByRole('dialog').getByText('has changed').waitFor();
  expect(await page.getByRole('button', { name: 'Replace value' }).isDisabled()).toBe(true);
  await press('button', 'Cancel');
  await page.locator('dialog').waitFor({ state: 'detached' });
});

test("each sibling's deadline is shown, and the user chooses one", async () => {
  await client.kvd.put('token', 'short-lived', { w: 3, ex: 500 });
  await client.kvd.put('token', 'lasting', { w: 3 });
  await openKey('token');
  await page.getByRole('radio', { name: /lasting No expiry/ }).waitFor();
  await page.getByRole('radio', { name: /short-lived Expires/ }).press('Space');
  await screenshot('deadlines');
  await page.getByLabel('Expiry of the result').selectOption('No expiry');
  await press('button', 'Resolve');
  await page.getByText('The siblings were resolved').waitFor();
  expect([String(await send('GET token')), await send('TTL token')]).toEqual(['short-lived', -1]);
});

test('a string that is shortened from its second page shows its new value', async () => {
  await client.command('SET', 'article', 'x'.repeat(40_000));
  await openKey('article');
  await press('button', 'Next');
  await see('Value', 'Page 2');
  await press('button', 'Edit');
  await page.getByLabel('New value').fill('in brief');
  await press('button', 'Replace value');
  await page.getByText('The value was replaced').waitFor();
  await see('Value', 'in brief');
});

test('a long value leaves the name of its field on one line', async () => {
  await client.command('HSET', 'product', 'description', 'lorem ipsum '.repeat(60), 'id', '7');
  await openKey('product');
  const heightOf = async (name: string) => (await card('Value').getByText(name, { exact: true }).boundingBox())?.height;
  expect(await heightOf('description')).toBe(await heightOf('id'));
  await screenshot('long-field');
});

test('a standby shows its role and lag, and offers no change', async () => {
  for (const database of [3, 4]) await send(`KVD.DATABASE SET ${database} CONSISTENT`);
  for (const line of ['KVD.DATABASE HISTORY 3 KEEP 3600000', 'SELECT 3', 'HSET copied a 1', 'SELECT 0'])
    await send(line);
  const source = `redis://:${PASSWORD}@127.0.0.1:${cluster.port}/3`;
  const login = ['-p', `${cluster.port}`, '-a', PASSWORD];
  const follower = new Program([...fromSources.kvctl, ...login, '-n', '4', 'standby', 'follow', source]);
  onTestFinished(() => void follower.child.kill('SIGKILL'));
  await press('link', 'Cluster');
  await card('Databases')
    .getByRole('row', { name: /db3 consistent primary with change log/ })
    .waitFor();
  await card('Databases')
    .getByRole('row', { name: /db4 consistent standby, [\d.]+ s behind/ })
    .waitFor();
  await screenshot('standby');
  for (const node of [1, 2])
    expect((await cluster.kvctl(node, '-a', PASSWORD, 'database', 'list')).output).toMatch(
      /^3 .* primary with change log\n4 .* standby, [\d.]+ s behind$/m,
    );
  await press('link', 'db4');
  await openKey('copied');
  await see('Value', 'standby, read-only');
  expect(await card('Value').getByRole('button').count()).toBe(0);
  follower.child.kill('SIGKILL');
  await follower.ended;
  await send('KVD.DATABASE ROLE 4 PRIMARY');
  await search('');
});

test('a key among 300 000 is found, edited, expired and deleted', async () => {
  for (let batch = 0; batch < 300; batch++) {
    const prefix = `${['user', 'session', 'cache:page'][batch % 3]}:{${batch}}`;
    await client.command('MSET', ...Array.from({ length: 1000 }, (_, i) => [`${prefix}:${i}`, 'x']).flat());
  }
  const key = 'shop:order:1042';
  await send(`SET ${key} {"id":9007199254740993,"state":"open"} EX 86400`);
  await page.getByLabel('Database').selectOption('0');
  await see('Search', /^[\d,]{5,} keys so far/);
  await card('Search')
    .getByRole('button', { name: /^user:/ })
    .press('Enter');
  await screenshot('many');
  await search(key);
  await listed(key).getByText('24 h').click();
  await see('Value', '"id": 9007199254740993,');

  await press('button', 'Edit');
  await page.getByLabel('New value').fill('{"state":\n"paid"}');
  await send(`SET ${key} cancelled KEEPTTL`);
  await press('button', 'Replace value');
  await page.getByRole('dialog').getByText('has changed').waitFor();
  expect(await page.getByLabel('New value').inputValue()).toContain('paid');
  await screenshot('edit');
  await press('button', 'Cancel');
  await page.locator('dialog').waitFor({ state: 'detached' });
  await press('button', 'Edit');
  expect(await page.getByLabel('New value').inputValue()).toBe('cancelled');
  await page.getByLabel('New value').fill('{"state":\n"paid"}');
  await press('button', 'Replace value');
  await see('Value', '"state": "paid"');
  await see('Value', 'expires in 24 h');
  expect(String(await send(`GET ${key}`))).toBe('{"state":\n"paid"}');

  await press('button', 'Expire');
  await page.getByLabel('Time to live').fill('7d');
  await press('button', 'Set expiry');
  await listed(key).getByText('7 d').waitFor();

  await press('button', 'Delete');
  await page.getByRole('dialog').getByText(key).waitFor();
  expect(await send(`EXISTS ${key}`)).toBe(1);
  await screenshot('delete');
  await press('button', 'Delete key');
  await see('Value', 'does not exist');
  await listed(key).getByText('deleted').waitFor();
  expect(await send(`EXISTS ${key}`)).toBe(0);
});

test('a prefix leads to field deadlines and stream groups', async () => {
  for (const line of [
    'HSET shop:customer:7 name Ada coupon SPRING address {"city":"London","lines":["Flat-2"]}',
    'HEXPIRE shop:customer:7 10800 FIELDS 1 coupon',
    'HSET shop:customer:12 name Grace',
    'SET shop:lock worker-1 EX 600',
    'ZADD shop:bestsellers 31 apples 12 bread',
    'XADD shop:events 1-0 order 1042',
    'XADD shop:events 2-0 order 1043',
    'XGROUP CREATE shop:events billing 0',
    'XREADGROUP GROUP billing worker COUNT 1 STREAMS shop:events >',
  ])
    await send(line);
  await search('shop:');
  await see('Search', /^6 keys$/);
  await press('button', 'customer: 2 keys');
  await listed('shop:customer:7').getByText('3 items').click();
  await see('Value', /^3 h$/);
  await see('Value', '"city": "London"');
  await screenshot('keys');
  await listed('shop:events').press('Enter');
  await card('Consumer groups').getByRole('row', { name: 'billing 1 1 1 1-0' }).waitFor();
  await screenshot('stream');
  await press('button', 'Delete 2-0');
  await press('button', 'Delete element');
  await see('Value', '1 item,');
});

test('resources and the age of the last backup are shown', async () => {
  await press('link', 'Cluster');
  await card('Resources')
    .getByRole('row', { name: /node-2 [\d.,]+ .iB \d+ MiB of 512 MiB \d\S+ never/ })
    .waitFor();
  expect(await cluster.kvctl(1, '-a', PASSWORD, 'backup', join(cluster.data, 'backups'))).toMatchObject({ code: 0 });
  await see('Resources', /\d s ago/);
});

test("a cache's size, limit, policy, hits and evictions are shown", async () => {
  const limit = 'database set 2 --max-bytes 1MiB --evict lru'.split(' ');
  expect(await cluster.kvctl(1, '-a', PASSWORD, ...limit)).toMatchObject({ code: 0 });
  await send('SELECT 2');
  for (let i = 0; i < 150; i++) await client.command('SET', `page:${i}`, Buffer.alloc(10_000));
  for (let i = 0; i < 150; i++) await send(`GET page:${i}`);
  await send('SELECT 0');
  await card('Databases')
    .getByRole('row', { name: /db2 .*iB 1 MiB allkeys-lru [1-9]\d* \([\d.]+ %\) [1-9]/ })
    .waitFor();
});

test('the shards of a database are drawn, counted in the metrics, and named for a key', async () => {
  for (const line of ['KVD.DATABASE SET 9 CONSISTENT SHARDS 32', 'SELECT 9', 'SET foo bar', 'SELECT 0'])
    await send(line);
  await see('Databases', 'consistent, 32 shards');
  await expect.poll(() => card('Shards of db9').locator('rect').count(), { timeout: 20_000 }).toBe(3 * 32);
  await screenshot('shards');
  const metrics = await (await fetch(new URL('/metrics', page.url()))).text();
  expect(metrics).toMatch(/^kvd_database_shards\{.*database="9".*\} 32$/m);
  await press('link', 'db9');
  await openKey('foo');
  await page.getByText('the voters of shard 23').waitFor();
  await press('link', 'Cluster');
});

test('the page says when its node stops answering, and links to the others', async () => {
  await see('Health', 'All is well');
  process.kill(cluster.pid(1), 'SIGSTOP');
  try {
    await page.getByText('node-1 has stopped answering').waitFor({ timeout: 8000 });
    expect(await page.content()).not.toContain('All is well');
    const link = page.getByRole('alert').getByRole('link', { name: 'node-2' });
    expect(await link.getAttribute('href')).toBe(`http://127.0.0.1:${cluster.port + 20_001}/#cluster`);
    await screenshot('silent');
  } finally {
    process.kill(cluster.pid(1), 'SIGCONT');
  }
  await see('Health', 'All is well');
});

test('a killed node is shown with its hints', async () => {
  await press('link', 'Cluster');
  process.kill(cluster.pid(3), 'SIGKILL');
  await see('Health', '2 of 3 members up');
  await Promise.all(Array.from({ length: 30 }, (_, i) => client.command('SET', `order:${i}`, 'paid')));
  await see('Members', /slots for node-3/);
  await see('Health', 'wait here as hints');
  await see('Ring', 'down');
  await screenshot('cluster');
});

test('a user is refused a key without the right, and is logged out when deleted', async () => {
  await client.command('SET', 'salaries', 'confidential');
  await client.command('ACL', 'SETUSER', 'shop', 'on', '>secret', '~shop:*', '+@all', '-@admin', '-@dangerous');
  await press('button', 'Log out');
  await logIn('shop', 'secret');
  await press('link', 'Keys');
  await openKey('shop:cart');
  await see('Value', 'apples');
  await openKey('salaries');
  for (const name of ['Value', 'Replicas']) await see(name, 'NOPERM');
  expect(await page.content()).not.toContain('confidential');
  await screenshot('refused');
  await client.command('ACL', 'DELUSER', 'shop');
  await press('button', 'Refresh');
  await page.getByLabel('Password').waitFor();
});

test('after a restart of its node, a tab shows the login form', async () => {
  await logIn('', PASSWORD);
  await page.getByRole('button', { name: 'Log out' }).waitFor();
  // A node that has restarted knows no token, and serves no command at first.
  await page.route('**/api/session', (route) => route.fulfill({ status: 503, body: 'the node is starting' }), {
    times: 2,
  });
  await page.route('**/api/pulse', (route) => route.fulfill({ status: 401, body: 'the login has ended' }), {
    times: 1,
  });
  await page.getByText('the node is starting').waitFor();
  await page.getByLabel('Password').waitFor();
});

test('a login ends when the user is idle, although the page polls', async () => {
  const other = await DevCluster.start(1, ['--requirepass', PASSWORD, '--console-idle-ms', '3s']);
  onTestFinished(() => other.stop());
  page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${other.port + 20_000}/`);
  await logIn('', PASSWORD);
  await page.getByRole('button', { name: 'Log out' }).waitFor();
  await page.getByText('login has ended').waitFor();
});
