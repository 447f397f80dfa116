/** Builds the Debian package and inspects it. With `--install`, it also goes through the package's life on this machine. */
import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { freeBasePort } from '../integration/support/free-ports.ts';
import { attempt, Daemon, succeed } from './support/processes.ts';

const UNIT = '/lib/systemd/system/kvd.service';
const UNITS = [UNIT, '/lib/systemd/system/kvd-backup.service'];
const CONFIG = '/etc/kvd/kvd.json';
const MARKER = '/var/lib/kvd-state/cluster-formed';
const KEPT = ['/etc/kvd', '/var/lib/kvd', '/var/lib/kvd-state'];
const directory = mkdtempSync(join(tmpdir(), 'kvd-debian-'));
const unpacked = join(directory, 'root');
let archive: string;

const unitSetting = (name: string) =>
  new RegExp(`^${name}=(.*)$`, 'm').exec(readFileSync(join(unpacked, UNIT), 'utf8'))![1]!;

beforeAll(async () => {
  await succeed(['node', 'scripts/pack-deb.mjs', directory], { DPKG_DEB_COMPRESSOR_LEVEL: '1' });
  archive = join(directory, readdirSync(directory)[0]!);
  await succeed(['dpkg-deb', '--raw-extract', archive, unpacked]);
});

afterAll(() => rmSync(directory, { recursive: true, force: true }));

test('the programs need nothing outside the package', async () => {
  const root = join(unpacked, 'usr/lib/kvd/package');
  const kvd = (...args: string[]) =>
    succeed([join(root, 'bin/node'), join(root, 'packages/cli/bin/kvd.mjs'), ...args], { PATH: '/nowhere' });
  expect(await kvd('--version')).toContain((await succeed(['dpkg-deb', '--field', archive, 'Version'])).trim());
  // These load the certificate libraries, and the engine with its native compression.
  await kvd('certs', join(directory, 'certificates'));
  await kvd('db', 'bench', join(directory, 'store'), '--entries', '5000', '--writers', '50');
  expect(readdirSync(join(root, 'node_modules/@napi-rs'))).toContainEqual(expect.stringMatching(/^snappy-linux/));
});

test.each(UNITS)('systemd rates the exposure of %s at 2.0 or less', async (unit) => {
  await succeed(['systemd-analyze', 'security', '--offline=true', '--threshold=20', join(unpacked, unit)]);
});

describe.runIf(process.env['TEST_INSTALL_DEB'] === 'yes')('installed', () => {
  let port: number;
  let node: Daemon | undefined;
  let isOurs = false;

  /** The unit's command line, as its user. */
  function startUnit(): Daemon {
    const user = [`--reuid=${unitSetting('User')}`, `--regid=${unitSetting('Group')}`, '--clear-groups'];
    const command = ['setpriv', ...user, '--no-new-privs', ...unitSetting('ExecStart').split(' ')];
    const variables = { PATH: '/usr/bin:/bin', NODE_COMPILE_CACHE: undefined };
    return (node = new Daemon(command, join(directory, 'unit.log'), variables));
  }

  const kvctl = (...args: string[]) =>
    attempt(['/usr/bin/kvctl', '-p', `${port}`, ...args], {
      KVCTL_PASSWORD: readFileSync('/etc/kvd/password', 'utf8').trim(),
    });
  const install = () => succeed(['dpkg', '--force-unsafe-io', '--install', archive]);
  const readiness = async () => (await fetch(`http://127.0.0.1:${port + 20_000}/readyz`)).text();

  beforeAll(async () => {
    expect([...KEPT, '/usr/lib/kvd', '/usr/bin/kvd'].filter(existsSync), 'kvd is on this machine').toEqual([]);
    expect((await attempt(['getent', 'passwd', 'kvd'])).stdout, 'the user kvd exists').toBe('');
    isOurs = true;
    port = await freeBasePort(1);
  });

  afterAll(async () => {
    if (!isOurs) return;
    await node?.stop();
    await attempt(['dpkg', '--purge', 'kvd']);
    for (const path of KEPT) rmSync(path, { recursive: true, force: true });
    await attempt(['userdel', 'kvd']);
  });

  test('a package that never ran leaves no file after a purge', async () => {
    await install();
    await succeed(['dpkg', '--purge', 'kvd']);
    expect([...KEPT, '/usr/lib/kvd'].filter(existsSync)).toEqual([]);
  });

  test('dpkg installs a valid unit and private secrets', async () => {
    expect(await install()).toContain('kvd is not started');
    expect(await attempt(['systemd-analyze', 'verify', ...UNITS])).toEqual({ code: 0, stdout: '', stderr: '' });
    const modes = await succeed([
      'stat',
      '-c',
      '%a %U:%G',
      '/etc/kvd/password',
      '/etc/kvd/peer-secret',
      '/var/lib/kvd',
    ]);
    expect(modes).toBe('640 root:kvd\n640 root:kvd\n750 kvd:kvd\n');
  });

  test('a configuration error ends with a code after which the unit does not restart', async () => {
    const config = readFileSync(CONFIG, 'utf8');
    writeFileSync(CONFIG, config.replace('"port":', '"prot":'));
    expect(unitSetting('RestartPreventExitStatus').split(' ')).toContain(`${await startUnit().exited}`);
    writeFileSync(CONFIG, config.replaceAll('7379', `${port}`));
  });

  test("the unit's command serves requests as the user kvd, and creates the marker", async () => {
    startUnit();
    await expect.poll(() => kvctl('put', 'greeting', 'hello')).toMatchObject({ code: 0 });
    expect((await attempt(['/usr/bin/kvctl', '-p', `${port}`, 'get', 'greeting'])).stderr).toContain('NOAUTH');
    await expect.poll(() => existsSync(MARKER)).toBe(true);
    expect(statSync(MARKER).uid).not.toBe(0);
  });

  test('upgrades keep the running node, its code, its settings and its secrets', async () => {
    appendFileSync(CONFIG, '// Edited.\n');
    const release = readlinkSync(`/proc/${node!.pid}/exe`).replace('/bin/node', '');
    expect(await install()).toContain('kvd is not restarted');
    await install();
    expect(await kvctl('get', 'greeting')).toMatchObject({ stdout: 'hello\n' });
    expect(readlinkSync(`/proc/${node!.pid}/exe`)).toBe(`${release}/bin/node`);
    expect(readFileSync(CONFIG, 'utf8')).toContain('// Edited.');
    // The release in between was never used.
    expect(readdirSync('/usr/lib/kvd/releases')).toHaveLength(2);

    expect(await node!.stop()).toBe(0);
    startUnit();
    await expect.poll(() => kvctl('get', 'greeting')).toMatchObject({ stdout: 'hello\n' });
    expect(readlinkSync(`/proc/${node!.pid}/exe`)).not.toContain(release);
  });

  test('after the loss of its data, the node founds a cluster only once the marker is deleted', async () => {
    await node!.stop();
    rmSync('/var/lib/kvd/data', { recursive: true });
    startUnit();
    await expect.poll(readiness).toContain('--cluster-state existing');
    expect(await kvctl('put', 'greeting', 'again')).toMatchObject({ code: 1 });
    await node!.stop();
    rmSync(MARKER);
    startUnit();
    await expect.poll(() => kvctl('put', 'greeting', 'again')).toMatchObject({ code: 0 });
  });

  test('a purge keeps the data and the secrets, and says so', async () => {
    await node!.stop();
    expect(await succeed(['dpkg', '--purge', 'kvd'])).toContain('the data and the secrets are kept');
    const paths = ['/var/lib/kvd/data/engine', '/etc/kvd/peer-secret', CONFIG, '/usr/lib/kvd', '/usr/bin/kvd'];
    expect(paths.filter(existsSync)).toEqual(paths.slice(0, 2));
  });
});
