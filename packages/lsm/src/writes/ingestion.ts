/**
 * Takes tables made by table-builder.ts into an engine, whole: they are checked, linked under numbers of the engine's, and
 * put into the deepest level above which nothing overlaps them. All entries count as written at one sequence.
 *
 * While the tables go in, no write is taken: an older write in a memtable over a newer table would be found first. The compaction that runs is
 * waited for before that, since it may take long, and `Engine.mend` waits for writes of its caller.
 */
import { Buffer } from 'node:buffer';
import { factsOf } from '../compaction/picking/table-facts.ts';
import { LsmError } from '../errors.ts';
import type { EngineParts } from '../engine-parts.ts';
import { tableFileName } from '../file-system/file-names.ts';
import { KIND_SEEK, kindAt, makeInternalKey, SEQUENCE_MAX, userKeyOf } from '../encoding/internal-key.ts';
import { typed } from '../file-system/io-error.ts';
import { lastingPath } from '../file-system/node-file-system.ts';
import { called, nextTurn } from '../promises.ts';
import {
  numberProperty,
  PROPERTY_KEY_BYTES,
  PROPERTY_REFERENCES,
  PROPERTY_VALUE_BYTES,
} from '../sstable/properties.ts';
import { checksumInSlices, entriesInSlices, footerOf, inTurns } from '../sstable/table-check.ts';
import { INGESTED_SEQUENCE } from '../sstable/table-builder.ts';
import type { VersionEdit } from '../version/version-edit.ts';
import { LEVELS, type TableMeta, type Version } from '../version/version.ts';
import type { TableProperties } from '../sstable/table-reader.ts';

/** Throws LSM_OPTIONS for tables that are not to be ingested, LSM_CORRUPTION, LSM_IO; nothing has happened then. */
export async function ingestTables(parts: EngineParts, paths: readonly string[]): Promise<void> {
  if (!Array.isArray(paths) || paths.some((path) => typeof path !== 'string' || path === ''))
    throw new TypeError('paths must be a list of non-empty strings');
  if (paths.length === 0) return;
  const tables: Candidate[] = [];
  for (const path of paths.map((each) => lastingPath(each, parts.dependencies.fileSystem))) {
    tables.push(await inspect(parts, path));
  }
  tables.sort((a, b) => a.smallest.compare(b.smallest));
  checkDisjoint(tables);
  const linked: number[] = [];
  try {
    for (const table of tables) {
      parts.dependencies.fileSystem.link(table.path, `${parts.directory}/${tableFileName(table.number)}`);
      linked.push(table.number);
    }
    parts.dependencies.fileSystem.syncDirectory(parts.directory);
    await withoutWrites(parts, () => install(parts, tables));
  } catch (error) {
    // An edit that failed may be on the disk all the same, and name the tables: then the next open decides.
    const mayBeIn =
      parts.health.failure !== undefined ||
      parts.versions.current.tables().some(({ number }) => linked.includes(number));
    if (!mayBeIn) for (const number of linked) parts.remover.removeNow(tableFileName(number));
    throw typed(error, 'ingest into', parts.directory);
  }
}

interface Candidate extends TableMeta {
  readonly path: string;
}

async function inspect(parts: EngineParts, path: string): Promise<Candidate> {
  const { versions } = parts;
  const { fileSystem } = parts.dependencies;
  const { footer, sizeBytes } = footerOf(fileSystem, path);
  const file = { fileSystem, path, sizeBytes, salt: footer.salt };
  // A large table would keep everybody else waiting.
  const pause = async () => {
    await nextTurn(parts.dependencies.timers);
    if (parts.health.refusal !== undefined) throw parts.health.refusal;
  };
  const checksum = await inTurns(checksumInSlices(file), pause);
  const { properties } = await inTurns(entriesInSlices(file), pause);
  const isPlain =
    properties.largestSequence === INGESTED_SEQUENCE && properties.merges === 0 && !footer.hasRangeDeletes;
  if (!isPlain || properties.bag.has(PROPERTY_REFERENCES) || properties.entries === 0)
    throw new LsmError('LSM_OPTIONS', `${path} was not made to be ingested`, { file: path });
  const stored = { number: versions.newFileNumber(), sizeBytes, salt: footer.salt, checksum };
  return { path, ...ingestedMeta(stored, properties) };
}

export function ingestedMeta(
  stored: Pick<TableMeta, 'number' | 'sizeBytes' | 'salt' | 'checksum'>,
  { bag, entries, deletes, smallest, largest }: TableProperties,
): TableMeta {
  const dataBytes = numberProperty(bag, PROPERTY_KEY_BYTES) + numberProperty(bag, PROPERTY_VALUE_BYTES);
  const bounds = { smallest: Buffer.from(smallest), largest: Buffer.from(largest) };
  const sequences = { smallestSequence: INGESTED_SEQUENCE, largestSequence: INGESTED_SEQUENCE, globalSequence: 0 };
  return { ...stored, ...bounds, ...sequences, entries, properties: factsOf({ deletes, rangeDeletes: 0, dataBytes }) };
}

function checkDisjoint(tables: readonly Candidate[]): void {
  for (const [i, table] of tables.entries()) {
    const next = tables[i + 1];
    if (next === undefined || userKeyOf(table.largest).compare(userKeyOf(next.smallest)) < 0) continue;
    throw new LsmError('LSM_OPTIONS', `${table.path} and ${next.path} overlap`, { file: next.path });
  }
}

async function withoutWrites(parts: EngineParts, work: () => Promise<void>): Promise<void> {
  const { writes, patientWrites, background, health } = parts;
  await background.pauseCompactions();
  writes.freeze();
  try {
    if (health.refusal !== undefined) throw health.refusal;
    await work();
  } finally {
    writes.thaw();
    patientWrites.resume();
    background.resumeCompactions();
  }
}

async function install(parts: EngineParts, tables: readonly Candidate[]): Promise<void> {
  const { tree, logs, writes, background, rows, reads, events } = parts;
  if (tables.some((table) => isInMemory(parts, table))) {
    const problem = writes.seal();
    if (problem !== undefined) throw problem;
    await called((done) => background.whenFlushed(done));
  }
  // The tables are durable at once: what was written before them must not be lost alone.
  await called((done) => logs.wait('sync', done));
  const sequence = tree.lastSequence + 1;
  const metas = tables.map((table) => withSequence(table, sequence));
  let level = 0;
  const editOf = (version: Version): VersionEdit => {
    level = freeLevel(version, metas);
    const live = logs.liveLogs(tree.activeLogNumber);
    return { added: metas.map((table) => ({ level, table })), lastSequence: sequence, logs: live };
  };
  const installed = () => {
    tree.advance(1);
    rows?.clear();
    reads.deadSpans.clear();
    events.emit({ type: 'ingestion', tables: metas.length, level });
  };
  await called((done) => background.install(editOf, installed, done));
}

function withSequence({ path: _, ...table }: Candidate, sequence: number): TableMeta {
  const at = (key: Buffer) => makeInternalKey(userKeyOf(key), sequence, kindAt(key, key.length));
  const sequences = { smallestSequence: sequence, largestSequence: sequence, globalSequence: sequence };
  return { ...table, ...sequences, smallest: at(table.smallest), largest: at(table.largest) };
}

/** True when a memtable holds anything within the table's range. */
function isInMemory({ tree }: EngineParts, table: TableMeta): boolean {
  const [first, last] = [userKeyOf(table.smallest), userKeyOf(table.largest)];
  return [tree.active, ...tree.sealed.map(({ memtable }) => memtable)].some((memtable) => {
    if (memtable.rangeDeletes.some(({ start, end }) => start.compare(last) <= 0 && end.compare(first) > 0)) return true;
    const iterator = memtable.iterator();
    iterator.seek(makeInternalKey(first, SEQUENCE_MAX, KIND_SEEK));
    return iterator.valid() && userKeyOf(iterator.key()).compare(last) <= 0;
  });
}

/** The deepest level with nothing of the ranges in it and above it. */
function freeLevel(version: Version, tables: readonly TableMeta[]): number {
  const isFree = (level: number) =>
    tables.every(
      (table) => version.overlapping(level, userKeyOf(table.smallest), userKeyOf(table.largest)).length === 0,
    );
  let level = 0;
  if (!isFree(0)) return 0;
  while (level + 1 < LEVELS && isFree(level + 1)) level++;
  return level;
}
