/** `kvctl restore --flushed`: reads the checkpoints that the members have kept, without copying them. */
import { BackupReader, DATA_FORMAT } from '@kvd/node/backup';
import { CliError } from '../../errors.ts';
import { EXIT_CODES } from '../../exit-codes.ts';
import { formatTable, printable } from '../../output.ts';
import { formatTime } from '../../past-time.ts';
import { type MemberCheckpoint, mountMemberCheckpoints } from '../backup/mount/member-checkpoints.ts';
import { atLocation } from '../backup/work.ts';
import { type CommandContext, print } from '../context.ts';
import { MemberConnections, membersOf } from '../member-connections.ts';
import { type MemberStatus, parseJson } from '../replies.ts';
import {
  chooseFlushes,
  type FlushSource,
  type KeptFlush,
  keptFlushesOf,
  type MemberFlushes,
  type Survey,
} from './flush-survey.ts';
import type { RestoreOptions } from './request.ts';
import { restore } from './restore.ts';

interface Opened extends MemberCheckpoint {
  readonly flush: KeptFlush;
  readonly format: number;
}

export async function listFlushes(context: CommandContext, only: number | undefined): Promise<number> {
  const members = await membersOf(context.connection);
  using connections = await MemberConnections.open(context.target, members);
  const survey = await surveyOf(connections, members);
  const flushes = keptFlushesOf(survey).filter(({ database }) => database === (only ?? database));
  const rows = flushes.map((flush) => [
    ...[flush.id, `${flush.database}`, formatTime(flush.timeMs), `${flush.keys}`, formatTime(flush.untilMs)],
    flush.isComplete ? 'complete' : `lacks ${flush.absent.map(({ member }) => member).join(', ')}`,
  ]);
  print(
    context,
    flushes.map(({ id, database, timeMs, untilMs, keys, isComplete, absent }) => ({
      id,
      database,
      timeMs,
      untilMs,
      keys,
      isComplete,
      absent,
    })),
    rows.length === 0
      ? [printable(whyNone(survey))]
      : formatTable([['FLUSH', 'DATABASE', 'TIME', 'KEYS (ABOUT)', 'KEPT UNTIL', 'STATE'], ...rows]),
  );
  return EXIT_CODES.ok;
}

export async function restoreFlushed(context: CommandContext, options: RestoreOptions): Promise<number> {
  const members = await membersOf(context.connection);
  // A member keeps an opened checkpoint for as long as this connection lasts.
  using connections = await MemberConnections.open(context.target, members);
  const survey = await surveyOf(connections, members);
  const kept = keptFlushesOf(survey);
  if (kept.length === 0) throw new CliError('CLI_BACKUP_FAILED', whyNone(survey));
  const flushes = chooseFlushes(kept, options);
  refuseUnfit(flushes, options);
  const opened: Opened[] = [];
  for (const flush of flushes) opened.push(...(await openCheckpoints(connections, flush)));
  const id = flushes.map((flush) => flush.id).join();
  const remarks = [...silentMembers(survey).map((line) => `without ${line}`), ...flushes.map(remarkOn)];
  return await atLocation(`flush ${id}`, async () => {
    await using files = await mountMemberCheckpoints({ target: context.target, members }, opened);
    const readers: BackupReader[] = [];
    try {
      for (const flush of flushes) {
        const directories = files.directories.filter((_, i) => opened[i]?.flush === flush);
        const isConsistent = flush.pagedGeneration !== undefined;
        const reader = await BackupReader.open(isConsistent ? [] : directories, flush.timeMs, files);
        readers.push(reader);
        for (const [i, { shards }] of isConsistent ? flush.sources.entries() : [])
          await reader.addDatabase(flush.database, directories[i] as string, files, shards);
        reader.rewindTo(flush);
      }
      const { timeMs } = flushes[0] as KeptFlush;
      return await restore(context, { kind: 'flush', id, timeMs, readers, remarks }, options);
    } finally {
      for (const reader of readers) await reader[Symbol.asyncDispose]();
    }
  });
}

async function surveyOf(connections: MemberConnections, members: readonly MemberStatus[]): Promise<Survey> {
  const ask = async ({ id }: MemberStatus): Promise<readonly [string, MemberFlushes | string]> => {
    const reply = await connections.ask(id, (connection) => connection.command('KVD.BACKUP', 'FLUSHES'));
    if (!(reply instanceof CliError)) return [id, parseJson(reply) as MemberFlushes];
    if (reply.message.includes('NOPERM')) throw reply;
    return [id, /unknown subcommand/i.test(reply.message) ? 'its release keeps no flushes' : reply.message];
  };
  return new Map(await Promise.all(members.filter(({ isLost }) => !isLost).map(ask)));
}

function silentMembers(survey: Survey): readonly string[] {
  return [...survey].flatMap(([member, reply]) => (typeof reply === 'string' ? `${member}: ${reply}` : []));
}

function whyNone(survey: Survey): string {
  const silent = silentMembers(survey);
  if (silent.length > 0) return `no flush was found, but not all members have answered (${silent.join('; ')})`;
  const replies = [...survey.values()] as readonly MemberFlushes[];
  if (replies.some(({ flushes }) => flushes.some(({ isEmpty, folder }) => !isEmpty && folder === undefined)))
    return 'the nodes are still making their checkpoints; run it again';
  return replies.every(({ keepFlushedMs }) => keepFlushedMs === 0)
    ? 'no flush is kept, because the nodes run without --keep-flushed; restore a backup instead'
    : 'no flush is kept: there was none, it has expired, or the nodes have logged "flush-not-kept"; restore a backup instead';
}

function refuseUnfit(flushes: readonly KeptFlush[], { into, allowsIncomplete }: RestoreOptions): void {
  if (into !== undefined && flushes.length > 1) {
    const databases = flushes.map(({ database }) => database).join(', ');
    throw new CliError('CLI_BAD_USAGE', `--into takes one database, but ${databases} were flushed; choose one with -n`);
  }
  const incomplete = flushes.find(({ isComplete }) => !isComplete);
  if (incomplete === undefined || allowsIncomplete) return;
  const why = incomplete.absent.map(({ member, why }) => `${member}: ${why}`).join('; ');
  throw new CliError(
    'CLI_BACKUP_DAMAGED',
    `flush ${incomplete.id} of database ${incomplete.database} may lack acknowledged writes (${why}). Nothing was written; run it again when all members are up, or restore what is there with --allow-incomplete`,
  );
}

function remarkOn({ id, database, timeMs, isComplete }: KeptFlush): string {
  return `flush ${id} emptied database ${database} at ${formatTime(timeMs)}${isComplete ? '' : '; acknowledged writes may be missing from it'}`;
}

async function openCheckpoints(connections: MemberConnections, flush: KeptFlush): Promise<readonly Opened[]> {
  const open = async ({ member, name }: FlushSource): Promise<Opened> => {
    const reply = await connections.ask(member, (connection) => connection.command('KVD.BACKUP', 'FLUSHED', name));
    if (reply instanceof CliError)
      throw new CliError(
        'CLI_BACKUP_FAILED',
        `${member} cannot supply flush ${flush.id}: ${reply.message}. Nothing was written; run it again`,
      );
    const opened = { ...(parseJson(reply) as Opened), member, flush };
    if (opened.format <= DATA_FORMAT) return opened;
    throw new CliError('CLI_BACKUP_FAILED', `${member} has a newer data format; use the kvctl of its release`);
  };
  return Promise.all(flush.sources.map(open));
}
