/**
 * Writes one key to kvd. A key that fits into one chunk is written atomically. A larger one that is new is built chunk
 * by chunk, while a marker key says that it is incomplete, and one that exists goes to replacement.ts. Every attempt starts
 * from the beginning, so a retry never appends twice. If existing keys are to be kept, it deletes only a key that holds
 * nothing but its own chunks.
 */
import { chunksOf, commandsToAdd } from '@kvd/node/internal';
import { buildDumpPayload, StringTooLarge } from '@kvd/node/rdb';
import { ErrorReply } from '../../wire.ts';
import type { Channel, Command } from '../channel.ts';
import { type ClusterClient, DATABASES, isUncertain } from '../cluster-client.ts';
import { readKey } from '../reading/cluster-reader.ts';
import { Fingerprint } from '../fingerprint.ts';
import { type Batch, ChangedMeanwhile, GuardedKey } from './guarded-key.ts';
import { cappedExpiry, type Element, hasExpired, hasSiblings, isUnreadable, type KeyData } from '../key-data.ts';
import { makeRoomFor, PART_BYTES, stringBatches, trySet, VALUE_BYTES_MAX } from './large-strings.ts';
import { findMarker, markersOf, unlessForbidden } from './loading-marker.ts';
import { replaceKey } from './replacement.ts';
import { holdsSiblings, writeSiblings } from './siblings.ts';
import { isCounters } from '../streams.ts';
import { DROP_ADVICE, IN_CONSISTENT_DATABASE } from '../unfit-siblings.ts';

export interface WriteOptions {
  readonly existing: 'replace' | 'keep';
  /** Commands that follow the write of the key. */
  readonly after?: readonly Command[];
  /** Set if an earlier run is known to have left a marker for the key. */
  readonly wasMarked?: boolean;
  /** Called when an attempt on a collection may have added elements that a later attempt does not remove. */
  readonly onUncertain?: () => void;
}

export type WriteOutcome = 'written' | 'kept' | 'expired' | { readonly reason: string };

/** Throws CliError if the cluster stays unavailable. */
export async function writeKey(client: ClusterClient, data: KeyData, options: WriteOptions): Promise<WriteOutcome> {
  if (data.database >= DATABASES) return { reason: `kvd has only the databases 0 to ${DATABASES - 1}` };
  const writer = new KeyWriter(client, data, options);
  try {
    const outcome = await client.run(data.database, (channel) => writer.attempt(channel));
    if (outcome === 'written') await writer.finish();
    if (outcome === 'expired') await writer.cleanUp();
    return outcome;
  } catch (error) {
    if (error instanceof ChangedMeanwhile)
      return {
        reason: `another client or run changed it while it was written, so it may be incomplete; ${wayOut(markersOf(data.key)[0])}`,
      };
    if (!(error instanceof ErrorReply || isUnreadable(error))) throw error;
    await writer.cleanUp();
    return { reason: error.message };
  }
}

function wayOut(marker: string | undefined): string {
  return `delete it to load it again, or delete ${marker} to accept it`;
}

class KeyWriter {
  readonly #client: ClusterClient;
  readonly #data: KeyData;
  readonly #options: WriteOptions;
  readonly #mustKeep: boolean;
  /** An earlier attempt has found the key absent, so what exists now may be its write. */
  #hasBegun = false;
  /** The key may hold only some of its chunks. */
  #isPartial = false;
  /** The key still has the marker of an earlier run. */
  #isMarked = false;
  /** The markers to delete at the end. */
  #markers: readonly string[] = [];

  constructor(client: ClusterClient, data: KeyData, options: WriteOptions) {
    this.#client = client;
    this.#data = data;
    this.#options = options;
    this.#mustKeep = options.existing === 'keep';
  }

  async attempt(channel: Channel): Promise<WriteOutcome> {
    const { after = [], onUncertain } = this.#options;
    // The marker may be gone by now, or hidden from this user.
    this.#isMarked = this.#options.wasMarked === true && (await findMarker(channel, this.#data.key)) !== undefined;
    if (hasSiblings(this.#data) && !hasExpired(this.#data)) {
      // The tools check this before they write, but only if the user may list the databases.
      if (!(await holdsSiblings(channel, this.#data.key)))
        return { reason: `it has siblings, which ${IN_CONSISTENT_DATABASE} cannot hold; ${DROP_ADVICE}` };
      return (await writeSiblings(channel, this.#data, this.#mustKeep)) ? 'written' : 'kept';
    }
    const [first, second] = chunksOf(storable(this.#data));
    if (first === undefined || hasExpired(this.#data)) {
      // A key gets its deadline last, so the part that an earlier run has left would never expire.
      if (this.#isMarked && (await this.#removeOwn())) this.#markers = markersOf(this.#data.key);
      return 'expired';
    }
    const { type } = this.#data;
    // With several commands, a retry could not tell its own earlier write from an existing key.
    const hasSeveral = this.#isMarked || second !== undefined || after.length > 0 || type === 'stream';
    const kept = hasSeveral ? await this.#whyKept(channel) : undefined;
    if (kept !== undefined) return kept;
    if (type === 'string') return this.#writeString(channel, (first[0] as Element).value);
    try {
      if (second === undefined && type !== 'stream') return await this.#restore(channel, first);
      const replaced = await this.#replaceExisting(channel);
      if (replaced !== undefined) return replaced;
      if (second === undefined) return await this.#writeStream(channel, first);
      return await this.#build(channel, () => channel.send(['DEL', this.#data.key]));
    } catch (error) {
      if (isUncertain(error)) onUncertain?.();
      throw error;
    }
  }

  /** The key is complete and may be in use, so a failure here repeats only one command. */
  async finish(): Promise<void> {
    this.#isPartial = false;
    if (this.#isMarked) this.#markers = markersOf(this.#data.key);
    for (const command of [...this.#markers.map((marker) => ['DEL', marker]), ...(this.#options.after ?? [])])
      await this.#client.run(this.#data.database, (channel) => channel.send(command));
  }

  /** After a refusal, or an expiry between two attempts. A key that a client has changed stays, with its marker. */
  async cleanUp(): Promise<void> {
    const { database, key } = this.#data;
    const remove = async (channel: Channel): Promise<unknown> =>
      this.#mustKeep ? this.#removeOwn() : channel.send(['DEL', key]);
    if (this.#isPartial && (await this.#client.read(database, remove)) === false) return;
    for (const marker of this.#markers) await this.#client.command(database, ['DEL', marker]);
  }

  /** Undefined if the key may be written. It deletes what an interrupted run or attempt has left. */
  async #whyKept(channel: Channel): Promise<WriteOutcome | undefined> {
    if (!this.#mustKeep) return undefined;
    const { key } = this.#data;
    const [exists, marker] = await Promise.all([channel.send(['EXISTS', key]), findMarker(channel, key)]);
    const mayBeOwn = marker !== undefined || this.#hasBegun;
    if (exists === 0 || (mayBeOwn && (await this.#removeOwn()))) return void (this.#hasBegun = true);
    if (this.#isPartial) throw new ChangedMeanwhile();
    if (marker === undefined) return 'kept';
    return {
      reason: `an interrupted run left it incomplete, and it has changed since, so it was kept; ${wayOut(marker)}`,
    };
  }

  /** Returns false if the key holds anything but its first elements. */
  async #removeOwn(): Promise<boolean> {
    try {
      await this.#guarded().remove(() => holdsFirstElements(this.#client, this.#data));
      return true;
    } catch (error) {
      if (error instanceof ChangedMeanwhile) return false;
      throw error;
    }
  }

  #guarded(): GuardedKey {
    return new GuardedKey(this.#client, this.#data);
  }

  get #expiry(): readonly Command[] {
    const { key, expiresAtMs } = this.#data;
    return expiresAtMs === undefined ? [] : [['PEXPIREAT', key, String(cappedExpiry(expiresAtMs))]];
  }

  async #writeStream(channel: Channel, elements: readonly Element[]): Promise<WriteOutcome> {
    const { key } = this.#data;
    const commands = [...commandsToAdd(key, 'stream', elements), ...this.#expiry];
    try {
      await (this.#mustKeep ? this.#guarded().grow(commands) : channel.transaction([['DEL', key], ...commands]));
      return 'written';
    } catch (error) {
      if (error instanceof ChangedMeanwhile) return 'kept';
      throw error;
    }
  }

  async #restore(channel: Channel, elements: readonly Element[]): Promise<WriteOutcome> {
    const { key, type, expiresAtMs } = this.#data;
    const [atMs, payload] = [String(cappedExpiry(expiresAtMs ?? 0)), buildDumpPayload(type, elements)];
    if (payload.length > VALUE_BYTES_MAX) throw new StringTooLarge(payload.length, VALUE_BYTES_MAX);
    try {
      await channel.send(['RESTORE', key, atMs, payload, 'ABSTTL', ...(this.#mustKeep ? [] : ['REPLACE'])]);
      return 'written';
    } catch (error) {
      if (error instanceof ErrorReply && error.message.startsWith('BUSYKEY')) return 'kept';
      throw error;
    }
  }

  async #writeString(channel: Channel, value: Buffer): Promise<WriteOutcome> {
    const { key, expiresAtMs } = this.#data;
    const expiry = expiresAtMs === undefined ? [] : ['PXAT', String(cappedExpiry(expiresAtMs))];
    const isSet = await trySet(channel, key, value, this.#mustKeep ? ['NX', ...expiry] : expiry);
    if (isSet) return 'written';
    // An existing key may be the incomplete one of an interrupted run.
    const kept = isSet === false && value.length <= PART_BYTES ? 'kept' : await this.#whyKept(channel);
    if (kept !== undefined) return kept;
    return (await this.#replaceExisting(channel)) ?? this.#build(channel, () => makeRoomFor(channel, key, value));
  }

  /** Undefined if there is no old value to protect. */
  async #replaceExisting(channel: Channel): Promise<WriteOutcome | undefined> {
    const data = this.#data;
    if (this.#mustKeep || this.#isPartial) return undefined;
    if ((await channel.send(['EXISTS', data.key]).catch(unlessForbidden)) === 0) return undefined;
    const value = { ...data, elements: () => storable(data) };
    const outcome = await replaceKey(this.#client, value, (key) => batchesToBuild(key, data));
    if (outcome === 'written' && (await findMarker(channel, data.key))) this.#markers = markersOf(data.key);
    return outcome;
  }

  /** Marks the key as incomplete, and writes it in place. */
  async #build(channel: Channel, removeExisting: () => Promise<unknown>): Promise<WriteOutcome> {
    const markers = markersOf(this.#data.key);
    const reply = await channel.send(['SET', markers[0], this.#data.key, 'NX']).catch(unlessForbidden);
    // The marker of an earlier run stays as long as its key does.
    if (reply) this.#markers = [markers[0]];
    if (!this.#mustKeep) await removeExisting();
    if (reply !== undefined) this.#markers = markers;
    this.#isPartial = true;
    const guarded = this.#guarded();
    for (const { commands, expiringFields } of batchesToBuild(this.#data.key, this.#data))
      await guarded.grow(commands, expiringFields);
    if (this.#expiry.length > 0) await guarded.grow(this.#expiry);
    return 'written';
  }
}

function* batchesToBuild(key: Buffer, data: KeyData): Generator<Batch> {
  for (const chunk of chunksOf(storable(data))) {
    const expiringFields = chunk.filter(({ expiresAtMs }) => expiresAtMs !== undefined).length;
    if (data.type !== 'string') yield { commands: commandsToAdd(key, data.type, chunk), expiringFields };
    else for (const commands of stringBatches(key, (chunk[0] as Element).value)) yield { commands };
  }
}

/** Leaves out the fields that have expired. Throws StringTooLarge. */
function* storable(data: KeyData): Generator<Element> {
  const nowMs = Date.now();
  for (const element of data.elements()) {
    const { name, value, expiresAtMs } = element;
    const sizeBytes = name.length + value.length;
    if (sizeBytes > VALUE_BYTES_MAX && data.type !== 'string') throw new StringTooLarge(sizeBytes, VALUE_BYTES_MAX);
    if (expiresAtMs === undefined) yield element;
    else if (expiresAtMs > nowMs) yield { ...element, expiresAtMs: cappedExpiry(expiresAtMs) };
  }
}

/** Whether the cluster's key is gone, or has the first elements of `data` and no others. Expiry times do not count. */
async function holdsFirstElements(client: ClusterClient, data: KeyData): Promise<boolean> {
  const stored = await readKey(client, data);
  if (stored?.type !== data.type) return stored === undefined;
  const { type } = data;
  if (type === 'string') {
    const [[found], [wanted]] = [(await stored.pages().next()).value as [Element], [...data.elements()] as [Element]];
    return found.value.equals(wanted.value.subarray(0, found.value.length));
  }
  const contentOf = ({ name, value, score = 0 }: Element): Element => ({ name, value, score });
  const [found, expected] = [new Fingerprint(stored, 0), new Fingerprint(data, 0)];
  for await (const page of stored.pages())
    found.add(page.filter((element) => type !== 'stream' || !isCounters(element)).map(contentOf));
  for (const element of found.count === 0 ? [] : storable(data)) {
    expected.add([contentOf(element)]);
    if (expected.count === found.count) break;
  }
  return expected.sum === found.sum;
}
