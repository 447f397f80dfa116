import { LsmError } from '@kvd/lsm';
import { FAMILY, LOCAL_SLOT, localKey } from '@kvd/replication';
import { expect, onTestFinished, test } from 'vitest';
import { ReadPath } from '../../../../packages/lsm/src/reads/read-path.ts';
import { partsOf } from '../../../../packages/lsm/src/engine.ts';
import { textOf } from '../../workloads/kind.ts';
import { DatabaseScenario } from '../consistent/database-scenario.ts';

// Seed 478 of --consistent corrupted the votes, which were read too late for the directory to be set aside.
test('a node with peers starts, whichever entry of its own state is corrupt', async () => {
  const scenario = await DatabaseScenario.start();
  const machine = scenario.machine(2);
  await scenario.send(machine, 'SET', 'ukey', 'value');
  const read = new Set();
  let corrupt: string | undefined;
  const { get } = ReadPath.prototype;
  onTestFinished(() => void (ReadPath.prototype.get = get));
  ReadPath.prototype.get = function (key, ...rest) {
    const isOwn = machine.state === 'starting' && machine.engine && partsOf(machine.engine).reads === this;
    const name = isOwn && key.readUInt16BE(0) === LOCAL_SLOT ? key.toString('latin1') : undefined;
    if (name === undefined) return get.call(this, key, ...rest);
    read.add(name);
    if (name !== corrupt) return get.call(this, key, ...rest);
    corrupt = undefined;
    throw new LsmError('LSM_CORRUPTION', 'planted');
  };
  await scenario.restart(machine);
  expect([...read].filter((name) => name.endsWith('votes'))).toHaveLength(1);
  for (const name of [...read]) {
    corrupt = name;
    scenario.expectCorruption(machine);
    await scenario.restart(machine);
    await scenario.settle();
    expect(corrupt, name).toBeUndefined();
    expect(textOf(await scenario.send(machine, 'GET', 'ukey')), name).toBe('value');
  }
});

test('a repair that loses the votes of a running node stores them again', async () => {
  const scenario = await DatabaseScenario.start();
  const [first, machine] = [scenario.machine(0), scenario.machine(2)];
  await scenario.send(first, 'KVD.CLUSTER', 'WEIGHT', first.id, '2');
  await scenario.wait(1000);
  const { engine, process } = machine;
  const keys = ['directory', 'votes'].map((name) => localKey(FAMILY.nodeState, Buffer.from(name)));
  const before = keys.map((key) => engine.getSync(key));
  expect(before).not.toContain(undefined);
  scenario.expectCorruption(machine);
  engine.mend = async (lost) => {
    for (const key of keys) await engine.delete(key);
    await lost([{ gte: keys[0], lte: keys[1] }]);
  };
  process.enter(() =>
    partsOf(engine).events.emit({ type: 'corruption', error: new LsmError('LSM_CORRUPTION', 'planted') }),
  );
  await scenario.wait(1000);
  expect(machine.node.services.stats().counters.damaged_places_found).toBe(1);
  expect(keys.map((key) => engine.getSync(key))).toEqual(before);
});
