/** A change of a large string's deadline travels without the string. Replicas that lack the string must still get it. */
import { afterEach, expect, it, vi } from 'vitest';
import { RecordStore } from '../../../../packages/node/src/always-writable/replica/records/record-store.ts';
import { textOf } from '../../workloads/kind.ts';
import { SeedRandom } from '../../world/random.ts';
import { Scenario } from '../scenario.ts';

const large = (name) => `${name}.`.padStart(5000, 'v');
let scenario: Scenario;
afterEach(() => scenario.end());

async function boot(seed, nodes) {
  scenario = new Scenario(seed, { nodes, n: 3, r: 2, w: 2, mode: 'sloppy', antiEntropyIntervalMs: 20_000 });
  await scenario.boot();
  await scenario.wait(3000);
  return scenario.cluster.machines;
}

const ask = async (at, line) => textOf(await scenario.send(at, ...line.split(' ')));

it('a fallback gets the whole record, and hands it to the owner', async () => {
  const [a, , , d] = await boot(1, 4);
  const keys = Array.from({ length: 8 }, (_, i) => `k${i}`);
  for (const key of keys) await ask(a, `SET ${key} ${large(key)}`);
  scenario.cluster.stop(d);
  await scenario.wait(8000);
  using resends = vi.spyOn(RecordStore.prototype, 'withValues');
  for (const key of keys) expect(await ask(a, `KVD.WITH W 3 EXPIREAT ${key} 4000000000`)).toBe('1');
  expect(resends).toHaveBeenCalled();
  scenario.cluster.start(d);
  await scenario.heal();
  for (const key of keys) expect(await ask(d, `KVD.WITH R 1 EXPIRETIME ${key}`)).toBe('4000000000');
});

it('a deadline and a concurrent value leave both siblings whole', async () => {
  const [a, b, c] = await boot(1, 3);
  scenario.cut([c], [a, b]);
  await scenario.wait(8000);
  await ask(c, `KVD.WITH W 1 SET k1 ${large(1)}`);
  await ask(a, `SET k1 ${large(2)}`);
  for (const at of [c, a]) expect(await ask(at, 'KVD.WITH W 1 R 1 EXPIREAT k1 4000000000')).toBe('1');
  await scenario.heal();
  for (const at of [a, b, c]) {
    const [, values] = await scenario.send(at, 'KVD.LOCAL', 'KVD.GET', 'k1');
    expect(values.map((value) => Buffer.from(value).toString()).sort()).toEqual([large(1), large(2)]);
  }
});

it.each([1, 2, 3, 4])('large strings match a model while one node after another is away, seed %i', async (seed) => {
  const machines = await boot(seed, 3);
  const [random, model] = [new SeedRandom(seed).stream('commands'), new Map()];
  const draw = (count) => random.uint32() % count;
  for (let step = 0; step < 300; step++) {
    const away = machines[Math.floor(step / 30) % 3];
    if (step % 30 === 0) scenario.cluster.stop(away);
    if (step % 30 === 20) scenario.cluster.start(away);
    await scenario.until(() => (step % 30 < 20 ? away.state === 'down' : away.isUp));
    const [at, key, choice] = [scenario.cluster.up[draw(2)], `k${draw(6)}`, draw(10)];
    const known = model.get(key);
    const check = async (line, expected) => expect(await ask(at, line), `step ${step}`).toBe(String(expected));
    if (choice < 3) await ask(at, `SET ${key} ${model.set(key, { value: large(step), at: -1 }).get(key).value}`);
    else if (choice < 7) await check(`EXPIREAT ${key} ${((known ?? {}).at = 4e9 + step)}`, Number(model.has(key)));
    else if (choice === 7) await check(`DEL ${key}`, Number(model.delete(key)));
    else await check(`GET ${key}`, known?.value ?? null);
    await check(`EXPIRETIME ${key}`, model.get(key)?.at ?? -2);
  }
  await scenario.heal();
});
