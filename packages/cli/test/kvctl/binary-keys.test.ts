import { afterAll, beforeAll, expect, it } from 'vitest';
import { startSingleNode } from '../../../../test/integration/support/single-node.ts';
import { Channel } from '../../src/kvctl/transfer/channel.ts';
import { runAlone } from './run-kvctl.ts';

/** Decoded as UTF-8, these two are the same text. */
const KEYS = [Buffer.from('id:\xff', 'latin1'), Buffer.from('id:\x80', 'latin1')];
let node: Awaited<ReturnType<typeof startSingleNode>>;
const output = async (...args) => (await runAlone({}, '-p', `${node.port}`, ...args)).output;

beforeAll(async () => {
  node = await startSingleNode();
  const channel = await Channel.open({ host: '127.0.0.1', port: node.port, timeoutMs: 10_000 });
  for (const key of KEYS) await Promise.all(Array.from({ length: 32 }, () => channel.send(['SET', key, 'v'])));
  channel.close();
});
afterAll(() => node.stop());

it('kvctl hot --json keeps the bytes of keys that are not UTF-8', async () => {
  const { keys } = JSON.parse((await output('hot', '--json'))[0]);
  expect(keys.map(({ keyBase64 }) => keyBase64).sort()).toEqual(KEYS.map((key) => key.toString('base64')).sort());
});

it('kvctl hot leaves out the keys of other databases if one is named', async () => {
  expect(await output('hot', '-n', '2')).toEqual(['no keys were requested']);
});

it.each(['hot', 'scan'])('kvctl %s escapes bytes that are not UTF-8', async (command) => {
  const names = (await output(command)).flatMap((line) => /^id:\S+/.exec(line) ?? []);
  expect(names.sort()).toEqual(['id:\\x80', 'id:\\xff']);
});
