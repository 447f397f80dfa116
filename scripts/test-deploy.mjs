// npm run test:deploy [-- --install] [FILE]: the tests of deploy/, against real Prometheus, Kubernetes and dpkg.
// --install lets them install and purge the Debian package on this machine, which needs root.
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { installPinnedNode } from './pinned-node/install.mjs';
import { ensureInstalled, fail, rootDirectory, run, say } from './prepare.mjs';

const DEBIAN = { 'dpkg-deb': 'dpkg', 'systemd-analyze': 'systemd', prometheus: 'prometheus', promtool: 'prometheus' };
const CONDA_FORGE = {
  helm: 'kubernetes-helm',
  kubectl: 'kubernetes-client',
  'kube-apiserver': 'kubernetes-server',
  'kube-controller-manager': 'kubernetes-server',
  etcd: 'etcd',
  'docker-compose': 'docker-compose',
};

/** The packages of the programs that are not on the path. @param {Record<string, string>} packages @returns {string} */
function missing(packages) {
  const folders = (process.env.PATH ?? '').split(delimiter);
  const absent = Object.keys(packages).filter((name) => !folders.some((folder) => existsSync(join(folder, name))));
  return [...new Set(absent.map((name) => packages[name]))].join(' ');
}

const [debian, condaForge] = [missing(DEBIAN), missing(CONDA_FORGE)];
if (debian !== '') say(`missing: apt-get install ${debian}`);
if (condaForge !== '') say(`missing: micromamba create -p DIR -c conda-forge ${condaForge}; then add DIR/bin to PATH`);
if (debian + condaForge !== '') fail('test:deploy needs these programs');

const mayInstall = process.argv.includes('--install');
if (mayInstall && process.getuid?.() !== 0) fail('--install needs root');
if (!mayInstall) say('the Debian package is only unpacked; as root, "-- --install" also installs and purges it');

ensureInstalled();
// Several tests build the Debian package at the same time, and would each try to install this.
installPinnedNode();
const chosen = process.argv.slice(2).filter((argument) => argument !== '--install');
const args = [join(rootDirectory, 'scripts/test.mjs'), '--config=test/deploy/vitest.config.ts', ...chosen];
process.exit(run(process.execPath, args, { env: { TEST_INSTALL_DEB: mayInstall ? 'yes' : 'no' } }));
