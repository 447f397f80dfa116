/** Keyspace notifications and Sentinel events on whole nodes. Keys begin with u: see key-names.ts. */
import { describe, expect, test } from 'vitest';
import { EVENT_RULES } from '../../../../packages/node/src/database/messages/event-rules.ts';
import { COMMAND_TABLE } from '../../world/command-table.ts';
import { textOf } from '../../workloads/kind.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

async function start(database = 0) {
  const scenario = await DatabaseScenario.start({ nodes: 4, mode: 'sloppy', datacenters: undefined });
  await scenario.wait(5000);
  const open = async (machine, ...lines) => {
    const socket = scenario.open(machine);
    socket.session.database = database;
    socket.send(...lines.map((line) => line.split(' ')));
    await scenario.until(() => socket.received.length >= lines.length);
    return socket;
  };
  const say = async (machine, ...lines) => textOf((await open(machine, ...lines)).received.at(-1));
  /** Returns a function that takes the messages so far. */
  const listen = async (machine, line) => {
    const { received } = await open(machine, line);
    return () => received.splice(1).map((each) => textOf(each.at(-1)));
  };
  return { scenario, machines: scenario.cluster.machines, say, listen };
}

test('every command that writes has its events', () => {
  const all = COMMAND_TABLE.specs.flatMap(
    (spec) => spec.subcommands?.map((each) => ({ ...each, name: `${spec.name}|${each.name}` })) ?? spec,
  );
  const silent = all.filter(
    ({ flags, run, operation, name }) => flags.includes('write') && run && !operation && !EVENT_RULES.has(name),
  );
  expect(silent.map(({ name }) => name)).toEqual(['kvd.advance', 'xack']);
});

describe.each([
  ['spread', 0],
  ['consistent', 1],
])('in a %s database', (_, database) => {
  test('each change through any node is published once', async () => {
    const { scenario, machines, say, listen } = await start(database);
    const heard = await listen(machines[3], `SUBSCRIBE __keyspace@${database}__:ua`);
    await say(machines[1], 'SET ua 1', 'DEL ua');
    await say(machines[0], 'CONFIG SET notify-keyspace-events KA');
    for (const machine of machines) {
      await say(machine, 'INCR ua', 'INCR ua', 'SETNX ua 1', 'DEL ua');
      await say(machine, 'MULTI', 'RPUSH ua x', 'LPOP ua', 'EXEC');
      await say(machine, "EVAL redis.call('hset',KEYS[1],'f',1,'g',1) 1 ua", 'HPEXPIRE ua 300 FIELDS 1 f');
      await scenario.wait(3000);
      await say(machine, 'SET ua 1 PX 300');
      await scenario.wait(3000);
      expect(heard().join(' ')).toBe('incrby incrby del rpush lpop del hset hexpire hexpired set expire expired');
      await say(machine, 'SET ua 1 PX 1');
      await scenario.wait(2000);
      expect(heard().join(' ')).toBe('set expire expired');
      await say(machine, 'HSETEX ua PX 300 FIELDS 2 f 1 g 1');
      await scenario.wait(6000);
      expect(heard().join(' ')).toBe('hset hexpire hexpired del');
    }
  });

  test('expired follows set, also if the key expires before its write is acknowledged', async () => {
    const { scenario, machines, say, listen } = await start(database);
    await say(machines[0], 'CONFIG SET notify-keyspace-events K$x');
    const { primary } = JSON.parse(
      await say(machines[0], 'KVD.LOCATE ua').then((text) => (database === 0 ? text : '{}')),
    );
    const coordinator = machines.find(({ id }) => id === primary) ?? scenario.voters[0];
    const heard = await listen(coordinator, `SUBSCRIBE __keyspace@${database}__:ua`);
    // Until its replica is current, the coordinator would read from the others before it writes.
    await scenario.wait(10_000);
    scenario.isolate(coordinator);
    // A leader gathers the later commands in one batch while the first is under way.
    for (const line of ['SET ub 1', 'SET ua 1 PX 1', 'GET ua']) {
      const socket = scenario.open(coordinator);
      socket.session.database = database;
      socket.send(line.split(' '));
      await scenario.wait(20);
    }
    await scenario.wait(700);
    scenario.network.mendAll();
    await scenario.wait(3000);
    expect(heard()).toEqual(['set', 'expired']);
  });

  test('each replica counts an expired key', async () => {
    const { scenario, machines, say } = await start(database);
    await say(machines[0], 'SET ua 1 PX 100', 'SET ua2 1 PX 100', 'SET ub 1');
    const counted = () => machines.reduce((sum, { node }) => sum + node.services.stats().counters['expiry_keys'], 0);
    await scenario.eventually(() => counted() > 0);
    await scenario.wait(3000);
    expect(counted()).toBe(6);
    // These are overwritten before their removal.
    for (let i = 0; i < 10; i++) {
      await say(machines[0], 'SET ua 1 PX 60');
      await scenario.wait(100);
    }
    await scenario.wait(3000);
    expect(counted()).toBe(36);
    // This one has expired when it reaches a replica.
    const { primary, row } = database === 0 ? JSON.parse(await say(machines[0], 'KVD.LOCATE ua')) : {};
    const late = machines.find(({ id }) => id !== primary && row?.includes(id));
    scenario.isolate(late ?? scenario.voters[1]);
    await say(machines.find(({ id }) => id === primary) ?? scenario.voters[0], 'SET ua 1 PX 100');
    await scenario.wait(700);
    scenario.network.mendAll();
    await scenario.wait(5000);
    expect(counted()).toBe(39);
  });

  test('no expiry is lost or repeated when another node stops', async () => {
    const { scenario, say, listen } = await start(database);
    const keys = Array.from({ length: 200 }, (_, i) => `u${1000 + i}`);
    const other = scenario.voters[1];
    const heard = await listen(other, `SUBSCRIBE __keyevent@${database}__:expired`);
    await say(other, 'CONFIG SET notify-keyspace-events Ex');
    // Each round stops the node at another moment between two of its steps.
    for (const afterMs of [1000, 1170, 1340]) {
      const deadlineMs = other.node.services.nowMs() + 5000;
      await say(other, ...keys.map((key, i) => `SET ${key} 1 PXAT ${deadlineMs + 10 * i}`));
      await scenario.wait(deadlineMs + afterMs - other.node.services.nowMs());
      scenario.cluster.stop(scenario.voters.find((each) => each !== other));
      await scenario.wait(5000);
      expect(heard().sort()).toEqual(keys);
      await scenario.boot();
      await scenario.wait(10_000);
    }
  });

  test('keys expire once while a node is down, and it learns the setting when it returns', async () => {
    const { scenario, machines, say, listen } = await start(database);
    const keys = [...'abcdefghijkl'].map((letter) => `u${letter}`);
    const [lost, other] = scenario.voters;
    const heard = await listen(other, `SUBSCRIBE __keyevent@${database}__:expired`);
    await say(machines[1], 'CONFIG SET notify-keyspace-events Ex', ...keys.map((key) => `SET ${key} 1 EX 10`));
    scenario.kill(lost);
    await scenario.wait(15_000);
    await scenario.boot();
    await scenario.wait(15_000);
    expect(heard().sort()).toEqual(keys);
    expect(await say(lost, 'CONFIG GET notify-keyspace-events')).toBe('notify-keyspace-events,xE');
  });
});

test('SENTINEL leads to the leader, reports its successor once, and names nobody on a node that is cut off', async () => {
  const { scenario, machines, say, listen } = await start();
  const hostOf = async (machine, name) =>
    (await say(machine, `SENTINEL GET-MASTER-ADDR-BY-NAME ${name}`)).split(',')[0];
  const [leader, follower] = scenario.voters;
  for (const machine of machines) expect(await hostOf(machine, 'db1')).toBe(leader.host);
  const [switches, all] = [await listen(follower, 'SUBSCRIBE +switch-master'), await listen(follower, 'PSUBSCRIBE *')];
  scenario.isolate(leader);
  await scenario.wait(30_000);
  const [next] = scenario.voters;
  expect(switches().filter((line) => line.startsWith('db1 '))).toEqual([
    expect.stringMatching(`^db1 ${leader.host} \\d+ ${next.host} \\d+$`),
  ]);
  expect(all()).toEqual([]);
  expect(await say(follower, 'SENTINEL MASTERS')).not.toContain(`ip,${leader.host},`);
  for (const name of ['db0', 'db1']) expect(await hostOf(leader, name)).toBe(textOf(null));
  expect(await say(follower, 'SENTINEL MASTER mymaster')).toContain('named db0 to db15');
});
