/** A cluster for tests of size limits. Database 1 is consistent. Keys begin with u: see key-names.ts. */
import { expect } from 'vitest';
import type { Settings } from '../../swarm.ts';
import { textOf } from '../../workloads/kind.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

/** A command, as its arguments or with spaces between them. */
export type Line = string | readonly string[];

/** With its key, a value counts about 1000 bytes. */
const VALUE = 'v'.repeat(930);
export const names = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `u${prefix}${i}`);
export const sets = (keys: readonly string[], options = ''): string[] =>
  keys.map((key) => `SET ${key} ${VALUE}${options}`);

export async function start(database: number, settings: Partial<Settings> = {}, seed = 1) {
  const scenario = await DatabaseScenario.start(
    {
      nodes: 3,
      n: 3,
      r: 2,
      w: 2,
      mode: 'sloppy',
      datacenters: undefined,
      ...settings,
    },
    seed,
  );
  const { machines } = scenario.cluster;
  await scenario.wait(3000);
  const open = async (lines: readonly Line[], machine = scenario.cluster.up[0], protocol = 2) => {
    const socket = scenario.open(machine);
    Object.assign(socket.session, { database, protocol });
    socket.send(...lines.map((line) => (typeof line === 'string' ? line.split(' ') : line)));
    await scenario.until(() => socket.received.length >= lines.length);
    return socket.received;
  };
  const say = async (...lines: readonly Line[]) => textOf((await open(lines)).at(-1));
  const size = async () => {
    await scenario.wait(1500);
    return Number(/used_memory_dataset:(\d+)/.exec(await say('INFO memory'))[1]);
  };
  const count = async (keys: readonly string[]) => Number(await say(`EXISTS ${keys.join(' ')}`));
  const limit = async (bytes: number | string, policy: string) =>
    expect(await say(`CONFIG SET maxmemory ${bytes} maxmemory-policy ${policy}`)).toContain('OK');
  return { scenario, machines, open, say, size, count, limit };
}
