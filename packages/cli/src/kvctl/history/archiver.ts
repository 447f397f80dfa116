/** Copies the change logs of a cluster into the archive (archive.ts), after each backup. */
import { comparePositions, STAMPS_PER_MS } from '@kvd/node/internal';
import { CHANGES_FOLDER } from '../backup/storage/object-storage.ts';
import type { BackupStore } from '../backup/store.ts';
import { Steps } from '../backup/work.ts';
import type { CommandContext } from '../context.ts';
import { liveDatabases } from '../transfer/layouts.ts';
import { bytesIn, CHUNK_BYTES, type Chunk, chunksIn, isUpTo, writeChunk } from './archive.ts';
import { DatabaseHistory, type Entry, positionOf, refusalIn } from './database-history.ts';

/**
 * Archives the new changes of every database that keeps them, and replaces the damaged chunks whose changes the log still
 * has. Call it after a backup, which began at `backupMs`. Returns a line for each new gap. Throws CliError.
 */
export async function archiveChanges(context: CommandContext, store: BackupStore, backupMs: number): Promise<string[]> {
  using cluster = await DatabaseHistory.open(context.target, context, 'the cluster');
  using steps = new Steps(context.terminal);
  const gaps: string[] = [];
  for (const [database, { keepChangesMs }] of ((await liveDatabases(cluster.client)) ?? []).entries()) {
    if (keepChangesMs === undefined) continue;
    const source = new DatabaseHistory(cluster.client, database);
    const oldest = async () => ({ to: (await source.read('0', 'COUNT', '0')).position, toMs: backupMs });
    const first = await oldest();
    const own = (await chunksIn(store)).filter(
      (each) => each.database === database && positionOf(each.to).log === positionOf(first.to).log,
    );
    for (const chunk of own) if (chunk.problem !== undefined) await repair(source, store, chunk).catch(unlessGone);
    try {
      await archiveFrom(source, store, own.at(-1) ?? first, steps);
    } catch (error) {
      unlessGone(error);
      gaps.push(
        `database ${database} has trimmed changes before they were archived; back up more often, or raise --keep-changes or --changes-max-bytes`,
      );
      await archiveFrom(source, store, await oldest(), steps);
    }
  }
  return gaps;
}

function unlessGone(error: unknown): void {
  if (!refusalIn(error)?.startsWith('GONE')) throw error;
}

async function repair(source: DatabaseHistory, store: BackupStore, chunk: Chunk): Promise<void> {
  const entries: Entry[] = [];
  for await (const page of source.pagesFrom(chunk.from)) {
    entries.push(...page.entries.filter(({ position }) => isUpTo(position, chunk.to)));
    if (isUpTo(chunk.to, page.position)) break;
  }
  if ((await writeChunk(store, chunk, entries)) !== chunk.name)
    await store.storage.remove(CHANGES_FOLDER, [chunk.name]);
  await store.markAt(CHANGES_FOLDER, chunk.name, 'intact');
}

/** It ends with the changes that there were when it began, so a busy database does not keep it for ever. */
async function archiveFrom(
  source: DatabaseHistory,
  store: BackupStore,
  last: Pick<Chunk, 'to' | 'toMs'>,
  steps: Steps,
): Promise<void> {
  const [nowMs, end] = [await source.nowMs(), await source.end()];
  let [{ to: from, toMs: fromMs }, position, entries, bytes] = [last, last.to, [] as Entry[], 0];
  const write = async (timeMs: number): Promise<void> => {
    const toMs = Math.max(fromMs, timeMs);
    await writeChunk(store, { database: source.database, from, to: position, fromMs, toMs }, entries);
    [from, fromMs, entries, bytes] = [position, toMs, [], 0];
  };
  const msAt = (text: string): number => positionOf(text).stamp / STAMPS_PER_MS;
  const beginMs = msAt(position) || ((await source.status()).oldestMs ?? nowMs);
  const advance = steps.begin(Math.max(0, nowMs - beginMs), 'seconds of changes', 1000);
  for await (const page of source.pagesFrom(position)) {
    advance(msAt(page.position) - Math.max(beginMs, msAt(position)));
    position = page.position;
    entries.push(...page.entries);
    bytes += bytesIn(page.entries);
    if (bytes >= CHUNK_BYTES) await write((entries.at(-1) as Entry).timeMs - 1);
    if (comparePositions(positionOf(position), end) >= 0) break;
  }
  await write(nowMs - 1);
}
