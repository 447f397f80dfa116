/** One visit to the console in Chromium, against three real nodes. CONSOLE_SCREENSHOTS names a folder for pictures. */
import { join } from 'node:path';
import { type Browser, chromium, type Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Connection, connect } from '../../../packages/cli/src/kvctl/connection.ts';
import { DevCluster, PATIENT } from '../support/dev-cluster.ts';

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

async function logIn(user: string, password: string): Promise<void> {
  await page.getByLabel('User').fill(user);
  await page.getByLabel('Password').fill(password);
  await page.keyboard.press('Enter');
}

async function openKey(key: string): Promise<void> {
  await page.getByLabel('Pattern or key').fill(key);
  await press('button', 'Open key');
  await page.getByRole('heading', { name: key }).waitFor();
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
  await press('link', 'shop:cart');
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

test('markup in a key and its value stays text', async () => {
  await client.command('CONFIG', 'SET', 'slowlog-log-slower-than', '0');
  await client.command('SET', MARKUP, Buffer.from(`${MARKUP}\xff`, 'latin1'));
  await client.command('CONFIG', 'SET', 'slowlog-log-slower-than', '10000000');
  await Promise.all(Array.from({ length: 100 }, () => client.command('GET', MARKUP)));
  await press('link', 'Activity');
  await see('Slow log', MARKUP);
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
  await press('link', 'jobs');
  await see('Value', 'job 49');
  await press('button', 'Next');
  await see('Value', 'job 59');
  await see('Replicas', 'leader');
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
