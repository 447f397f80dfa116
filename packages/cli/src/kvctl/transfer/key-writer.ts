/**
 * Writes one key to kvd. A key that fits into one chunk is written atomically. A larger one is deleted and then built
 * chunk by chunk, while a marker key says that it is incomplete. Every attempt starts from the beginning, so a retry
 * never appends twice.
 */
import { chunksOf, commandsToAdd } from '@kvd/node/internal';
import { buildDumpPayload, StringTooLarge } from '@kvd/node/rdb';
import { ErrorReply } from '../wire.ts';
import type { Channel, Command } from './channel.ts';
import { type ClusterClient, DATABASES, isUncertain } from './cluster-client.ts';
import { readKey } from './cluster-reader.ts';
import { Fingerprint } from './fingerprint.ts';
import { ChangedMeanwhile, GrowingKey } from './growing-key.ts';
import { cappedExpiry, type Element, isUnreadable, type KeyData } from './key-data.ts';
import { isBeginningOf, PART_BYTES, setInParts, trySet, VALUE_BYTES_MAX } from './large-strings.ts';
import { findMarker, markersOf, unlessForbidden } from './loading-marker.ts';
import { isCounters } from './streams.ts';

export interface WriteOptions {
  readonly existing: 'replace' | 'keep';
  /** Commands that follow the write of the key. */
  readonly after?: readonly Command[];
  /** Called when an attempt on a collection may have added elements that a later attempt does not remove. */
  readonly onUncertain?: () => void;
}

export type WriteOutcome = 'written' | 'kept' | 'expired' | { readonly reason: string };

/** Throws CliError if the cluster stays unavailable. */
export async function writeKey(client: ClusterClient, data: KeyData, options: WriteOptions): Promise<WriteOutcome> {
  if (data.database >= DATABASES) return { reason: `kvd has only the databases 0 to ${DATABASES - 1}` };
  const writer = new KeyWriter(client, data, options);
  try {
    return await client.run(data.database, (channel) => writer.attempt(channel));
  } catch (error) {
    if (error instanceof ChangedMeanwhile)
      return {
        reason: `another client or run changed it while it was written, so it may be incomplete; ${wayOut(markersOf(data.key)[0])}`,
      };
    if (!(error instanceof ErrorReply || isUnreadable(error))) throw error;
    for (const key of writer.leftovers) await client.command(data.database, ['DEL', key]);
    return { reason: error.message };
  }
}

function wayOut(marker: string | undefined): string {
  return `delete it to load it again, or delete ${marker} to accept it`;
}

class KeyWriter {
  /** What to delete after a refusal: the markers, and the key once it holds only some of its chunks. */
  leftovers: Command = [];
  readonly #client: ClusterClient;
  readonly #data: KeyData;
  readonly #options: WriteOptions;
  #mustKeep: boolean;
  /** Empty if the key was absent: whatever it holds by now is a client's. */
  #removal: readonly Command[] = [];

  constructor(client: ClusterClient, data: KeyData, options: WriteOptions) {
    this.#client = client;
    this.#data = data;
    this.#options = options;
    this.#mustKeep = options.existing === 'keep';
  }

  async attempt(channel: Channel): Promise<WriteOutcome> {
    const { after = [], onUncertain } = this.#options;
    const chunks = chunksOf(storable(this.#data));
    const [first, second] = [chunks.next().value, chunks.next().value] as (Element[] | undefined)[];
    if (first === undefined || (this.#data.expiresAtMs ?? Infinity) <= Date.now()) return 'expired';
    const { key, type } = this.#data;
    this.#removal = [['DEL', key]];
    // With several commands, a retry could not tell its own earlier write from an existing key.
    const hasSeveral = second !== undefined || after.length > 0 || type === 'stream';
    let kept = hasSeveral ? await this.#whyKept(channel) : undefined;
    if (kept !== undefined) return kept;
    try {
      if (type === 'string') kept = await this.#writeString(channel, (first[0] as Element).value);
      else if (second !== undefined) await this.#writeChunks(channel, [[first, second], chunks]);
      else if (!(await this.#writeAtomically(channel, first))) kept = 'kept';
    } catch (error) {
      if (type !== 'string' && isUncertain(error)) onUncertain?.();
      throw error;
    }
    if (kept !== undefined) return kept;
    for (const command of after) await channel.send(command);
    return 'written';
  }

  /** Undefined if the key may be replaced from now on, as one may that holds only what an interrupted run has written. */
  async #whyKept(channel: Channel): Promise<WriteOutcome | undefined> {
    if (!this.#mustKeep) return undefined;
    const { key } = this.#data;
    const [exists, marker] = await Promise.all([channel.send(['EXISTS', key]), findMarker(channel, key)]);
    if (exists === 0) this.#removal = [];
    if (exists !== 0 && marker === undefined) return 'kept';
    this.#mustKeep = exists !== 0 && !(await holdsFirstElements(this.#client, this.#data));
    if (!this.#mustKeep) return undefined;
    return {
      reason: `an interrupted run left it incomplete, and it has changed since, so it was kept; ${wayOut(marker)}`,
    };
  }

  /** Returns false if the key exists and must be kept. */
  async #writeAtomically(channel: Channel, elements: readonly Element[]): Promise<boolean> {
    const { key, type, expiresAtMs } = this.#data;
    const atMs = String(cappedExpiry(expiresAtMs ?? 0));
    if (type === 'stream') {
      const expiry = expiresAtMs === undefined ? [] : [['PEXPIREAT', key, atMs]];
      await channel.transaction([...this.#removal, ...commandsToAdd(key, type, elements), ...expiry]);
      return true;
    }
    const payload = buildDumpPayload(type, elements);
    if (payload.length > VALUE_BYTES_MAX) throw new StringTooLarge(payload.length, VALUE_BYTES_MAX);
    try {
      await channel.send(['RESTORE', key, atMs, payload, 'ABSTTL', ...(this.#mustKeep ? [] : ['REPLACE'])]);
      return true;
    } catch (error) {
      if (error instanceof ErrorReply && error.message.startsWith('BUSYKEY')) return false;
      throw error;
    }
  }

  /** Returns why the key was kept, if it was. */
  async #writeString(channel: Channel, value: Buffer): Promise<WriteOutcome | undefined> {
    const { key, expiresAtMs } = this.#data;
    const expiry = expiresAtMs === undefined ? [] : ['PXAT', String(cappedExpiry(expiresAtMs))];
    const isSet = await trySet(channel, key, value, this.#mustKeep ? ['NX', ...expiry] : expiry);
    if (isSet) return undefined;
    // An existing key may be the incomplete one of an interrupted run.
    const kept = isSet === false && value.length <= PART_BYTES ? 'kept' : await this.#whyKept(channel);
    if (kept === undefined) await this.#whileMarked(channel, (changed) => setInParts(channel, key, value, changed));
    return kept;
  }

  #writeChunks(channel: Channel, parts: readonly Iterable<Element[]>[]): Promise<void> {
    const growing = new GrowingKey(this.#data);
    return this.#whileMarked(channel, async (changed) => {
      await channel.sendAll(this.#removal);
      changed();
      for (const chunks of parts)
        for (const chunk of chunks) await this.#client.alone(this.#data.database, (own) => growing.add(own, chunk));
    });
  }

  async #whileMarked(channel: Channel, write: (changed: () => void) => Promise<void>): Promise<void> {
    const { key, expiresAtMs } = this.#data;
    const markers = markersOf(key);
    const reply = await channel.send(['SET', markers[0], key, 'NX']).catch(unlessForbidden);
    // The marker of an earlier run stays as long as its key does.
    if (reply) this.leftovers = [markers[0]];
    await write(() => void (this.leftovers = [key, ...markers]));
    if (expiresAtMs !== undefined) await channel.send(['PEXPIREAT', key, String(cappedExpiry(expiresAtMs))]);
    if (reply !== undefined) await channel.sendAll(markers.map((marker) => ['DEL', marker]));
    this.leftovers = [];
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
    return isBeginningOf(found.value, wanted.value);
  }
  const contentOf = ({ name, value, score = 0 }: Element): Element => ({ name, value, score });
  const [found, expected] = [new Fingerprint(stored, 0), new Fingerprint(data, 0)];
  for await (const page of stored.pages())
    found.add(page.filter((element) => type !== 'stream' || !isCounters(element)).map(contentOf));
  for (const element of storable(data)) {
    if (expected.count === found.count) break;
    expected.add([contentOf(element)]);
  }
  return expected.sum === found.sum;
}
