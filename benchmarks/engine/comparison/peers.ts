/** The other engines. They are installed on demand into a folder that is not a workspace, from its own lockfile. */
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { benchmarksDirectory } from '../../shared/places.ts';

const peersDirectory = join(benchmarksDirectory, 'engine/peers');
const manifest = join(peersDirectory, 'package.json');
const INSTALL_TIMEOUT_MS = 180_000;

/** Loads a peer. The caller declares the part that it uses, because a type check does not install the peers. */
export function requirePeer<Module>(name: string): Module {
  return createRequire(manifest)(name) as Module;
}

/** The exact version of each peer, by package name. */
export function peerVersions(): Readonly<Record<string, string>> {
  return JSON.parse(readFileSync(manifest, 'utf8')).dependencies;
}

/** Installs the peers if necessary. Returns the reason if that fails. */
export function installPeers(report: (line: string) => void): string | undefined {
  if (isInstalled()) return undefined;
  report('Installing the peers into benchmarks/engine/peers (npm ci).');
  // No install scripts are needed: the packages contain their binaries.
  const args = ['ci', '--ignore-scripts', '--workspaces=false', '--no-audit', '--no-fund', '--loglevel=error'];
  const result = spawnSync('npm', args, { cwd: peersDirectory, encoding: 'utf8', timeout: INSTALL_TIMEOUT_MS });
  if (result.status === 0 && isInstalled()) return undefined;
  const reason = (result.error?.message ?? result.stderr).trim().split('\n')[0] ?? '';
  return `npm ci --ignore-scripts failed in benchmarks/engine/peers (${reason})`;
}

function isInstalled(): boolean {
  return Object.entries(peerVersions()).every(([name, version]) => {
    const file = join(peersDirectory, 'node_modules', name, 'package.json');
    return existsSync(file) && JSON.parse(readFileSync(file, 'utf8')).version === version;
  });
}
