import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CommandProvisioner, numberOf, planLocalNode } from '../../src/scaling/provisioners.ts';
import { resolveSettings } from '../../src/settings/config.ts';
import { autoscaleSettings } from '../../src/settings/settings.ts';

test('the command learns what is wanted from its variables, and its failure is told', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'kvd-provisioner-'));
  try {
    const file = join(folder, 'calls');
    const lines: string[] = [];
    const nodes = new CommandProvisioner(`echo "$KVD_ACTION $KVD_NODE $KVD_JOIN" >> ${file}`, (line) =>
      lines.push(line),
    );
    await nodes.add('auto-1', '10.0.0.1:7379');
    await nodes.remove('auto-1');
    expect(readFileSync(file, 'utf8')).toBe('add auto-1 10.0.0.1:7379\nremove auto-1 \n');
    expect(lines).toEqual(['the provisioner has finished: add auto-1', 'the provisioner has finished: remove auto-1']);
    await expect(new CommandProvisioner('exit 3', () => {}).add('auto-2', 'a:1')).rejects.toMatchObject({
      code: 'CLI_COMMAND_FAILED',
      message: 'the provisioner could not add auto-2: exit code 3',
    });
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});

test('only names that it gives itself are its own', () => {
  const own = ['auto-1', 'auto-12', 'auto-0', 'auto-x', 'auto-', 'node-1', 'auto-1-b'].map((id) =>
    numberOf(id, 'auto'),
  );
  expect(own).toEqual([1, 12, undefined, undefined, undefined, undefined, undefined]);
});

test('a node on this machine names its data centre and zone (a cluster of data centres could not grow)', () => {
  const settings = resolveSettings(autoscaleSettings, {
    environment: {},
    flags: { join: '127.0.0.1:7379', datacenter: 'eu', zone: 'a' },
  });
  const flags = planLocalNode(settings, 'auto-1', settings.join).flags.join(' ');
  expect(flags).toContain('--join 127.0.0.1:7379 --datacenter eu --zone a');
});
