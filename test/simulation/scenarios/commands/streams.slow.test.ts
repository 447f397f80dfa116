/**
 * Streams in a simulated cluster, in which several coordinators add entries and serve one consumer group. The simulator
 * takes keys that begin with `u` for collections.
 */
import { afterEach, expect, test } from 'vitest';
import type { Machine } from '../../world/cluster.ts';
import { Scenario } from '../scenario.ts';

type Entries = readonly (readonly [id: string, fields: readonly string[]])[];

/** While the last ID is in the future, every coordinator adds in that same millisecond. */
const FUTURE_MS = '9000000000000';

let scenario: Scenario;
afterEach(() => scenario.end());

function plain(reply: unknown): unknown {
  if (reply instanceof Uint8Array) return Buffer.from(reply).toString();
  return Array.isArray(reply) ? reply.map(plain) : reply;
}

async function send(machine: Machine, line: string): Promise<unknown> {
  const reply = await scenario.send(machine, 'KVD.WITH', 'R', '1', 'W', '1', 'DECISIONS', 'local', ...line.split(' '));
  if (typeof reply === 'object' && reply !== null && 'text' in reply)
    expect(reply, line).toMatchObject({ kind: 'simple' });
  return plain(reply);
}

async function begin(settings: ConstructorParameters<typeof Scenario>[1]): Promise<readonly Machine[]> {
  scenario = new Scenario(1, { mode: 'sloppy', antiEntropyIntervalMs: 3000, timeoutMs: 2000, ...settings });
  await scenario.boot();
  await scenario.wait(5000);
  await send(scenario.machine(0), 'XGROUP CREATE us g $ MKSTREAM');
  await scenario.wait(5000);
  return scenario.cluster.machines;
}

async function cut(one: readonly Machine[], other: readonly Machine[]): Promise<void> {
  await scenario.wait(2000);
  scenario.cut(one, other);
  await scenario.wait(15_000);
}

async function heal(): Promise<void> {
  await scenario.heal();
  await scenario.wait(10_000);
}

async function add(machine: Machine, count: number, id = '*'): Promise<string[]> {
  const ids: string[] = [];
  while (ids.length < count) ids.push((await send(machine, `XADD us ${id} from ${machine.id}`)) as string);
  return ids;
}

/** Reads and acknowledges new entries, two at a time. */
async function consume(machine: Machine, most = Infinity): Promise<string[]> {
  const ids: string[] = [];
  while (ids.length < most) {
    const reply = await send(machine, `XREADGROUP GROUP g ${machine.id} COUNT 2 STREAMS us >`);
    if (!Array.isArray(reply)) break;
    const read = (reply[0][1] as Entries).map(([id]) => id);
    await send(machine, `XACK us g ${read.join(' ')}`);
    ids.push(...read);
  }
  return ids;
}

/** Cuts each node off in turn, so that each answers from its own replica. */
async function expectEverywhere(machines: readonly Machine[], ids: readonly string[]): Promise<void> {
  const seen = new Set<string>();
  for (const machine of machines) {
    await cut(
      [machine],
      machines.filter((other) => other !== machine),
    );
    const entries = (await send(machine, 'XRANGE us - +')) as Entries;
    expect(entries.map(([id]) => id).sort()).toEqual([...ids].sort());
    expect(await send(machine, 'XLEN us')).toBe(ids.length);
    seen.add(JSON.stringify([entries, await send(machine, 'XINFO GROUPS us')]));
    await heal();
  }
  expect(seen.size).toBe(1);
}

const THREE = { nodes: 3, n: 3, r: 2, w: 2 };
const TWO_DATACENTERS = { nodes: 2, n: 1, r: 1, w: 1, datacenters: 2, distanceMs: 40 };

test.each([
  ['node 0 is cut off', THREE, 0],
  ['node 1 is cut off', THREE, 1],
  ['node 2 is cut off', THREE, 2],
  ['two data centres are apart', TWO_DATACENTERS, 0],
])('when %s, IDs of one millisecond differ, and the group gets every entry', async (_, settings, index) => {
  const machines = await begin(settings);
  const alone = machines[index] as Machine;
  const rest = machines.filter((machine) => machine !== alone);
  const added = await add(alone, 1, `${FUTURE_MS}-1`);
  const delivered = await consume(alone);
  const other = rest[0] as Machine;
  const sequenceOf = (id: string | undefined): number => Number(id?.split('-')[1]);
  let belowPosition = 0;
  // The sides take turns in having the higher IDs.
  for (let round = 0; round < 2; round++) {
    await cut([alone], rest);
    added.push(...(await add(alone, 5)), ...(await add(other, 5)));
    const own = await consume(alone);
    delivered.push(...own, ...(await consume(other, 2)));
    await heal();
    const late = await consume(alone);
    expect(late).toHaveLength(3);
    belowPosition += late.filter((id) => sequenceOf(id) < sequenceOf(own.at(-1))).length;
    delivered.push(...late);
  }
  expect(belowPosition).toBe(3);
  expect(added.filter((id) => !id.startsWith(FUTURE_MS))).toEqual([]);
  expect(new Set(added).size).toBe(21);
  expect(new Set(delivered)).toEqual(new Set(added));
  await expectEverywhere(machines, added);
});

test('the same explicit ID on both sides keeps both entries, and the group gets both', async () => {
  const [one, other] = (await begin(TWO_DATACENTERS)) as [Machine, Machine];
  await cut([one], [other]);
  for (const machine of [one, other]) await add(machine, 1, '5-5');
  expect(await consume(one)).toEqual(['5-5']);
  await heal();
  expect(await consume(one)).toEqual(['5-5']);
  await expectEverywhere([one, other], ['5-5', '5-5']);
});

test('a trim or a DEL removes only what its side has seen, also where a scan has skipped the trimmed range', async () => {
  const [one, other] = (await begin(TWO_DATACENTERS)) as [Machine, Machine];
  await cut([one], [other]);
  const late = await add(other, 1, '7-*');
  for (let ms = 1; ms <= 30; ms++) await send(one, `XADD us MAXLEN 1 ${ms}-1 f v`);
  await heal();
  await expectEverywhere([one, other], [...late, '30-1']);
  await cut([one], [other]);
  await send(one, 'DEL us');
  const unseen = await add(other, 2);
  await heal();
  await expectEverywhere([one, other], unseen);
});

test('a consumer is idle since its last attempt, and inactive since its last entry', async () => {
  const [node] = (await begin(THREE)) as [Machine];
  const times = async (): Promise<readonly number[]> => {
    const text = String(await send(node, 'XINFO CONSUMERS us g'));
    return (/idle,(\d+),inactive,(-?\d+)/.exec(text) ?? []).slice(1).map((ms) => Math.floor(Number(ms) / 1000));
  };
  await consume(node);
  expect(await times()).toEqual([0, -1]);
  await add(node, 1);
  await consume(node);
  await scenario.wait(2100);
  expect(await times()).toEqual([2, 2]);
  await send(node, `XAUTOCLAIM us g ${node.id} 0 -`);
  expect(await times()).toEqual([0, 2]);
});

test('XREAD with + returns the last entry that the stream still has', async () => {
  const [node] = (await begin(THREE)) as [Machine];
  const ids = await add(node, 3);
  await send(node, `XDEL us ${ids[2]}`);
  expect(await send(node, 'XREAD COUNT 5 STREAMS us +')).toEqual([['us', [[ids[1], ['from', node.id]]]]]);
});
