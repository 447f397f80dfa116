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
import { cappedExpiry, type Element, type KeyData } from './key-data.ts';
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

/** A node closes the connection on a longer argument. */
export const VALUE_BYTES_MAX = 64 * 1024 * 1024;
const NOTHING = Buffer.alloc(0);

/** Throws CliError if the cluster stays unavailable. */
export async function writeKey(client: ClusterClient, data: KeyData, options: WriteOptions): Promise<WriteOutcome> {
  if (data.database >= DATABASES) return { reason: `kvd has only the databases 0 to ${DATABASES - 1}` };
  const writer = new KeyWriter(client, data, options);
  try {
    return await client.run(data.database, (channel) => writer.attempt(channel));
  } catch (error) {
    if (!(error instanceof ErrorReply || error instanceof StringTooLarge)) throw error;
    if (writer.isPartial) await client.command(data.database, ['DEL', data.key, ...markersOf(data.key)]);
    return { reason: error.message };
  }
}

class KeyWriter {
  /** The key is known to hold only some of its chunks. */
  isPartial = false;
  readonly #client: ClusterClient;
  readonly #data: KeyData;
  readonly #options: WriteOptions;
  #mustKeep: boolean;

  constructor(client: ClusterClient, data: KeyData, options: WriteOptions) {
    this.#client = client;
    this.#data = data;
    this.#options = options;
    this.#mustKeep = options.existing === 'keep';
  }

  async attempt(channel: Channel): Promise<WriteOutcome> {
    const { after = [], onUncertain } = this.#options;
    const chunks = chunksOf(storable(this.#data.elements()));
    const [first, second] = [chunks.next().value, chunks.next().value] as (Element[] | undefined)[];
    if (first === undefined || (this.#data.expiresAtMs ?? Infinity) <= Date.now()) return 'expired';
    // With several commands, a retry could not tell its own earlier write from an existing key.
    if (this.#mustKeep && (second !== undefined || after.length > 0 || this.#data.type === 'stream')) {
      const kept = await this.#whyKept(channel);
      if (kept !== undefined) return kept;
      this.#mustKeep = false;
    }
    try {
      if (second !== undefined) await this.#writeChunks(channel, [[first, second], chunks]);
      else if (!(await this.#writeAtomically(channel, first))) return 'kept';
    } catch (error) {
      if (this.#data.type !== 'string' && isUncertain(error)) onUncertain?.();
      throw error;
    }
    for (const command of after) await channel.send(command);
    return 'written';
  }

  /** Undefined if the key is absent, or holds only what an interrupted run has written. */
  async #whyKept(channel: Channel): Promise<WriteOutcome | undefined> {
    const { key } = this.#data;
    const [exists, marker] = await Promise.all([channel.send(['EXISTS', key]), findMarker(channel, key)]);
    if (exists === 0) return undefined;
    if (marker === undefined) return 'kept';
    if (await holdsFirstElements(this.#client, this.#data)) return undefined;
    const way = `delete it to load it again, or delete ${marker} to accept it`;
    return { reason: `an interrupted run left it incomplete, and it has changed since, so it was kept; ${way}` };
  }

  /** Returns false if the key exists and must be kept. */
  async #writeAtomically(channel: Channel, elements: readonly Element[]): Promise<boolean> {
    const { key, type, expiresAtMs } = this.#data;
    const atMs = String(cappedExpiry(expiresAtMs ?? 0));
    if (type === 'string') {
      const options = [...(this.#mustKeep ? ['NX'] : []), ...(expiresAtMs === undefined ? [] : ['PXAT', atMs])];
      return (await channel.send(['SET', key, (elements[0] as Element).value, ...options])) !== null;
    }
    if (type === 'stream') {
      const expiry = expiresAtMs === undefined ? [] : [['PEXPIREAT', key, atMs]];
      await channel.transaction([['DEL', key], ...commandsToAdd(key, type, elements), ...expiry]);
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

  async #writeChunks(channel: Channel, parts: readonly Iterable<Element[]>[]): Promise<void> {
    const { key, type, expiresAtMs } = this.#data;
    const markers = markersOf(key);
    const hasMarker = (await channel.send(['SET', markers[0], key]).catch(unlessForbidden)) !== undefined;
    await channel.send(['DEL', key]);
    this.isPartial = true;
    for (const chunks of parts) for (const chunk of chunks) await channel.sendAll(commandsToAdd(key, type, chunk));
    if (expiresAtMs !== undefined) await channel.send(['PEXPIREAT', key, String(cappedExpiry(expiresAtMs))]);
    if (hasMarker) await channel.send(['DEL', ...markers]);
    this.isPartial = false;
  }
}

/** Leaves out the fields that have expired. Throws StringTooLarge. */
function* storable(elements: Iterable<Element>): Generator<Element> {
  const nowMs = Date.now();
  for (const element of elements) {
    const { name, value, expiresAtMs } = element;
    const sizeBytes = name.length + value.length;
    if (sizeBytes > VALUE_BYTES_MAX) throw new StringTooLarge(sizeBytes, VALUE_BYTES_MAX);
    if (expiresAtMs === undefined) yield element;
    else if (expiresAtMs > nowMs) yield { ...element, expiresAtMs: cappedExpiry(expiresAtMs) };
  }
}

/** Whether the cluster's key is gone, or has the first elements of `data` and no others. Expiry times do not count. */
async function holdsFirstElements(client: ClusterClient, data: KeyData): Promise<boolean> {
  const stored = await readKey(client, data);
  if (stored?.type !== data.type) return stored === undefined;
  const { type } = data;
  const contentOf = ({ name, value, score = 0 }: Element): Element => ({
    name: type === 'list' ? NOTHING : name,
    value: type === 'set' || type === 'zset' ? NOTHING : value,
    score,
  });
  const [found, expected] = [new Fingerprint(stored, 0), new Fingerprint(data, 0)];
  for await (const page of stored.pages())
    found.add(page.filter((element) => type !== 'stream' || !isCounters(element)).map(contentOf));
  for (const element of storable(data.elements())) {
    if (expected.count === found.count) break;
    expected.add([contentOf(element)]);
  }
  return expected.sum === found.sum;
}
