/** Users are the same on all members, whichever of them was away. */
import { expect, test } from 'vitest';
import { Client } from '../client.ts';
import { DriverCluster } from '../driver-cluster.ts';

test('a change needs a majority, and builds on the changes that its node has missed', async () => {
  const cluster = await DriverCluster.start(3);
  const [a, b, c] = cluster.rowOf('k');
  const [atA, atB, atC] = [a, b, c].map((id) => new Client(cluster, id));
  expect(atA.run('ACL', 'SETUSER', 'app', 'on', '>old', '+get')).toBe('OK');
  expect(atC.run('AUTH', 'app', 'old')).toBe('OK');

  cluster.split([a, b], [c]);
  expect(atA.run('ACL', 'SETUSER', 'app', '<old', '>new')).toBe('OK');
  expect(atC.run('ACL', 'SETUSER', 'other', 'on')).toMatch(/^Error: CLUSTERDOWN .* majority .* nothing was changed/);

  cluster.split([a], [b, c]);
  expect(atC.run('ACL', 'SETUSER', 'app', '+set')).toBe('OK');
  cluster.heal();
  cluster.advance(5000);
  for (const client of [atA, atB, atC]) {
    expect(client.run('ACL', 'LIST')).toEqual([
      expect.stringMatching(/^user app on sanitize-payload #\w+ resetchannels -@all \+get \+set$/),
      expect.stringMatching(/^user default/),
    ]);
    expect(client.run('AUTH', 'app', 'old')).toMatch(/WRONGPASS/);
    expect(client.run('AUTH', 'app', 'new')).toBe('OK');
  }
});
