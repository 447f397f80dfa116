/**
 * Options of an engine: plain data. What is not given is taken from DEFAULTS; `resolveOptions` checks every value and
 * names the option that is wrong. None of them is recorded in the files, save the merge operator's name: a directory
 * may be opened with other options at any time.
 */
import { compactionFilter } from './compaction/compaction-filter.ts';
import { LsmError } from './errors.ts';
import { mergeOperator } from './merge-operator.ts';

export type CodecName = 'none' | 'snappy' | 'zstd';

/**
 * When a write is answered.
 * - `memory`: in the memtable; lost by a killed process.
 * - `os`: after write(2); survives a killed process, not a power failure.
 * - `interval`: as `os`, and on the disk at most `syncIntervalMs` later.
 * - `sync`: after fdatasync; survives both.
 */
export type Durability = 'memory' | 'os' | 'interval' | 'sync';

const CODECS: readonly CodecName[] = ['none', 'snappy', 'zstd'];
const DURABILITIES: readonly Durability[] = ['memory', 'os', 'interval', 'sync'];

export interface EngineOptions {
  /**
   * Memtable size at which it is sealed and flushed. Larger: fewer, bigger tables and faster bulk loads. Costs:
   * `sealedMemtablesMax` + 1 times this much memory, and a longer recovery. At least 4 KiB.
   * @default 4194304
   */
  readonly memtableSizeBytes?: number;
  /**
   * Further space in each memtable that only values for blob files (`blobValueBytesMin`) may use. Larger: longer bursts
   * of large values without a delay. Costs: `sealedMemtablesMax` + 1 times this much memory once such values are written.
   * @default 0
   */
  readonly memtableBlobBytes?: number;
  /**
   * Sealed memtables that may wait for their flush. From half of them on, answers to writes are delayed ever more; at the
   * bound `commit` refuses with LSM_BUSY, and the promise calls wait for room.
   * @default 8
   */
  readonly sealedMemtablesMax?: number;
  /**
   * Uncompressed size at which a data block is cut. Larger: better compression, smaller index; each uncached read
   * decodes more.
   * @default 4096
   */
  readonly blockSizeBytes?: number;
  /**
   * Size at which compaction starts a new table. Larger: fewer files; longer single compactions.
   * @default 4194304
   */
  readonly tableSizeBytes?: number;
  /**
   * Compaction prefers to end tables where this many leading bytes of the key change. `deleteRange` over whole prefixes
   * then removes tables without rewriting them. 0 ends tables by size alone.
   * @default 0
   */
  readonly tablePrefixBytes?: number;
  /**
   * A flush writes values of at least this size to blob files, which compactions do not rewrite. 0 keeps all values in
   * tables. Smaller: less writing. Costs: a scan takes one read for each such value, and each is compressed alone.
   * @default 1000
   */
  readonly blobValueBytesMin?: number;
  /**
   * This many first bytes of a value in a blob file stay beside its key, if the value is at least 32 times as long.
   * `cursor.valueHead` then reads no blob file. Costs: larger tables.
   * @default 0
   */
  readonly blobHeadBytes?: number;
  /**
   * Memory for decompressed blocks. 0 caches none. Larger: fewer reads and decompressions.
   * @default 33554432
   */
  readonly blockCacheSizeBytes?: number;
  /**
   * Tables and blob files kept open. Each costs a file descriptor, its index and its filter. The engine keeps fewer open if
   * they would take more than about half of the process's limit of open files.
   * @default 2048
   */
  readonly openTablesMax?: number;
  /**
   * Memory for indexes and filters of open tables: 1 to 4 % of the data. Where it holds less than those that are read, each read opens a table again.
   * @default 67108864
   */
  readonly openTablesSizeBytes?: number;
  /**
   * Bloom filter bits per key; 10 give about 1 % false positives. 0 writes no filters: a miss then reads a block per
   * level.
   * @default 10
   */
  readonly bloomBitsPerKey?: number;
  /**
   * Codec of data blocks written from now on; a block that hardly shrinks is stored as it is. A list has one for each
   * level, from level 0 on; the last counts for all deeper ones. Where the snappy addon cannot be loaded, `snappy` stores
   * blocks as they are. `zstd` halves what snappy leaves, at several times the work.
   * @default 'snappy'
   */
  readonly codec?: CodecName | readonly CodecName[];
  /**
   * Level-0 tables that start a compaction. Larger: less writing; each read looks at more tables. Many cursors start it
   * earlier, from four tables on.
   * @default 4
   */
  readonly level0CompactionTables?: number;
  /**
   * Level-0 tables at which the write delay is `writeDelayMaxMs`; it grows smoothly from a quarter of this on, or
   * from `level0CompactionTables` × 2 if that is more, and goes on growing beyond the bound. At four times as many,
   * flushes wait for the compaction that runs. With a memory budget, the default is 64.
   * @default 32
   */
  readonly level0TablesMax?: number;
  /**
   * Target size of level 1; each deeper level may hold `levelSizeRatio` times more. Where it is not given, it is at least
   * `level0CompactionTables` × `memtableSizeBytes`: what one compaction of level 0 brings.
   * @default 16777216
   */
  readonly level1SizeBytes?: number;
  /**
   * The most that the targets grow from level to level. Larger: fewer levels, more writing per level. The engine uses a
   * smaller ratio, down to 4, while four levels can hold the data with it.
   * @default 10
   */
  readonly levelSizeRatio?: number;
  /**
   * The delay of a write's answer where compaction has come to a bound, in ms. 0 switches the delay off.
   * @default 50
   */
  readonly writeDelayMaxMs?: number;
  /**
   * The longest that a write of durability `interval` waits for its sync.
   * @default 1000
   */
  readonly syncIntervalMs?: number;
  /**
   * Memory that the engine may use, in bytes, at least 8 MiB. A third, up to 96 MiB, is left for the worker thread and
   * for garbage. The rest is divided among memtables, caches and open tables; any of those options that is given keeps
   * its value. 0 takes a sixteenth of the machine's memory or of the container's limit, from 96 to 384 MiB. With 0 and a
   * `memtableSizeBytes`, each option has its own default instead.
   * @default 0
   */
  readonly memoryBytes?: number;
  /**
   * A snapshot or cursor that stays open for longer is reported once in the log, because it keeps deleted data and old
   * tables on the disk. 0 turns the reports off.
   * @default 600000
   */
  readonly leakWarningMs?: number;
  /**
   * Durability of `put`, `delete`, `merge` and `write` that name none. Writes that wait at the same time share one
   * sync. A lower durability is faster for a lone writer, and can lose resolved writes.
   * @default 'sync'
   */
  readonly durability?: Durability;
  /**
   * Room that is kept free on the disk, in bytes: below it, puts are refused with LSM_NO_SPACE, so that compactions and
   * deletes stay possible. At most a tenth of the disk. 0: what one flush of all memtables and one compaction may need.
   * @default 0
   */
  readonly spaceReserveBytes?: number;
  /**
   * Open to read alone: nothing in the directory is changed, what is only in the log is read into memory, and every call
   * that would write is refused with LSM_READ_ONLY. The directory must hold an engine. It is locked as ever, unless it
   * cannot be written; then the caller must make sure that nobody else writes it.
   * @default false
   */
  readonly readOnly?: boolean;
  /**
   * With false, `open` rejects with LSM_OPTIONS if the directory holds no engine, and creates nothing. A mistyped path
   * or an unmounted disk then cannot pass for an empty store.
   * @default true
   */
  readonly createIfMissing?: boolean;
  /**
   * URLs of modules that export a `mergeOperator`, a `compactionFilter`, or both (extensions.ts). They are imported in
   * every thread that needs them. Default: none.
   */
  readonly extensionModules?: readonly string[];
  /**
   * Name of the compaction filter. The empty string is none. With a filter, tables are rewritten at each level, also where they would otherwise
   * only be moved: it drops what has expired since, and keys that are written in order cost several times the writing.
   * @default ''
   */
  readonly compactionFilterName?: string;
  /**
   * Memory for the newest values of keys that were read, in bytes; at most 2 GiB are used. 0 keeps none. A repeated read of
   * a row of up to 2 KiB then costs one lookup, and each write and each other read costs one more.
   * @default 0
   */
  readonly rowCacheSizeBytes?: number;
  /**
   * Bytes a second that compactions may write, before they are compressed. 0 is no limit. Smaller: less disturbance of
   * reads; too small, and writes are held back. Flushes are not slowed.
   * @default 0
   */
  readonly compactionBytesPerSecond?: number;
  /**
   * Name of the merge operator. Recorded in the MANIFEST with the first open that gives one; every later open must give
   * the same. The empty string is none.
   * @default ''
   */
  readonly mergeOperatorName?: string;
}

export type ResolvedOptions = Required<EngineOptions>;

export const DEFAULTS: ResolvedOptions = Object.freeze({
  memtableSizeBytes: 4_194_304,
  memtableBlobBytes: 0,
  sealedMemtablesMax: 8,
  blockSizeBytes: 4096,
  tableSizeBytes: 4_194_304,
  tablePrefixBytes: 0,
  blobValueBytesMin: 1000,
  blobHeadBytes: 0,
  blockCacheSizeBytes: 33_554_432,
  openTablesMax: 2048,
  openTablesSizeBytes: 67_108_864,
  bloomBitsPerKey: 10,
  codec: 'snappy',
  level0CompactionTables: 4,
  level0TablesMax: 32,
  level1SizeBytes: 16_777_216,
  levelSizeRatio: 10,
  writeDelayMaxMs: 50,
  syncIntervalMs: 1000,
  memoryBytes: 0,
  leakWarningMs: 600_000,
  durability: 'sync',
  spaceReserveBytes: 0,
  readOnly: false,
  createIfMissing: true,
  extensionModules: [],
  compactionFilterName: '',
  rowCacheSizeBytes: 0,
  compactionBytesPerSecond: 0,
  mergeOperatorName: '',
});

/** Smallest and largest value of each numeric option. */
const RANGES = {
  memtableSizeBytes: [4096, 0x40000000],
  memtableBlobBytes: [0, 0x20000000],
  sealedMemtablesMax: [1, 1024],
  blockSizeBytes: [64, 0x1000000],
  tableSizeBytes: [1024, 0x40000000],
  tablePrefixBytes: [0, 1024],
  blobValueBytesMin: [0, 0x40000000],
  blobHeadBytes: [0, 512],
  blockCacheSizeBytes: [0, 2 ** 40],
  openTablesMax: [1, 1_000_000],
  openTablesSizeBytes: [0, 2 ** 40],
  bloomBitsPerKey: [0, 64],
  level0CompactionTables: [1, 1000],
  level0TablesMax: [2, 100_000],
  level1SizeBytes: [1024, 2 ** 50],
  levelSizeRatio: [2, 100],
  writeDelayMaxMs: [0, 60_000],
  syncIntervalMs: [1, 3_600_000],
  memoryBytes: [0, 2 ** 42],
  leakWarningMs: [0, 2 ** 31],
  rowCacheSizeBytes: [0, 2 ** 40],
  spaceReserveBytes: [0, 2 ** 50],
  compactionBytesPerSecond: [0, 2 ** 40],
} as const satisfies Partial<Record<keyof EngineOptions, readonly [number, number]>>;

/**
 * Fills in the defaults. With `memoryLimitBytes`, the memory of the machine, `memoryBytes` defaults to a share of it.
 * Throws LSM_OPTIONS naming the option that is unknown or out of its range.
 */
export function resolveOptions(options: EngineOptions = {}, memoryLimitBytes?: number): ResolvedOptions {
  if (typeof options !== 'object' || options === null) throw new TypeError('options must be an object');
  for (const name of Object.keys(options)) if (!(name in DEFAULTS)) refuse(name, 'is not an option of the engine');
  const given: EngineOptions = Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
  const shares = memoryShares(given.memoryBytes || defaultMemoryBytes(given, memoryLimitBytes));
  const filled: ResolvedOptions = { ...DEFAULTS, ...shares, ...given };
  const level0Bytes = filled.level0CompactionTables * filled.memtableSizeBytes;
  const level1SizeBytes = given.level1SizeBytes ?? Math.max(DEFAULTS.level1SizeBytes, level0Bytes);
  const resolved: ResolvedOptions = { ...filled, level1SizeBytes };
  for (const [name, range] of Object.entries(RANGES)) checkRange(name, resolved[name as keyof typeof RANGES], range);
  for (const codec of [resolved.codec].flat()) checkChoice('codec', codec, CODECS);
  if ([resolved.codec].flat().length === 0) refuse('codec', 'must name at least one');
  checkDurability(resolved.durability);
  for (const name of ['readOnly', 'createIfMissing'] as const)
    if (typeof resolved[name] !== 'boolean') refuse(name, 'must be true or false');
  checkExtensions(resolved);
  if (resolved.level0TablesMax <= resolved.level0CompactionTables * 2) {
    refuse('level0TablesMax', `must be more than twice level0CompactionTables (${resolved.level0CompactionTables})`);
  }
  return Object.freeze(resolved);
}

/** Options of single calls, by kind. */
const CALL_OPTIONS = {
  read: ['snapshot', 'encoding'],
  write: ['durability'],
  verify: ['bytesPerSecond', 'onProgress'],
  table: ['codec', 'blockSizeBytes', 'bloomBitsPerKey'],
  bounds: ['prefix', 'gte', 'gt', 'lte', 'lt'],
  range: ['prefix', 'gte', 'gt', 'lte', 'lt', 'reverse', 'limit', 'snapshot', 'fillCache', 'keys', 'values'],
  iterate: [
    'prefix',
    'gte',
    'gt',
    'lte',
    'lt',
    'reverse',
    'limit',
    'snapshot',
    'fillCache',
    'keys',
    'values',
    'encoding',
  ],
} as const;

/**
 * Throws LSM_OPTIONS for an option that the call does not have. A caller who thinks it asked for more must not find out
 * by losing data.
 */
export function checkCallOptions(kind: keyof typeof CALL_OPTIONS, options: object | undefined): void {
  if (options === undefined) return;
  checkOptionsType(kind, options);
  const known: readonly string[] = CALL_OPTIONS[kind];
  for (const name in options)
    if (!known.includes(name)) refuse(name, `is unknown; this call takes ${known.join(', ')}`);
}

/** Throws LSM_OPTIONS for a key or the like in place of the options. It would be taken for a range without bounds. */
export function checkOptionsType(kind: keyof typeof CALL_OPTIONS, options: unknown): void {
  const type = ArrayBuffer.isView(options) ? 'key' : typeof options;
  // `keys.map(get)` passes an index, and `wanted && options` may be false.
  if (type === 'object' || options === false || (type === 'number' && (kind === 'read' || kind === 'write'))) return;
  throw new LsmError('LSM_OPTIONS', `options must be an object with ${CALL_OPTIONS[kind].join(', ')}; found a ${type}`);
}

/** The most that a memtable holds, unless one batch is larger. */
export function memtableCapacityBytes({ memtableSizeBytes, memtableBlobBytes }: ResolvedOptions): number {
  return memtableSizeBytes + memtableBlobBytes;
}

/** The codec of tables of a level. */
export function codecOfLevel(codec: ResolvedOptions['codec'], level: number): CodecName {
  if (typeof codec === 'string') return codec;
  return codec[Math.min(level, codec.length - 1)] as CodecName;
}

export function checkPath(path: string): void {
  if (typeof path !== 'string' || path === '') throw new TypeError('path must be a non-empty string');
}

export function checkDurability(durability: Durability): void {
  checkChoice('durability', durability, DURABILITIES);
}

function checkRange(name: string, value: unknown, [smallest, largest]: readonly [number, number]): void {
  if (Number.isSafeInteger(value) && (value as number) >= smallest && (value as number) <= largest) return;
  refuse(name, `must be an integer from ${smallest} to ${largest}, found ${String(value)}`);
}

function checkChoice(name: string, value: unknown, choices: readonly string[]): void {
  if (!choices.includes(value as string)) refuse(name, `must be one of ${choices.join(', ')}, found ${String(value)}`);
}

function checkExtensions(options: ResolvedOptions): void {
  checkName('mergeOperatorName', options.mergeOperatorName, mergeOperator);
  checkName('compactionFilterName', options.compactionFilterName, compactionFilter);
  const modules: unknown = options.extensionModules;
  if (!Array.isArray(modules) || !modules.every((url) => typeof url === 'string'))
    refuse('extensionModules', 'must be a list of URLs');
}

function checkName(option: string, name: unknown, find: (name: string) => unknown): void {
  if (typeof name !== 'string') refuse(option, `must be a string, found ${String(name)}`);
  else if (name !== '' && find(name) === undefined) refuse(option, `${name} is not known`);
}

function refuse(name: string, problem: string): never {
  throw new LsmError('LSM_OPTIONS', `option ${name} ${problem}`);
}

const MEMTABLES = 4;
const MEMTABLE_BYTES_MAX = 192 * 1024 * 1024;
/**
 * Two thirds of a memtable are kept for blob values, as long as this much is left for other entries. Small entries are
 * written hardly faster with more, but large values fill a memtable within milliseconds.
 */
const SMALL_ENTRIES_BYTES_MIN = 8 * 1024 * 1024;
/** Such memtables make small tables, so a burst of writes needs many of them in level 0. */
const LEVEL0_TABLES_MAX = 64;
const MEMORY_BYTES_MIN = 8 * 1024 * 1024;
const DEFAULT_MEMORY = { share: 1 / 16, bytesMin: 96 * 1024 * 1024, bytesMax: 384 * 1024 * 1024 };
/** The worker thread, and buffers that the garbage collector has not freed yet. */
const OVERHEAD = { share: 1 / 3, bytesMax: 96 * 1024 * 1024 };

/** A caller who sizes the memtable has planned the engine's memory, and gets no budget on top of that. */
function defaultMemoryBytes(given: EngineOptions, limitBytes: number | undefined): number {
  if (limitBytes === undefined || given.memtableSizeBytes !== undefined) return 0;
  const { share, bytesMin, bytesMax } = DEFAULT_MEMORY;
  return Math.min(bytesMax, Math.max(bytesMin, Math.floor(limitBytes * share)));
}

/**
 * The options that follow from `memoryBytes`, less the overhead: a third for memtables and the rest for caches. Open
 * tables and rows get a third of that, and blocks get the rest. Undefined for 0, which leaves the defaults.
 */
function memoryShares(memoryBytes: number): EngineOptions | undefined {
  if (!(memoryBytes > 0)) return undefined;
  const overhead = Math.min(OVERHEAD.bytesMax, Math.floor(memoryBytes * OVERHEAD.share));
  const shared = Math.max(memoryBytes - overhead, MEMORY_BYTES_MIN);
  const capacity = Math.min(MEMTABLE_BYTES_MAX, Math.floor(shared / 3 / MEMTABLES));
  const memtableSizeBytes = Math.min(capacity, Math.max(SMALL_ENTRIES_BYTES_MIN, Math.floor(capacity / 3)));
  const memtables = { memtableSizeBytes, memtableBlobBytes: capacity - memtableSizeBytes };
  const cacheBytes = shared - capacity * MEMTABLES;
  const tablesAndRowsBytes = Math.floor(cacheBytes / 3);
  const blockCacheSizeBytes = cacheBytes - tablesAndRowsBytes;
  const rowCacheSizeBytes = Math.floor(tablesAndRowsBytes / 8);
  const caches = {
    blockCacheSizeBytes,
    rowCacheSizeBytes,
    openTablesSizeBytes: tablesAndRowsBytes - rowCacheSizeBytes,
  };
  return { ...memtables, sealedMemtablesMax: MEMTABLES - 1, level0TablesMax: LEVEL0_TABLES_MAX, ...caches };
}
