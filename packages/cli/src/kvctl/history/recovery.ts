/**
 * `kvctl restore --at` and `--before POSITION`. The target becomes a standby that is fed up to the moment, first from the
 * archive and then from the cluster's own log, and is promoted.
 */
import { type Cut, comparePositions, type Position, STAMPS_PER_MS } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import { formatTime } from '../../past-time.ts';
import type { BackupStore } from '../backup/store.ts';
import { Steps } from '../backup/work.ts';
import { type CommandContext, print } from '../context.ts';
import { chunksIn, entriesIn } from './archive.ts';
import { DatabaseHistory, type Entry, positionOf, refusalIn } from './database-history.ts';
import { Assembler, Feed, MovedOn, placeOf, type Transaction } from './feed.ts';
import { beginCopy, copyCut } from './first-copy.ts';

export interface Recovery {
  /** The database in the backups, and the one to fill. */
  readonly from: number;
  readonly into: number;
  /** A time is included, and the transaction at a position is not. */
  readonly moment: number | Position;
}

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
  const feed = (await unfinished(target, store, recovery)) ?? (await copyBackup(context, store, target, recovery));
  using steps = new Steps(context.terminal, context.json ? 'json' : 'text');
  const endMs = typeof moment === 'number' ? moment : Math.floor(moment.stamp / STAMPS_PER_MS);
  const advance = steps.begin(Math.max(0, endMs - feed.timeMs), 'seconds of changes', 1000);
  const assembler = new Assembler();
  let knownUntilMs = feed.timeMs;
  let hasReached = false;
  for await (const { entries, untilMs } of changesAfter(
    feed.place.position,
    store,
    new DatabaseHistory(target.client, from),
  )) {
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

function isPast({ position, timeMs }: Pick<Transaction, 'position' | 'timeMs'>, moment: Recovery['moment']): boolean {
  return typeof moment === 'number' ? timeMs > moment : comparePositions(positionOf(position), moment) >= 0;
}

/** The feed of an interrupted run, unless that has gone past the moment or has another source. Throws CliError. */
async function unfinished(
  target: DatabaseHistory,
  store: BackupStore,
  { from, moment }: Recovery,
): Promise<Feed | undefined> {
  const { client, database } = target;
  const status = await target.statusIfConsistent();
  const role = status?.role ?? 'primary';
  if (role === 'standby' || (role === 'primary' && (await client.keyCount([database])) > 0))
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `database ${database} ${role === 'standby' ? 'is a standby' : 'has keys'}. Nothing was written; name an empty one with --into`,
    );
  const { position, commands, slot } = placeOf(status ?? { position: null });
  if (status === undefined || position === '' || slot !== undefined) return undefined;
  // The transaction that it has begun may be after the moment.
  if (commands !== undefined && !(await isNextBefore(position, store, new DatabaseHistory(client, from), moment)))
    return undefined;
  if (isPast({ position, timeMs: status.untilMs ?? 0 }, moment)) return undefined;
  const { log } = positionOf(position);
  const isOfSource = (await chunksIn(store)).some((each) => each.database === from && positionOf(each.to).log === log);
  return isOfSource && (typeof moment === 'number' || moment.log === log)
    ? new Feed(target, status, { serves: false })
    : undefined;
}

async function isNextBefore(
  position: string,
  store: BackupStore,
  live: DatabaseHistory,
  moment: Recovery['moment'],
): Promise<boolean> {
  const assembler = new Assembler();
  for await (const { entries } of changesAfter(position, store, live))
    for (const next of assembler.take(entries)) return !isPast(next, moment);
  return false;
}

/** Copies the latest backup from before the moment. */
async function copyBackup(
  context: CommandContext,
  store: BackupStore,
  target: DatabaseHistory,
  recovery: Recovery,
): Promise<Feed> {
  const { from, moment } = recovery;
  const isBefore = ({ position, timeMs }: Cut): boolean =>
    typeof moment === 'number'
      ? timeMs <= moment
      : position.log === moment.log && comparePositions(position, moment) < 0;
  await store.checkKey();
  for (const manifest of (await store.manifests()).toReversed()) {
    if (typeof moment === 'number' && manifest.timeMs > moment) continue;
    await using reader = await store.read(manifest);
    const cut = reader.cutOf(from);
    if (cut === undefined || !isBefore(cut)) continue;
    if (!context.json) context.terminal.out(`starting from backup ${manifest.id} of ${formatTime(manifest.timeMs)}`);
    const feed = new Feed(target, await beginCopy(target, reader.shardCount(from)), { serves: false });
    await copyCut(context, feed, { reader, from, log: undefined, cut, keys: manifest.keys });
    return feed;
  }
  throw new CliError(
    'CLI_NOT_AVAILABLE',
    `no backup from before that moment has a change log of database ${from}. Nothing was written; "kvctl backup list ${store.options.location}" shows which times are covered`,
  );
}

/** The entries after the position, as far as they are known without a gap. `untilMs`: no earlier change follows. */
async function* changesAfter(
  first: string,
  store: BackupStore,
  live: DatabaseHistory,
): AsyncGenerator<{ readonly entries: readonly Entry[]; readonly untilMs: number }> {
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
    // It is another cluster, or its log does not reach back so far.
    if (!/^(?:GONE|ERR) /.test(refusalIn(error) ?? '')) throw error;
  }
}
