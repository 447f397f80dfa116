import { afterAll, beforeAll, expect, it } from 'vitest';
import { startSingleNode } from '../../../../test/integration/support/single-node.ts';
import { Channel } from '../../src/kvctl/transfer/channel.ts';
import { runAlone } from './run-kvctl.ts';

let node: Awaited<ReturnType<typeof startSingleNode>>;

beforeAll(async () => {
  node = await startSingleNode();
  const channel = await Channel.open({ host: '127.0.0.1', port: node.port, timeoutMs: 10_000 });
  await channel.send('ACL SETUSER app on >p +@all -kvd.stats -kvd.hot'.split(' '));
  channel.close();
});
afterAll(() => node.stop());

it.each(['top --count 1 --interval 10ms', 'hot'])('kvctl %s reports a missing right, not a dead node', async (line) => {
  const { exitCode, errors } = await runAlone({}, ...`-p ${node.port} --user app -a p ${line}`.split(' '));
  expect([exitCode, errors]).toEqual([1, [expect.stringContaining('NOPERM')]]);
});
