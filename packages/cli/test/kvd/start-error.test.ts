import { expect, test } from 'vitest';
import { resolveSettings } from '../../src/settings/config.ts';
import { describeStartError } from '../../src/kvd/start-error.ts';
import { nodeSettings } from '../../src/settings/settings.ts';

const flags = { id: 'node-1', data: './d', initialMembers: 'node-1=127.0.0.1:7379' };
const settings = resolveSettings(nodeSettings, { flags, environment: {} });
const failure = (code: string, message: string) => Object.assign(new Error(message), { code });

test('a taken port names the flags that change it', () => {
  const error = describeStartError(failure('NODE_PORT_IN_USE', '127.0.0.1:7379 is taken'), settings);
  expect(error.exitCode).toBe(5);
  expect(error.message).toBe('127.0.0.1:7379 is taken; --port and --peer-port choose ports other than 7379 and 17379');
});

test('a directory that is locked, another node’s or too new names itself and its flag', () => {
  for (const code of ['LSM_LOCKED', 'NODE_WRONG_DIRECTORY', 'LSM_INCOMPATIBLE_FORMAT']) {
    const error = describeStartError(failure(code, 'because\nof much'), settings);
    expect(error.exitCode).toBe(6);
    expect(error.message).toBe('node-1 cannot start on data directory ./d: because (the directory is set by --data)');
  }
});

test('a directory that no second try makes usable says why, and exits with 6', () => {
  const system = Object.assign(new Error('ENOTDIR: …'), { code: 'ENOTDIR', path: 'd/engine' });
  const wrapped = Object.assign(new Error('d/engine cannot be opened', { cause: system }), { code: 'LSM_IO' });
  for (const error of [wrapped, system]) {
    const { exitCode, message } = describeStartError(error, settings);
    expect([exitCode, message]).toEqual([
      6,
      'node-1 cannot start on data directory ./d: a part of that path is a file, not a directory (ENOTDIR, d/engine) (the directory is set by --data)',
    ]);
  }
  for (const code of ['EACCES', 'EPERM', 'EROFS', 'ENAMETOOLONG', 'ELOOP', 'EEXIST']) {
    expect(describeStartError(failure(code, code), settings).exitCode).toBe(6);
  }
  expect(describeStartError(failure('ENOSPC', 'full'), settings).exitCode).toBe(1);
  // A directory that cannot be made is one thing, a file that is missing another.
  const missing = failure('ENOENT', 'no such file or directory');
  expect(describeStartError(missing, settings).exitCode).toBe(1);
  expect(describeStartError(Object.assign(missing, { syscall: 'mkdir' }), settings).exitCode).toBe(6);
});

test('what to do about stored data is known to the node, and told apart from what is wrong', () => {
  const error = Object.assign(failure('NODE_BAD_CONFIG', 'it is so: do this'), { advice: 'do this' });
  expect(describeStartError(error, settings)).toMatchObject({ message: 'it is so: do this', advice: 'do this' });
});

test('anything else keeps its code for a search in docs/manual/reference/errors.md', () => {
  const error = describeStartError(failure('LSM_IO', 'bad disk'), settings);
  expect([error.exitCode, error.message]).toEqual([1, 'node-1 cannot start on data directory ./d: bad disk (LSM_IO)']);
});

test('damage that keeps the only node with the data from starting says how to save the rest', () => {
  const { exitCode, message } = describeStartError(failure('LSM_CORRUPTION', '000006.sst is missing'), settings);
  expect(exitCode).toBe(1);
  expect(message).toContain('000006.sst is missing (LSM_CORRUPTION); ');
  expect(message).toContain('"kvd db repair ./d --salvage --in-place"');
});

test('members that cannot be parsed are a matter of configuration', () => {
  const error = describeStartError(failure('RING_MEMBERS', "'x' is not id=host:port"), settings);
  expect([error.exitCode, error.message]).toEqual([2, "--initial-members: 'x' is not id=host:port"]);
});
