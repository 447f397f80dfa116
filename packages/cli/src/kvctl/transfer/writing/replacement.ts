/**
 * Replaces an existing key with a value of several chunks, so that a failure leaves either the old value or the new
 * one. A value that fits is sent in one RESTORE. A larger value is built under a temporary key (the staged key), which
 * is then renamed.
 */
import { randomInt } from 'node:crypto';
import { stagedKeyOf } from '@kvd/node/internal';
import { buildDumpPayload } from '@kvd/node/rdb';
import { ErrorReply } from '../../wire.ts';
import { Channel, type Command, SILENCE_MS_MIN } from '../channel.ts';
import { asRefusal, type ClusterClient } from '../cluster-client.ts';
import { type Batch, ChangedMeanwhile, GuardedKey } from './guarded-key.ts';
import { cappedExpiry, type Element, hasExpired, type KeyData } from '../key-data.ts';

/**
 * The size limits of a value that is sent in one RESTORE. A node with the minimum memory can write this much
 * atomically.
 */
const RESTORED_AT_ONCE = { elements: 16_000, bytes: 8 * 2 ** 20 } as const;
/** The time to live of the staged (temporary) key. Each batch renews it, so the key expires if kvctl is killed. */
const STAGED_FOR_MS = 120_000;
const NEEDS_SPACE = 'The old value was kept, because replacing so large a key needs space for both values';
const NOT_STAGED = 'The old value was kept. Delete the key, and run it again';
const HALF_RENAMED =
  'ERR a node failed while it was replaced, and the database is full, so it ends with its old value or its new one; raise the size limit, and run it again';
const STAGED_KEY_LOST = 'ERR its new value was flushed or has expired before it was complete; run it again';

export type Replaced = 'written' | 'expired';

/**
 * Replaces the value of an existing key with `data`. `batchesFor` returns the commands that build the value under a
 * given key. Throws the same errors as `Channel`.
 */
export async function replaceKey(
  client: ClusterClient,
  data: KeyData,
  batchesFor: (key: Buffer) => Iterable<Batch>,
): Promise<Replaced> {
  const { database, key } = data;
  // `alone` runs only a few calls at a time, which limits how many RESTORE payloads are in memory.
  if (await client.alone(database, (channel) => restoreAtOnce(channel, data))) return 'written';
  const staged = stagedKeyOf(key, () => randomInt(2 ** 32));
  const startedMs = performance.now();
  let isRenaming = false;
  try {
    await stage(client, { ...data, key: staged }, batchesFor(staged));
    isRenaming = true;
    await rename(client, database, ['RENAME', staged, key], performance.now() - startedMs);
    return 'written';
  } catch (error) {
    const reply = error instanceof ErrorReply ? error.message : '';
    const isUnavailable = reply.startsWith('NOPERM') || (isRenaming && reply.endsWith('nothing was done'));
    // Delete the staged key only if RENAME was not sent or was refused. After any other failure of RENAME, the staged
    // key may hold the only complete value.
    if (!isRenaming || isUnavailable || reply.startsWith('OOM'))
      await client.run(database, (channel) => channel.send(['DEL', staged]).catch(asRefusal));
    if (isUnavailable) throw new ErrorReply(`${reply}. ${NOT_STAGED}`);
    if (hasExpired(data)) return 'expired';
    if (error instanceof ChangedMeanwhile) throw new ErrorReply(STAGED_KEY_LOST);
    throw reply.startsWith('OOM') ? new ErrorReply(`${reply}. ${NEEDS_SPACE}`) : error;
  }
}

/**
 * Tries to replace the key with a single RESTORE. Returns false if the value is a string or too large, or if the
 * cluster rejects the command.
 */
async function restoreAtOnce(channel: Channel, data: KeyData): Promise<boolean> {
  if (data.type === 'string') return false;
  const elements: Element[] = [];
  let bytes = 0;
  for (const element of data.elements()) {
    bytes += element.name.length + element.value.length;
    if (elements.push(element) > RESTORED_AT_ONCE.elements || bytes > RESTORED_AT_ONCE.bytes) return false;
  }
  const [atMs, payload] = [`${cappedExpiry(data.expiresAtMs ?? 0)}`, buildDumpPayload(data.type, elements)];
  const reply = await channel.send(['RESTORE', data.key, atMs, payload, 'ABSTTL', 'REPLACE']).catch(asRefusal);
  return !(reply instanceof ErrorReply);
}

async function stage(client: ClusterClient, staged: KeyData, batches: Iterable<Batch>): Promise<void> {
  const { key, expiresAtMs } = staged;
  const guarded = new GuardedKey(client, staged);
  for (const { commands, expiringFields } of batches)
    await guarded.grow([...commands, ['PEXPIRE', key, `${STAGED_FOR_MS}`]], expiringFields);
  await guarded.grow([
    expiresAtMs === undefined ? ['PERSIST', key] : ['PEXPIREAT', key, `${cappedExpiry(expiresAtMs)}`],
  ]);
}

/**
 * Sends the RENAME of the staged key, with a timeout that grows with `stagingMs`. The node replies only after it has
 * copied all elements, which takes about as long as it took to write them to the staged key.
 */
async function rename(client: ClusterClient, database: number, command: Command, stagingMs: number): Promise<void> {
  let attempts = 0;
  const isLost = await client.run(database, async () => {
    const channel = await Channel.open({ ...client.node, database }, SILENCE_MS_MIN + Math.ceil(10 * stagingMs));
    try {
      attempts++;
      await channel.send(command);
      return false;
    } catch (error) {
      if (error instanceof ErrorReply && error.message.startsWith('ERR no such key')) return true;
      if (error instanceof ErrorReply && error.message.startsWith('OOM') && attempts > 1)
        throw new ErrorReply(HALF_RENAMED);
      throw error;
    } finally {
      channel.close();
    }
  });
  // If an earlier attempt got no reply, it has probably renamed the key. The caller writes the key again to be sure.
  if (isLost) throw attempts > 1 ? new ErrorReply('UNCERTAIN the reply to RENAME was lost') : new ChangedMeanwhile();
}
