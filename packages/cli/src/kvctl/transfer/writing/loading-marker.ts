/** While a large key is written in chunks, a marker key says that it is incomplete. The marker's value is that key. */
import { LOADING_PREFIX, loadingMarkerOf } from '@kvd/node/internal';
import { shown } from '../../../byte-text.ts';
import { MARKER_PREFIX, oldMarkerOf } from '../old-formats/old-loading-marker.ts';
import { printable } from '../../../output.ts';
import { ErrorReply } from '../../wire.ts';
import type { Channel } from '../channel.ts';
import type { KeyName } from '../key-data.ts';

const DIGEST_LENGTH = 64;

/** The marker to write, and the one that release 0.2.0 may have left. */
export function markersOf(key: Buffer): readonly [current: string, old: string] {
  const marker = loadingMarkerOf(key);
  return [marker, oldMarkerOf(marker)];
}

export function isMarker(key: Buffer): boolean {
  const name = key.toString('latin1');
  return [LOADING_PREFIX, MARKER_PREFIX].includes(name.slice(0, -DIGEST_LENGTH)) && /[0-9a-f]{64}$/.test(name);
}

export function incompleteKeyLine({ database, key }: KeyName): string {
  return printable(
    `key ${shown(key)} of database ${database} is incomplete: an import or restore has not finished writing it`,
  );
}

/** The marker that the key has now, if any. */
export async function findMarker(channel: Channel, key: Buffer): Promise<string | undefined> {
  const markers = markersOf(key);
  // They may be in different shards.
  const values = await channel.sendAll(markers.map((marker) => ['GET', marker])).catch(unlessForbidden);
  return markers.find((_, i) => values?.[i]);
}

/** Returns a test for the keys that have a marker now. It knows none if the cluster does not list them for this user. */
export async function markedKeys(channel: Channel): Promise<(name: KeyName) => boolean> {
  const reply = await channel.send(['KVD.STATS', 'LOADING']).catch((error: unknown) => {
    if (error instanceof ErrorReply) return '[]';
    throw error;
  });
  const listed = JSON.parse(String(reply)) as readonly { readonly database: number; readonly marker: string }[];
  const markers = new Set(listed.map(({ database, marker }) => `${database} ${marker}`));
  return ({ database, key }) => markers.size > 0 && markers.has(`${database} ${loadingMarkerOf(key)}`);
}

/** A user who is confined to some keys may not use markers, and does without them. */
export function unlessForbidden(error: unknown): undefined {
  if (error instanceof ErrorReply && error.message.startsWith('NOPERM')) return undefined;
  throw error;
}
