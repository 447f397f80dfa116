/** What `kvd autoscale` does when others change the cluster too, and when its provisioner fails. A node is played here: its answers are what counts. */
import { createServer, type Server, type Socket } from 'node:net';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { Autoscaler, stoppingLine } from '../../src/scaling/autoscale.ts';
import type { Provisioner } from '../../src/scaling/provisioners.ts';
import { resolveSettings } from '../../src/settings/config.ts';
import { autoscaleSettings } from '../../src/settings/settings.ts';

let node: Server;
let port: number;
let commands: string[];
let members: string[];
let change: { readonly state: 'staged'; readonly members: readonly { readonly id: string }[] } | undefined;
let refusal: string | undefined;
let onMeasure: () => void;
let cpu: { readonly cores: number; readonly limitCores: number | undefined };

const bulk = (value: unknown): string => {
  const text = typeof value === 'string' ? value : JSON.stringify(value);
  return `$${Buffer.byteLength(text)}\r\n${text}\r\n`;
};

function answer(words: string): string {
  const place = { host: '127.0.0.1', port };
  const all = members.map((id) => ({ id, ...place, state: 'alive', health: 'OK' }));
  if (words === 'KVD.CLUSTER STATUS') return bulk({ epoch: 1, replicas: 1, members: all, change, applicants: [] });
  if (words === 'KVD.CLUSTER LEAVE auto-1') change = { state: 'staged', members: [{ id: 'node-1' }] };
  if (words === 'KVD.CLUSTER ABORT') change = undefined;
  if (words === 'KVD.CLUSTER COMMIT') {
    if (refusal !== undefined) return refusal;
    [members, change] = [['node-1'], undefined];
  }
  if (words === 'KVD.MEMBERS') return bulk(all);
  if (words === 'KVD.STATS') {
    onMeasure();
    return bulk({
      engine: { tableBytes: 1, spaceFreeBytes: 1000 },
      clients: { commandsProcessed: 1 },
      cpuLimitCores: cpu.limitCores,
    });
  }
  if (words === 'INFO cpu')
    return bulk(`used_cpu_sys:0.1\r\nused_cpu_user:${(cpu.cores * performance.now()) / 1000}\r\n`);
  return words.startsWith('HELLO') || words.startsWith('LATENCY') ? '%0\r\n' : '+OK\r\n';
}

beforeEach(async () => {
  [commands, members, change, onMeasure] = [[], ['node-1', 'auto-1'], undefined, () => {}];
  refusal = undefined;
  cpu = { cores: 0, limitCores: undefined };
  node = createServer((socket: Socket) => {
    socket.on('error', () => {});
    // One command is under way at a time.
    socket.on('data', (bytes) => {
      const words = bytes
        .toString()
        .split('\r\n')
        .filter((_, i) => i > 0 && i % 2 === 0)
        .join(' ');
      commands.push(words);
      socket.write(answer(words));
    });
  });
  await new Promise<void>((resolve) => void node.listen(0, '127.0.0.1', resolve));
  port = (node.address() as { readonly port: number }).port;
});
afterEach(() => void node.close());

async function scale(
  provisioner: Partial<Provisioner>,
  stopping: AbortController,
  report: (line: string) => void = () => {},
): Promise<void> {
  const settings = resolveSettings(autoscaleSettings, {
    environment: {},
    flags: {
      ...{ join: `127.0.0.1:${port}`, nodesMin: 1, nodesMax: 3, interval: '10ms', coolDown: '1ms' },
    },
  });
  await new Autoscaler(settings, provisioner as Provisioner, report, stopping.signal).run();
}

test('a node is added when members with a small quota have used it up', async () => {
  cpu = { cores: 0.01, limitCores: 0.01 };
  const lines: string[] = [];
  const stopping = new AbortController();
  await scale({ add: async () => {} }, stopping, (line) => lines.push(line) > 1 && stopping.abort());
  expect(lines[1]).toMatch(/^one more node is wanted: the cluster uses \d+ % of its capacity/);
});

test('a node that could not be removed is removed later (its machine was forgotten)', async () => {
  const removals: string[] = [];
  const stopping = new AbortController();
  const remove = async (id: string): Promise<void> => {
    removals.push(id);
    if (removals.length === 1) throw new Error('the machine does not answer');
    stopping.abort();
  };
  await scale({ remove }, stopping);
  expect(removals).toEqual(['auto-1', 'auto-1']);
});

test('a change that an operator stages while the load is measured is left to him (it was committed)', async () => {
  onMeasure = () => (change = { state: 'staged', members: [{ id: 'node-1' }] });
  const stopping = new AbortController();
  await scale({}, stopping, (line) => line.includes('staged') && stopping.abort());
  expect(commands.filter((words) => /LEAVE|COMMIT/.test(words))).toEqual([]);
});

test('what it has staged and could not begin is withdrawn, and tried again (its own change stopped it for good)', async () => {
  refusal = '-ERR kvd: 2 of 3 members must agree\r\n';
  const stopping = new AbortController();
  const report = (line: string): void => {
    if (line.includes('withdrawn')) refusal = undefined;
    if (line.startsWith('auto-1 leaves')) stopping.abort();
  };
  await scale({ remove: async () => {} }, stopping, report);
  const steps = commands.filter((words) => /LEAVE|COMMIT|ABORT/.test(words)).map((words) => words.split(' ')[1]);
  expect(steps).toEqual(['LEAVE', 'COMMIT', 'ABORT', 'LEAVE', 'COMMIT']);
});

test('a change of its own nodes that an earlier run has left behind is withdrawn, and none of other nodes', async () => {
  const staged = async (ids: readonly string[]): Promise<readonly string[]> => {
    [commands, change] = [[], { state: 'staged', members: ids.map((id) => ({ id })) }];
    const stopping = new AbortController();
    await scale({}, stopping, (line) => /withdrawn|staged: commit/.test(line) && stopping.abort());
    return commands.filter((words) => words.includes('ABORT'));
  };
  expect(await staged(['node-1', 'auto-1', 'auto-2'])).toHaveLength(1);
  expect(await staged(['node-1', 'auto-1', 'node-2'])).toEqual([]);
  expect(await staged(['auto-1'])).toEqual([]);
});

test('a stop says which nodes stop with the autoscaler', () => {
  expect(stoppingLine('SIGINT', [])).toBe('stopping (SIGINT)');
  expect(stoppingLine('SIGINT', ['auto-1', 'auto-2'])).toMatch(/its nodes: auto-1, auto-2\. They stay members/);
});
