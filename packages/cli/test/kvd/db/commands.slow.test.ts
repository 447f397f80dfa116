import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Engine } from '@kvd/node/engine';
import { describe, expect, it } from 'vitest';
import { runProgram } from '../../../src/command-line.ts';
import { createKvdProgram } from '../../../src/kvd/program.ts';
import { FakeTerminal } from '../../fake-terminal.ts';
import { contentsOf, damage, inTemporary, keyOf, makeDatabase, runDb } from './databases.ts';

describe('stat', () => {
  it('tells tables, logs and levels, and changes no file', () =>
    inTemporary(async (directory) => {
      const path = join(directory, 'store');
      await makeDatabase(path);
      const before = contentsOf(path);
      const { exitCode, output } = await runDb('stat', path, '--tables');
      expect(exitCode).toBe(0);
      expect(output).toMatch(/^closed +yes$/m);
      expect(output).toMatch(/^tables +1, .* KiB, 2000 entries$/m);
      expect(output).toMatch(/^logs +1, with 1 unflushed entry$/m);
      expect(output).toMatch(/key000000 +key001999$/m);
      expect(contentsOf(path)).toEqual(before);
    }));

  it('is one line of JSON when asked for', () =>
    inTemporary(async (directory) => {
      const path = join(directory, 'store');
      await makeDatabase(path, 10);
      const { output } = await runDb('stat', path, '--json');
      expect(JSON.parse(output)).toMatchObject({
        directory: path,
        mergeOperatorName: '',
        levels: [{ level: 0, tables: 1, entries: 10, deletes: 0, rangeDeletes: 0 }],
        logs: [{ entries: 1, ending: 'clean' }],
        otherFiles: [],
      });
    }));

  it("finds the engine in a node's data directory", () =>
    inTemporary(async (directory) => {
      await makeDatabase(join(directory, 'engine'), 1, { mergeOperatorName: 'uint32-add' });
      mkdirSync(join(directory, 'something'));
      expect(JSON.parse((await runDb('stat', directory, '--json')).output)).toMatchObject({
        directory: join(directory, 'engine'),
        mergeOperatorName: 'uint32-add',
      });
    }));
});

describe('verify', () => {
  it('finds nothing in a whole directory, and changes no file', () =>
    inTemporary(async (directory) => {
      await makeDatabase(directory);
      const before = contentsOf(directory);
      expect(await runDb('verify', directory)).toMatchObject({ exitCode: 0, errors: '' });
      expect(contentsOf(directory)).toEqual(before);
    }));

  it("reads a node's consistent databases too", () =>
    inTemporary(async (directory) => {
      const replica = `${directory}/consistent/1/a`;
      for (const path of [`${directory}/engine`, replica]) await makeDatabase(path);
      damage(replica, '.sst', 0.5);
      expect(await runDb('verify', directory)).toMatchObject({
        exitCode: 7,
        errors: expect.stringContaining(`repair ${replica}`),
      });
      expect((await runDb('repair', directory)).errors).toContain(`${replica} is left out`);
    }));

  it('tells every damaged file, not only the first, with exit code 7', () =>
    inTemporary(async (directory) => {
      await makeDatabase(directory);
      const table = damage(directory, '.sst', 0.5);
      const log = damage(directory, '.log', 0.6);
      const { exitCode, output } = await runDb('verify', directory, '--json');
      expect(exitCode).toBe(7);
      const { ok, problems } = JSON.parse(output) as { ok: boolean; problems: { file: string; kind: string }[] };
      expect(ok).toBe(false);
      expect(problems.map(({ file, kind }) => [file, kind])).toEqual([
        [log, 'wal-middle'],
        [table, 'checksum'],
        [table, 'block'],
      ]);
    }));
});

describe('dump', () => {
  it('prints entries in key order, those of the log too, with escapes', () =>
    inTemporary(async (directory) => {
      const engine = await Engine.open(directory);
      await engine.put(Buffer.from([0xff, 0x00, 0x5c]), Buffer.from('a\tb'));
      await engine.put(Buffer.from('__proto__'), Buffer.alloc(0));
      await engine.close();
      expect((await runDb('dump', directory)).output).toBe('__proto__\t\n\\xff\\x00\\\\\ta\\x09b');
    }));

  it('takes a prefix in the escapes that it prints', () =>
    inTemporary(async (directory) => {
      const engine = await Engine.open(directory);
      for (const key of [[0xff], [0xff, 0xff], [0xff, 0xff, 1], [1, 2], [1, 3]])
        await engine.put(Buffer.from(key), Buffer.from('v'));
      await engine.close();
      const keys = async (prefix: string) => (await runDb('dump', directory, '--keys-only', '--prefix', prefix)).output;
      expect(await keys('\\xff\\xff')).toBe('\\xff\\xff\n\\xff\\xff\\x01');
      expect(await keys('\\x01')).toBe('\\x01\\x02\n\\x01\\x03');
      expect(await keys('nothing')).toBe('');
    }));

  it('stops at the limit, and prints JSON for each entry', () =>
    inTemporary(async (directory) => {
      await makeDatabase(directory, 600);
      const before = contentsOf(directory);
      const { output } = await runDb('dump', directory, '--limit', '2', '--json');
      expect(output.split('\n').map((line) => JSON.parse(line).key)).toEqual(['in the log', 'key000000']);
      expect((await runDb('dump', directory, '--keys-only')).output.split('\n')).toHaveLength(601);
      expect(contentsOf(directory)).toEqual(before);
    }));
});

it('dump ends when nobody reads any more', () =>
  inTemporary(async (directory) => {
    await makeDatabase(directory, 3000);
    const terminal = Object.assign(new FakeTerminal(), { isGone: true });
    const program = createKvdProgram(terminal, {});
    expect(await runProgram(program, ['db', 'dump', directory, '--keys-only'], terminal)).toBe(0);
    expect(terminal.output.join('\n').split('\n').length).toBeLessThan(1000);
    expect(terminal.errors).toEqual([]);
  }));

describe('compact', () => {
  it('gives the room of deleted data back', () =>
    inTemporary(async (directory) => {
      await makeDatabase(directory);
      const engine = await Engine.open(directory);
      await engine.deleteRange(keyOf(100), keyOf(2000));
      await engine.close();
      const { exitCode, output } = await runDb('compact', directory, '--json');
      expect(exitCode).toBe(0);
      const { before, after } = JSON.parse(output);
      expect(after.sizeBytes).toBeLessThan(before.sizeBytes / 10);
      expect((await runDb('dump', directory, '--keys-only')).output.split('\n')).toHaveLength(101);
    }));
});

describe('repair', () => {
  it('without --salvage tells what is damaged and writes nothing', () =>
    inTemporary(async (directory) => {
      await makeDatabase(directory);
      const table = damage(directory, '.sst', 0.5);
      const before = contentsOf(directory);
      const { exitCode, output } = await runDb('repair', directory);
      expect(exitCode).toBe(7);
      expect(output).toContain(table);
      expect(output).toContain('--salvage --into NEW');
      expect(contentsOf(directory)).toEqual(before);
    }));

  it('saves what is whole into a new directory and tells between which keys the rest lay', () =>
    inTemporary(async (directory) => {
      const path = join(directory, 'store');
      await makeDatabase(path);
      damage(path, '.sst', 0.5);
      const before = contentsOf(path);
      const into = join(directory, 'saved');
      const { exitCode, output } = await runDb('repair', path, '--salvage', '--into', into, '--json');
      expect(exitCode).toBe(7);
      const { entries, losses } = JSON.parse(output);
      expect(losses).toHaveLength(1);
      expect(losses[0]).toMatchObject({ kind: 'block', code: 'LSM_CORRUPTION' });
      expect(entries).toBeGreaterThan(1900);
      expect(entries).toBeLessThan(2001);
      expect(contentsOf(path)).toEqual(before);
      const kept = (await runDb('dump', into, '--keys-only')).output.split('\n');
      expect(kept).toHaveLength(entries);
      // Exactly the keys between those bounds are gone.
      const inside = (key: string) => key > losses[0].after && key < losses[0].upTo;
      expect(kept.filter(inside)).toEqual([]);
      expect(Array.from({ length: 2000 }, (_, i) => String(keyOf(i))).filter(inside)).toHaveLength(2001 - entries);
    }));

  it('in place keeps the damaged files beside it', () =>
    inTemporary(async (directory) => {
      const path = join(directory, 'store');
      await makeDatabase(path);
      damage(path, '.sst', 0.5);
      const before = contentsOf(path);
      const { exitCode, errors } = await runDb('repair', path, '--salvage', '--in-place');
      expect(exitCode).toBe(7);
      expect(errors).toContain(`${path}.damaged`);
      expect(contentsOf(`${path}.damaged`)).toEqual(before);
      expect((await runDb('verify', path)).exitCode).toBe(0);
    }));

  it("does not move another program's files away", () =>
    inTemporary(async (directory) => {
      const path = join(directory, 'store');
      await makeDatabase(path, 100);
      writeFileSync(join(path, 'photo.jpg'), 'photo');
      const before = contentsOf(path);
      const { exitCode, errors } = await runDb('repair', path, '--salvage', '--in-place');
      expect([exitCode, errors]).toEqual([2, expect.stringContaining('photo.jpg')]);
      expect(contentsOf(path)).toEqual(before);
    }));

  it('saves everything when the MANIFEST is lost, and says what that means', () =>
    inTemporary(async (directory) => {
      const path = join(directory, 'store');
      await makeDatabase(path, 100);
      renameSync(join(path, 'CURRENT'), join(directory, 'CURRENT'));
      const into = join(directory, 'saved');
      const { exitCode, output } = await runDb('repair', path, '--salvage', '--into', into);
      expect(exitCode).toBe(7);
      expect(output).toContain('lost: all tables and logs were used');
      expect((await runDb('dump', into, '--keys-only')).output.split('\n')).toHaveLength(101);
    }));
});

describe('bench', () => {
  it('fills and reads, and tells percentiles', () =>
    inTemporary(async (directory) => {
      const path = join(directory, 'new');
      const { exitCode, output, errors } = await runDb('bench', path, '--entries', '500', '--writers', '10');
      expect(exitCode).toBe(0);
      expect(output).toMatch(/fillrandom .*\nreadrandom .*\nreadseq /);
      expect(errors).toContain(`${path} holds`);
      const { results } = JSON.parse((await runDb('bench', join(directory, 'b'), '--entries', '10', '--json')).output);
      expect(results.map((result: { operations: number }) => result.operations)).toEqual([10, 10, 10]);
    }));
});
