/**
 * Saves what can be read of a damaged directory into a new one. Explicit, and never part of an open: where something was
 * lost, older values and deleted keys of the same range may come back, which nobody but the operator can weigh. The
 * report names every such range. The damaged directory is left as it is.
 */
import type { EngineDependencies } from '../engine-parts.ts';
import { Engine } from '../engine.ts';
import { LsmError } from '../errors.ts';
import { loadExtensions } from '../extensions.ts';
import { isLostForGood } from '../file-system/io-error.ts';
import { NodeFileSystem } from '../file-system/node-file-system.ts';
import { SEQUENCE_MAX } from '../encoding/internal-key.ts';
import { type InspectionDependencies, whileLocked } from '../checks/inspection.ts';
import { MergingIterator } from '../iterator/merging-iterator.ts';
import { VisibleIterator } from '../iterator/visible-iterator.ts';
import { NodeRandom } from '../runtime/node-random.ts';
import { type EngineOptions, resolveOptions } from '../options.ts';
import { fragmentsOf } from '../range-delete/fragment.ts';
import { FragmentList, type Span } from '../range-delete/fragment-list.ts';
import { SpanCover } from '../range-delete/span-cover.ts';
import { resolverOf } from '../reads/read-path.ts';
import { withFeatures } from '../version/features.ts';
import { WriteBatch } from '../writes/write-batch.ts';
import { SalvageSource } from './salvage-source.ts';
import { DistinctIterator, type Loss } from './tolerant-iterator.ts';

const BATCH_BYTES = 1024 * 1024;

export interface SalvageOptions {
  /** Options of the new engine. `mergeOperatorName` must be that of the old one, if it had any. */
  readonly engine?: EngineOptions;
  /** Told now and then how many entries are saved. */
  readonly onProgress?: (entries: number) => void;
}

export interface SalvageReport {
  /** Keys in the new directory. */
  readonly entries: number;
  readonly bytes: number;
  /** False when CURRENT or the MANIFEST could not be read: all tables and logs that were there were taken, old ones too. */
  readonly manifestRead: boolean;
  readonly tablesRead: number;
  /** Records of logs that lie behind a damaged place. */
  readonly logRecordsLost: number;
  readonly losses: readonly Loss[];
}

/**
 * `target` must be missing or empty. Throws LSM_LOCKED when the directory is in use, LSM_OPTIONS for a target that is
 * not empty or a merge operator that is not known, LSM_INCOMPATIBLE_FORMAT, LSM_IO, LSM_NO_SPACE.
 */
export async function salvage(
  directory: string,
  target: string,
  options: SalvageOptions = {},
  dependencies: Partial<EngineDependencies> = {},
): Promise<SalvageReport> {
  const fileSystem = dependencies.fileSystem ?? new NodeFileSystem();
  const random = dependencies.random ?? new NodeRandom();
  await loadExtensions(options.engine?.extensionModules ?? []);
  resolveOptions(options.engine);
  return whileLocked(directory, { fileSystem, random }, async () => {
    const source = new SalvageSource(fileSystem, directory);
    try {
      fileSystem.mkdir(target);
      if (fileSystem.readdir(target).length > 0)
        throw new LsmError('LSM_OPTIONS', `${target} is not empty`, { file: target });
      return await copy(source, target, options, dependencies);
    } finally {
      source.close();
    }
  });
}

/**
 * As `salvage`, into an engine that is open, for an owner who can merge what comes with what others have: also what logs hold behind
 * damage. `take` puts into the batch what is wanted of an entry. The engine's merge operator must be that of the directory. What was saved
 * is durable when it is fulfilled.
 */
export async function salvageInto(
  engine: Engine,
  directory: string,
  take: (key: Buffer, value: Buffer, batch: WriteBatch) => void,
  { fileSystem, random, mergeOperatorName }: InspectionDependencies & { readonly mergeOperatorName: string },
): Promise<SalvageReport> {
  return whileLocked(directory, { fileSystem, random }, async () => {
    const source = new SalvageSource(fileSystem, directory, true);
    try {
      return await pour(source, engine, mergeOperatorName, take);
    } finally {
      source.close();
    }
  });
}

async function copy(
  source: SalvageSource,
  target: string,
  { engine: engineOptions = {}, onProgress }: SalvageOptions,
  dependencies: Partial<EngineDependencies>,
): Promise<SalvageReport> {
  const mergeOperatorName = engineOptions.mergeOperatorName ?? source.state?.mergeOperatorName ?? '';
  const options = withFeatures({ ...engineOptions, mergeOperatorName }, source.state?.features ?? 0);
  const engine = await Engine.open(target, options, dependencies);
  try {
    return await pour(source, engine, mergeOperatorName, (key, value, batch) => batch.put(key, value), onProgress);
  } finally {
    await engine.close();
  }
}

async function pour(
  source: SalvageSource,
  engine: Engine,
  mergeOperatorName: string,
  take: (key: Buffer, value: Buffer, batch: WriteBatch) => void,
  onProgress?: (entries: number) => void,
): Promise<SalvageReport> {
  let entries = 0;
  let bytes = 0;
  const walk = walkOver(source, mergeOperatorName);
  const batch = new WriteBatch();
  for (let found = walk.begin(false); found !== false; found = walk.next()) {
    if (found === undefined || !hasValue(walk, source)) continue;
    take(walk.key, walk.value, batch);
    entries++;
    bytes += walk.key.length + walk.value.length;
    if (batch.byteLength < BATCH_BYTES) continue;
    await engine.write(batch, { durability: 'os' });
    batch.clear();
    onProgress?.(entries);
  }
  await engine.write(batch, { durability: 'os' });
  await engine.flush();
  // Writing this fast leaves many small tables.
  await engine.settled();
  const { losses, logRecordsLost, readers } = source;
  return {
    entries,
    bytes,
    manifestRead: source.state !== undefined,
    tablesRead: readers.length,
    logRecordsLost,
    losses,
  };
}

/** A key whose blob value is lost is reported and left out. */
function hasValue(walk: VisibleIterator, source: SalvageSource): boolean {
  try {
    return walk.value !== undefined;
  } catch (error) {
    if (!(error instanceof LsmError && isLostForGood(error))) throw error;
    const key = walk.copyKey();
    source.lose({ file: error.file?.split('/').at(-1) ?? 'a blob file', error, after: key, upTo: key });
    return false;
  }
}

/** Newest values by sequence alone: without the MANIFEST nothing else says which table is newer. */
function walkOver(source: SalvageSource, mergeOperatorName: string): VisibleIterator {
  const entries = new DistinctIterator(new MergingIterator(source.iterators));
  const fragments = new FragmentList(fragmentsOf(source.rangeDeletes));
  const cover = {
    age: source.iterators.length,
    spanAt: (key: Buffer, length: number, sequence: number, span: Span) =>
      fragments.spanAt(key, length, sequence, span),
  };
  return new VisibleIterator(entries, {
    sequence: SEQUENCE_MAX,
    readBlob: (reference) => source.blobs.read(reference),
    resolve: resolverOf(mergeOperatorName),
    covers: new SpanCover([cover], SEQUENCE_MAX),
  });
}
