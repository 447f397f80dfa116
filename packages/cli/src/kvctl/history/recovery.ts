/**
 * `kvctl restore --at` and `--before POSITION`. The target becomes a standby that is fed up to the moment, and is promoted.
 *
 *   choose the backup ─► hold and check it ─► check that the changes reach the moment ─► copy ─► apply ─► promote
 */
import { type Cut, STAMPS_PER_MS } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import { formatTime } from '../../past-time.ts';
import type { BackupStore } from '../backup/store.ts';
import { Steps } from '../backup/work.ts';
import { type CommandContext, print } from '../context.ts';
import { checkBackup, withHold } from '../restore/held-backup.ts';
import { RestoreHold } from '../restore/restore-hold.ts';
import { isUpTo } from './archive.ts';
import { DatabaseHistory, type HistoryStatus } from './database-history.ts';
import { Assembler, Feed, MovedOn, placeOf } from './feed.ts';
import { beginCopy, copyCut } from './first-copy.ts';
import { isPast, type Moment } from './moment.ts';
import { RecoveryChanges } from './recovery-changes.ts';
import { chooseStart, type Start } from './recovery-start.ts';
import { adviceOnLog } from './standby.ts';

export interface Recovery {
  /** The database in the backups, and the one to fill. */
  readonly from: number;
  readonly into: number;
  /** The moment as it was typed. A time such as `10m ago` means another one in each run. */
  readonly typed: string;
  /** Takes the cluster's time. Throws CliError. */
  readonly momentAt: (nowMs: number) => Moment;
  /** The backup to start from. By default it is the latest one before the moment. */
  readonly id: string | undefined;
}

/** Throws CliError. */
export async function recover(context: CommandContext, store: BackupStore, recovery: Recovery): Promise<void> {
  const { from, into, typed, id } = recovery;
  using target = await DatabaseHistory.open({ ...context.target, database: into }, context, 'the cluster');
  const [live, status] = [new DatabaseHistory(target.client, from), await target.statusIfConsistent()];
  await checkTarget(target, status);
  const selection = { database: from, keys: [], prefixes: [], patterns: [] };
  const hold = await RestoreHold.open(context.connection, store, {
    id,
    before: typed,
    selection,
    into,
    isToMoment: true,
  });
  const begunMs = status?.role === 'loading' ? hold.unfinishedTimeMs() : undefined;
  const moment = begunMs ?? recovery.momentAt(await live.nowMs());
  if (typeof moment === 'number' && !context.json)
    context.terminal.out(
      `${begunMs === undefined ? 'restoring' : 'continuing the restore'} as of ${exactTime(moment)}`,
    );
  const start = await chooseStart(store, live, { moment, id });
  const changes = new RecoveryChanges(store, live);
  const held = { id: start.manifest.id, timeMs: typeof moment === 'number' ? moment : undefined };
  await withHold(context, hold, held, async () => {
    const begun = status !== undefined && (await mayGoOn(status, start, moment, changes)) ? status : undefined;
    if (begun === undefined) {
      // The copy of the database is whole even if members were absent.
      await checkBackup(context, store, start.manifest, { selection, allowsIncomplete: true });
      for await (const _ of changes.upTo(moment, start.cut.position, 'Nothing was written'));
    }
    try {
      const feed = begun
        ? new Feed(target, begun, { serves: false })
        : await copyBackup(context, store, target, start, hold);
      hold.state = 'begun';
      await applyChanges(context, feed, changes, moment);
      await promote(context, feed);
      hold.state = 'finished';
    } catch (cause) {
      if (!(cause instanceof MovedOn)) throw cause;
      const problem = `another kvctl has written to database ${into}; stop that one, and run this again`;
      throw new CliError('CLI_COMMAND_FAILED', problem, { cause });
    }
  });
}

async function applyChanges(
  { terminal, json }: CommandContext,
  feed: Feed,
  changes: RecoveryChanges,
  moment: Moment,
): Promise<void> {
  using steps = new Steps(terminal, json ? 'json' : 'text');
  const endMs = typeof moment === 'number' ? moment : Math.floor(moment.stamp / STAMPS_PER_MS);
  const advance = steps.begin(Math.max(0, endMs - feed.timeMs), 'seconds of changes', 1000);
  const outcome = `Database ${feed.standby.database} is unfinished`;
  feed.skipsAfterMs = feed.place.skipsAfterMs;
  for await (const { transactions, hasSkipped } of changes.upTo(moment, feed.place.position, outcome)) {
    const beforeMs = feed.timeMs;
    if (hasSkipped && typeof moment === 'number') feed.skipsAfterMs = moment;
    await feed.apply(transactions);
    advance(feed.timeMs - beforeMs);
  }
}

async function promote(context: CommandContext, { standby, count, place, timeMs }: Feed): Promise<void> {
  const { client, database } = standby;
  const status = await standby.setRole('primary');
  const keys = await client.keyCount([database]);
  print(context, { database, keys, transactions: count, position: place.position, timeMs }, [
    ...adviceOnLog(status),
    `database ${database} has ${keys} ${keys === 1 ? 'key' : 'keys'}; its last change is of ${exactTime(timeMs)}`,
  ]);
}

function exactTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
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

/** Whether an interrupted run has left a whole copy of the same log, and nothing that is wrong for this moment. */
async function mayGoOn(
  status: HistoryStatus,
  { cut }: Start,
  moment: Moment,
  changes: RecoveryChanges,
): Promise<boolean> {
  const { position, commands, slot, skipsAfterMs } = placeOf(status);
  // Before the cut, the archive may have a gap.
  if (position === '' || slot !== undefined || !isUpTo(cut.position, position)) return false;
  if (skipsAfterMs !== undefined) return skipsAfterMs === moment;
  if (isPast({ position, timeMs: status.untilMs ?? 0 }, moment)) return false;
  if (commands === undefined) return true;
  // The transaction that it has begun may be after the moment.
  const assembler = new Assembler();
  for await (const { entries } of changes.after(position))
    for (const next of assembler.take(entries)) return !isPast(next, moment);
  return false;
}

async function copyBackup(
  context: CommandContext,
  store: BackupStore,
  target: DatabaseHistory,
  { manifest, cut: { database: from } }: Start,
  hold: RestoreHold,
): Promise<Feed> {
  if (!context.json) context.terminal.out(`starting from backup ${manifest.id} of ${formatTime(manifest.timeMs)}`);
  await using reader = await store.read(manifest);
  const feed = await beginCopy(target, { shards: reader.shardCount(from), serves: false });
  hold.state = 'begun';
  await copyCut(context, feed, { reader, from, log: undefined, cut: reader.cutOf(from) as Cut, keys: manifest.keys });
  return feed;
}
