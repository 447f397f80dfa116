/**
 * Writes a string key with all its siblings. The siblings go in one request, because a GET between two requests would
 * return an outdated sibling.
 */
import { ErrorReply } from '../../wire.ts';
import type { Channel, Command } from '../channel.ts';
import { asRefusal } from '../cluster-client.ts';
import { cappedExpiry, type KeyData, type Sibling, siblingsOf } from '../key-data.ts';
import { VALUE_BYTES_MAX } from './large-strings.ts';

const NOT_AT_ONCE =
  'ERR its siblings cannot be written at once, so the old value was kept; allow KVD.PUT, or delete the key, and run it again';

/** Returns whether the database supports siblings. A consistent database refuses all commands on siblings. */
export async function holdsSiblings(channel: Channel, key: Buffer): Promise<boolean> {
  const reply = await channel.send(['KVD.SIBLINGS', key]).catch(asRefusal);
  return !(reply instanceof ErrorReply && reply.message.includes('consistent database'));
}

/**
 * Writes a string key with its siblings. Returns false if the key exists and was kept because of `mustKeep`. An expired
 * sibling is written too, so that it still hides the older siblings.
 */
export async function writeSiblings(channel: Channel, data: KeyData, mustKeep: boolean): Promise<boolean> {
  const [{ key }, siblings] = [data, siblingsOf(data)];
  if (siblings.reduce((sum, each) => sum + each.value.length, 0) <= VALUE_BYTES_MAX) {
    const reply = await channel.send(loadCommand(key, siblings, mustKeep ? 'NX' : 'REPLACE')).catch(asRefusal);
    if (!(reply instanceof ErrorReply)) return reply === 1;
    if (reply.message.includes(' exceeds max-value')) throw reply;
  }
  // KVD.LOAD cannot be used: the user lacks the permission, or the siblings are too large for one write.
  const latest = siblings.at(-1) as Sibling;
  const isSet = await channel.send(['SET', key, latest.value, ...lifetimeOf(latest), 'NX']);
  if (isSet === null && !mustKeep) throw new ErrorReply(NOT_AT_ONCE);
  if (isSet === null) return false;
  // Test KVD.PUT with the latest value before writing any older sibling. If the node refuses KVD.PUT, the key still has
  // its latest value.
  await channel.send(['KVD.PUT', key, latest.value, ...lifetimeOf(latest)]);
  await channel.sendAll(siblings.map((each, i) => [i === 0 ? 'SET' : 'KVD.PUT', key, each.value, ...lifetimeOf(each)]));
  return true;
}

export function loadCommand(key: Buffer, siblings: readonly Sibling[], mode: 'NX' | 'REPLACE'): Command {
  const pairs = siblings.flatMap(({ value, expiresAtMs = 0 }) => [`${cappedExpiry(expiresAtMs)}`, value]);
  return ['KVD.LOAD', 'SIBLINGS', key, mode, ...pairs];
}

function lifetimeOf({ expiresAtMs }: Sibling): Command {
  return expiresAtMs === undefined ? [] : ['PX', `${Math.max(1, expiresAtMs - Date.now())}`];
}
