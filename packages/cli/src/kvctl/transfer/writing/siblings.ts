/**
 * Writes a string key with all its siblings. The siblings go in one request, because a GET between two requests would
 * return an outdated sibling.
 */
import { ErrorReply } from '../../wire.ts';
import type { Channel, Command } from '../channel.ts';
import { asRefusal } from '../cluster-client.ts';
import { cappedExpiry, type Element, type KeyData } from '../key-data.ts';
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
  const { key, expiresAtMs, laterSiblings = [] } = data;
  const [{ value }] = [...data.elements()] as [Element];
  const siblings = [{ value, expiresAtMs }, ...laterSiblings];
  if (siblings.reduce((sum, each) => sum + each.value.length, 0) <= VALUE_BYTES_MAX) {
    const pairs = siblings.flatMap((each) => [`${cappedExpiry(each.expiresAtMs ?? 0)}`, each.value]);
    const mode = mustKeep ? 'NX' : 'REPLACE';
    const reply = await channel.send(['KVD.LOAD', 'SIBLINGS', key, mode, ...pairs]).catch(asRefusal);
    if (!(reply instanceof ErrorReply)) return reply === 1;
    if (reply.message.includes(' exceeds max-value')) throw reply;
  }
  // KVD.LOAD cannot be used: the user lacks the permission, or the siblings are too large for one write.
  const latest = siblings.at(-1) as Element;
  const isSet = await channel.send(['SET', key, latest.value, ...lifetimeOf(latest), 'NX']);
  if (isSet === null && !mustKeep) throw new ErrorReply(NOT_AT_ONCE);
  if (isSet === null) return false;
  // Test KVD.PUT with the latest value before writing any older sibling. If the node refuses KVD.PUT, the key still has
  // its latest value.
  await channel.send(['KVD.PUT', key, latest.value, ...lifetimeOf(latest)]);
  await channel.sendAll(siblings.map((each, i) => [i === 0 ? 'SET' : 'KVD.PUT', key, each.value, ...lifetimeOf(each)]));
  return true;
}

function lifetimeOf({ expiresAtMs }: { readonly expiresAtMs?: number | undefined }): Command {
  return expiresAtMs === undefined ? [] : ['PX', `${Math.max(1, expiresAtMs - Date.now())}`];
}
