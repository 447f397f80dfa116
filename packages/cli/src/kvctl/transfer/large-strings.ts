/** A string of a consistent database can grow beyond `max-value-bytes`. Such a string is written in parts. */
import { stringCommands } from '@kvd/node/internal';
import { ErrorReply } from '../wire.ts';
import type { Channel, Command } from './channel.ts';
import { batchesOf } from './key-data.ts';

/** A node closes the connection on a longer argument. */
export const VALUE_BYTES_MAX: number = 64 * 1024 * 1024;
export const PART_BYTES: number = 64 * 1024;
const PARTS_AT_ONCE = 64;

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

/** Replaces the key. A database that cannot hold the string refuses before `onChanged`, and keeps the old key. */
export async function setInParts(channel: Channel, key: Buffer, value: Buffer, onChanged: () => void): Promise<void> {
  const commands = [...stringCommands(key, value, PART_BYTES)];
  await channel.send(commands[0] as Command).catch((error: unknown) => {
    if (!(error instanceof ErrorReply && error.message.startsWith('WRONGTYPE'))) throw error;
  });
  onChanged();
  await channel.send(['DEL', key]);
  for (const batch of batchesOf(commands, PARTS_AT_ONCE)) await channel.sendAll(batch);
}

/** Whether an interrupted `setInParts` of the value can have left this string. */
export function isBeginningOf(stored: Buffer, value: Buffer): boolean {
  if (stored.length !== value.length) return false;
  for (let i = 0; i < stored.length; i++) if (stored[i] !== 0 && stored[i] !== value[i]) return false;
  return true;
}
