/** `kvctl standby`: keeps a database equal to one of another cluster, and ends that. */
import { setTimeout as sleep } from 'node:timers/promises';
import { formatDuration } from '../../duration.ts';
import { CliError } from '../../errors.ts';
import { formatTime } from '../../past-time.ts';
import { Steps } from '../backup/work.ts';
import type { ConnectionTarget } from '../connection.ts';
import { type CommandContext, print, warn } from '../context.ts';
import { withSnapshot } from '../transfer/export/snapshots.ts';
import { LibraryImport, listLibraries } from '../transfer/libraries.ts';
import { DatabaseHistory, type HistoryStatus, PAGE_COUNT, refusalIn } from './database-history.ts';
import { Assembler, Feed, isWhole, MovedOn, placeOf } from './feed.ts';
import { beginCopy, copyCut } from './first-copy.ts';

/** While the source is idle, the standby learns this often that it is current. */
const IDLE_MS = 2000;
const LIBRARIES_EVERY_MS = 5000;
const RETRY_MS = 1000;
/** Waiting does not cure these refusals. */
const FINAL = /^(?:ERR|NOPERM|NOAUTH|WRONGPASS|WRONGTYPE|OOM|EXECABORT|NOGROUP|BUSYGROUP|BUSYKEY) /;
/** These limits apply only after a node has failed, or while memory is short. */
const PASSING_LIMIT = /has just failed|too little free memory/;

/** Runs until the standby is promoted, or the process is stopped. Throws CliError. */
export async function follow(context: CommandContext, from: ConnectionTarget): Promise<void> {
  using standby = await DatabaseHistory.open(context.target, context, 'the standby');
  using source = await DatabaseHistory.open(from, context, 'the source');
  const report = (event: string, line: string): void => print(context, { event, message: line }, [line]);
  await checkSource(source, from, standby);
  const copyLibraries = libraryCopier(context, source, standby);
  for (let hasFollowed = false; ;) {
    try {
      const status = await standby.statusIfConsistent();
      if (hasFollowed && (status?.role ?? 'primary') === 'primary')
        return report('promoted', `database ${standby.database} has been promoted`);
      const feed = needsCopy(status) ? await copySource(context, standby, source) : feedOf(standby, status);
      if (!hasFollowed)
        report(
          'following',
          `database ${standby.database} follows database ${source.database} at ${from.host}:${from.port}`,
        );
      hasFollowed = true;
      await keepCurrent(source, feed, copyLibraries);
    } catch (error) {
      const refusal = refusalIn(error) ?? '';
      if (error instanceof MovedOn) continue;
      if (refusal.includes('is not a standby')) hasFollowed = true;
      else if (refusal.startsWith('GONE'))
        throw needsNewCopy(standby, "cannot go on from its position in this source's log");
      else if (!(error instanceof CliError) || error.code === 'CLI_NOT_AVAILABLE') throw error;
      else if (FINAL.test(refusal) && !PASSING_LIMIT.test(refusal)) throw error;
      else {
        warn(context, error.message);
        await sleep(RETRY_MS);
      }
    }
  }
}

/** Throws CliError unless the source has a log, and is another database. The error says that it is about the source. */
async function checkSource(
  source: DatabaseHistory,
  { host, port }: ConnectionTarget,
  standby: DatabaseHistory,
): Promise<void> {
  const { log } = await source.end().catch((cause: unknown) => {
    const refusal = refusalIn(cause);
    if (refusal === undefined) throw cause;
    throw new CliError('CLI_SOURCE_FAILED', `the source at ${host}:${port} has answered: ${refusal}`, { cause });
  });
  if (log === (await standby.logName()))
    throw new CliError(
      'CLI_BAD_USAGE',
      `the source and the standby are the same database ${standby.database}; name the standby with --host, --port and -n`,
    );
}

function needsCopy(status: HistoryStatus | undefined): boolean {
  if (status?.role !== 'loading') return status?.role !== 'standby';
  // An unfinished restore to a time may have left transactions out.
  const { slot, skipsAfterMs } = placeOf(status);
  return status.position === null || slot !== undefined || skipsAfterMs !== undefined;
}

async function copySource(context: CommandContext, standby: DatabaseHistory, source: DatabaseHistory): Promise<Feed> {
  const { client, database } = source;
  const keys = await client.keyCount([database]);
  const options = {
    target: client.node,
    backup: undefined,
    allowsIncomplete: false,
    database,
    pattern: undefined,
    dropsSiblings: false,
  };
  return withSnapshot(options, async ({ reader }) => {
    const cut = reader.cutOf(database);
    if (cut === undefined)
      throw new CliError('CLI_COMMAND_FAILED', "the source's change log has changed during the copy");
    const feed = await beginCopy(standby, { shards: reader.shardCount(database), serves: true });
    await copyCut(context, feed, { reader, from: database, log: source, cut, keys });
    return feed;
  });
}

/** Throws CliError unless the standby has a complete copy. */
function feedOf(standby: DatabaseHistory, status: HistoryStatus | undefined): Feed {
  if (status === undefined || needsCopy(status))
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `database ${standby.database} is not a standby with a complete copy; run "kvctl standby follow"`,
    );
  if (status.position === null)
    throw needsNewCopy(standby, 'has no position, because it was recovered or was a source');
  return new Feed(standby, status, { serves: true });
}

function needsNewCopy({ database }: DatabaseHistory, problem: string): CliError {
  return new CliError(
    'CLI_NOT_AVAILABLE',
    `database ${database} ${problem}. For a new copy, promote it, empty it with FLUSHDB, and run "kvctl standby follow" again`,
  );
}

/** It reads the next changes while the earlier ones are applied. It ends only with an error. */
async function keepCurrent(source: DatabaseHistory, feed: Feed, copyLibraries: () => Promise<void>): Promise<never> {
  const assembler = new Assembler();
  const read = (position: string) => source.read(position, 'COUNT', `${PAGE_COUNT}`, 'BLOCK', `${IDLE_MS}`);
  for (let page = await read(feed.place.position); ;) {
    await copyLibraries();
    if (page.entries.length > 0)
      [page] = await Promise.all([read(page.position), feed.apply(assembler.take(page.entries))]);
    else {
      // Only a request that does not block is confirmed by a majority.
      const askedMs = Date.now();
      page = await source.read(page.position, 'COUNT', `${PAGE_COUNT}`);
      if (page.entries.length > 0) continue;
      await feed.confirm(askedMs);
      page = await read(page.position);
    }
  }
}

/** Function libraries belong to no database, so the log lacks them. */
function libraryCopier(
  { terminal }: CommandContext,
  source: DatabaseHistory,
  standby: DatabaseHistory,
): () => Promise<void> {
  const copies = new LibraryImport(standby.client, { existing: 'replace' });
  const reported = new Set<string>();
  let dueMs = 0;
  return async () => {
    if (performance.now() < dueMs) return;
    dueMs = performance.now() + LIBRARIES_EVERY_MS;
    const libraries = await listLibraries(source.client);
    const problems =
      typeof libraries === 'string' ? [`functions are not copied: ${libraries}`] : await copies.copy(libraries);
    for (const problem of problems)
      if (!reported.has(problem) && reported.add(problem)) terminal.err(`warning: ${problem}`);
  };
}

export async function showStandby(context: CommandContext): Promise<void> {
  using standby = await DatabaseHistory.open(context.target, context, 'the standby');
  const status = await standby.status();
  const lagMs = status.role === 'standby' && status.untilMs !== null ? Math.max(0, Date.now() - status.untilMs) : null;
  const state = {
    primary: 'is not a standby',
    loading: needsCopy(status)
      ? 'is taking its first copy'
      : `is applying a large transaction or a restore; ${coverageOf(status)}`,
    standby: `is a standby; ${coverageOf(status)}${lagMs === null ? '' : `, which is ${formatDuration(lagMs)} ago`}`,
  }[status.role];
  print(context, { ...status, lagMs }, [`database ${standby.database} ${state}`]);
}

function coverageOf({ untilMs }: HistoryStatus): string {
  return untilMs === null ? 'it follows no source yet' : `it has its source's data up to ${formatTime(untilMs)}`;
}

/** Throws CliError. */
export async function promote(context: CommandContext): Promise<void> {
  using standby = await DatabaseHistory.open(context.target, context, 'the standby');
  const before = await standby.status();
  if (before.role === 'primary')
    return print(context, before, [`database ${standby.database} is not a standby, and takes writes already`]);
  if (before.role === 'loading' && !isWhole(placeOf(before)))
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `database ${standby.database} has only a part of ${needsCopy(before) ? 'its first copy' : 'a large transaction'}; let "kvctl standby follow" finish that, or accept the part with KVD.DATABASE ROLE ${standby.database} PRIMARY`,
    );
  const status = await standby.setRole('primary');
  print(context, status, [
    `database ${standby.database} takes writes now; ${coverageOf(status)}`,
    'If the source still serves, there are two databases now. Keep clients away from it.',
    ...adviceOnLog(status),
  ]);
}

export function adviceOnLog({ database, keepMs }: HistoryStatus): readonly string[] {
  if (keepMs > 0) return [];
  return [
    `For a standby or a restore of it, keep its changes with "kvctl database set ${database} --keep-changes 24h".`,
  ];
}

/** Stops the source's writes, applies its last changes, and promotes the standby. It may be repeated. Throws CliError. */
export async function switchOver(context: CommandContext, from: ConnectionTarget): Promise<void> {
  using standby = await DatabaseHistory.open(context.target, context, 'the standby');
  using source = await DatabaseHistory.open(from, context, 'the source');
  await checkSource(source, from, standby);
  // The source stops its writes only once it is certain that the standby follows it. The pause is then short.
  await catchUp(context, source, standby, Date.now());
  await source.setRole('standby');
  if (!context.json)
    context.terminal.err(
      'the source has stopped its writes. If the switch does not end, run it again, or undo it with "kvctl standby promote" at the source',
    );
  await catchUp(context, source, standby, Infinity);
  await libraryCopier(context, source, standby)();
  const status = await standby.setRole('primary');
  print(context, status, [
    `database ${standby.database} takes writes now, and has every write of its source`,
    `The source refuses writes. Point the clients here.`,
    ...adviceOnLog(status),
  ]);
}

/** Applies the source's changes until none is left, or up to that time. */
async function catchUp(
  { terminal, json }: CommandContext,
  source: DatabaseHistory,
  standby: DatabaseHistory,
  untilMs: number,
): Promise<void> {
  using steps = new Steps(terminal, json ? 'json' : 'text');
  for (;;) {
    const [feed, assembler] = [feedOf(standby, await standby.statusIfConsistent()), new Assembler()];
    const advance = steps.begin(Math.max(0, Date.now() - feed.timeMs), 'seconds of changes', 1000);
    try {
      for await (const { entries } of source.pagesFrom(feed.place.position)) {
        const beforeMs = feed.timeMs;
        await feed.apply(assembler.take(entries));
        advance(feed.timeMs - beforeMs);
        if (feed.timeMs >= untilMs) return;
      }
      return;
    } catch (error) {
      if (!(error instanceof MovedOn)) throw error;
    }
  }
}
