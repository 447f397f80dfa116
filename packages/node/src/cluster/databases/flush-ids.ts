/**
 * The request ids of recent flushes. A flush is no decision of a slot, and so has no request key. Each member lists the
 * ids of its own flushes in a cluster setting. An id is stored in the same change of the table as the generations that
 * its flush has raised.
 */
import { Buffer } from 'node:buffer';
import { type KeyspaceStamp, type KeyspaceTable, wallMsOf } from '@kvd/replication';
import { REQUEST_KEPT_MS } from '../../key-formats/request-keys.ts';

/** On disk and on the wire: docs/internals/formats.md "Keyspace table". */
const PREFIX = 'flush-ids/';
const TOKEN_BYTES = 8;
/** For each member. All members gossip the table, so it must stay small. */
export const FLUSH_IDS_MAX = 200;

/** The hash of the client's id, and the checksum of the command. */
export type FlushId = Readonly<Record<'token' | 'checksum', Uint8Array>>;
export type FlushIdState = 'new' | 'done' | 'reused' | 'no-room';

function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.subarray(0, TOKEN_BYTES)).toString('hex');
}

/** Returns the words `TOKEN:CHECKSUM:MILLISECONDS` of a setting that are still within the window. */
function recentIn(definition: string | undefined, { hybridTime }: KeyspaceStamp): readonly string[] {
  const sinceMs = wallMsOf(hybridTime) - REQUEST_KEPT_MS;
  return definition?.split(' ').filter((word) => Number(word.split(':')[2]) >= sinceMs) ?? [];
}

function ownIds(table: KeyspaceTable, stamp: KeyspaceStamp): readonly string[] {
  return recentIn(table.clusterSettings.get(PREFIX + stamp.actor)?.definition, stamp);
}

export function stateOfFlushId(table: KeyspaceTable, request: FlushId, stamp: KeyspaceStamp): FlushIdState {
  const earlier = [...table.clusterSettings.values()]
    .flatMap(({ name, definition }) => (name.startsWith(PREFIX) ? recentIn(definition, stamp) : []))
    .find((word) => word.startsWith(hexOf(request.token)));
  if (earlier !== undefined) return earlier.split(':')[1] === hexOf(request.checksum) ? 'done' : 'reused';
  return ownIds(table, stamp).length < FLUSH_IDS_MAX ? 'new' : 'no-room';
}

export function withFlushId(table: KeyspaceTable, request: FlushId, stamp: KeyspaceStamp): KeyspaceTable {
  const word = `${hexOf(request.token)}:${hexOf(request.checksum)}:${wallMsOf(stamp.hybridTime)}`;
  const definition = [...ownIds(table, stamp), word].join(' ');
  return table.withClusterSetting({ ...stamp, name: PREFIX + stamp.actor, definition });
}
