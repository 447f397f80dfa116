/**
 * The changes that are kept beside the backups. On disk: docs/internals/formats.md "Backups".
 *
 *   changes/DATABASE.LOG.FROM.TO.FROM-MS.TO-MS.BYTES   the entries after the position FROM, up to TO
 *   changes/NAME.corrupt                               says that a check has found that chunk corrupt
 *
 * The chunks of one log form chains, in which each begins no later than the one before ends. A new chain begins if the
 * cluster has trimmed changes before they were archived, and after a chunk that is known to be damaged.
 */
import { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';
import { comparePositions, fields, readPosition } from '@kvd/node/internal';
import { SEAL_BYTES } from '../backup/encryption.ts';
import type { Manifest, StoredCut } from '../backup/manifest.ts';
import { CHANGES_FOLDER, CHUNK_NAME } from '../backup/storage/object-storage.ts';
import { type BackupStore, CORRUPT } from '../backup/store.ts';
import { type Entry, positionOf } from './database-history.ts';

/** On disk: a chunk that reaches this size by `bytesIn` ends with its last entry, and not at a time. */
export const CHUNK_BYTES: number = 8 * 1024 * 1024;
/** On disk: the first byte of a chunk, before its checksum. */
const CHUNK_FORMAT = 1;
const HEAD_BYTES = 33;
const ENTRIES = fields.list(
  fields.structure<Entry>({
    position: fields.text,
    timeMs: fields.number,
    isLast: fields.flag,
    changes: fields.list(fields.list(fields.bytes as fields.Field<Buffer>)),
  }),
);

export interface Span {
  readonly database: number;
  readonly from: string;
  readonly to: string;
  /** The archive has every change between these times. */
  readonly fromMs: number;
  readonly toMs: number;
}

export interface Chunk extends Span {
  readonly name: string;
  readonly sizeBytes: number;
  /** What a list of the files shows to be wrong with it. */
  readonly problem: string | undefined;
}

/** Times at which a database can be restored. */
export interface Coverage {
  /** The backup with which they begin. */
  readonly first: Manifest;
  readonly database: number;
  readonly fromMs: number;
  readonly toMs: number;
}

/** Oldest first. */
export async function chunksIn(store: BackupStore): Promise<readonly Chunk[]> {
  const objects = await store.storage.list(CHANGES_FOLDER);
  const names = new Set(objects.map(({ name }) => name));
  const chunks = objects.flatMap(({ name, sizeBytes }): Chunk[] => {
    // The names of 0.6.0 have no size.
    const [, database, log, from, to, fromMs, toMs, bytes = sizeBytes] = CHUNK_NAME.exec(name) ?? [];
    const span = { database: Number(database), from: `${from}@${log}`, to: `${to}@${log}` };
    if (readPosition(span.from) === undefined || readPosition(span.to) === undefined) return [];
    const marked = names.has(name + CORRUPT) ? 'is corrupt' : undefined;
    const problem = sizeBytes === Number(bytes) ? marked : `has ${sizeBytes} bytes instead of ${bytes}`;
    return [{ ...span, fromMs: Number(fromMs), toMs: Number(toMs), name, sizeBytes, problem }];
  });
  return chunks.sort((a, b) => a.toMs - b.toMs || comparePositions(positionOf(a.to), positionOf(b.to)));
}

export function pathOf({ name }: Pick<Chunk, 'name'>): string {
  return `${CHANGES_FOLDER}/${name}`;
}

/** Undefined if the chunk is missing, corrupt, or a copy of another one. It tells later runs what it has found. */
export async function entriesIn(store: BackupStore, chunk: Chunk): Promise<readonly Entry[] | undefined> {
  const stored = await store.storage.read(pathOf(chunk));
  if (stored === undefined) return undefined;
  const bytes = store.encryption ? store.encryption.openManifest(pathOf(chunk), stored) : stored;
  const body = bytes?.subarray(HEAD_BYTES);
  const entries =
    body && bytes?.subarray(0, HEAD_BYTES).equals(headOf(body)) ? fields.decode(ENTRIES, body) : undefined;
  const hasSize = stored.length === Number(CHUNK_NAME.exec(chunk.name)?.[7] ?? stored.length);
  const isWithin = ({ position }: Entry): boolean => isAfter(position, chunk.from) && isUpTo(position, chunk.to);
  const isIntact = hasSize && entries?.every(isWithin) === true;
  if (isIntact !== (chunk.problem === undefined))
    await store.markAt(CHANGES_FOLDER, chunk.name, isIntact ? 'intact' : 'corrupt');
  return isIntact ? entries : undefined;
}

/** Returns the chunk's name. */
export async function writeChunk(store: BackupStore, span: Span, entries: readonly Entry[]): Promise<string> {
  const { database, from, to, fromMs, toMs } = span;
  const body = fields.encode(ENTRIES, entries, bytesIn(entries) + 1024);
  const plain = Buffer.concat([headOf(body), body]);
  const sizeBytes = store.encryption === undefined ? plain.length : plain.length + SEAL_BYTES;
  const name = [database, positionOf(from).log, from.split('@')[0], to.split('@')[0], fromMs, toMs, sizeBytes].join(
    '.',
  );
  const stored = store.encryption?.sealManifest(pathOf({ name }), plain) ?? plain;
  await store.storage.write(pathOf({ name }), [stored], stored.length);
  return name;
}

export function bytesIn(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const { changes } of entries) for (const change of changes) for (const word of change) bytes += word.length + 2;
  return bytes;
}

function headOf(body: Buffer): Buffer {
  return Buffer.concat([Buffer.of(CHUNK_FORMAT), hash('sha256', body, 'buffer')]);
}

/** False if the positions are of different logs, as `isUpTo` is. */
export function isAfter(position: string, other: string): boolean {
  const [a, b] = [positionOf(position), positionOf(other)];
  return a.log === b.log && comparePositions(a, b) > 0;
}

export function isUpTo(position: string, other: string): boolean {
  const [a, b] = [positionOf(position), positionOf(other)];
  return a.log === b.log && comparePositions(a, b) <= 0;
}

/** Joins the chunks that follow each other without a gap. Those of two runs at the same time may overlap. */
function chainsOf(chunks: readonly Chunk[]): readonly Span[] {
  const chains: Span[] = [];
  for (const { database, from, to, fromMs, toMs } of chunks.filter(({ problem }) => problem === undefined)) {
    const chain = chains.findLast((each) => each.database === database && isUpTo(from, each.to));
    if (chain === undefined) chains.push({ database, from, to, fromMs, toMs });
    else Object.assign(chain, { to: isAfter(to, chain.to) ? to : chain.to, toMs });
  }
  return chains;
}

/** Whether the chain has the changes that follow a backup. */
function continues({ database, from, to, toMs }: Span, cut: StoredCut): boolean {
  // The cut of several shards is a little after their last change, so only its time may be within the chain.
  return database === cut.database && isUpTo(from, cut.position) && (isUpTo(cut.position, to) || cut.timeMs <= toMs);
}

/** Takes the usable backups, oldest first. */
export function coverageOf(chunks: readonly Chunk[], backups: readonly Manifest[]): readonly Coverage[] {
  return chainsOf(chunks).flatMap((chain) => {
    for (const first of backups)
      for (const cut of first.cuts ?? [])
        if (continues(chain, cut)) return { first, database: cut.database, fromMs: cut.timeMs, toMs: chain.toMs };
    return [];
  });
}

/** The pairs of neighbouring backups between which a database cannot be restored to every time. Takes them oldest first. */
export function gapsOf(
  chunks: readonly Chunk[],
  backups: readonly Manifest[],
): readonly Readonly<{ database: number; after: Manifest; before: Manifest }>[] {
  const chains = chainsOf(chunks);
  const cuts = backups.flatMap((manifest) => (manifest.cuts ?? []).map((cut) => ({ manifest, cut })));
  const byLog = Map.groupBy(cuts, ({ cut }) => `${cut.database} ${positionOf(cut.position).log}`);
  return [...byLog.values()].flatMap((own) =>
    own.flatMap(({ manifest, cut }, i) => {
      const next = own[i + 1];
      if (next === undefined || chains.some((chain) => continues(chain, cut) && continues(chain, next.cut))) return [];
      return { database: cut.database, after: manifest, before: next.manifest };
    }),
  );
}

/** Whether a restore from the backup may read the chunk. */
export function follows({ database, to }: Chunk, { cuts = [] }: Manifest): boolean {
  return cuts.some((cut) => cut.database === database && isAfter(to, cut.position));
}

/** Removes the chunks that end before every backup. Call it after backups were removed, so that it sees late holds. */
export async function pruneArchive(store: BackupStore): Promise<void> {
  const [chunks, ids] = [await chunksIn(store), await store.ids()];
  if (chunks.length === 0) return;
  const backups = await store.manifests();
  // An unreadable backup may need any chunk that is younger.
  if (ids.length > 0 && backups[0]?.id !== ids[0]) return;
  const oldestMs = backups.reduce((least, { timeMs }) => Math.min(least, timeMs), Infinity);
  const old = chunks.filter((chunk) => chunk.toMs < oldestMs - 1 && !backups.some((each) => follows(chunk, each)));
  const names = old.flatMap(({ name, problem }) => (problem === undefined ? name : [name + CORRUPT, name]));
  if (names.length > 0) await store.storage.remove(CHANGES_FOLDER, names);
}
