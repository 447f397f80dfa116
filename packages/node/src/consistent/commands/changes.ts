/**
 * KVD.CHANGES at its entry node. Each step has two rounds: it finds a shard with a change after the reader's position,
 * and then reads all shards up to that stamp.
 */
import {
  checkedPattern,
  countOf,
  failure,
  Glob,
  optionName,
  Refused,
  type RespValue,
  SYNTAX,
  timeoutOf,
} from '@kvd/redis';
import { historyOf } from '../../cluster/databases/history-settings.ts';
import { targetOfStaged } from '../../key-formats/staged-keys.ts';
import {
  afterStamp,
  comparePositions,
  keysOfChange,
  logName,
  nextIn,
  type Position,
  readPosition,
  textOfPosition,
} from '../../database/change-positions.ts';
import type { Call } from '../../database/database.ts';
import { replyOfError } from '../../database/reply-errors.ts';
import { currentPermissions } from '../../database/rights/permissions.ts';
import { changesOf } from '../history/log-records.ts';
import { type Merged, merge, type ShardAnswer } from '../history/merge.ts';
import { askLogs, awaitLogs, WAIT_MS_MAX } from './log-rounds.ts';
import { hostOf } from './requests.ts';

const DEFAULT_COUNT = 100;
/** A reply ends with the entry that passes this size. */
const REPLY_BYTES_MAX = 256 * 1024;
/** What a shard is asked for: this much for each wanted transaction, and at least one small record. */
const ASKED_BYTES = { each: 256, min: 1024 };
const START_AGAIN = 'take a new copy of the data, or start again from 0 (the oldest kept change) or $ (now)';
const NOT_READY = 'TRYAGAIN kvd: not all shards have begun the change log yet; nothing was done';
const NO_RIGHTS = 'NOPERM No permissions to read a changed key; choose your keys with MATCH';

interface Options {
  readonly count: number;
  /** Undefined without BLOCK. */
  readonly blockMs: number | undefined;
  readonly match: Glob | undefined;
}

/** Throws Refused. */
export function readChanges(call: Call): void {
  const { services, args } = call;
  const [text, options] = [(args[1] as Buffer).toString('latin1', 0, 64), optionsOf(args)];
  const position = readPosition(text);
  if (position === undefined && text !== '0' && text !== '$')
    throw new Refused(
      'ERR kvd: the position must be 0 (the oldest kept change), $ (now), or one that KVD.CHANGES has returned',
    );
  if (historyOf(services.keyspaces(), services.database).logId === 0)
    return void services.keyspaceSync.catchUp(() => {
      if (historyOf(services.keyspaces(), services.database).logId === 0) call.reply(failure(logIsOff(call)));
      else guarded(call, () => readChanges(call));
    });
  if (position !== undefined) new Reader(call, options, position).step();
  else positionOf(call, text === '$' ? 'last' : 'trimmedUntil', (first) => new Reader(call, options, first).step());
}

function logIsOff({ services: { database } }: Call): string {
  return `ERR kvd: database ${database} keeps no changes; switch that on with "kvctl database set ${database} --keep-changes 24h"`;
}

/** Throws Refused. */
function optionsOf(args: readonly Buffer[]): Options {
  let [count, blockMs, match]: [number, number | undefined, Glob | undefined] = [DEFAULT_COUNT, undefined, undefined];
  for (let i = 2; i < args.length; i += 2) {
    const [option, value] = [optionName(args[i]), args[i + 1]];
    if (value === undefined) throw new Refused(SYNTAX);
    if (option === 'COUNT') count = countOf(value);
    else if (option === 'BLOCK') blockMs = timeoutOf(value) || Infinity;
    else if (option === 'MATCH') match = new Glob(checkedPattern(value));
    else throw new Refused(SYNTAX);
  }
  return { count, blockMs, match };
}

/** The client gets what `work` throws. */
function guarded(call: Call, work: () => void): void {
  try {
    work();
  } catch (error) {
    call.reply(replyOfError(error));
  }
}

/** The highest of these stamps in any shard. Every transaction that begins after the call of `done` comes after it. */
function positionOf(call: Call, which: 'last' | 'trimmedUntil', done: (position: Position) => void): void {
  const { version } = historyOf(call.services.keyspaces(), call.services.database);
  const holds = (answer: ShardAnswer): boolean => answer.version >= version;
  awaitLogs(call, { question: { awaits: 'confirmation' }, holds, problem: NOT_READY }, (answers) => {
    const until = Math.max(...answers.map((answer) => answer[which]));
    const position = afterStamp(nameOf(answers), until);
    const question = { question: { until }, holds: ({ mark }: ShardAnswer) => mark >= until, problem: NOT_READY };
    guarded(call, () => awaitLogs(call, question, () => guarded(call, () => done(position))));
  });
}

/** It is of no log if the shards disagree. */
function nameOf(answers: readonly ShardAnswer[]): string {
  const { logId } = answers[0] as ShardAnswer;
  const epochs = answers.map(({ epoch }) => epoch);
  return logName(answers.every((each) => each.logId === logId) ? logId : -1, epochs);
}

class Reader {
  readonly #call: Call;
  readonly #options: Options;
  readonly #shards: number;
  readonly #untilMs: number;
  #position: Position;

  constructor(call: Call, options: Options, position: Position) {
    this.#call = call;
    this.#options = options;
    this.#position = position;
    this.#shards = hostOf(call.services).groups.length;
    this.#untilMs = call.services.runtime.clock.monotonicMs() + (options.blockMs ?? 0);
  }

  /** How much longer it may block. */
  get #leftMs(): number {
    const { services, session } = this.#call;
    const leftMs = Math.ceil(this.#untilMs - services.runtime.clock.monotonicMs());
    return leftMs > 0 && !session.isClientGone && session.mayWait() ? leftMs : 0;
  }

  step(): void {
    if (this.#options.count === 0) return this.#call.reply([textOfPosition(this.#position), []]);
    const waitMs = Math.min(WAIT_MS_MAX, this.#leftMs);
    const hasNews = ({ last }: ShardAnswer, shard: number): boolean => last >= nextIn(this.#position, shard).stamp;
    // Without a wait, a deposed leader would make the reader miss the writes that were acknowledged before it asked.
    const awaits = this.#options.blockMs === undefined ? 'confirmation' : 'change';
    askLogs(
      this.#call,
      (shard) => ({ ...nextIn(this.#position, shard), awaits, waitMs: awaits === 'change' ? waitMs : WAIT_MS_MAX }),
      (answers) =>
        guarded(this.#call, () => {
          if (answers.length === this.#shards && !answers.some(hasNews)) this.#take(answers);
          else this.#read(Math.max(...answers.map(({ last }) => last)));
        }),
      awaits === 'change' ? hasNews : undefined,
    );
  }

  #read(until: number): void {
    // Load is seldom even, so each shard gets more than its part.
    const wanted = Math.min(REPLY_BYTES_MAX, this.#options.count * ASKED_BYTES.each) / Math.sqrt(this.#shards);
    const bytesMax = Math.max(ASKED_BYTES.min, Math.ceil(wanted));
    askLogs(
      this.#call,
      (shard) => ({ ...nextIn(this.#position, shard), until, bytesMax }),
      (answers) => guarded(this.#call, () => this.#take(answers, true)),
    );
  }

  /** Throws Refused. */
  #take(answers: readonly ShardAnswer[], hasNews = false): void {
    this.#check(answers);
    const before = this.#position;
    const entries = this.#entriesOf(merge(answers, before));
    // An unchanged position tells the reader that it has caught up. But a shard's mark may be held back for a moment.
    const isHeldBack = hasNews && comparePositions(this.#position, before) === 0 && !this.#call.session.isClientGone;
    if (entries.length === 0 && (isHeldBack || this.#leftMs > 0)) this.step();
    else this.#call.reply([textOfPosition(this.#position), entries]);
  }

  #check(answers: readonly ShardAnswer[]): void {
    const { services } = this.#call;
    const { version, logId } = historyOf(services.keyspaces(), services.database);
    if (logId === 0) throw new Refused(logIsOff(this.#call));
    if (nameOf(answers) !== this.#position.log) {
      if (answers.some((each) => each.version !== version)) throw new Refused(NOT_READY);
      throw new Refused(
        `GONE kvd: the position is not of this change log: it is of another database, or from before a recovery or a restart of the log; ${START_AGAIN}`,
      );
    }
    if (answers.some(({ trimmedUntil }, shard) => trimmedUntil >= nextIn(this.#position, shard).stamp))
      throw new Refused(`GONE kvd: the changes after this position are no longer kept; ${START_AGAIN}`);
  }

  /** The entries for the reply. It moves the position past them, and past those that do not match. Throws Refused. */
  #entriesOf({ entries, end }: Merged): RespValue[] {
    const replies: RespValue[] = [];
    const isWanted = this.#filter();
    let bytes = 0;
    for (const { entry, position } of entries) {
      if (replies.length >= this.#options.count || bytes >= REPLY_BYTES_MAX) return replies;
      const changes: RespValue[] = [];
      for (const { cause, words } of changesOf(entry)) if (isWanted(words)) changes.push([cause, ...words]);
      // The reader may have got earlier pieces, and has to learn where the transaction ends.
      if (changes.length > 0 || (entry.isLast && entry.piece > 0))
        replies.push([textOfPosition(position), entry.timeMs, Number(entry.isLast), changes]);
      bytes += entry.encoded.length;
      this.#position = position;
    }
    this.#position = end;
    return replies;
  }

  /** The returned function throws Refused for a change that the user may not read. */
  #filter(): (words: readonly Buffer[]) => boolean {
    const [{ services, session }, { match }] = [this.#call, this.#options];
    const permissions = session.user && currentPermissions(services.keyspaces(), session.user);
    if (session.user === undefined && match === undefined) return () => true;
    return (words) => {
      const keys = keysOfChange(words);
      const matching = keys.filter((key) => match?.matches(targetOfStaged(key) ?? key) !== false);
      if (session.user !== undefined && !matching.every((key) => permissions?.mayRead(services.database, key)))
        throw new Refused(NO_RIGHTS);
      return keys.length === 0 || matching.length > 0;
    };
  }
}
