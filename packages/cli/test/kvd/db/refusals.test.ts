/** What `kvd db` is given by mistake, or at a bad moment: each is one line with the right code, and changes nothing. */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { Engine } from '@kvd/node/engine';
import { describe, expect, it } from 'vitest';
import { contentsOf, inTemporary, makeDatabase, runDb } from './databases.ts';

const READERS = ['stat', 'verify', 'dump', 'compact', 'repair'] as const;

async function refusal(...args: readonly string[]) {
  const { exitCode, errors, output } = await runDb(...args, '--json');
  expect(output).toBe('');
  const { error } = JSON.parse(errors.split('\n')[0] ?? '') as {
    error: { code: string; message: string; exitCode: number };
  };
  expect(error.exitCode).toBe(exitCode);
  return error;
}

describe.each(READERS)('%s', (command) => {
  it('refuses a directory that is not there, and makes none', () =>
    inTemporary(async (directory) => {
      const path = join(directory, 'none');
      expect(await refusal(command, path)).toMatchObject({
        code: 'CLI_DATABASE_UNUSABLE',
        exitCode: 6,
        message: `${path} is no database: there is no such directory`,
      });
      expect(contentsOf(directory)).toEqual({});
    }));

  it('refuses an empty directory, a directory of other files, and a file', () =>
    inTemporary(async (directory) => {
      expect((await refusal(command, directory)).message).toContain('it is empty');
      writeFileSync(join(directory, 'notes.txt'), 'x');
      expect((await refusal(command, directory)).message).toContain('it contains no engine files');
      const error = await refusal(command, join(directory, 'notes.txt'));
      expect(error).toMatchObject({ code: 'CLI_DATABASE_UNUSABLE', exitCode: 6 });
      expect(error.message).toContain('is a file, not a directory');
      expect(Object.keys(contentsOf(directory))).toEqual(['notes.txt']);
    }));

  it('refuses a directory in use, and names the process', () =>
    inTemporary(async (directory) => {
      const engine = await Engine.open(directory);
      try {
        const { code, message, exitCode } = await refusal(command, directory);
        expect({ code, exitCode }).toEqual({ code: 'CLI_DATABASE_UNUSABLE', exitCode: 6 });
        if (command === 'repair') {
          const salvaging = await refusal(command, directory, '--salvage', '--into', `${directory}.new`);
          expect(salvaging.message).toContain(`in use by process ${process.pid}`);
        }
        expect(message).toMatch(
          new RegExp(`is in use by process ${process.pid} on [^ ,]+; stop what uses it first \\(LSM_LOCKED\\)`),
        );
      } finally {
        await engine.close();
      }
    }));

  it('takes a flag that it does not know for a mistake', async () => {
    expect(await refusal(command, 'x', '--tabels')).toMatchObject({ code: 'CLI_BAD_USAGE', exitCode: 2 });
    expect(await refusal(command)).toMatchObject({ code: 'CLI_BAD_USAGE', exitCode: 2 });
  });
});

it('stat and dump refuse a newer format, and change nothing', () =>
  inTemporary(async (directory) => {
    await makeDatabase(directory, 10);
    newerManifest(directory);
    const before = contentsOf(directory);
    for (const command of ['stat', 'dump', 'compact']) {
      const { code, exitCode, message } = await refusal(command, directory);
      expect({ code, exitCode }).toEqual({ code: 'CLI_DATABASE_UNUSABLE', exitCode: 6 });
      expect(message).toContain('LSM_INCOMPATIBLE_FORMAT');
    }
    expect(contentsOf(directory)).toEqual(before);
  }));

it('stat and dump tell damage of the MANIFEST with exit code 7', () =>
  inTemporary(async (directory) => {
    await makeDatabase(directory, 10);
    writeFileSync(join(directory, 'CURRENT'), 'MANIFEST-000001 00000000\n');
    for (const command of ['stat', 'dump', 'compact']) {
      expect(await refusal(command, directory)).toMatchObject({ code: 'CLI_DATABASE_DAMAGED', exitCode: 7 });
    }
  }));

it('a directory that cannot be written is read all the same, and not compacted', async ({ skip }) => {
  if (process.getuid?.() === 0) skip('root may write everywhere');
  await inTemporary(async (directory) => {
    const path = join(directory, 'store');
    await makeDatabase(path, 10);
    chmodSync(path, 0o500);
    try {
      expect((await runDb('stat', path)).exitCode).toBe(0);
      expect((await runDb('verify', path)).exitCode).toBe(0);
      expect((await runDb('dump', path, '--keys-only', '--limit', '1')).output).toBe('in the log');
      const { code, message } = await refusal('compact', path);
      expect(code).toBe('CLI_DATABASE_UNUSABLE');
      expect(message).toContain('this user may not read and write there');
    } finally {
      chmodSync(path, 0o700);
    }
  });
});

it('a merge operator that is not known is asked for, and taken from a module', () =>
  inTemporary(async (directory) => {
    const path = join(directory, 'store');
    await makeDatabase(path, 1, { mergeOperatorName: 'uint32-add' });
    renameOperator(path, 'uint32-add', 'uint32-xor');
    const { code, message } = await refusal('dump', path);
    expect(code).toBe('CLI_BAD_USAGE');
    expect(message).toContain('uint32-xor is not known; --extension FILE names the module that has it');
    const module = join(directory, 'xor.mjs');
    writeFileSync(
      module,
      "export const mergeOperator = { name: 'uint32-xor', merge: (base, operands) => operands[0] };",
    );
    expect((await runDb('dump', path, '--keys-only', '--extension', module)).output).toBe('in the log\nkey000000');
  }));

describe('bad usage', () => {
  it.each([
    [['repair', 'x', '--into', 'y'], '--into and --in-place say where to salvage'],
    [['repair', 'x', '--salvage'], '--salvage needs --into DIRECTORY, or --in-place'],
    [['repair', 'x', '--salvage', '--into', 'y', '--in-place'], 'cannot be used with'],
    [['dump', 'x', '--limit', '0'], 'whole number of at least 1'],
    [['dump', 'x', '--limit', 'ten'], 'whole number of at least 1'],
    [['dump', 'x', '--prefix', '\\q'], '\\q is not a valid escape'],
    [['bench', 'x', '--entries', '-1'], 'a whole number from 1'],
    [['bench', 'x', '--durability', 'hope'], 'Allowed choices are'],
    [['stats', 'x'], 'Did you mean stat?'],
  ])('%j', async (args, part) => {
    const { message, exitCode } = await refusal(...args);
    expect(message).toContain(part);
    expect(exitCode).toBe(2);
  });

  it('bench and salvage never write into a directory that has something', () =>
    inTemporary(async (directory) => {
      const path = join(directory, 'store');
      await makeDatabase(path, 10);
      mkdirSync(join(directory, 'full'));
      writeFileSync(join(directory, 'full', 'a'), 'a');
      expect(await refusal('bench', path)).toMatchObject({ code: 'CLI_DATABASE_UNUSABLE', exitCode: 6 });
      const into = ['--salvage', '--into', join(directory, 'full')];
      expect(await refusal('repair', path, ...into)).toMatchObject({ code: 'CLI_DATABASE_UNUSABLE', exitCode: 6 });
    }));
});

it('help of each command has examples', async () => {
  for (const command of [...READERS, 'bench']) {
    const { exitCode, output } = await runDb(command, '--help');
    expect(exitCode).toBe(0);
    expect(output).toMatch(new RegExp(`Examples:\\n  kvd db ${command} `));
  }
  expect((await runDb('--help')).output).toContain('Exit codes: 0 done');
});

function newerManifest(directory: string): void {
  rewriteManifest(directory, (bytes) => {
    bytes.writeUInt32LE(2, 8);
    bytes.writeUInt32LE(crc32(bytes.subarray(0, 32)), 32);
  });
}

/** Of the same length, so that only the checksum of the edit must be put right, and of all behind it their chain. */
function renameOperator(directory: string, from: string, to: string): void {
  rewriteManifest(directory, (bytes) => {
    let previous = bytes.readUInt32LE(32);
    for (let at = 36; at < bytes.length;) {
      const end = at + 28 + bytes.readUInt32LE(at + 4);
      const name = bytes.subarray(at, end).indexOf(from);
      if (name >= 0) bytes.write(to, at + name);
      bytes.writeUInt32LE(previous, at + 24);
      previous = crc32(bytes.subarray(at + 4, end));
      bytes.writeUInt32LE(previous, at);
      at = end;
    }
  });
}

function rewriteManifest(directory: string, change: (bytes: Buffer) => void): void {
  const name = readFileSync(join(directory, 'CURRENT'), 'latin1').split(' ')[0] as string;
  const bytes = readFileSync(join(directory, name));
  change(bytes);
  writeFileSync(join(directory, name), bytes);
}
