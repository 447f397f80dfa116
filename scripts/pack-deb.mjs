// npm run pack:deb [-- FOLDER]: writes kvd_VERSION_ARCHITECTURE.deb for this machine's architecture, from deploy/debian.
//
//   /usr/lib/kvd/package/bin/node        the Node.js of scripts/pinned-node
//   /usr/lib/kvd/package/packages/       the programs, as in assemble.mjs
//   /usr/lib/kvd/package/node_modules/   the third-party libraries, at the lockfile's versions
import { createHash } from 'node:crypto';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative, resolve } from 'node:path';
import { copyPackage, manifestOf, programDirectories } from './assemble.mjs';
import { installPinnedNode } from './pinned-node/install.mjs';
import { ensureBuilt, ensureInstalled, fail, rootDirectory, run, say } from './prepare.mjs';

const ARCHITECTURES = { x64: 'amd64', arm64: 'arm64' };
/** Types and source maps are most of the libraries' files, and dpkg handles each file separately. */
const FOR_DEVELOPERS = /\.(?:[cm]?ts|map)$/;
const CONFIG_FILE = '/etc/kvd/kvd.json';
const sources = join(rootDirectory, 'deploy/debian');

/** Looks a library up as Node.js does. @param {string} name @param {string} from @returns {string | undefined} */
function findLibrary(name, from) {
  const directory = join(from, 'node_modules', name);
  if (existsSync(directory)) return directory;
  return relative(rootDirectory, from) === '' ? undefined : findLibrary(name, dirname(from));
}

/** The directories of all third-party libraries that the programs need. @returns {string[]} */
function libraryDirectories() {
  const own = programDirectories();
  const needed = new Set(own);
  for (const directory of needed) {
    const { dependencies, optionalDependencies = {}, peerDependencies, peerDependenciesMeta } = manifestOf(directory);
    for (const name of Object.keys({ ...dependencies, ...optionalDependencies, ...peerDependencies })) {
      if (name.startsWith('@kvd/') || peerDependenciesMeta?.[name]?.optional) continue;
      const found = findLibrary(name, directory);
      if (found !== undefined) needed.add(found);
      else if (!(name in optionalDependencies)) fail(`${name} is not installed: run npm install`);
    }
  }
  return [...needed].slice(own.length);
}

/** @param {string} target @returns {void} */
function copyPrograms(target) {
  /** @param {string} directory @returns {string} */
  const placeOf = (directory) => {
    const { name, bin } = manifestOf(directory);
    return join(target, bin === undefined ? `packages/node_modules/${name}` : 'packages/cli');
  };
  const own = programDirectories();
  for (const directory of own) copyPackage(directory, placeOf(directory));
  for (const library of libraryDirectories()) {
    // npm nests a library in a package that needs another version of it than the rest.
    const owner = own.find((directory) => library.startsWith(`${directory}/`));
    const place = join(owner === undefined ? target : placeOf(owner), relative(owner ?? rootDirectory, library));
    const filter = (path) => path !== join(library, 'node_modules') && !FOR_DEVELOPERS.test(path);
    cpSync(library, place, { recursive: true, filter });
  }
  cpSync(join(nodePackage, 'bin/node'), join(target, 'bin/node'));
  cpSync(join(nodePackage, 'LICENSE'), join(target, 'LICENSE.node'));
}

/**
 * Copies a file of deploy/debian, and fills in each `@NAME@`.
 * @param {string} name @param {string} to @param {Record<string, string | number>} values @returns {void}
 */
function render(name, to, values = {}) {
  const from = join(sources, name);
  const text = readFileSync(from, 'utf8').replace(/@([A-Z_]+)@/g, (_, key) => `${values[key]}`);
  mkdirSync(dirname(to), { recursive: true });
  writeFileSync(to, text, { mode: text.startsWith('#!') ? 0o755 : 0o644 });
}

/** @param {string} stage @returns {void} */
function copySystemFiles(stage) {
  for (const program of ['kvd', 'kvctl']) render('launcher', join(stage, 'usr/bin', program), { PROGRAM: program });
  render('kvd.json', join(stage, CONFIG_FILE));
  for (const unit of ['kvd.service', 'kvd-backup.service']) render(unit, join(stage, 'lib/systemd/system', unit));
  for (const [from, to] of [
    ['LICENSE', 'doc/kvd/copyright'],
    ['deploy/README.md', 'doc/kvd/README.md'],
    ['deploy/prometheus', 'kvd/prometheus'],
    ['deploy/grafana', 'kvd/grafana'],
  ]) {
    cpSync(join(rootDirectory, from), join(stage, 'usr/share', to), { recursive: true, dereference: true });
  }
}

/** Makes the modes independent of the builder's umask. @param {string} stage @returns {string[]} The files. */
function normalizeModes(stage) {
  return ['', ...readdirSync(stage, { recursive: true }).sort()].filter((path) => {
    const stat = statSync(join(stage, path));
    chmodSync(join(stage, path), stat.mode & 0o100 ? 0o755 : 0o644);
    return stat.isFile();
  });
}

/** @param {string} stage @param {Record<string, string>} values @returns {void} */
function writeControlFiles(stage, values) {
  let sizeKib = 0;
  const sums = normalizeModes(stage).map((path) => {
    const content = readFileSync(join(stage, path));
    sizeKib += Math.ceil(content.length / 1024);
    return `/${path}` === CONFIG_FILE ? '' : `${createHash('md5').update(content).digest('hex')}  ${path}\n`;
  });
  const control = join(stage, 'DEBIAN');
  render('control', join(control, 'control'), { ...values, SIZE_KIB: sizeKib });
  for (const script of ['postinst', 'prerm', 'postrm']) render(script, join(control, script));
  writeFileSync(join(control, 'conffiles'), `${CONFIG_FILE}\n`);
  writeFileSync(join(control, 'md5sums'), sums.join(''));
  normalizeModes(control);
}

const nodePackage = installPinnedNode() ?? fail('a Debian package can be built only on Linux, x64 or arm64');
const architecture = ARCHITECTURES[process.arch];
const destination = resolve(process.argv[2] ?? 'packed');
ensureInstalled();
ensureBuilt();

const stage = mkdtempSync(join(tmpdir(), 'kvd-deb-'));
process.on('exit', () => rmSync(stage, { recursive: true, force: true }));
// Debian sorts 1.0.0~rc1 before 1.0.0, and 1.0.0-rc1 after it.
const version = manifestOf(rootDirectory).version.replace('-', '~');
copyPrograms(join(stage, 'usr/lib/kvd/package'));
copySystemFiles(stage);
writeControlFiles(stage, { VERSION: version, ARCHITECTURE: architecture });

mkdirSync(destination, { recursive: true });
const file = join(destination, `kvd_${version}_${architecture}.deb`);
// Every dpkg reads gzip, and xz takes minutes for Node.js.
const compression = ['-Zgzip', `-z${process.env.DPKG_DEB_COMPRESSOR_LEVEL ?? 6}`];
if (run('dpkg-deb', ['--root-owner-group', ...compression, '--build', stage, file]) !== 0)
  fail('dpkg-deb failed or is missing; it is part of the package dpkg');
say(`install with: apt install ${file}`);
