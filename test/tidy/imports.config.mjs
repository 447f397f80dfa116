// Who may import what, as rules for dependency-cruiser. `npm run check` applies them to the source of all packages.
import { SEAMS } from './runtime-rules.ts';

/** The packages that each package may import. */
const ARROWS = {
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

/** The folders of `packages/node/src`, lowest first. Each may import those before it. */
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

/** These modules of Node.js only compute, or load code as an import does. */
const PURE_BUILTINS = ['assert', 'buffer', 'module', 'path', 'url', 'util', 'zlib'];

/** The files of the command line that may use the file system. A node's data is read only through its engine. */
const CLI_FILE_READERS = [
  'console/assets.ts',
  'input-files.ts',
  'kvctl/backup/key-file.ts',
  'kvctl/backup/storage/directory-storage.ts',
  'kvctl/backup/storage/s3-settings.ts',
  'kvctl/tls-files.ts',
  'kvctl/transfer/export/output.ts',
  'kvctl/transfer/import/files/import-file.ts',
  'kvctl/transfer/writing/bulk/key-sorter.ts',
  'kvd/certs.ts',
  'kvd/cluster-state-file.ts',
  'kvd/dev.ts',
  'kvd/format-check.ts',
  'kvd/growth.ts',
  'kvd/pid-file.ts',
  'scaling/provisioners.ts',
  'settings/redis-defaults.ts',
  'terminal.ts',
  'version.ts',
];

const NODE = '^packages/node/src/';
const anyOf = (names) => `(?:${names.join('|')})`;
const nested = (layer) => LAYERS.filter((other) => other.startsWith(`${layer}/`));
const inLayers = (layers) => `${NODE}${anyOf(layers)}/`;
const rule = (name, from, to) => ({ name, severity: 'error', from, to });

const arrows = Object.entries(ARROWS).flatMap(([name, allowed]) => {
  const from = { path: `^packages/${name}/` };
  return [
    rule(`${name} imports only ${allowed.join(', ') || 'itself'}`, from, {
      path: '^packages/',
      pathNot: `^packages/${anyOf([name, ...allowed])}/`,
    }),
    rule('another package is imported by its name', from, {
      dependencyTypes: ['local'],
      pathNot: `^packages/${name}/src/`,
      dependencyTypesNot: ['aliased'],
    }),
  ];
});

// The warm-up builds whole nodes, so it ranks with the top-level files. Errors are for all layers.
const layers = LAYERS.map((layer, at) =>
  rule(
    `${layer} imports only from the folders below it`,
    { path: inLayers([layer]), pathNot: nested(layer).map((each) => inLayers([each])) },
    { path: [`${NODE}(?!errors\\.ts)[^/]+$`, inLayers([...LAYERS.slice(at + 1), 'warm-up'])] },
  ),
);

const kinds = ['always-writable', 'consistent'].map((kind) =>
  rule(
    `only the wiring and the readers of backups import from ${kind}`,
    { path: NODE, pathNot: [inLayers([kind, 'lifecycle', 'backup/readers']), `${NODE}node\\.ts`] },
    { path: inLayers([kind]) },
  ),
);

export default {
  forbidden: [
    ...arrows,
    ...layers,
    ...kinds,
    rule(
      'each folder of the node is listed in LAYERS',
      { path: `${NODE}[^/]+/`, pathNot: inLayers([...LAYERS, 'warm-up']) },
      {},
    ),
    rule('no import cycle', { path: '^packages/' }, { circular: true }),
    rule('every import resolves', {}, { couldNotResolve: true }),
    rule(
      'only the runtime touches the outside world',
      { path: '^packages/(?!cli/)', pathNot: SEAMS },
      { dependencyTypes: ['core'], pathNot: `^(?:node:)?${anyOf(PURE_BUILTINS)}$` },
    ),
    rule(
      'the command line touches only its own files',
      { path: '^packages/cli/', pathNot: CLI_FILE_READERS.map((name) => `^packages/cli/src/${name}$`) },
      { dependencyTypes: ['core'], path: '^(?:node:)?fs(?:/promises)?$' },
    ),
  ],
  options: {
    doNotFollow: { path: 'node_modules' },
    // Imports of types count too.
    tsPreCompilationDeps: true,
    enhancedResolveOptions: { exportsFields: ['exports'], conditionNames: ['source', 'import', 'node', 'default'] },
  },
};
