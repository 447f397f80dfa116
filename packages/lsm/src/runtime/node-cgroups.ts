/**
 * The cgroups of the process, and its memory limit. On Linux, the limit of each ancestor binds a group too, as that of a
 * systemd slice binds its units.
 *
 *   /proc/self/cgroup      the group's path in its hierarchy      4:cpu,cpuacct:/docker/ab12   or   0::/kvd.service
 *   /proc/self/mountinfo   where a part of that hierarchy is      /docker/ab12 on /sys/fs/cgroup/cpu,cpuacct
 *
 * A container sees only the part of the hierarchy that is mounted in it, so a limit above that part stays unknown. The
 * exception is the memory limit of version 1, which each group reports for its whole hierarchy.
 */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { join } from 'node:path';

type Controller = 'cpu' | 'memory';

/** The directories of the visible ancestors of a process's group, and last that of the group itself. */
export interface Groups {
  readonly version: 1 | 2;
  readonly directories: readonly string[];
}

export class Cgroups {
  readonly #controller: Controller;
  readonly #root: string;
  /** The text of /proc/self/cgroup for which `#groups` was found. */
  #membership = '';
  #groups: Groups | undefined;

  /** `root` is the directory that contains `proc` and `sys`. */
  constructor(controller: Controller, root = '/') {
    this.#controller = controller;
    this.#root = root;
  }

  /** Undefined if the process sees no group of the controller. Throws what `read` does. */
  current(): Groups | undefined {
    const membership = this.read('proc/self/cgroup');
    // A host with many containers has a long list of mounts, so it is read only when the group changes.
    if (membership !== this.#membership)
      this.#groups = findGroups(this.#controller, membership, this.read('proc/self/mountinfo'));
    this.#membership = membership;
    return this.#groups;
  }

  /** A file that is absent or forbidden reads as empty. Throws if the process lacks the resources to open it. */
  read(...path: readonly string[]): string {
    try {
      return readFileSync(join(this.#root, ...path), 'utf8');
    } catch (error) {
      if (['EMFILE', 'ENFILE', 'ENOMEM'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
      return '';
    }
  }
}

const MEMORY_GROUPS = new Cgroups('memory');

/** The memory of the machine, or the smallest limit of the process's groups if that is less. */
export function memoryLimitBytes(cgroups: Cgroups = MEMORY_GROUPS): number {
  // `constrainedMemory` knows only the process's own group. Without a limit, it returns 0 or a huge number.
  const limits = [totalmem(), process.constrainedMemory()];
  try {
    const groups = cgroups.current();
    for (const directory of groups?.directories ?? []) {
      const texts =
        groups?.version === 1
          ? [
              cgroups.read(directory, 'memory.limit_in_bytes'),
              /^hierarchical_memory_limit (\d+)$/m.exec(cgroups.read(directory, 'memory.stat'))?.[1],
            ]
          : [cgroups.read(directory, 'memory.max'), cgroups.read(directory, 'memory.high')];
      limits.push(...texts.map(Number));
    }
  } catch {
    // The process is out of file descriptors. The limits that are known so far are the best guess.
  }
  // A group of version 2 without a limit has `max`, which is not a number.
  return Math.min(...limits.filter((bytes) => bytes > 0));
}

/**
 * Takes the texts of /proc/self/cgroup and /proc/self/mountinfo. Where both versions are mounted, a controller
 * belongs to version 1 if that lists it.
 */
function findGroups(controller: Controller, membership: string, mountInfo: string): Groups | undefined {
  const entries = [...membership.matchAll(/^\d+:([^:\n]*):(.*)$/gm)];
  const first = entries.find(([, controllers]) => controllers?.split(',').includes(controller));
  const path = (first ?? entries.find(([, controllers]) => controllers === ''))?.[2];
  if (path === undefined) return undefined;
  const version = first === undefined ? 2 : 1;
  const candidates = mountInfo.split('\n').flatMap((line) => {
    const [mount = '', fileSystem = ''] = line.split(' - ');
    const [type, , options = ''] = fileSystem.split(' ');
    const isWanted = version === 2 ? type === 'cgroup2' : type === 'cgroup' && options.split(',').includes(controller);
    if (!isWanted) return [];
    const [, , , mountedPath = '', mountPoint = ''] = mount.split(' ').map(unescapeOctal);
    const names = namesBelow(mountedPath, path);
    if (names === undefined) return [];
    return [[mountPoint, ...names.map((_, i) => join(mountPoint, ...names.slice(0, i + 1)))]];
  });
  // The mount that begins highest shows the most ancestors.
  const [directories] = candidates.sort((a, b) => b.length - a.length);
  return directories && { version, directories };
}

/** The steps from `ancestor` down to `path`. Undefined if `path` lies outside it. */
function namesBelow(ancestor: string, path: string): readonly string[] | undefined {
  const above = ancestor.split('/').filter(Boolean);
  const names = path.split('/').filter(Boolean);
  const below = names.slice(above.length);
  // A group outside the process's cgroup namespace has a path that begins with `..`.
  return above.every((name, i) => name === names[i]) && !below.includes('..') ? below : undefined;
}

/** The list of mounts writes a space as `\040`. */
function unescapeOctal(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
}
