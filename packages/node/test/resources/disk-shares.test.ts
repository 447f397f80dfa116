import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Engine, WorkerRunner } from '@kvd/lsm';
import { workSharesOf } from '@kvd/lsm/internal';
import { expect, test, vi } from 'vitest';
import type { ClientLoad } from '../../src/resources/client-load.ts';
import { DiskShares } from '../../src/resources/disk-shares.ts';

test('late clients slow a running flush down, and its backlog speeds it up', async () => {
  const [directory, tasks] = [mkdtempSync(join(tmpdir(), 'kvd-shares-')), new WorkerRunner()];
  let tick: (() => void) | undefined;
  const timers = {
    set: (_: number, run: () => void) => (tick = run),
    clear: () => (tick = undefined),
    defer: () => {},
  };
  const load = { isQuiet: true, allowance: 1, limitCores: 4 };
  const clients = {
    isQuiet: () => load.isQuiet,
    allowance: () => load.allowance,
    spare: () => 0,
    relief: () => 1,
    cores: 0.5,
  } as unknown as ClientLoad;
  const cpu = { limitCores: () => load.limitCores, periodMs: () => 10, usedMs: () => 0 };
  const shares = new DiskShares(
    { tasks, timers, cpu, clock: { monotonicMs: () => 0, wallMs: () => 0 } },
    () => clients,
  );
  const engine = await Engine.open(directory, { memtableSizeBytes: 100_000 }, { tasks: shares.tasks });
  shares.add(engine);
  const held = vi.spyOn(tasks, 'run').mockImplementationOnce(() => {});
  while (engine.stats().sealedMemtables === 0) await engine.put('key', Buffer.alloc(900));
  const [flush, done] = held.mock.calls[0]!;
  const scrub = { type: 'check', id: 1, directory, extensionModules: [], tables: [] } as const;
  const restsMs = (): unknown => {
    tick?.();
    return [flush, scrub].map((job) => workSharesOf(tasks)?.restMs(job, 1));
  };
  expect(restsMs()).toEqual([0, 0]);
  load.isQuiet = false;
  expect(restsMs()).toEqual([0, 7]);
  load.allowance = 1 / 8;
  expect(restsMs()).toEqual([7, expect.closeTo(62, -1)]);
  expect([workSharesOf(tasks)?.stretchMs, workSharesOf(tasks)?.keepsThread()]).toEqual([4, true]);
  // With half a core, the flush gets a sixteenth of it, in pieces of a tenth of the quota.
  load.limitCores = 0.5;
  expect(restsMs()).toEqual([expect.closeTo(31, -1), 150]);
  expect(workSharesOf(tasks)?.stretchMs).toBe(0.5);
  for (let i = 0; i < 60; i++) await engine.put('key', Buffer.alloc(900));
  expect(restsMs()).toEqual([0, 150]);
  tasks.run(flush, done);
  await engine.close();
  expect(tick).toBeUndefined();
  await tasks.close();
  rmSync(directory, { recursive: true });
}, 30_000);
