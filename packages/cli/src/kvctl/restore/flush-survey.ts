/**
 * Combines the members' reports of the flushes (FLUSHDB or FLUSHALL) whose data they still keep, and decides which
 * flush a restore undoes.
 */
import type { StoredShard } from '@kvd/node/backup';
import { type FlushNote, nameOfNote, layoutOf } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import { formatTime } from '../../past-time.ts';
import { missingShards, shardNames } from '../shards.ts';
import type { RestoreOptions } from './request.ts';

/**
 * Database flushes within this time of each other count as one command, because FLUSHALL empties consistent databases
 * one after the other.
 */
const ONE_COMMAND_MS = 5000;
const LIST = '"kvctl restore --flushed --list"';

/** The reply of KVD.BACKUP FLUSHES. */
export interface MemberFlushes {
  readonly keepFlushedMs: number;
  readonly leastCopies: number;
  readonly flushes: readonly FlushNote[];
}

/** Maps each member to its reply to KVD.BACKUP FLUSHES, or to the reason why it gave none. */
export type Survey = ReadonlyMap<string, MemberFlushes | string>;

/** A member's checkpoint of a flushed database, from which a restore reads. */
export interface FlushSource {
  readonly member: string;
  /** The name to pass to KVD.BACKUP FLUSHED. */
  readonly name: string;
  /** The shards to read from this checkpoint. Set only if the database has several shards. */
  readonly shards?: readonly StoredShard[];
}

export interface KeptFlush
  extends Pick<FlushNote, 'id' | 'database' | 'generation' | 'pagedGeneration' | 'timeMs' | 'keys'> {
  /** The earliest time at which a member removes its copy of the flushed data. */
  readonly untilMs: number;
  readonly sources: readonly FlushSource[];
  readonly absent: readonly { readonly member: string; readonly why: string }[];
  /** Whether the sources have every write that was acknowledged before the flush. */
  readonly isComplete: boolean;
}

interface Copy {
  readonly member: string;
  readonly note: FlushNote;
  readonly reply: MemberFlushes;
}

type Contents = Pick<KeptFlush, 'keys' | 'sources' | 'absent' | 'isComplete'>;

/** Returns the database flushes whose data some member still keeps, oldest first. */
export function keptFlushesOf(survey: Survey): readonly KeptFlush[] {
  const all = [...survey].flatMap(([member, reply]) =>
    typeof reply === 'string' ? [] : reply.flushes.map((note) => ({ member, note, reply })),
  );
  const flushes = [...Map.groupBy(all, ({ note }) => note.id).values()].flatMap((copies) => {
    const held = copies.filter(({ note }) => note.folder !== undefined);
    const first = held[0]?.note;
    if (first === undefined) return [];
    return {
      ...first,
      timeMs: Math.min(...held.map(({ note }) => note.timeMs)),
      untilMs: Math.min(...held.map(({ note, reply }) => note.timeMs + reply.keepFlushedMs)),
      ...(first.pagedGeneration === undefined ? ofAllMembers(first, held, survey) : ofOneReplica(first, held, copies)),
    };
  });
  return flushes.sort((a, b) => a.timeMs - b.timeMs || a.database - b.database);
}

function ofAllMembers({ id }: FlushNote, held: readonly Copy[], survey: Survey): Contents {
  const nodes = new Map(held.flatMap(({ note }) => note.members));
  const absent = [...nodes.keys()].flatMap((member) => {
    const why = whyAbsent(survey.get(member), id);
    return why === undefined ? [] : { member, why };
  });
  // An acknowledged write is on W nodes, so the sources have every such write if fewer than W nodes are absent.
  const absentNodes = new Set(absent.map(({ member }) => nodes.get(member))).size;
  const isComplete = held.every(({ reply }) => absentNodes < reply.leastCopies);
  // A member that was being rebuilt may have keys that were deleted long ago. Use it as a source only if acknowledged
  // writes may be missing.
  const sources = held.filter(({ note }) => note.isFit || !isComplete).map(({ member }) => ({ member, name: id }));
  return { keys: Math.max(...held.map(({ note }) => note.keys)), sources, absent, isComplete };
}

/** Chooses the sources from which to restore a flushed consistent database: one replica of each shard that had keys. */
function ofOneReplica({ generation }: FlushNote, held: readonly Copy[], copies: readonly Copy[]): Contents {
  const chosen = Array.from(Map.groupBy(held, ({ note }) => note.shard).values(), ([first]) => first as Copy);
  const sources = Array.from(
    Map.groupBy(chosen, ({ member, note }) => `${member} ${note.folder}`).values(),
    (shared) => {
      const { member, note } = shared[0] as Copy;
      const shards = shared.map((each) => each.note as StoredShard);
      return { member, name: nameOfNote(note), ...(note.shard !== undefined && { shards }) };
    },
  );
  const known = [...chosen, ...copies.filter(({ note }) => note.isEmpty)].map(({ note }) => note);
  const missing = missingShards(layoutOf(generation).shards, known);
  const why = 'not kept by a member that answers, or not reached by the flush';
  const absent = missing.length === 0 ? [] : [{ member: shardNames(missing), why }];
  return { keys: known.reduce((sum, { keys }) => sum + keys, 0), sources, absent, isComplete: missing.length === 0 };
}

function whyAbsent(reply: MemberFlushes | string | undefined, id: string): string | undefined {
  if (typeof reply !== 'object') return reply ?? 'it is no longer a member';
  if (reply.keepFlushedMs === 0) return 'it runs without --keep-flushed';
  const note = reply.flushes.find((each) => each.id === id);
  if (note === undefined) return 'it does not keep this flush';
  if (!note.isFit) return 'it was being rebuilt';
  return note.isEmpty || note.folder !== undefined ? undefined : 'its checkpoint is not ready yet';
}

/**
 * Returns the flushes of one FLUSHDB or FLUSHALL, or the flushes that `--id` names. Never guesses between several
 * candidates. Throws CliError.
 */
export function chooseFlushes(
  all: readonly KeptFlush[],
  { id, beforeMs, selection }: RestoreOptions,
): readonly KeptFlush[] {
  const refuse = (problem: string): never => {
    throw new CliError('CLI_BAD_USAGE', problem);
  };
  const where = selection.database === undefined ? '' : ` of database ${selection.database}`;
  const inDatabase = all.filter(({ database }) => database === (selection.database ?? database));
  if (id !== undefined) {
    const named = [...new Set(id.split(/[\s,]+/))].map(
      (each) =>
        inDatabase.find((flush) => flush.id === each) ??
        refuse(`no flush '${each}'${where} is kept; ${LIST} lists them`),
    );
    return latestOfEach(named).length === named.length
      ? named
      : refuse('--id names several flushes of one database; restore one after the other');
  }
  const earlier = inDatabase.filter(({ timeMs }) => timeMs < (beforeMs ?? Infinity));
  const candidates = earlier.some(({ keys }) => keys > 0) ? earlier.filter(({ keys }) => keys > 0) : earlier;
  const when = beforeMs === undefined ? '' : ` from before ${formatTime(beforeMs)}`;
  const last = candidates.at(-1) ?? refuse(`no flush${where}${when} is kept; ${LIST} lists the others`);
  const latest = latestOfEach(candidates.filter(({ timeMs }) => timeMs > last.timeMs - ONE_COMMAND_MS));
  if (beforeMs !== undefined || latest.length === candidates.length) return latest;
  return refuse(
    `${candidates.length} flushes${where} are kept; see ${LIST}, and choose with --id. Nothing was written`,
  );
}

function latestOfEach(flushes: readonly KeptFlush[]): readonly KeptFlush[] {
  return [...new Map(flushes.map((flush) => [flush.database, flush])).values()];
}
