/** While a large key is written in chunks, a marker key says that it is incomplete. The marker's value is that key. */
import { createHash } from 'node:crypto';
import { ErrorReply } from '../wire.ts';
import type { Channel } from './channel.ts';

export const MARKER_PREFIX = 'kvd:loading:';
const MARKER = new RegExp(`^${MARKER_PREFIX}[0-9a-f]{64}$`);

export function markerOf(key: Buffer): string {
  return MARKER_PREFIX + createHash('sha256').update(key).digest('hex');
}

export function isMarker(key: Buffer): boolean {
  return MARKER.test(key.toString('latin1'));
}

export async function isMarked(channel: Channel, key: Buffer): Promise<boolean> {
  return (await channel.send(['EXISTS', markerOf(key)]).catch(unlessForbidden)) === 1;
}

/** A user who is confined to some keys may not use markers, and does without them. */
export function unlessForbidden(error: unknown): undefined {
  if (error instanceof ErrorReply && error.message.startsWith('NOPERM')) return undefined;
  throw error;
}
