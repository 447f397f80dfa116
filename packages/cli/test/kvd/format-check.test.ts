import { mkdirSync, readdirSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { salvageNode } from '@kvd/node/engine';
import { expect, test } from 'vitest';
import { resolveSettings } from '../../src/settings/config.ts';
import { startCores } from '../../src/kvd/cores.ts';
import { type StartDependencies, start } from '../../src/kvd/start.ts';
import { type NodeSettings, nodeSettings } from '../../src/settings/settings.ts';
import { FakeTerminal } from '../fake-terminal.ts';
import { inTemporary, makeDatabase, runDb } from './db/databases.ts';

const REFUSAL = /has data format 10, and this release of kvd supports formats up to 9; .* Run the newer kvd/;

/** The time of a directory also shows a file that was created and removed again. */
function changeTimes(directory: string): Record<string, bigint> {
  const names = ['.', ...readdirSync(directory, { recursive: true, encoding: 'utf8' })];
  return Object.fromEntries(names.map((name) => [name, statSync(join(directory, name), { bigint: true }).ctimeNs]));
}

function settingsOf(data: string): NodeSettings {
  return resolveSettings(nodeSettings, { flags: { id: 'a', data, join: '127.0.0.1:1' }, environment: {} });
}

test('kvd start refuses a newer directory before it writes its pid file', () =>
  inTemporary(async (data) => {
    writeFileSync(join(data, 'FORMAT'), '10\n');
    const before = changeTimes(data);
    const dependencies = { refuse: (error) => Promise.reject(error) } as StartDependencies;
    await expect(start(settingsOf(data), dependencies, new FakeTerminal())).rejects.toMatchObject({
      exitCode: 6,
      message: expect.stringMatching(REFUSAL),
    });
    expect(changeTimes(data)).toEqual(before);
  }));

test('no core starts if the directory of one core is newer', () =>
  inTemporary(async (data) => {
    mkdirSync(join(data, 'core-2'));
    writeFileSync(join(data, 'core-2/FORMAT'), '10\n');
    const before = changeTimes(data);
    const settings = { ...settingsOf(data), cores: 2, port: 0 };
    await expect(startCores(settings, { supervised: false }, new FakeTerminal())).rejects.toThrow(REFUSAL);
    expect(changeTimes(data)).toEqual(before);
  }));

test('the offline tools refuse a newer directory, and the engine in it, before they take the lock', () =>
  inTemporary(async (data) => {
    await makeDatabase(join(data, 'engine'), 10);
    writeFileSync(join(data, 'FORMAT'), '10\n');
    const before = changeTimes(data);
    for (const directory of [data, join(data, 'engine/')]) {
      for (const command of ['stat', 'verify', 'dump', 'compact', 'repair', 'repair --salvage --in-place']) {
        const result = await runDb(...command.split(' '), directory);
        expect(result).toMatchObject({ exitCode: 6, errors: expect.stringMatching(REFUSAL) });
      }
    }
    await expect(salvageNode(data, 0)).rejects.toMatchObject({ code: 'NODE_NEWER_FORMAT' });
    expect(changeTimes(data)).toEqual(before);
  }));
