import { expect, it } from 'vitest';
import { localPath } from '../../src/input-files.ts';
import { runAlone } from './run-kvctl.ts';

it.each(['backup', 'backup list', 'backup verify', 'backup prune --keep 1', 'restore', 'import'])(
  'kvctl %s refuses a URL before it connects, and does not show its password',
  async (command) => {
    const { exitCode, errors } = await runAlone(
      { KVCTL_PORT: '1' },
      ...command.split(' '),
      's3://me:hunter2@bucket/kvd',
    );
    expect([exitCode, errors.join()]).toEqual([2, expect.stringContaining("'s3:…' is a URL")]);
    expect(errors.join()).not.toContain('hunter2');
  },
);

it.each(['gs://bucket', 'S3:/bucket', 'file:///backups', 's3:host/bucket', 'me@host:/backups'])(
  '%s is refused',
  (url) => {
    expect(() => localPath(url)).toThrow(/only local paths/);
  },
);

it.each(['./s3:/bucket', '/mnt/a://b', 'backup-10:30', 'C:/backups'])('%s is a local path', (path) => {
  expect(localPath(path)).toBe(path);
});
