/** Who may import what. Each rule answers with one line for each breach. */
import { packageOf, resolveImport, type SourceFile } from './sources.ts';

/** The arrows of the architecture; there are no others. */
const ARROWS: Readonly<Record<string, readonly string[]>> = {
  cli: ['node', 'client'],
  embedded: ['node', 'lsm'],
  node: ['redis', 'replication', 'ring', 'lsm'],
  replication: ['ring'],
  level: ['lsm'],
  lsm: [],
  ring: [],
  redis: [],
  client: [],
};

/** The only files that may touch clock, chance, sockets, files or the process. */
export const SEAMS: readonly string[] = [
  'packages/embedded/src/thread.ts',
  'packages/embedded/src/worker/main.ts',
  'packages/embedded/src/worker/storage.ts',
  'packages/lsm/src/file-system/node-directory-lock.ts',
  'packages/lsm/src/file-system/node-file-system.ts',
  'packages/lsm/src/file-system/node-file.ts',
  'packages/lsm/src/runtime/node-cgroups.ts',
  'packages/lsm/src/runtime/node-random.ts',
  'packages/lsm/src/runtime/node-thread-priority.ts',
  'packages/lsm/src/runtime/node-heap-flags.ts',
  'packages/lsm/src/runtime/node-timers.ts',
  'packages/lsm/src/task-runner/worker-runner.ts',
  'packages/lsm/src/task-runner/lsm-worker.ts',
  'packages/node/src/runtime/real/node-certificates.ts',
  'packages/node/src/runtime/real/node-tls.ts',
  'packages/node/src/runtime/real/node-tls-buffers.ts',
  'packages/node/src/runtime/real/node-tls-trial.ts',
  'packages/node/src/runtime/real/node-http.ts',
  'packages/node/src/runtime/real/node-log.ts',
  'packages/redis/src/lua/system.ts',
  'packages/node/src/runtime/node-mac.ts',
  'packages/node/src/runtime/real/node-network.ts',
  'packages/node/src/runtime/real/node-socket.ts',
  'packages/node/src/runtime/real/node-random.ts',
  'packages/node/src/runtime/real/node-timers.ts',
  'packages/node/src/runtime/real/node-event-loop.ts',
  'packages/node/src/runtime/real/node-allocator.ts',
  'packages/node/src/runtime/real/node-spare-memory.ts',
  'packages/node/src/runtime/real/node-cpu.ts',
  'packages/node/src/runtime/real/node-garbage.ts',
  'packages/node/src/runtime/real/node-compiler.ts',
  'packages/node/src/runtime/real/real-runtime.ts',
];

/** Parts of Node that compute, or load code as an import does, and touch nothing else. */
const PURE_BUILTINS = ['assert', 'buffer', 'module', 'path', 'url', 'util', 'zlib'].map((name) => `node:${name}`);

const FORBIDDEN_GLOBALS: readonly (readonly [pattern: RegExp, what: string])[] = [
  [/\bDate\.now\b|\bnew Date\b|\bDate\(/, 'the wall clock'],
  [/\bperformance\.(?:now|timeOrigin)\b|\bprocess\.hrtime\b/, 'the monotonic clock'],
  [/(?<![.\w#])(?:setTimeout|setInterval|setImmediate|queueMicrotask)\s*\(/, 'a timer'],
  [/\bMath\.random\b|(?<![.\w#])crypto\.\w+/, 'chance'],
  [/(?<![.\w#])process\.\w+/, 'the process'],
  [/(?:await|return|=|void)\s+fetch\(|\bnew (?:WebSocket|Worker)\b/, 'the outside world'],
];

export function checkArrows(sources: readonly SourceFile[]): string[] {
  return sources.flatMap((source) => {
    const from = packageOf(source.path);
    return source.imports.flatMap((specifier) => {
      const to = /^@kvd\/([^/]+)/.exec(specifier)?.[1];
      if (to !== undefined && !ARROWS[from]?.includes(to)) return [`${source.path}: ${from} must not import ${to}`];
      const leaves =
        specifier.startsWith('.') && !resolveImport(source.path, specifier).startsWith(`packages/${from}/src/`);
      return leaves ? [`${source.path}: ${specifier} leads out of the package`] : [];
    });
  });
}

/** The folders of `packages/node/src`, lowest first. Each may import those before it, and the top-level files import all. */
const LAYERS = [
  'runtime',
  'settings',
  'key-formats',
  'resources',
  'peers',
  'stats',
  'cluster',
  'messaging',
  'backup',
  'sessions',
  'database',
  'consistent',
  'always-writable/requests',
  'always-writable/retries',
  'always-writable/replica',
  'always-writable/maintenance',
  'always-writable/quorum',
  'always-writable/driver',
  'always-writable/commands',
  'always-writable/eviction',
  'backup/readers',
  'commands',
  'clients',
  'admin',
  'lifecycle',
];
const NODE = 'packages/node/src/';
/** Errors are for all layers. */
const GROUND = `${NODE}errors.ts`;
/** It builds whole nodes, so it stands among the top-level files too. */
const WARM_UP = `${NODE}warm-up/`;

const KINDS = [`${NODE}always-writable/`, `${NODE}consistent/`];
/** The wiring and the readers of backups. */
const USERS_OF_KINDS = [`${NODE}lifecycle/`, `${NODE}node.ts`, `${NODE}backup/readers/`];

/** A kind of database is known only in its own folder, to the wiring, and to the readers of backups. */
export function checkKinds(sources: readonly SourceFile[]): string[] {
  return sources.flatMap(({ path, imports }) => {
    if (!path.startsWith(NODE) || USERS_OF_KINDS.some((user) => path.startsWith(user))) return [];
    const targets = imports.filter((specifier) => specifier.startsWith('.')).map((to) => resolveImport(path, to));
    const foreign = targets.filter((to) => KINDS.some((kind) => to.startsWith(kind) && !path.startsWith(kind)));
    return foreign.map((to) => `${path}: imports ${to}, which belongs to one kind of database`);
  });
}

export function checkLayers(sources: readonly SourceFile[]): string[] {
  const layerOf = (path: string): number => {
    const name = path.slice(NODE.length);
    return name.includes('/') && !path.startsWith(WARM_UP)
      ? LAYERS.findLastIndex((layer) => name.startsWith(`${layer}/`))
      : LAYERS.length;
  };
  return sources.flatMap(({ path, imports }) => {
    if (!path.startsWith(NODE)) return [];
    if (layerOf(path) < 0) return [`${path}: its folder is not listed in LAYERS`];
    const targets = imports.filter((specifier) => specifier.startsWith('.')).map((to) => resolveImport(path, to));
    const upward = targets.filter((to) => to !== GROUND && layerOf(to) > layerOf(path));
    return upward.map((to) => `${path}: imports ${to}, which is above it`);
  });
}

/** No file below the folder imports itself, directly or through others. Type imports count too. */
export function checkCircles(sources: readonly SourceFile[], folder: string): string[] {
  const files = new Map(sources.filter(({ path }) => path.startsWith(folder)).map((file) => [file.path, file]));
  const visited = new Set<string>();
  const circlesFrom = (path: string, trail: readonly string[]): string[] => {
    if (trail.includes(path)) return [[...trail.slice(trail.indexOf(path)), path].join(' -> ')];
    if (visited.has(path)) return [];
    visited.add(path);
    const targets = (files.get(path)?.imports ?? []).map((specifier) => resolveImport(path, specifier));
    return targets.flatMap((target) => circlesFrom(target, [...trail, path]));
  };
  return [...files.keys()].flatMap((path) => circlesFrom(path, []));
}

/** Clock, chance, sockets, files and the process only in the seams. The command line is outside the simulated world. */
export function checkSeams(sources: readonly SourceFile[]): string[] {
  const core = sources.filter(({ path }) => packageOf(path) !== 'cli' && !SEAMS.includes(path));
  return core.flatMap((source) => [...impureImports(source), ...impureGlobals(source)]);
}

function impureImports({ path, imports }: SourceFile): string[] {
  const impure = imports.filter((specifier) => specifier.startsWith('node:') && !PURE_BUILTINS.includes(specifier));
  return impure.map((specifier) => `${path}: imports ${specifier} outside the runtime`);
}

function impureGlobals({ path, code }: SourceFile): string[] {
  const found = FORBIDDEN_GLOBALS.flatMap(([pattern, what]) => {
    const match = pattern.exec(code);
    return match === null ? [] : [`${path}: touches ${what} (${match[0]}) outside the runtime`];
  });
  return found;
}

/** The command line starts nodes and reads settings; data is the engine's. */
const CLI_FILE_READERS = [
  ...['input-files.ts', 'terminal.ts', 'version.ts', 'kvd/dev.ts', 'kvd/growth.ts', 'kvd/pid-file.ts'],
  'console/assets.ts',
  'kvd/certs.ts',
  'kvctl/backup/key-file.ts',
  'kvctl/backup/storage/directory-storage.ts',
  'kvctl/backup/storage/s3-settings.ts',
  'kvctl/tls-files.ts',
  'kvctl/transfer/export/output.ts',
  'kvctl/transfer/import/files/import-file.ts',
  'kvctl/transfer/writing/bulk/key-sorter.ts',
  'settings/redis-defaults.ts',
  'kvd/format-check.ts',
  'kvd/cluster-state-file.ts',
  'scaling/provisioners.ts',
];

export function checkCliFiles(sources: readonly SourceFile[]): string[] {
  const allowed = CLI_FILE_READERS.map((name) => `packages/cli/src/${name}`);
  const readers = sources.filter(({ path, imports }) => packageOf(path) === 'cli' && imports.some(isFileSystem));
  return readers.flatMap(({ path }) => (allowed.includes(path) ? [] : [`${path}: the command line touches files`]));
}

function isFileSystem(specifier: string): boolean {
  return /^(?:node:)?fs(?:\/promises)?$/.test(specifier);
}

/** Each library of others stands behind one file of a package, so that it can be replaced there. */
export function checkLibraries(sources: readonly SourceFile[]): string[] {
  const importers = new Map<string, string[]>();
  for (const { path, imports } of sources) {
    for (const specifier of new Set(imports.filter(isLibrary))) {
      const key = `${packageOf(path)}: ${specifier}`;
      importers.set(key, [...(importers.get(key) ?? []), path]);
    }
  }
  const many = [...importers].filter(([, paths]) => paths.length > 1);
  return many.map(([library, paths]) => `${library} is imported by ${paths.join(' and ')}`);
}

function isLibrary(specifier: string): boolean {
  return !/^(?:\.|node:|@kvd\/)/.test(specifier);
}

/** What is imported is declared, so that a published package finds it. */
export function checkDeclared(sources: readonly SourceFile[], declared: (name: string) => readonly string[]): string[] {
  return sources.flatMap(({ path, imports }) => {
    const outside = imports.filter((specifier) => !/^(?:\.|node:)/.test(specifier));
    const missing = outside.filter((specifier) => !declared(packageOf(path)).includes(libraryName(specifier)));
    return missing.map((specifier) => `${path}: ${specifier} is not among the dependencies of its package`);
  });
}

/** `@kvd/lsm/testing` → `@kvd/lsm`. */
function libraryName(specifier: string): string {
  return specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/');
}
