/**
 * Applies changes to a standby. Each of its transactions moves the stored place, and only if that is the expected one. So
 * every change is applied once, whatever fails.
 *
 * A transaction of the standby holds whole transactions of the source. One that is too large for that goes in parts,
 * while the standby has the role `loading`, in which no client sees it.
 *
 * The place is in shard 0, and a transaction across shards has lower limits than one within a shard. So a command that is
 * still too large runs in the shard of its key alone. That shard counts such commands:
 *
 *   read its count ─► store the count in the place ─► run the command if the count is unchanged ─► move the place
 */
import { randomUUID } from 'node:crypto';
import { keysOfChange } from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import type { Command } from '../transfer/channel.ts';
import { type DatabaseHistory, type Entry, type HistoryStatus, refusalIn } from './database-history.ts';

/** Commands are joined up to this size. */
export const JOINED_BYTES: number = 1024 * 1024;
/** A larger transaction goes in parts without a try. */
const WHOLE_BYTES_MAX = 64 * 1024 * 1024;
/** What a word of a command takes in a node beside its bytes. */
const WORD_BYTES = 100;
const TOO_LARGE = /smaller parts|of a transaction exceed/;

export interface Transaction {
  readonly position: string;
  readonly timeMs: number;
  readonly commands: Command[];
  readonly bytes: number;
}

/** What a standby has. On disk, as text: `POSITION[+COMMANDS|/SLOT/TOKEN][?COUNT][<MS]`. */
export interface Place {
  /** Empty if it has nothing. */
  readonly position: string;
  /** It also has this many commands of the next transaction. */
  readonly commands?: number;
  /** Its first copy is complete only below this slot. */
  readonly slot?: number;
  /** Its next command has run if the count of that command's shard is above this one. */
  readonly shardCount?: number;
  /** It lacks the transactions before the position that are later than this time. */
  readonly skipsAfterMs?: number;
}

export function placeOf({ position: text }: Pick<HistoryStatus, 'position'>): Place {
  const [, position = '', kind, number] = /^([^+/<]*)(?:([+/])(\d+))?/.exec(text ?? '') ?? [];
  const [, count, ms] = /(?:\?(\d+))?(?:<(\d+))?$/.exec(text ?? '') ?? [];
  return {
    position,
    ...(kind !== undefined && { [kind === '+' ? 'commands' : 'slot']: Number(number) }),
    ...(count !== undefined && { shardCount: Number(count) }),
    ...(ms !== undefined && { skipsAfterMs: Number(ms) }),
  };
}

export function isWhole({ position, commands, slot }: Place): boolean {
  return position !== '' && commands === undefined && slot === undefined;
}

/** The text of each step differs from all others, so a step with an unknown outcome can be recognised. */
function textOf({ position, commands, slot, shardCount, skipsAfterMs }: Place): string {
  const part = (sign: string, value: number | undefined): string => (value === undefined ? '' : `${sign}${value}`);
  const within = slot === undefined ? part('+', commands) : `/${slot}/${randomUUID()}`;
  return position + within + part('?', shardCount) + part('<', skipsAfterMs);
}

export function bytesOf(command: Command): number {
  let bytes = 0;
  for (const word of command) bytes += word.length + WORD_BYTES;
  return bytes;
}

/** The standby is not where the feed expected it: another tool feeds it too, or a late request of an earlier one has. */
export class MovedOn extends Error {}

/** Joins the pieces of large transactions, which may come in several pages. */
export class Assembler {
  #commands: Command[] = [];
  #bytes = 0;

  /** The transactions that end among the entries. */
  take(entries: readonly Entry[]): Transaction[] {
    const whole: Transaction[] = [];
    for (const { position, timeMs, isLast, changes } of entries) {
      for (const change of changes) {
        const command = change.slice(1);
        this.#commands.push(command);
        this.#bytes += bytesOf(command);
      }
      if (!isLast) continue;
      whole.push({ position, timeMs, commands: this.#commands, bytes: this.#bytes });
      [this.#commands, this.#bytes] = [[], 0];
    }
    return whole;
  }
}

/** The places before and after some commands, and the time that the standby has reached afterwards. */
interface Step {
  readonly from: Place;
  readonly to: Place;
  readonly timeMs: number;
}

/** Its methods reject with MovedOn or CliError. */
export class Feed {
  readonly standby: DatabaseHistory;
  place: Place;
  timeMs: number;
  /** The transactions of the source that it has applied. */
  count = 0;
  /** Set it before the first transaction that follows a skipped one. */
  skipsAfterMs: number | undefined;
  readonly #serves: boolean;
  #role: HistoryStatus['role'];
  #stored: string;

  /** If it `serves`, clients see the standby whenever it is whole. Otherwise it keeps the role `loading`. */
  constructor(standby: DatabaseHistory, status: HistoryStatus, { serves }: { readonly serves: boolean }) {
    this.standby = standby;
    this.place = placeOf(status);
    this.timeMs = status.untilMs ?? 0;
    this.#serves = serves;
    this.#role = status.role;
    this.#stored = status.position ?? '';
  }

  /** Takes the transactions that follow the position. */
  async apply(transactions: readonly Transaction[]): Promise<void> {
    const begun = this.place.commands === undefined ? [] : transactions.slice(0, 1);
    for (const each of begun) await this.#applyInParts(each);
    for (const joined of groupsOf(transactions.slice(begun.length), ({ bytes }) => bytes))
      await this.#applyJoined(joined);
  }

  /** Stores that the standby has all that the source did until this time. */
  async confirm(timeMs: number, place: Place = this.place): Promise<void> {
    await this.#advance(place, timeMs, []);
  }

  /** Applies commands of the first copy, which is complete below `slot` afterwards. */
  async copy(commands: readonly Command[], place: Required<Pick<Place, 'position' | 'slot'>>): Promise<void> {
    const before = this.place.slot === undefined ? place : { position: this.place.position, slot: this.place.slot };
    this.timeMs = 0;
    await inHalves(commands, (part, end) =>
      this.#applyPart(part, { from: before, to: end === commands.length ? place : before, timeMs: 0 }),
    );
  }

  async #applyJoined(transactions: readonly Transaction[]): Promise<void> {
    const last = transactions.at(-1) as Transaction;
    if (last.bytes > WHOLE_BYTES_MAX) return this.#applyInParts(last);
    try {
      const commands = transactions.flatMap((each) => each.commands);
      await this.#advance({ position: last.position }, last.timeMs, commands);
      this.count += transactions.length;
    } catch (error) {
      if (!isTooLarge(error)) throw error;
      if (transactions.length === 1) return this.#applyInParts(last);
      await this.#applyJoined(transactions.slice(0, transactions.length >> 1));
      await this.#applyJoined(transactions.slice(transactions.length >> 1));
    }
  }

  async #applyInParts({ position, timeMs, commands }: Transaction): Promise<void> {
    await this.#changeRole('standby', 'loading');
    const stepFor = (count: number): Step => {
      const from = { position: this.place.position, commands: this.place.commands ?? 0 };
      const done = from.commands + count;
      return done === commands.length
        ? { from, to: { position }, timeMs }
        : { from, to: { ...from, commands: done }, timeMs: 0 };
    };
    const { commands: begun = 0, shardCount } = this.place;
    const rest = commands.slice(begun);
    if (shardCount !== undefined) await this.#applyAlone(rest.shift() as Command, shardCount, stepFor(1));
    for (const group of groupsOf(rest, bytesOf))
      await inHalves(group, (part) => this.#applyPart(part, stepFor(part.length)));
    this.count++;
  }

  async #applyPart(commands: readonly Command[], step: Step): Promise<void> {
    try {
      await this.#advance(step.to, step.timeMs, commands);
    } catch (error) {
      if (commands.length !== 1 || !isTooLarge(error)) throw error;
      const command = commands[0] as Command;
      // No shard is at this position, so the refusal tells the count. Shard 0 has the place instead.
      const found = await this.#transact(['?', '?', '0', keyOf(command)], []).catch(() => undefined);
      if (found === undefined || found === this.#stored || !/^\d*$/.test(found)) throw error;
      await this.#advance({ ...step.from, shardCount: Number(found) }, 0, []);
      await this.#applyAlone(command, Number(found), step);
    }
  }

  async #applyAlone(command: Command, count: number, { to, timeMs }: Step): Promise<void> {
    const found = await this.#transact([`${count || ''}`, `${count + 1}`, '0', keyOf(command)], [command]);
    if (found !== undefined && Number(found) <= count)
      throw new CliError(
        'CLI_NOT_AVAILABLE',
        `a shard of database ${this.standby.database} was recovered during a large command, so the database needs a new copy; send KVD.DATABASE ROLE ${this.standby.database} PRIMARY, empty it with FLUSHDB, and run this again`,
      );
    await this.#advance(to, timeMs, []);
  }

  async #advance(given: Place, givenMs: number, commands: readonly Command[]): Promise<void> {
    const { skipsAfterMs } = this;
    const place = skipsAfterMs === undefined ? given : { ...given, skipsAfterMs };
    const [text, timeMs] = [textOf(place), Math.max(givenMs, this.timeMs)];
    const found = await this.#transact([this.#stored, text, `${timeMs}`], commands);
    // If it has found the new place, an attempt with an unknown outcome has taken effect.
    if (found !== undefined && found !== text) throw new MovedOn();
    [this.place, this.timeMs, this.#stored] = [place, timeMs, text];
    // This step has also ruled out any late part of an earlier tool, so only now is it safe to let clients in.
    if (this.#serves && isWhole(place)) await this.#changeRole('loading', 'standby');
  }

  /** Runs the commands after KVD.ADVANCE with those arguments. If nothing was done, it returns the stored position. */
  async #transact(advance: Command, commands: readonly Command[]): Promise<string | undefined> {
    const { client, database } = this.standby;
    try {
      await client.read(database, (channel) => channel.transaction([['KVD.ADVANCE', ...advance], ...commands]));
      return undefined;
    } catch (error) {
      const found = /^MOVEDON .*?'(.*)'/.exec(refusalIn(error) ?? '')?.[1];
      if (found === undefined) throw error;
      return found;
    }
  }

  async #changeRole(from: HistoryStatus['role'], to: HistoryStatus['role']): Promise<void> {
    if (this.#role === from) this.#role = (await this.standby.setRole(to, from)).role;
  }
}

function keyOf(command: Command): Buffer | string {
  return (
    keysOfChange(command.slice(0, 3).map((word) => (typeof word === 'string' ? Buffer.from(word) : word)))[0] ?? ''
  );
}

function isTooLarge(error: unknown): boolean {
  return TOO_LARGE.test(refusalIn(error) ?? '');
}

/** An item that exceeds JOINED_BYTES is a group of its own. */
function* groupsOf<Item>(items: readonly Item[], sizeOf: (item: Item) => number): Generator<readonly Item[]> {
  let [from, bytes] = [0, 0];
  for (const [i, item] of items.entries()) {
    if (i > from && bytes + sizeOf(item) > JOINED_BYTES) {
      yield items.slice(from, i);
      [from, bytes] = [i, 0];
    }
    bytes += sizeOf(item);
  }
  if (from < items.length) yield items.slice(from);
}

/** Sends the commands, and halves a part that is too large. `end` is the index after the part. */
async function inHalves(
  commands: readonly Command[],
  send: (part: readonly Command[], end: number) => Promise<void>,
  [from, end]: readonly [number, number] = [0, commands.length],
): Promise<void> {
  try {
    await send(commands.slice(from, end), end);
  } catch (error) {
    if (end - from < 2 || !isTooLarge(error)) throw error;
    await inHalves(commands, send, [from, (from + end) >> 1]);
    await inHalves(commands, send, [(from + end) >> 1, end]);
  }
}
