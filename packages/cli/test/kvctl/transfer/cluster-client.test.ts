import { expect, onTestFinished, test } from 'vitest';
import { ClusterClient } from '../../../src/kvctl/transfer/cluster-client.ts';
import { bulk, startRespServer } from '../resp-server.ts';

test('work moves on from a node that answers, but is cut off from the majority', async () => {
  const serving = await startRespServer({ PING: '+PONG\r\n', DBSIZE: ':7\r\n' });
  const members = [{ id: 'b', host: '127.0.0.1', port: serving.port, state: 'up', health: 'OK' }];
  const cutOff = await startRespServer({
    PING: '+PONG\r\n',
    'KVD.MEMBERS': bulk(JSON.stringify(members)),
    DBSIZE: '-CLUSTERDOWN kvd: no leader\r\n',
  });
  const client = await ClusterClient.open({ host: '127.0.0.1', port: cutOff.port, timeoutMs: 5000 });
  onTestFinished(async () => {
    client.close();
    await Promise.all([serving.stop(), cutOff.stop()]);
  });
  expect([await client.keyCount([0]), await client.keyCount([0])]).toEqual([7, 7]);
  expect(cutOff.asked.filter((line) => line === 'DBSIZE')).toHaveLength(1);
});
