/** A string of a consistent database can grow beyond `max-value-bytes`. Such a string is written in parts. */
import { stringCommands } from '@kvd/node/internal';
import { ErrorReply } from '../../wire.ts';
import type { Channel, Command } from '../channel.ts';
import { batchesOf } from '../key-data.ts';

/** A node closes the connection on a longer argument. */
export const VALUE_BYTES_MAX: number = 64 * 1024 * 1024;
export const PART_BYTES: number = 64 * 1024;
const PARTS_AT_ONCE = 16;

/** Returns whether SET was applied, or undefined if the value is too large for it. */
export async function trySet(
  channel: Channel,
  key: Buffer,
  value: Buffer,
  options: Command = [],
): Promise<boolean | undefined> {
  try {
    return value.length > VALUE_BYTES_MAX ? undefined : (await channel.send(['SET', key, value, ...options])) !== null;
  } catch (error) {
    if (error instanceof ErrorReply && error.message.includes(' exceeds max-value')) return undefined;
    throw error;
  }
}

/** Each batch makes the string longer, so a client's write to a part that is still missing shows in the length. */
export function stringBatches(key: Buffer, value: Buffer): Iterable<readonly Command[]> {
  const [lastByte, ...parts] = stringCommands(key, value, PART_BYTES);
  return batchesOf(value.at(-1) === 0 ? [...parts, lastByte as Command] : parts, PARTS_AT_ONCE);
}

/** Deletes the key, unless the database cannot hold the string that is to replace it. */
export async function makeRoomFor(channel: Channel, key: Buffer, value: Buffer): Promise<void> {
  const [lastByte] = stringCommands(key, value, PART_BYTES);
  await channel.send(lastByte as Command).catch((error: unknown) => {
    if (!(error instanceof ErrorReply && error.message.startsWith('WRONGTYPE'))) throw error;
  });
  await channel.send(['DEL', key]);
}

export async function setInParts(channel: Channel, key: Buffer, value: Buffer): Promise<void> {
  await makeRoomFor(channel, key, value);
  for (const batch of stringBatches(key, value)) await channel.sendAll(batch);
}
