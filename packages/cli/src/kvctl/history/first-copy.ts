/**
 * Fills a database with the keys of a cut, so that the changes after the cut can follow.
 *
 * An interrupted copy goes on at its slot. If it now has a later cut, it first copies again the keys that have changed
 * between the two.
 */
import type { Buffer } from 'node:buffer';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BackupReader, StoredKey } from '@kvd/node/backup';
import {
  type Cut,
  chunksOf,
  commandsToAdd,
  comparePositions,
  keysOfChange,
  SLOT_COUNT,
  stringCommands,
  textOfPosition,
} from '@kvd/node/internal';
import { CliError } from '../../errors.ts';
import { Steps } from '../backup/work.ts';
import type { Output } from '../context.ts';
import { shardsOption } from '../shards.ts';
import type { Command } from '../transfer/channel.ts';
import { PART_BYTES } from '../transfer/writing/large-strings.ts';
import { type DatabaseHistory, positionOf, refusalIn } from './database-history.ts';
import { bytesOf, Feed, JOINED_BYTES } from './feed.ts';

/** It remembers this many keys that it has copied again. Beyond that, a key may be copied several times. */
const REMEMBERED_KEYS_MAX = 1_000_000;

export interface Copy {
  readonly reader: BackupReader;
  /** The database in the reader, and its change log if that can be read. */
  readonly from: number;
  readonly log: DatabaseHistory | undefined;
  readonly cut: Cut;
  /** An estimate, for the progress bar. */
  readonly keys: number;
}

/** Gives an empty database the role `loading`, and that many shards unless it is consistent already. Rejects with CliError. */
export async function beginCopy(
  target: DatabaseHistory,
  { shards, serves }: { readonly shards: number; readonly serves: boolean },
): Promise<Feed> {
  const [{ client, database }, status] = [target, await target.statusIfConsistent()];
  if (status?.role === 'loading') return new Feed(target, status, { serves });
  if (status === undefined)
    await client.command(0, ['KVD.DATABASE', 'SET', `${database}`, 'CONSISTENT', ...shardsOption(shards)]);
  const loading = await target.setRole('loading');
  // A client may have written after the node counted the keys, and before the role took effect.
  if (loading.position === null && (await keysOfUnfed(target)) > 0) {
    await target.setRole('primary', 'loading');
    throw new CliError(
      'CLI_NOT_AVAILABLE',
      `a client has just written to database ${database}, and only an empty one can take a copy. Nothing was written; stop its clients, or choose another database`,
    );
  }
  return new Feed(target, loading, { serves });
}

/** The keys of a database that is `loading`. 0 if another tool has begun to fill it. */
async function keysOfUnfed({ client, database }: DatabaseHistory): Promise<number> {
  try {
    const commands = [['KVD.ADVANCE', '', '', '0'], ['DBSIZE']];
    return Number((await client.read(database, (channel) => channel.transaction(commands)))[1]);
  } catch (error) {
    if (refusalIn(error)?.startsWith('MOVEDON')) return 0;
    throw error;
  }
}

/** The feed's standby must have the role `loading`. Rejects with MovedOn or CliError. */
export async function copyCut({ terminal, json }: Output, feed: Feed, copy: Copy): Promise<void> {
  const position = textOfPosition(copy.cut.position);
  using steps = new Steps(terminal, json ? 'json' : 'text');
  const advance = steps.begin(copy.keys, 'keys copied', 1);
  if (!(await bringUpToCut(feed, copy))) await feed.copy([['FLUSHDB']], { position, slot: 0 });
  const batches = new Batches(feed, { position, slot: feed.place.slot as number });
  advance((copy.keys * batches.place.slot) / SLOT_COUNT);
  for (const stored of copy.reader.storedKeys(copy.from, batches.place.slot)) {
    batches.place = { position, slot: stored.slot };
    await batches.add(stored.key, stored);
    advance(1);
  }
  await batches.finish();
  await feed.confirm(copy.cut.timeMs, { position });
}

/** Returns false if the standby has no unfinished copy that can go on. */
async function bringUpToCut(feed: Feed, { reader, from, log, cut }: Copy): Promise<boolean> {
  const { position, slot } = feed.place;
  if (slot === undefined || positionOf(position).log !== cut.position.log) return false;
  const order = comparePositions(positionOf(position), cut.position);
  if (order >= 0 || log === undefined) return order === 0;
  const [batches, copied] = [new Batches(feed, { position, slot }), new Set<string>()];
  try {
    for await (const page of log.pagesFrom(position)) {
      const entries = page.entries.filter((each) => comparePositions(positionOf(each.position), cut.position) <= 0);
      const keysOfEach = entries.flatMap(({ changes }) => changes.map((change) => keysOfChange(change.slice(1))));
      if (keysOfEach.some((keys) => keys.length === 0)) return false;
      for (const key of keysOfEach.flat())
        if (copied.size < copied.add(key.toString('latin1')).size) await batches.add(key, reader.find(from, key, 0));
      if (copied.size > REMEMBERED_KEYS_MAX) copied.clear();
      if (comparePositions(positionOf(page.position), cut.position) >= 0) break;
    }
  } catch (error) {
    if (!refusalIn(error)?.startsWith('GONE')) throw error;
    return false;
  } finally {
    await batches.finish();
  }
  await feed.copy([], { position: textOfPosition(cut.position), slot });
  return true;
}

/** Collects the commands of keys, and sends one batch while the next is read. */
class Batches {
  /** What the standby has once the commands so far are applied. */
  place: Parameters<Feed['copy']>[1];
  readonly #feed: Feed;
  #commands: Command[] = [];
  #bytes = 0;
  #sent: Promise<void> = Promise.resolve();

  constructor(feed: Feed, place: Batches['place']) {
    this.#feed = feed;
    this.place = place;
  }

  async add(key: Buffer, stored: StoredKey | undefined): Promise<void> {
    for (const command of commandsOf(key, stored)) {
      this.#commands.push(command);
      this.#bytes += bytesOf(command);
      if (this.#bytes >= JOINED_BYTES) await this.#send();
    }
  }

  async finish(): Promise<void> {
    if (this.#commands.length > 0) await this.#send();
    await this.#sent;
  }

  async #send(): Promise<void> {
    await this.#sent;
    this.#sent = this.#feed.copy(this.#commands, this.place);
    // The next call reports the error.
    this.#sent.catch(() => {});
    [this.#commands, this.#bytes] = [[], 0];
    // The reader is synchronous, and the batch is written in this turn.
    await nextTurn();
  }
}

/** They replace the key. Deadlines that have passed stay, because a later change may renew them. */
export function* commandsOf(key: Buffer, stored: StoredKey | undefined): Generator<Command> {
  if (stored?.type !== 'string') yield ['DEL', key];
  if (stored === undefined) return;
  const { type, expiresAtMs } = stored;
  for (const chunk of chunksOf(stored.elements())) {
    const value = chunk[0]?.value as Buffer;
    if (type !== 'string' || value.length <= PART_BYTES) yield* commandsToAdd(key, type, chunk);
    else yield* [['DEL', key], ...stringCommands(key, value, PART_BYTES)];
  }
  if (expiresAtMs !== undefined) yield ['PEXPIREAT', key, `${expiresAtMs}`];
}
