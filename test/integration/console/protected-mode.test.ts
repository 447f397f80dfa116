/** A real node whose console connections report the address that the test chooses. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createConsole } from '../../../packages/cli/src/console/server.ts';
import type { NodeSettings } from '../../../packages/cli/src/settings/settings.ts';
import { KvdNode } from '../../../packages/node/src/node.ts';
import { connectInProcess } from '../../../packages/node/src/runtime/real/node-network.ts';
import { createRealRuntime } from '../../../packages/node/src/runtime/real/real-runtime.ts';
import { freeBasePort } from '../support/free-ports.ts';

test('without a password, the console serves only browsers on loopback', async () => {
  const settings = { id: 'a', host: '127.0.0.1', port: await freeBasePort(1) };
  const dataDirectory = mkdtempSync(join(tmpdir(), 'kvd-console-'));
  const runtime = createRealRuntime({ logLevel: 'error' });
  const node = new KvdNode({ ...settings, dataDirectory, initialMembers: `a=127.0.0.1:${settings.port}` }, runtime);
  onTestFinished(async () => {
    await node.stop();
    await runtime.tasks.close();
    rmSync(dataDirectory, { recursive: true });
  });
  const from = (remoteAddress: string) =>
    createConsole(settings as NodeSettings)({
      method: 'POST',
      path: '/console/api/cluster',
      headers: { host: 'localhost', 'content-type': 'application/json', 'content-length': '2' },
      remoteAddress,
      isSecure: false,
      text: async () => '{}',
      connect: () => connectInProcess({ remoteAddress }, (socket) => node.acceptClient(socket)),
    });
  expect(await from('127.0.0.1:1')).toMatchObject({ status: 503, body: expect.stringContaining('starting') });
  await node.start();
  expect(await from('127.0.0.1:1')).toMatchObject({ status: 200 });
  expect(await from('192.0.2.1:1')).toMatchObject({ status: 403, body: expect.stringContaining('protected mode') });
  await expect.poll(() => node.metricSources()?.clients.size).toBe(0);
});
