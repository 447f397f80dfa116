/**
 * The changes that are kept beside the backups. On disk: docs/reference/formats.md "Backups".
 *
 *   changes/DATABASE.LOG.FROM.TO.FROM-MS.TO-MS   the entries after the position FROM, up to TO
 *
 * The chunks of one log form chains, in which each begins where the one before ends. A new chain begins if the cluster
 * has trimmed changes before they were archived.
 */
import { Buffer } from 'node:buffer';
import { hash } from 'node:crypto';
import { comparePositions, fields, readPosition, STAMPS_PER_MS } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import type { Manifest, StoredCut } from '../backup/manifest.ts';
import type { BackupStore } from '../backup/store.ts';
import { Steps } from '../backup/work.ts';
import type { CommandContext } from '../context.ts';
import { ClusterClient } from '../transfer/cluster-client.ts';
import { liveDatabases } from '../transfer/layouts.ts';
import { DatabaseHistory, type Entry, positionOf, refusalIn } from './database-history.ts';

const FOLDER = 'changes';
const NAME = /^(\d+)\.([0-9a-f]{8})\.([\d-]+)\.([\d-]+)\.(\d+)\.(\d+)$/;
const CHUNK_BYTES = 8 * 1024 * 1024;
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

export interface Chunk {
  readonly name: string;
  readonly database: number;
  readonly from: string;
  readonly to: string;
  /** The archive has every change between these times. */
  readonly fromMs: number;
  readonly toMs: number;
}

export type Chain = Pick<Chunk, 'database' | 'from' | 'to' | 'toMs'>;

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
  const chunks = (await store.storage.list(FOLDER)).flatMap(({ name }): Chunk[] => {
    const [, database, log, from, to, fromMs, toMs] = NAME.exec(name) ?? [];
    const places = { from: `${from}@${log}`, to: `${to}@${log}` };
    if (readPosition(places.from) === undefined || readPosition(places.to) === undefined) return [];
    return [{ name, database: Number(database), ...places, fromMs: Number(fromMs), toMs: Number(toMs) }];
  });
  return chunks.sort((a, b) => a.toMs - b.toMs || comparePositions(positionOf(a.to), positionOf(b.to)));
}

/** Throws CliError if it is missing or corrupt. */
export async function entriesIn(store: BackupStore, { name }: Chunk): Promise<readonly Entry[]> {
  const stored = await store.storage.read(`${FOLDER}/${name}`);
  const bytes = stored && (store.encryption ? store.encryption.openManifest(`${FOLDER}/${name}`, stored) : stored);
  if (bytes?.subarray(0, HEAD_BYTES).equals(headOf(bytes.subarray(HEAD_BYTES))))
    return fields.decode(ENTRIES, bytes.subarray(HEAD_BYTES));
  throw new CliError('CLI_BACKUP_DAMAGED', `${FOLDER}/${name} is missing or corrupt; choose an earlier time`);
}

function headOf(body: Buffer): Buffer {
  return Buffer.concat([Buffer.of(CHUNK_FORMAT), hash('sha256', body, 'buffer')]);
}

/**
 * Archives the new changes of every database that keeps them. Call it after a backup, which began at `backupMs`.
 * Returns a line for each gap. Throws CliError.
 */
export async function archiveChanges(
  { target, terminal }: CommandContext,
  store: BackupStore,
  backupMs: number,
): Promise<string[]> {
  const client = await ClusterClient.open(target);
  const warnings: string[] = [];
  using steps = new Steps(terminal);
  try {
    for (const [database, { keepChangesMs }] of ((await liveDatabases(client)) ?? []).entries()) {
      if (keepChangesMs === undefined) continue;
      const source = new DatabaseHistory(client, database);
      const oldest = (await source.read('0', 'COUNT', '0')).position;
      const last = (await chunksIn(store)).findLast(
        (each) => each.database === database && positionOf(each.to).log === positionOf(oldest).log,
      );
      try {
        await archiveFrom(source, store, last === undefined ? { to: oldest, toMs: backupMs } : last, steps);
      } catch (error) {
        if (last === undefined || !refusalIn(error)?.startsWith('GONE')) throw error;
        warnings.push(
          `database ${database} has trimmed changes before they were archived; back up more often, or raise --keep-changes or --changes-max-bytes`,
        );
        await archiveFrom(
          source,
          store,
          { to: (await source.read('0', 'COUNT', '0')).position, toMs: backupMs },
          steps,
        );
      }
    }
  } finally {
    client.close();
  }
  return warnings;
}

/** It ends with the changes that there were when it began, so a busy database does not keep it for ever. */
async function archiveFrom(
  source: DatabaseHistory,
  store: BackupStore,
  last: Pick<Chunk, 'to' | 'toMs'>,
  steps: Steps,
): Promise<void> {
  const [seconds, micros] = (await source.client.command(0, ['TIME'])) as [Buffer, Buffer];
  const nowMs = 1000 * Number(seconds) + Math.floor(Number(micros) / 1000);
  const end = positionOf((await source.read('$', 'COUNT', '0')).position);
  let [{ to: from, toMs: fromMs }, position, entries, bytes] = [last, last.to, [] as Entry[], 0];
  const write = async (timeMs: number): Promise<void> => {
    const toMs = Math.max(fromMs, timeMs);
    const [{ log }, body] = [positionOf(from), fields.encode(ENTRIES, entries, bytes + 1024)];
    const path = `${FOLDER}/${[source.database, log, from.split('@')[0], position.split('@')[0], fromMs, toMs].join('.')}`;
    const plain = Buffer.concat([headOf(body), body]);
    const stored = store.encryption?.sealManifest(path, plain) ?? plain;
    await store.storage.write(path, [stored], stored.length);
    [from, fromMs, entries, bytes] = [position, toMs, [], 0];
  };
  const msAt = (text: string): number => positionOf(text).stamp / STAMPS_PER_MS;
  const beginMs = msAt(position) || ((await source.status()).oldestMs ?? nowMs);
  const advance = steps.begin(Math.max(0, nowMs - beginMs), 'seconds of changes', 1000);
  for await (const page of source.pagesFrom(position)) {
    advance(msAt(page.position) - Math.max(beginMs, msAt(position)));
    position = page.position;
    for (const entry of page.entries) {
      entries.push(entry);
      for (const change of entry.changes) for (const word of change) bytes += word.length + 2;
    }
    if (comparePositions(positionOf(position), end) >= 0) break;
    if (bytes >= CHUNK_BYTES) await write((entries.at(-1) as Entry).timeMs - 1);
  }
  await write(nowMs - 1);
}

/** Joins the chunks that follow each other without a gap. */
export function chainsOf(chunks: readonly Chunk[]): readonly Chain[] {
  const chains: Chain[] = [];
  for (const chunk of chunks) {
    const chain = chains.findLast((each) => each.database === chunk.database && each.to === chunk.from);
    if (chain === undefined) chains.push({ ...chunk });
    else Object.assign(chain, { to: chunk.to, toMs: chunk.toMs });
  }
  return chains;
}

/** Whether the chain has the changes that follow a backup. */
export function continues({ database, from, to, toMs }: Chain, cut: StoredCut): boolean {
  const [first, place, last] = [positionOf(from), positionOf(cut.position), positionOf(to)];
  const isOfLog = database === cut.database && place.log === last.log;
  // The cut of several shards is a little after their last change, so only its time may be within the chain.
  return isOfLog && comparePositions(first, place) <= 0 && (comparePositions(place, last) <= 0 || cut.timeMs <= toMs);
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

/** Removes the chunks that end before the oldest backup. */
export async function pruneArchive(store: BackupStore, oldestMs: number): Promise<void> {
  const names = (await chunksIn(store)).flatMap(({ name, toMs }) => (toMs < oldestMs - 1 ? name : []));
  if (names.length > 0) await store.storage.remove(FOLDER, names);
}
