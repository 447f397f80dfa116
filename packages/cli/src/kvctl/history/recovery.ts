/**
 * `kvctl restore --at` and `--before POSITION`. The target becomes a standby that is fed up to the moment, first from the
 * archive and then from the cluster's own log, and is promoted.
 */
import { type Cut, comparePositions, STAMPS_PER_MS } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import { formatTime } from '../../past-time.ts';
import type { BackupStore } from '../backup/store.ts';
import { Steps } from '../backup/work.ts';
import { type CommandContext, print } from '../context.ts';
import { chunksIn, entriesIn } from './archive.ts';
import { DatabaseHistory, type Entry, type HistoryStatus, positionOf, unlessOfOtherLog } from './database-history.ts';
import { Assembler, Feed, MovedOn, placeOf, type Transaction } from './feed.ts';
import { beginCopy, copyCut } from './first-copy.ts';
import { chooseStart, type Moment, type Start } from './recovery-start.ts';

export interface Recovery {
  /** The database in the backups, and the one to fill. */
  readonly from: number;
  readonly into: number;
  readonly moment: Moment;
  /** The backup to start from. By default it is the latest one before the moment. */
  readonly id: string | undefined;
}

/** `untilMs`: no earlier change follows. */
type Changes = AsyncGenerator<{ readonly entries: readonly Entry[]; readonly untilMs: number }>;

/** Throws CliError. */
export async function recover(context: CommandContext, store: BackupStore, recovery: Recovery): Promise<void> {
  try {
    await fillAndPromote(context, store, recovery);
  } catch (cause) {
    if (!(cause instanceof MovedOn)) throw cause;
    const problem = `another kvctl has written to database ${recovery.into}; stop that one, and run this again`;
    throw new CliError('CLI_COMMAND_FAILED', problem, { cause });
  }
}

async function fillAndPromote(context: CommandContext, store: BackupStore, recovery: Recovery): Promise<void> {
  const { from, into, moment } = recovery;
  if (typeof moment === 'number' && !context.json) context.terminal.out(`restoring as of ${exactTime(moment)}`);
  using target = await DatabaseHistory.open(context.target, into);
  const [live, status] = [new DatabaseHistory(target.client, from), await target.statusIfConsistent()];
  await checkTarget(target, status);
  const start = await chooseStart(store, live, recovery);
  const changes = (position: string): Changes => changesAfter(position, store, live);
  const feed =
    status !== undefined && (await mayGoOn(status, start, moment, changes))
      ? new Feed(target, status, { serves: false })
      : await copyBackup(context, store, target, start);
  using steps = new Steps(context.terminal, context.json ? 'json' : 'text');
  const endMs = typeof moment === 'number' ? moment : Math.floor(moment.stamp / STAMPS_PER_MS);
  const advance = steps.begin(Math.max(0, endMs - feed.timeMs), 'seconds of changes', 1000);
  const assembler = new Assembler();
  let knownUntilMs = feed.timeMs;
  let hasReached = false;
  for await (const { entries, untilMs } of changes(feed.place.position)) {
    const [transactions, beforeMs] = [assembler.take(entries), feed.timeMs];
    const end = transactions.findIndex((each) => isPast(each, moment));
    await feed.apply(end < 0 ? transactions : transactions.slice(0, end));
    advance(feed.timeMs - beforeMs);
    knownUntilMs = Math.max(knownUntilMs, untilMs, feed.timeMs);
    hasReached = end >= 0 || (typeof moment === 'number' && untilMs >= moment);
    if (hasReached) break;
  }
  steps[Symbol.dispose]();
  if (!hasReached)
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `the changes of database ${from} are known only up to ${exactTime(knownUntilMs)}. Database ${into} has them; run it again with --at and that time to finish`,
    );
  await target.setRole('primary');
  const keys = await target.client.keyCount([into]);
  print(
    context,
    { database: into, keys, transactions: feed.count, position: feed.place.position, timeMs: feed.timeMs },
    [`database ${into} has ${keys} ${keys === 1 ? 'key' : 'keys'}; its last change is of ${exactTime(feed.timeMs)}`],
  );
}

function exactTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

function isPast({ position, timeMs }: Pick<Transaction, 'position' | 'timeMs'>, moment: Moment): boolean {
  return typeof moment === 'number' ? timeMs > moment : comparePositions(positionOf(position), moment) >= 0;
}

/** Throws CliError unless the database is empty, or has an unfinished copy. */
async function checkTarget({ client, database }: DatabaseHistory, status: HistoryStatus | undefined): Promise<void> {
  const role = status?.role ?? 'primary';
  if (role === 'standby' || (role === 'primary' && (await client.keyCount([database])) > 0))
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `database ${database} ${role === 'standby' ? 'is a standby' : 'has keys'}. Nothing was written; name an empty one with --into`,
    );
}

/** Whether an interrupted run has left a whole copy of the same log, and has not gone past the moment. */
async function mayGoOn(
  status: HistoryStatus,
  { cut }: Start,
  moment: Moment,
  changes: (position: string) => Changes,
): Promise<boolean> {
  const { position, commands, slot } = placeOf(status);
  if (position === '' || slot !== undefined || positionOf(position).log !== positionOf(cut.position).log) return false;
  // Before the cut, the archive may have a gap.
  if (comparePositions(positionOf(position), positionOf(cut.position)) < 0) return false;
  if (isPast({ position, timeMs: status.untilMs ?? 0 }, moment)) return false;
  if (commands === undefined) return true;
  // The transaction that it has begun may be after the moment.
  const assembler = new Assembler();
  for await (const { entries } of changes(position))
    for (const next of assembler.take(entries)) return !isPast(next, moment);
  return false;
}

async function copyBackup(
  context: CommandContext,
  store: BackupStore,
  target: DatabaseHistory,
  { manifest, cut: { database: from } }: Start,
): Promise<Feed> {
  if (!context.json) context.terminal.out(`starting from backup ${manifest.id} of ${formatTime(manifest.timeMs)}`);
  await using reader = await store.read(manifest);
  const feed = new Feed(target, await beginCopy(target, reader.shardCount(from)), { serves: false });
  await copyCut(context, feed, { reader, from, log: undefined, cut: reader.cutOf(from) as Cut, keys: manifest.keys });
  return feed;
}

/** The entries after the position, as far as they are known without a gap. */
async function* changesAfter(first: string, store: BackupStore, live: DatabaseHistory): Changes {
  let position = first;
  const isAfter = (text: string): boolean => comparePositions(positionOf(text), positionOf(position)) > 0;
  for (const chunk of await chunksIn(store)) {
    if (chunk.database !== live.database || positionOf(chunk.to).log !== positionOf(first).log) continue;
    if (isAfter(chunk.from)) continue;
    const entries = isAfter(chunk.to) ? (await entriesIn(store, chunk)).filter((each) => isAfter(each.position)) : [];
    if (isAfter(chunk.to)) position = chunk.to;
    yield { entries, untilMs: chunk.toMs };
  }
  try {
    const askedMs = Date.now();
    for await (const { entries } of live.pagesFrom(position)) yield { entries, untilMs: 0 };
    yield { entries: [], untilMs: askedMs };
  } catch (error) {
    unlessOfOtherLog(error);
  }
}
