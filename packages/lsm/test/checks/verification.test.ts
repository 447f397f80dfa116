/** Engine.verify on the logs of a running engine. What it says of tables: engine-api.test.ts, quarantine.slow.test.ts. */
import { describe, expect, it } from 'vitest';
import type { VerifyProgress, VerifyReport } from '../../src/checks/verification.ts';
import { Engine } from '../../src/engine.ts';
import { fileError } from '../../src/file-system/file-error.ts';
import { nodeTimers } from '../../src/runtime/node-timers.ts';
import type { Timers } from '../../src/runtime/timers.ts';
import { InlineRunner } from '../../src/task-runner/inline-runner.ts';
import { SeededRandom } from '../../src/testing/seeded-random.ts';
import { Machine, turns } from '../machine.ts';
import { readFile } from '../memory-disk.ts';

const key = (i: number) => Buffer.from(`k${i}`);

async function written(): Promise<{ machine: Machine; engine: Engine; log: string; synced: number }> {
  const machine = new Machine();
  const engine = await machine.open();
  for (let i = 0; i < 5; i++) await engine.put(key(i), Buffer.alloc(10 + i, i), { durability: 'sync' });
  const log = `/db/${machine.disk.readdir('/db').find((name) => name.endsWith('.log'))}`;
  const synced = machine.disk.size(log) as number;
  for (let i = 5; i < 8; i++) await engine.put(key(i), Buffer.alloc(10 + i, i), { durability: 'os' });
  return { machine, engine, log, synced };
}

describe('verify of a log that is written to', () => {
  it('reads what was synced, while writes, flushes and a close go on', async () => {
    const { engine } = await written();
    const report = await engine.verify();
    expect(report).toMatchObject({ logs: 1, problems: [] });
    expect(report.entriesInLogs).toBeGreaterThanOrEqual(5);
    const verifying = engine.verify();
    for (let i = 0; i < 20; i++) await engine.put(key(i), Buffer.alloc(10), { durability: 'sync' });
    await engine.flush();
    expect((await verifying).problems).toEqual([]);
    const last = engine.verify();
    await Promise.all([expect(last).rejects.toThrow(expect.objectContaining({ code: 'LSM_CLOSED' })), engine.close()]);
  });

  it('names every damaged byte of it, and leaves what was not synced to the writer', async () => {
    const { machine, engine, log, synced } = await written();
    const bytes = readFile(machine.disk, log);
    const file = machine.disk.open(log, 'read-write');
    for (let at = 0; at < bytes.length; at++) {
      file.write(Buffer.from([(bytes[at] as number) ^ 1]), at);
      const { problems } = await engine.verify();
      const found = problems.map(({ error }) => error.code);
      if (at < synced) expect(found, `byte ${at}`).toEqual([expect.stringMatching(/CORRUPTION|FORMAT/)]);
      file.write(bytes.subarray(at, at + 1), at);
    }
    file.close();
    expect(engine.stats().damagedTables).toEqual([]);
    expect((await engine.verify()).problems).toEqual([]);
    await engine.close();
  });
});

describe('a slow verify', () => {
  const options = { tableSizeBytes: 1024, codec: 'none' } as const;
  const tablesOf = ({ disk }: Machine) => disk.readdir('/db').filter((name) => name.endsWith('.sst'));

  interface Pause {
    end: (() => void) | undefined;
  }

  /** An engine whose time runs faster. A pause of the check lasts until the test ends it. */
  function slowMachine() {
    const machine = new Machine();
    const pause: Pause = { end: undefined };
    let skippedMs = 0;
    const timers: Timers = {
      ...nodeTimers,
      monotonicMs: () => nodeTimers.monotonicMs() + skippedMs,
      setTimer: (delayMs, callback) => {
        if (delayMs < 60_000) return nodeTimers.setTimer(delayMs / 50, callback);
        pause.end = () => {
          pause.end = undefined;
          skippedMs += delayMs;
          callback();
        };
        return undefined;
      },
    };
    const tasks = new InlineRunner({ fileSystem: machine.disk, timers });
    const dependencies = { fileSystem: machine.disk, timers, random: new SeededRandom(1), tasks };
    return { machine, pause, open: () => Engine.open('/db', options, dependencies) };
  }

  async function replaceAll(engine: Engine, value: string): Promise<void> {
    for (let i = 0; i < 100; i++) await engine.put(key(i), Buffer.alloc(100, value));
    await engine.compactRange();
    // Files are removed beside the work.
    await turns(50);
  }

  /** Begins a check, which then pauses behind the first table. */
  async function begun(engine: Engine, pause: Pause): Promise<{ readonly report: Promise<VerifyReport> }> {
    let tables = 0;
    const onProgress = (progress: VerifyProgress) => {
      ({ tables } = progress);
    };
    const report = engine.verify({ bytesPerSecond: 1, onProgress });
    for (; tables === 0; await turns(1)) pause.end?.();
    return { report };
  }

  it('keeps no files of tables that are replaced meanwhile (disk use nearly doubled)', async () => {
    const { machine, pause, open } = slowMachine();
    const engine = await open();
    for (const value of ['a', 'b']) await replaceAll(engine, value);
    const before = tablesOf(machine);
    expect(before.length).toBeGreaterThan(5);
    const { report } = await begun(engine, pause);
    await replaceAll(engine, 'c');
    expect(tablesOf(machine).filter((name) => before.includes(name))).toEqual([]);
    pause.end?.();
    expect(await report).toMatchObject({ tables: 1, problems: [] });
    await engine.close();
  });

  it('finds nothing wrong with tables that are replaced once a full disk has room again', async () => {
    const { machine, pause, open } = slowMachine();
    const before = await open();
    for (const value of ['a', 'b']) await replaceAll(before, value);
    await before.close();
    machine.disk.onCall = ({ operation, path }) =>
      operation === 'write' ? fileError('ENOSPC', operation, path) : undefined;
    const engine = await open();
    expect(engine.state).toBe('full');
    const { report } = await begun(engine, pause);
    machine.disk.onCall = undefined;
    while (engine.state === 'full') await turns(1);
    await replaceAll(engine, 'c');
    pause.end?.();
    expect(await report).toMatchObject({ tables: 1, problems: [] });
    await engine.close();
  });
});
