/**
 * While kvctl or RESTORE writes a large key in chunks, a marker key says that it is incomplete. The marker's value is that
 * key. The markers of a database share a prefix with a hash tag, so they are neighbours in one slot, and are found without
 * a scan of the database. A marker outlives a DEL of its key, so it counts only while that key exists.
 */
import { sha256 } from '../runtime/node-mac.ts';

export const LOADING_PREFIX = 'kvd:loading:{kvd}';

export function loadingMarkerOf(key: Uint8Array): string {
  return LOADING_PREFIX + sha256().update(key).digest('hex');
}
