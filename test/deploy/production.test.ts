/**
 * Runs the commands of docs/manual/production.md as root on four simulated machines. Each is a mount namespace with its
 * own /etc, /usr, /var and /root, and a loopback address. The stand-ins in support/stand-ins replace what needs a real
 * machine.
 */
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { blocksOf } from '../integration/support/document-blocks.ts';
import { rootDirectory } from '../tidy/sources.ts';
import { attempt, containerAddress, Daemon, succeed } from './support/processes.ts';

const NAMES = ['admin', 'kvd1', 'kvd2', 'kvd3'];
const HOSTS = NAMES.map((name, i) => ({
  name: `${name}.example.com`,
  address: containerAddress(`host-${i}`),
}));
const directory = mkdtempSync(join(tmpdir(), 'kvd-production-'));
const variables = {
  PATH: `${join(import.meta.dirname, 'support/stand-ins')}:/usr/sbin:/usr/bin:/sbin:/bin`,
  MACHINES: directory,
  PROMETHEUS_ADDRESS: `${HOSTS[0].address}:9090`,
  NODE_COMPILE_CACHE: undefined,
};
const machines: Daemon[] = [];

async function startMachine({ name }) {
  const own = join(directory, name);
  for (const folder of ['etc', 'usr', 'var'])
    for (const layer of ['upper', 'work']) mkdirSync(join(own, layer, folder), { recursive: true });
  mkdirSync(join(own, 'root'));
  const script = `for folder in etc usr var; do
      mount -t overlay overlay -o lowerdir=/$folder,upperdir=${own}/upper/$folder,workdir=${own}/work/$folder /$folder
    done
    mount --bind ${own}/root /root
    mount -t tmpfs tmpfs /run
    ${HOSTS.map((host) => `echo ${host.address} ${host.name} >> /etc/hosts`).join('\n')}
    echo started
    while sleep 1; do :; done`;
  const machine = new Daemon(['unshare', '--mount', 'bash', '-ec', script], join(own, 'log'), variables);
  machines.push(machine);
  await expect.poll(() => machine.log).toBe('started\n');
  await succeed(['ln', '-s', `/proc/${machine.pid}/ns`, join(own, 'namespaces')]);
}

const onHost = (name, script) => attempt(['ssh', `${name}.example.com`, script], variables);

afterAll(async () => {
  for (const name of machines.length === 0 ? [] : NAMES)
    await onHost(name, 'systemctl stop kvd-backup; systemctl stop kvd; systemctl stop prometheus');
  await Promise.all(machines.map((machine) => machine.stop('SIGKILL')));
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
});

test.runIf(process.env['TEST_INSTALL_DEB'] === 'yes')(
  'the page leads to a cluster with TLS, users, backups and alerts',
  { timeout: 900_000 },
  async () => {
    for (const host of HOSTS) await startMachine(host);
    await succeed(['node', 'scripts/pack-deb.mjs', join(directory, 'admin.example.com/root')]);
    const blocks = blocksOf(readFileSync(join(rootDirectory, 'docs/manual/production.md'), 'utf8'));
    expect(new Set(blocks.map(({ kind }) => kind))).toEqual(new Set(['sh production']));
    const ran = await onHost('admin', `set -eu\nexec 2>&1\n${blocks.map(({ text }) => text).join('\n')}`);
    expect([ran.code, ran.stdout]).toEqual([0, expect.stringMatching(/1 keys restored.*\nhello\n.*all is well\n$/s)]);

    const asApp = 'KVCTL_PASSWORD=$(cat /etc/kvd/app-password) kvctl -h kvd2.example.com --user app';
    expect((await onHost('admin', `${asApp} --cacert /etc/kvd/ca.crt get greeting`)).stdout).toBe('hello\n');
    expect((await onHost('admin', `${asApp} --cacert /etc/kvd/ca.crt cluster commit`)).stderr).toContain('NOPERM');
    expect((await onHost('admin', `${asApp} get greeting`)).stderr).toContain('requires TLS');

    const prometheus = async (path) =>
      (await (await fetch(`http://${variables.PROMETHEUS_ADDRESS}/api/v1/${path}`)).json()).data;
    await expect
      .poll(async () => (await prometheus('query?query=kvd_backup_last_success_timestamp_seconds>0')).result)
      .toHaveLength(3);
    expect((await prometheus('rules')).groups).not.toEqual([]);

    const backupLog = async () => (await onHost('admin', 'cat /var/log/kvd-backup.log')).stdout;
    await onHost(
      'admin',
      `echo 'SCHEDULE="--every 2s"' >> /etc/kvd/backup.env; rm /var/log/kvd-backup.log; systemctl restart kvd-backup`,
    );
    await expect.poll(backupLog).toContain('is complete');
    await onHost('kvd1', 'systemctl stop kvd');
    await expect.poll(backupLog).toMatch(/without kvd1.* is complete/s);
  },
);
